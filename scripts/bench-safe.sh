#!/bin/bash
# What cluster-safe-writes costs: one primary and two replicas, with it and without it by turns.
# Linux only.
set -eu
usage() {
	cat <<-END
	usage: scripts/bench-safe.sh [options]
	  --rounds N     of each kind (9)
	  --skein FILE   binary (bin/skein)
	  --server-core N, --client-core N   (0, 1)
	END
}
rounds=9 score=0 ccore=1
cd "$(dirname "$0")/.."
skein=bin/skein
while [ $# -gt 0 ]; do
	case $1 in
	-h | --help) usage; exit 0 ;;
	--rounds | --skein | --server-core | --client-core) ;;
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
me=bench-safe
. scripts/servers.sh
needs "$skein" redis-benchmark
describe "$skein"
ln -s "$(realpath "$skein")" "$dir/skein-server"
ports="" procs=""
for _ in 1 2 3; do
	port=$(freeport)
	start "$port" "$dir/skein-server" --cluster-enabled yes --cluster-config-file nodes.conf --cluster-node-timeout 5000
	ports="$ports $port" procs="$procs $pid"
done
set -- $ports
redis-cli -p "$1" cluster addslotsrange 0 16383 >/dev/null
id=$(redis-cli -p "$1" cluster myid)
for p in "$2" "$3"; do
	redis-cli -p "$p" cluster meet 127.0.0.1 "$1" >/dev/null
	until redis-cli -p "$p" cluster replicate "$id" 2>/dev/null | grep -q OK; do sleep 0.1; done
done
until redis-cli -p "$1" info replication | grep -c state=online | grep -q 2; do sleep 0.1; done

switch() { # switch yes|no: safe writes at all nodes
	local p
	for p in $ports; do redis-cli -p "$p" config set cluster-safe-writes "$1" >/dev/null; done
	[ "$1" = no ] || until redis-cli -p "$first" cluster info 2>/dev/null | grep -q cluster_safe_members:2; do sleep 0.1; done
}
bench() { # bench FIELD ARG...: a field of redis-benchmark's line about SET
	local field=$1
	shift
	taskset -c "$ccore" redis-benchmark -p "$first" -t set -d 64 -r 100000 --csv "$@" | awk -F'","' -v f="$field" '/^"SET"/ { gsub(/"/, "", $f); print $f }'
}
median() { sort -g "$1" | awk '{ v[NR] = $1 } END { print v[int((NR + 1) / 2)] }'; }

first=$1
ports="$1 $2 $3"
for round in $(seq "$rounds"); do
	for mode in no yes; do
		switch $mode
		bench 2 -c 50 -P 16 -n 400000 >>"$dir/pipelined.$mode"
		bench 2 -c 50 -n 60000 >>"$dir/plain.$mode"
		bench 5 -c 1 -n 5000 >>"$dir/delay.$mode"
	done
done
printf '%-34s %10s %10s %6s\n' "SET, medians of $rounds" off safe ratio
for kind in pipelined plain delay; do
	name="50 clients, 16 in a pipeline, /s"
	[ $kind = pipelined ] || name="50 clients, /s"
	[ $kind != delay ] || name="1 client, median delay, ms"
	paste "$dir/$kind.no" "$dir/$kind.yes" | awk '{ print $2 / $1 }' >"$dir/ratios" # of neighbours: the machine's speed drifts
	awk -v r="$(median "$dir/ratios")" -v n="$name" -v a="$(median "$dir/$kind.no")" -v b="$(median "$dir/$kind.yes")" 'BEGIN { printf "%-34s %10s %10s %6.2f\n", n, a, b, r }'
done
disown "${procs##* }"
(sleep 1; kill -9 "${procs##* }") &
printf 'longest delay when a replica is killed: %s ms\n' "$(bench 8 -c 1 -n 60000)"
