#!/bin/bash
# The slowest GETs, 99.9th percentile in ms, of Skein and every peer found, while each has
# something big to do: servers on one core, clients on another, by turns. Linux only.
set -eu
usage() {
	cat <<-END
	usage: [PEERS=DIR] scripts/bench-tails.sh [options]
	  --keys N, --conns N, --rounds N, --time DURATION   of test/tailbench (1000000, 10, 5, 2s)
	  --only TEXT    the rows that contain it
	  --quick        100000 keys, 3 rounds of a second
	  --skein FILE   binary (bin/skein)
	  --server-core N, --client-core N   (0, 1)
	END
}
score=0 ccore=1 skein=bin/skein flags=()
cd "$(dirname "$0")/.."
while [ $# -gt 0 ]; do
	case $1 in
	--quick) flags=(-keys 100000 -rounds 3 -time 1s); shift; continue ;;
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
needs "$skein" "${peers[@]}"
CGO_ENABLED=0 go build -o "$dir/tailbench" ./test/tailbench
describe "$skein" "${peers[@]}"
servers=()
add() { # add NAME PROGRAM...
	port=$(freeport) && start "$port" "${@:2}"
	redis-cli -p "$port" config set repl-diskless-sync-delay 0 >/dev/null
	redis-cli -p "$port" config set appendonly yes >/dev/null
	servers+=("$1=127.0.0.1:$port")
}
add Skein "$skein" server
for peer in "${peers[@]}"; do add "$(titled "$peer")" "$peer"; done
if chrt --fifo 1 true 2>/dev/null; then
	flags+=(-core "$score")
else
	echo "without real-time priority the times include those in which the machine stood still"
fi
taskset -c "$ccore" "$dir/tailbench" "${flags[@]}" "${servers[@]}"
