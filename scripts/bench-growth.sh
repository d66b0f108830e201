#!/bin/bash
# How the CPU time of commands grows with the job, skein-server beside a peer: every
# family of commands at N, 10 N and 100 N, with a mark where the growth is more than 1.5
# times the peer's. The families are in test/growthbench. Linux only.
set -eu
usage() {
	cat <<-END
	usage: scripts/bench-growth.sh [options]
	  --only REGEXP   families by name
	  --rounds N      rounds, of which the least time counts (3)
	  --allowed X     growth by the peer's from which on there is a mark (1.5)
	  --skein FILE    binary (bin/skein)
	  --peer FILE     binary (valkey-server, else redis-server)
	  --server-core N, --client-core N   (0, 1)
	It ends with status 1 if there are marks.
	END
}
cd "$(dirname "$0")/.."
only= rounds=3 allowed=1.5 skein=bin/skein score=0 ccore=1
peer=$(command -v valkey-server || echo redis-server)
while [ $# -gt 0 ]; do
	case $1 in
	-h | --help) usage; exit 0 ;;
	--only | --rounds | --allowed | --skein | --peer | --server-core | --client-core) ;;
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
me=bench-growth
. scripts/servers.sh
needs "$skein" "$peer" go
CGO_ENABLED=0 go build -C test -o "$dir/growthbench" ./growthbench

pair() { # pair PROGRAM...: a server alone and one in cluster mode, sets at
	local common="--enable-debug-command yes --maxclients 12000" port
	port=$(freeport)
	start "$port" "$@" $common --databases 1100
	at=127.0.0.1:$port,$pid
	port=$(freeport)
	start "$port" "$@" $common --cluster-enabled yes --cluster-port "$(freeport)"
	redis-cli -p "$port" cluster addslotsrange 0 16383 >/dev/null
	until redis-cli -p "$port" cluster info | grep -q cluster_state:ok; do sleep 0.1; done
	at=$at,127.0.0.1:$port,$pid
}
pair "$skein" server && s=$at
pair "$peer" && p=$at
describe "$skein" "$peer"
taskset -c "$ccore" "$dir/growthbench" -skein "$s" -peer "$p" -only "$only" -rounds "$rounds" -allowed "$allowed"
