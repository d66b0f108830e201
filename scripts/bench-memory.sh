#!/bin/bash
# Memory that a key or an element takes, skein-server beside every peer found: the growth
# of used_memory and of the resident memory that the system reports. Each row begins with
# servers that have just been started. Linux only.
set -eu
usage() {
	cat <<-END
	usage: [PEERS=DIR] scripts/bench-memory.sh [options]
	  --count N       keys, or elements in all of a row's collections (1000000)
	  --rows REGEXP   only these rows, such as '^(string|set)' (all)
	  --skein FILE    binary (bin/skein)
	  --peer FILE     binary, may be given again (redis-server, and what is in PEERS)
	  --write         put the table into docs/dev/benchmarks.md
	END
}
cd "$(dirname "$0")/.."
count=1000000 rows=. write= skein=bin/skein peers=() score=0
while [ $# -gt 0 ]; do
	case $1 in
	--write) write=yes; shift; continue ;;
	-h | --help) usage; exit 0 ;;
	--count | --rows | --skein | --peer) ;;
	*) usage >&2; exit 2 ;;
	esac
	[ $# -ge 2 ] || { usage >&2; exit 2; }
	case $1 in
	--peer) peers+=("$2") ;;
	*) declare "${1#--}=$2" ;;
	esac
	shift 2
done
me=bench-memory
. scripts/servers.sh
[ ${#peers[@]} -gt 0 ] || findpeers
needs "$skein" "${peers[@]}"

# The rows: name, elements in a key, aims beside the best peer for used and resident
# memory, command. I is the number of the element, K that of its key, and V8, V64 and
# V1000 are values.
table() {
	cat <<-END
	string of 8 bytes|1|1|1|SET key:I V8
	string of 64 bytes|1|0.80|0.85|SET key:I V64
	string of 1000 bytes|1|1|1|SET key:I V1000
	string of 8 bytes, expires|1|1|1|SET key:I V8 EX 100000
	string of 64 bytes, expires|1|1|1|SET key:I V64 EX 100000
	string of 1000 bytes, expires|1|1|1|SET key:I V1000 EX 100000
	hash, 10 fields|10|1|1|HSET key:K field:I V8
	hash, 100,000 fields|100000|1|1|HSET key:K field:I V8
	set, 100 integers|100|1|1|SADD key:K I
	set, 10 members|10|1|1|SADD key:K member:I
	set, 100,000 members|100000|0.75|0.75|SADD key:K member:I
	sorted set, 10 members|10|1|1|ZADD key:K I member:I
	sorted set, 100,000 members|100000|1|1|ZADD key:K I member:I
	list, 10 elements|10|1|1|RPUSH key:K V64
	list, 100,000 elements|100000|0.95|0.95|RPUSH key:K V64
	stream, 10,000 entries|10000|1|1|XADD key:K * field V8
	END
}
commands() { # commands PER COMMAND: the commands of a row
	awk -v n="$count" -v per="$1" -v cmd="$2" 'BEGIN {
		for (i = 1; i <= 1000; i++) x = x "x"
		k = split(cmd, w, " ")
		for (i = 0; i < n; i++) {
			printf "*%d\r\n", k
			for (j = 1; j <= k; j++) {
				a = w[j]
				if (a ~ /^V[0-9]+$/) a = substr(x, 1, substr(a, 2))
				else if (a == "I" || a ~ /:I$/) a = substr(a, 1, length(a) - 1) i
				else if (a ~ /:K$/) a = substr(a, 1, length(a) - 1) int(i / per)
				printf "$%d\r\n%s\r\n", length(a), a
			}
		}
	}'
}
purge() { redis-cli -p "$1" memory purge >/dev/null; } # what was freed goes back to the system
used() { redis-cli -p "$1" info memory | awk -F: '$1 == "used_memory" { print $2 + 0 }'; }
resident() { awk '/^VmRSS/ { print $2 * 1024 }' "/proc/$1/status"; }

describe "$skein" "${peers[@]}"
echo "$count elements a row"
names=(Skein)
for peer in "${peers[@]}"; do names+=("$(titled "$peer")"); done
{
	printf '| bytes: used, resident'
	printf ' | %s' "${names[@]}"
	printf ' | ratios to the best | aims |\n|---'
	printf '|---%s' "${names[@]/*/}"
	printf '|---|---|\n'
	while IFS='|' read -r name per aims aimr cmd; do
		[[ $name =~ $rows ]] || continue
		commands "$per" "$cmd" >"$dir/commands"
		for server in "$skein" "${peers[@]}"; do
			port=$(freeport)
			if [ "$server" = "$skein" ]; then start "$port" "$server" server; else start "$port" "$server"; fi
			purge "$port"
			u=$(used "$port") r=$(resident "$pid")
			redis-cli -p "$port" --pipe <"$dir/commands" >/dev/null
			purge "$port"
			echo "$(($(used "$port") - u)) $(($(resident "$pid") - r))"
			kill -9 "$pid"
			wait "$pid" 2>/dev/null || true
			pids=${pids% "$pid"}
		done | awk -v n="$count" -v name="$name" -v aimu="$aims" -v aimr="$aimr" '
			function ratio(x, aim) { return sprintf(sprintf("%.2f", x) + 0 > aim + 0 ? "**%.2f**" : "%.2f", x) }
			{
				u[NR] = $1 / n; r[NR] = $2 / n
				if (NR == 2 || NR > 2 && u[NR] < bu) bu = u[NR]
				if (NR == 2 || NR > 2 && r[NR] < br) br = r[NR]
			}
			END {
				printf "| %s", name
				for (i = 1; i <= NR; i++) printf " | %.1f, %.1f", u[i], r[i]
				printf " | %s, %s | %.2f, %.2f |\n", ratio(u[1] / bu, aimu), ratio(r[1] / br, aimr), aimu, aimr
			}'
	done < <(table)
} | tee "$dir/table"
[ -z "$write" ] || intopage bench-memory "$dir/table"
