# Sourced by scripts that measure skein beside a peer: servers on loopback, each in a
# folder of its own, all pinned to one core, which end with the script. The caller sets
# score, the core of the servers, and me, its name. Needs Linux.

needs() { # needs PROGRAM...
	[ "$(uname)" = Linux ] || { echo "$me: needs /proc and taskset of Linux"; exit 1; }
	local p
	for p in "$@" redis-cli taskset; do
		command -v "$p" >/dev/null || { echo "$me: $p is missing"; exit 1; }
	done
}

dir=$(mktemp -d) pids=
cleanup() {
	{ [ -z "$pids" ] || kill -9 $pids; wait; } 2>/dev/null || true
	rm -rf "$dir"
}
trap cleanup EXIT
trap 'exit 130' INT TERM

freeport() { # a port on which nobody listens
	local p
	while p=$((11000 + RANDOM % 10000)); (exec 3<>"/dev/tcp/127.0.0.1/$p") 2>/dev/null; do :; done
	echo $p
}
start() { # start PORT PROGRAM...: starts a server on its core, sets pid
	local port=$1
	shift
	mkdir "$dir/$port"
	taskset -c "$score" "$@" --port "$port" --bind 127.0.0.1 --dir "$dir/$port" --save "" --appendonly no >"$dir/$port/log" 2>&1 &
	pid=$!
	pids="$pids $pid"
	for _ in $(seq 300); do
		[ "$(redis-cli -p "$port" ping 2>/dev/null)" = PONG ] && return
		kill -0 "$pid" 2>/dev/null || break
		sleep 0.1
	done
	echo "$me: $1 does not start:"; tail -5 "$dir/$port/log"; exit 1
}
findpeers() { # peers: redis-server, and the servers in PEERS
	peers=(redis-server)
	local p
	for p in valkey-server redis-server; do
		[ -z "${PEERS-}" ] || [ ! -x "$PEERS/$p" ] || peers+=("$PEERS/$p")
	done
}
titled() { "$1" --version | sed -E 's/^([A-Z][a-z]+) server v=([0-9.]+).*/\1 \2/'; } # titled PEER: such as Redis 7.0.15
describe() { # describe SKEIN PEER...: what is measured, and where
	echo "skein:  $("$1" version)"
	local p n=0
	for p in "${@:2}"; do echo "peer $((n += 1)): $("$p" --version)"; done
	echo "machine: $(awk -F': ' '/model name/ { print $2; exit }' /proc/cpuinfo), $(nproc) cores, load $(cut -d' ' -f1 /proc/loadavg), Linux $(uname -r)"
}
intopage() { # intopage MARK FILE: puts a table between the marks in docs/dev/benchmarks.md
	awk -v mark="$1" -v table="$2" '
		$0 ~ "^<!-- " mark { print; print ""; while ((getline line < table) > 0) print line; print ""; skip = 1; next }
		$0 ~ "^<!-- end of " mark { skip = 0 }
		!skip { print }' docs/dev/benchmarks.md >"$dir/page"
	cat "$dir/page" >docs/dev/benchmarks.md
}

record=(perf record -q -e cpu-clock -F 5000 -k monotonic -o "$dir/perf") # followed by what to watch, --, and a command
samples() { perf script -i "$dir/perf" -F pid,time,ip,sym 2>/dev/null; } # of the last record
sharehead() { printf "| | Skein's code | kernel for Skein | other programs | idle | largest functions of Skein | of the kernel |\n|---|---|---|---|---|---|---|\n"; }
shares() { # shares NAME PID: a row under sharehead, from samples on standard input
	awk -v name="$1" -v pid="$2" '
		function part(n) { return sprintf("%.0f %%", 100 * n / (NR ? NR : 1)) }
		function largest(of, n,   f, best, text) {
			while (n--) {
				best = ""
				for (f in of) if (best == "" || of[f] > of[best]) best = f
				if (best == "") break
				text = text (text ? ", " : "") "`" best "` " part(of[best])
				delete of[best]
			}
			return text
		}
		$1 == 0 { idle++; next }
		$1 != pid { others++; next }
		$3 ~ /^ffff/ { inkernel++; kernel[$4]++; next }
		{ f = $4; sub(/\[.*/, "", f); sub(/.*\//, "", f); sub(/\.abi0$/, "", f); gsub(/[(*)]/, "", f); incode++; code[f]++ }
		END { printf "| %s | %s | %s | %s | %s | %s | %s |\n", name, part(incode), part(inkernel), part(others), part(idle), largest(code, 3), largest(kernel, 2) }'
}
