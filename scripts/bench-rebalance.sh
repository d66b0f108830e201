#!/bin/bash
# How long a cluster takes to give a new primary its share: three primaries with data,
# a fourth that is empty. redis-cli --cluster rebalance on redis-server, then skein
# cluster rebalance on Skein, each cluster alone on one core. Linux only.
set -eu
usage() {
	cat <<-END
	usage: scripts/bench-rebalance.sh [options]
	  --keys N       keys in the cluster (4300000: with values of 400 bytes 2 GB of memory)
	  --size N       bytes of a value (400)
	  --quick        a tenth of the keys
	  --alone        without the peer
	  --skein FILE   binary (bin/skein)
	  --peer FILE    binary (redis-server)
	  --server-core N, --client-core N   (0, 1)
	END
}
keys=4300000 size=400 score=0 ccore=1 peer=redis-server alone=
cd "$(dirname "$0")/.."
skein=bin/skein
while [ $# -gt 0 ]; do
	case $1 in
	--quick) keys=430000; shift; continue ;;
	--alone) alone=yes; shift; continue ;;
	-h | --help) usage; exit 0 ;;
	--keys | --size | --skein | --peer | --server-core | --client-core) ;;
	*) usage >&2; exit 2 ;;
	esac
	[ $# -ge 2 ] || { usage >&2; exit 2; }
	case $1 in
	--server-core) score=$2 ;;
	--client-core) ccore=$2 ;;
	*) declare "${1#--}=$2" ;;
	esac
	shift 2
done
me=bench-rebalance
. scripts/servers.sh
needs "$skein" "$peer"
CGO_ENABLED=0 go build -C test -o "$dir/fill" ./clusterfill
describe "$skein" "$peer"

settled() { # settled PORT...: until all nodes know four primaries and say that all is well
	local p
	for p in "$@"; do
		until redis-cli -p "$p" cluster info | tr -d '\r' | grep -c -e cluster_state:ok -e cluster_known_nodes:$# | grep -q 2; do sleep 0.1; done
	done
}
measure() { # measure NAME PROGRAM...: sets took
	local name=$1 ports="" p began
	shift
	for _ in 1 2 3 4; do
		p=$(freeport)
		start "$p" "$@" --cluster-enabled yes --cluster-config-file nodes.conf
		ports="$ports $p"
	done
	set -- $ports
	redis-cli --cluster create "127.0.0.1:$1" "127.0.0.1:$2" "127.0.0.1:$3" --cluster-yes >/dev/null
	settled "$1" "$2" "$3"
	taskset -c "$ccore" "$dir/fill" -addr "127.0.0.1:$1" -keys "$keys" -size "$size"
	redis-cli --cluster add-node "127.0.0.1:$4" "127.0.0.1:$1" >/dev/null
	settled "$@"
	local memory
	memory=$(for p in "$@"; do redis-cli -p "$p" info memory; done | awk -F: '$1 == "used_memory" { n += $2 } END { printf "%d", n }')
	began=$(date +%s%N)
	if [ "$name" = skein ]; then
		taskset -c "$ccore" "$skein" cluster rebalance --yes "127.0.0.1:$1" >"$dir/log"
	else
		taskset -c "$ccore" redis-cli --cluster rebalance "127.0.0.1:$1" --cluster-use-empty-masters >"$dir/log"
	fi || { tail -5 "$dir/log"; exit 1; }
	took=$((($(date +%s%N) - began) / 1000000))
	printf '%-6s %6d MB, %8d keys moved in %7.1f s\n' "$name" $((memory / 1000000)) "$(redis-cli -p "$4" dbsize)" "${took}e-3"
	kill -9 $pids
	wait $pids 2>/dev/null || true
	pids=
}
[ -n "$alone" ] || measure redis "$peer"
redis=${took:-}
ln -s "$PWD/$skein" "$dir/skein-server"
measure skein "$dir/skein-server"
[ -n "$alone" ] || awk -v a="$redis" -v b="$took" 'BEGIN { printf "skein is %.1f times as fast\n", a / b }'
