#!/bin/bash
# The slowest GETs, 99.9th percentile in ms, of Skein and every peer found, while each has
# something big to do: servers on one core, clients on another, by turns. Linux only.
set -euo pipefail
usage() {
	cat <<-END
	usage: [PEERS=DIR] scripts/bench-tails.sh [options]
	  --keys N, --conns N, --rounds N, --time DURATION   of test/tailbench (1000000, 10, 5, 2s)
	  --only TEXT    the rows that contain it
	  --profile      and what the core does during Skein's slowest GETs; needs perf, and slows all servers a little
	  --write        put the tables into docs/dev/benchmarks.md
	  --quick        100000 keys, 3 rounds of a second
	  --skein FILE   binary (bin/skein)
	  --server-core N, --client-core N   (0, 1)
	END
}
score=0 ccore=1 skein=bin/skein flags=() profile= write= recorder=()
cd "$(dirname "$0")/.."
while [ $# -gt 0 ]; do
	case $1 in
	--quick) flags=(-keys 100000 -rounds 3 -time 1s); shift; continue ;;
	--profile) profile=perf; shift; continue ;;
	--write) write=yes; shift; continue ;;
	-h | --help) usage; exit 0 ;;
	--keys | --conns | --rounds | --time | --only | --skein | --server-core | --client-core) ;;
	*) usage >&2; exit 2 ;;
	esac
	[ $# -ge 2 ] || { usage >&2; exit 2; }
	case $1 in
	--skein) skein=$2 ;;
	--server-core) score=$2 ;;
	--client-core) ccore=$2 ;;
	*) flags+=("-${1#--}" "$2") ;;
	esac
	shift 2
done
me=bench-tails
. scripts/servers.sh
findpeers
needs "$skein" "${peers[@]}" $profile
CGO_ENABLED=0 go build -C test -o "$dir/tailbench" ./tailbench
describe "$skein" "${peers[@]}"
servers=()
add() { # add NAME PROGRAM...
	port=$(freeport) && start "$port" nice -n "$nice" "${@:2}"
	redis-cli -p "$port" config set repl-diskless-sync-delay 0 >/dev/null
	redis-cli -p "$port" config set appendonly yes >/dev/null
	servers+=("$1=127.0.0.1:$port")
}
if chrt --fifo 1 true 2>/dev/null; then
	flags+=(-core "$score") nice=-20 # other programs of the machine go last
else
	echo "without real-time priority the times include those in which the machine stood still"
	nice=0
fi
add Skein "$skein" server
ours=$pid
for peer in "${peers[@]}"; do add "$(titled "$peer")" "$peer"; done

slowest() { # slowest ROW: the samples that were taken during Skein's slowest GETs
	awk -F '\t' -v row="$1" '$3 == row && $4 == "Skein" { print $1, $2 }' "$dir/slow" | sort -n |
		awk 'NR == FNR { from[NR] = $1; to[n = NR] = $2; next }
			{ t = $2 + 0; while (i < n && to[i] < t) i++ }
			t >= from[i] && t <= to[i]' - "$dir/samples"
}
[ -z "$profile" ] || recorder=("${record[@]}" -C "$score" --)
taskset -c "$ccore" "${recorder[@]}" "$dir/tailbench" -slow "$dir/slow" "${flags[@]}" "${servers[@]}" | tee "$dir/table"
if [ -n "$profile" ]; then
	samples >"$dir/samples"
	{
		echo
		sharehead
		cut -f 3 "$dir/slow" | uniq | while IFS= read -r row; do slowest "$row" | shares "$row" "$ours"; done
	} | tee -a "$dir/table"
fi
[ -z "$write" ] || intopage bench-tails "$dir/table"
