#!/bin/bash
# Requests a second with all cores for server and clients, Skein beside every peer found,
# each with as many io-threads as there are cores if it takes that many. Rounds are
# interleaved, the median counts. Linux only.
set -eu
usage() {
	cat <<-END
	usage: [PEERS=DIR] scripts/bench-cores.sh [options]
	  --keys N       strings in each server (1000000)
	  --requests N   requests of one measurement (2000000)
	  --rounds N     rounds, of which the median is taken (5)
	  --skein FILE   binary (bin/skein)
	  --profile      and where the time of all cores goes with Skein; needs perf
	  --write        put the tables into docs/dev/benchmarks.md
	  --quick        100000 keys, 3 rounds, 500000 requests
	END
}
keys=1000000 requests=2000000 rounds=5 skein=bin/skein profile= write= recorder=()
cd "$(dirname "$0")/.."
while [ $# -gt 0 ]; do
	case $1 in
	--quick) keys=100000 rounds=3 requests=500000; shift; continue ;;
	--profile) profile=perf; shift; continue ;;
	--write) write=yes; shift; continue ;;
	-h | --help) usage; exit 0 ;;
	--keys | --requests | --rounds | --skein) ;;
	*) usage >&2; exit 2 ;;
	esac
	[ $# -ge 2 ] || { usage >&2; exit 2; }
	declare "${1#--}=$2"
	shift 2
done
me=bench-cores
. scripts/servers.sh
cores=$(nproc) score=0-$(($(nproc) - 1))
findpeers
needs "$skein" "${peers[@]}" redis-benchmark $profile
describe "$skein" "${peers[@]}"

ports=() names=(Skein)
port=$(freeport) && start "$port" "$skein" server && ports+=("$port") ours=$pid
for peer in "${peers[@]}"; do
	port=$(freeport) && start "$port" "$peer" --io-threads "$cores" && ports+=("$port")
	names+=("$(titled "$peer")")
done

load() { # load PORT COMMAND...: requests a second, of 50 connections with pipelines of 16
	local began # a client for each core; with --threads it ends only at a quarter of a second
	began=$(date +%s%N)
	seq "$cores" | "${recorder[@]}" xargs -P "$cores" -I@ redis-benchmark -p "$1" -c $(((49 + cores) / cores)) -P 16 -n $((requests / cores)) -r "$keys" -q "${@:2}" >/dev/null
	echo $((requests * 1000000000 / ($(date +%s%N) - began)))
}
value=$(head -c 64 /dev/zero | tr '\0' x)
rows=("PING|PING" "GET|GET key:__rand_int__" "SET|SET key:__rand_int__ $value" "INCR of one key|INCR one" "SET in one slot|SET {slot}__rand_int__ $value"
	"SET with an append-only file and a replica|SET key:__rand_int__ $value")
for port in "${ports[@]}"; do load "$port" SET key:__rand_int__ "$value" >/dev/null; done
for j in "${!rows[@]}"; do
	if [[ ${rows[j]} = *replica* ]]; then
		for i in "${!ports[@]}"; do
			program=$skein
			[ "$i" = 0 ] || program=${peers[i - 1]}
			redis-cli -p "${ports[i]}" config set appendonly yes >/dev/null
			port=$(freeport)
			start "$port" "$program" $([ "$i" != 0 ] || echo server) --replicaof "127.0.0.1 ${ports[i]}"
			until redis-cli -p "$port" info replication | grep -q master_link_status:up; do sleep 0.1; done
		done
	fi
	for _ in $(seq "$rounds"); do
		for i in "${!ports[@]}"; do load "${ports[i]}" ${rows[j]#*|} >>"$dir/$j.$i"; done
	done
	[ -z "$profile" ] || (
		recorder=("${record[@]}" -a --)
		load "${ports[0]}" ${rows[j]#*|} >/dev/null
		samples | shares "${rows[j]%%|*}" "$ours" >>"$dir/profiles"
	)
done
{
	printf '|'
	printf ' | %s' "${names[@]}"
	printf ' | ratio to the best |\n|---'
	printf '|---%s' "${names[@]/*/}"
	printf '|---|\n'
	for j in "${!rows[@]}"; do
		for i in "${!ports[@]}"; do sort -n "$dir/$j.$i" | sed -n "$(((rounds + 1) / 2))p"; done | awk -v name="${rows[j]%%|*}" '
			{ v[NR] = $1; if (NR > 1 && $1 > best) best = $1 }
			END { printf "| %s", name; for (i = 1; i <= NR; i++) printf " | %s,000", v[i] < 1e6 ? int(v[i] / 1000) : sprintf("%d,%03d", v[i] / 1e6, v[i] / 1000 % 1000); printf " | %.2f |\n", v[1] / best }'
	done
	[ -z "$profile" ] || { echo; sharehead; cat "$dir/profiles"; }
} | tee "$dir/table"
[ -z "$write" ] || intopage bench-cores "$dir/table"
