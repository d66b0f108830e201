#!/bin/bash
# CPU that the server spends per operation, skein-server beside every peer found:
# servers on one core, redis-benchmark on another, all servers with the same keys,
# rounds interleaved so that a busy moment of the machine hits all, the median of the
# rounds. It is the time that the process ran, so that it does not matter how fast the
# client is. Linux only.
set -eu
usage() {
	cat <<-END
	usage: [PEERS=DIR] scripts/bench-peer.sh [options]
	  --keys N        strings in each server, for GET and SET (5000000)
	  --size N        bytes of their values (64)
	  --members N     members of big collections, and keys of the other rows (100000)
	  --rounds N      rounds, of which the median is taken (5)
	  --requests N    requests of a measurement in pipelines (400000); others in proportion
	  --rows REGEXP   only these rows, such as '^(GET|SET) 16' (all)
	  --skein FILE    binary (bin/skein)
	  --peer FILE     binary, may be given again (redis-server, and what is in PEERS)
	  --server-core N, --client-core N   (0, 1)
	  --tenfold       run each server a second time, with ten times the keys, size and members, and print what that adds
	  --profile       and where Skein's time goes in the rows that miss their aim; needs perf
	  --write         put the table into docs/dev/benchmarks.md
	  --quick         200000 keys, 3 rounds, 100000 requests
	END
}
keys=5000000 size=64 members=100000 rounds=5 requests=400000 rows=. write= profile= recorder=() scales=(1)
cd "$(dirname "$0")/.."
skein=bin/skein peers=() score=0 ccore=1
while [ $# -gt 0 ]; do
	case $1 in
	--quick) keys=200000 rounds=3 requests=100000; shift; continue ;;
	--tenfold) scales=(1 10); shift; continue ;;
	--profile) profile=perf; shift; continue ;;
	--write) write=yes; shift; continue ;;
	-h | --help) usage; exit 0 ;;
	--keys | --size | --members | --rounds | --requests | --rows | --skein | --peer | --server-core | --client-core) ;;
	*) usage >&2; exit 2 ;;
	esac
	[ $# -ge 2 ] || { usage >&2; exit 2; }
	case $1 in
	--server-core) score=$2 ;;
	--client-core) ccore=$2 ;;
	--peer) peers+=("$2") ;;
	*) declare "${1#--}=$2" ;;
	esac
	shift 2
done
me=bench-peer
. scripts/servers.sh
[ ${#peers[@]} -gt 0 ] || findpeers
needs "$skein" "${peers[@]}" redis-benchmark $profile

# The rows: name, pipeline, connections, requests in a thousandth of --requests, aim beside
# the best peer, command. R is a random number below --members, K one below --keys, and
# V, V1k and V100k are values.
table() {
	cat <<-END
	PING|1|50|150|1|PING
	PING|16|50|1000|1|PING
	GET|1|50|150|0.85|GET key:K
	SET|1|50|150|0.85|SET key:K V
	GET|16|50|2000|0.50|GET key:K
	SET|16|50|2000|0.50|SET key:K V
	GET|64|50|2000|0.50|GET key:K
	SET|64|50|2000|0.50|SET key:K V
	GET, 1000 connections|1|1000|500|1|GET key:K
	GET, 1000 connections|16|1000|4000|1|GET key:K
	GET of 1 kB|16|50|1000|1|GET 1k:R
	SET of 1 kB|16|50|1000|1|SET 1k:R V1k
	GET of 100 kB|1|50|20|1|GET 100k
	SET of 100 kB|1|50|20|1|SET 100k V100k
	GET of 1 MB|1|50|4|1|GET 1M
	MGET of 10|16|50|250|0.60|MGET key:K key:K key:K key:K key:K key:K key:K key:K key:K key:K
	INCR|16|50|1000|0.55|INCR counter:R
	SETRANGE|16|50|1000|1|SETRANGE range:R 20 V
	EXPIRE|16|50|1000|1|EXPIRE small:R 100000
	DEL|16|50|500|1|DEL gone:R
	HSET|16|50|1000|0.60|HSET hash field:R V
	HGETALL of 10|16|50|500|1|HGETALL hash10
	LPUSH|16|50|1000|0.65|LPUSH list V
	LRANGE of 100|16|50|250|0.60|LRANGE list100 0 99
	SADD|16|50|1000|0.60|SADD set member:R
	SINTER, 2 of 100|16|50|100|1|SINTER ints1 ints2
	ZADD|16|50|1000|0.60|ZADD zset R member:R
	ZRANGE of 10|16|50|1000|0.60|ZRANGE zset 1000 1009
	ZRANGEBYSCORE of 10|16|50|500|1|ZRANGEBYSCORE zset R +inf LIMIT 0 10
	GEOSEARCH of 10|16|50|100|1|GEOSEARCH geo FROMLONLAT 13.4 52.5 BYRADIUS 150 km
	HGET, 1 of 100|16|50|1000|1|HGET hash100 field80
	BITCOUNT of 100 kB|16|50|50|1|BITCOUNT 100k
	BITOP of 100 kB|16|50|25|1|BITOP AND bits 100k 100k
	PFADD|16|50|1000|1|PFADD hll R
	XADD|16|50|1000|1|XADD stream * field V
	XREADGROUP|16|50|500|1|XREADGROUP GROUP g c COUNT 1 NOACK STREAMS stream >
	PUBLISH to 10|16|50|250|1|PUBLISH channel V
	script: return 1|16|50|250|0.60|@return
	script: a limiter|16|50|250|0.60|@limiter
	script: ten HSET|16|50|250|0.60|@hashes
	script: 100 strings joined|16|50|250|1|@join
	script: 1000 remainders|16|50|250|1|@sum
	END
}
jobs=()
while IFS= read -r row; do
	IFS='|' read -r name pipe _ <<<"$row"
	[[ "$name $pipe" =~ $rows ]] && jobs+=("$row")
done < <(table)
[ ${#jobs[@]} -gt 0 ] || { echo "$me: no row matches $rows"; exit 2; }

script() { # script NAME: its text
	case $1 in
	return) echo "return 1" ;;
	limiter) echo "local n = redis.call('INCR', KEYS[1])
		if n == 1 then redis.call('PEXPIRE', KEYS[1], ARGV[1]) end
		if n > tonumber(ARGV[2]) then return 0 end
		return 1" ;;
	hashes) echo "for i = 1, 10 do redis.call('HSET', KEYS[1], 'field' .. i, ARGV[1]) end" ;;
	join) echo "local t = {} for i = 1, 100 do t[i] = 'item' .. i end return table.concat(t, ',')" ;;
	sum) echo "local s = 0 for i = 1, 1000 do s = s + i % 7 end return s" ;;
	esac
}
text() { head -c "$1" /dev/zero | tr '\0' x; }
v1k=$(text 1000) v100k=$(text 100000)
base=("$keys" "$size" "$members")
scale() { # scale N: what follows is for a server with N times the data
	keys=$((base[0] * $1)) size=$((base[1] * $1)) members=$((base[2] * $1))
	value=$(text "$size") gone=$dir/gone$1
}

commands() { # commands PREFIX N BYTES: SET of N keys that end as redis-benchmark writes random numbers
	awk -v p="$1" -v n="$2" -v d="$3" 'BEGIN {
		v = sprintf("%" d "s", ""); gsub(" ", "x", v)
		for (i = 0; i < n; i++) printf "*3\r\n$3\r\nSET\r\n$%d\r\n%s:%012d\r\n$%d\r\n%s\r\n", length(p) + 13, p, i, d, v
	}'
}
fill() { # fill PORT: all that the rows read
	{
		commands key "$keys" "$size"
		commands small "$members" "$size"
		commands 1k "$members" 1000
	} | taskset -c "$ccore" redis-cli -p "$1" --pipe >/dev/null
	[ "$(redis-cli -p "$1" dbsize)" = $((keys + 2 * members)) ] || { echo "$me: not all keys are there"; exit 1; }
	text 1000000 | redis-cli -p "$1" -x set 1M >/dev/null
	text 100000 | redis-cli -p "$1" -x set 100k >/dev/null
	{
		for i in $(seq 10); do echo "HSET hash10 field$i $value"; done
		for i in $(seq 100); do
			echo "HSET hash100 field$i value$i"
			echo "RPUSH list100 $value"
			echo "SADD ints1 $((i * 2))"
			echo "SADD ints2 $((i * 3))"
			echo "GEOADD geo $((i % 10 + 5)).5 $((i / 10 + 45)).5 place$i"
		done
		awk -v n="$members" 'BEGIN { for (i = 0; i < n; i++) printf "ZADD zset %d member:%012d\nSADD set member:%012d\n", i, i, i }'
		echo "XGROUP CREATE stream g 0 MKSTREAM"
	} | taskset -c "$ccore" redis-cli -p "$1" --pipe >/dev/null
	for i in $(seq 10); do
		taskset -c "$ccore" redis-cli -p "$1" subscribe channel >/dev/null 2>&1 &
		pids="$pids $!"
	done
}
ran() { cat /proc/"$1"/task/*/schedstat | awk '{ s += $1 } END { printf "%.0f", s }'; } # nanoseconds
ticks() { awk '{ print $14, $15 }' /proc/"$1"/stat; } # in the program, in the kernel

measure() { # measure PID PORT ROW: microseconds of CPU per request, then ticks before and after
	local name pipe conns share aim cmd n args=() w before after split range=$members
	IFS='|' read -r name pipe conns share aim cmd <<<"$3"
	n=$((requests * share / 1000))
	case $cmd in
	*key:K*) range=$keys ;;
	DEL*) taskset -c "$ccore" redis-cli -p "$2" --pipe <"$gone" >/dev/null ;;
	@*) cmd="EVALSHA $(redis-cli -p "$2" script load "$(script "${cmd#@}")") 1 ${cmd#@}:R 60000 100" range=10000 ;;
	esac
	set -f
	for w in $cmd; do
		case $w in
		V) w=$value ;;
		V1k) w=$v1k ;;
		V100k) w=$v100k ;;
		R | *:R | *:K) w=${w%[RK]}__rand_int__ ;;
		esac
		args+=("$w")
	done
	set +f
	before=$(ran "$1") split=$(ticks "$1")
	taskset -c "$ccore" "${recorder[@]}" redis-benchmark -p "$2" -c "$conns" -n "$n" -P "$pipe" -r "$range" -q "${args[@]}" >"$dir/bench" 2>&1 ||
		{ cat "$dir/bench"; exit 1; }
	after=$(ran "$1")
	awk -v t=$((after - before)) -v n="$n" -v s="$split $(ticks "$1")" 'BEGIN { printf "%.4f %s\n", t / n / 1000, s }'
}

names=(Skein)
for peer in "${peers[@]}"; do names+=("$(titled "$peer")"); done
describe "$skein" "${peers[@]}"
echo "$keys keys, $size-byte values, median of $rounds rounds, servers on core $score, client on core $ccore"
ports=() spids=() # for each scale: of skein, then of the peers
for times in "${scales[@]}"; do
	scale "$times"
	commands gone "$members" "$size" >"$gone"
	for server in "$skein" "${peers[@]}"; do
		port=$(freeport)
		if [ "$server" = "$skein" ]; then start "$port" "$server" server; else start "$port" "$server"; fi
		ports+=("$port") spids+=("$pid")
		fill "$port"
	done
done

for round in $(seq "$rounds"); do
	for j in "${!jobs[@]}"; do
		for i in "${!ports[@]}"; do
			scale "${scales[i / ${#names[@]}]}"
			measure "${spids[i]}" "${ports[i]}" "${jobs[j]}" >>"$dir/$j.$i"
		done
	done
	echo "round $round of $rounds done" >&2
done

median() { sort -n "$1" | awk '{ v[NR] = $1 } END { print (NR % 2) ? v[(NR + 1) / 2] : (v[NR / 2] + v[NR / 2 + 1]) / 2 }'; }
inkernel() { awk '{ u += $4 - $2; k += $5 - $3 } END { print k ? k / (u + k) : 0 }' "$1"; } # share of the time
medians() { for i in "${!ports[@]}"; do median "$dir/$1.$i"; done; }                         # of a row
costs() {
	printf '| | pipeline'
	printf ' | %s' "${names[@]}"
	printf ' | ratio to the best | of it in the kernel | aim |\n|---|---'
	printf '|---%s' "${names[@]/*/}"
	printf '|---|---|---|\n'
	for j in "${!jobs[@]}"; do
		medians "$j" | awk -F '|' -v row="${jobs[j]}" -v kernel="$(inkernel "$dir/$j.0")" '
			{ v[NR] = $1; if (NR > 1 && (best == "" || $1 < best)) best = $1 }
			END {
				split(row, r, "|")
				printf "| %s | %d", r[1], r[2]
				for (i = 1; i <= NR; i++) printf " | %.*f", v[i] < 10 ? 2 : 1, v[i]
				ratio = v[1] / best
				missed = sprintf("%.2f", ratio) + 0 > r[5] + 0
				printf " | %s%.2f%s | %.2f | %.2f |\n", missed ? "**" : "", ratio, missed ? "**" : "", ratio * kernel, r[5]
			}'
	done
}
growth() {
	echo '| | pipeline | Skein | more at ten times | least of the peers | ratio to the best, before and after |'
	echo '|---|---|---|---|---|---|'
	for j in "${!jobs[@]}"; do
		medians "$j" | awk -v row="${jobs[j]}" -v n="${#names[@]}" '
			function min(a, b) { return a == "" || b < a ? b : a }
			{ v[NR] = $1 }
			END {
				for (i = 2; i <= n; i++) {
					least = min(least, v[n + i] - v[i])
					before = min(before, v[i])
					after = min(after, v[n + i])
				}
				split(row, r, "|")
				more = v[n + 1] - v[1]
				mark = more > least && more > v[1] / 10 ? "**" : "" # less is noise
				printf "| %s | %d | %.2f | %s%.2f%s | %.2f | %.2f, %.2f |\n", r[1], r[2], v[1], mark, more, mark, least, v[1] / before, v[n + 1] / after
			}'
	done
}
profiles() { # of the Skein with the most data, whose scale is still set
	local i=$((${#ports[@]} - ${#names[@]})) name pipe
	local recorder=("${record[@]}" -p "${spids[i]}" --) requests=$((2 * requests))
	echo
	{
		sharehead
		for j in "${!jobs[@]}"; do
			IFS='|' read -r name pipe _ <<<"${jobs[j]}"
			grep -F "| $name | $pipe |" "$dir/table" | grep -qF '**' || continue
			measure "${spids[i]}" "${ports[i]}" "${jobs[j]}" >/dev/null
			samples | shares "$name at $pipe" "${spids[i]}"
		done
	} | cut -d '|' -f 1-4,7-
}
if [ ${#scales[@]} = 1 ]; then show=costs table=bench-peer; else show=growth table=bench-tenfold; fi
$show | tee "$dir/table"
[ -z "$profile" ] || profiles | tee -a "$dir/table"
[ -z "$write" ] || intopage "$table" "$dir/table"

redis-cli -p "${ports[0]}" shutdown nosave # so that it ends the profile, if SKEIN_CPU_PROFILE asks for one
wait "${spids[0]}"
pids=${pids/ ${spids[0]} / }
