#!/bin/bash
# What the rows of bench-peer.sh cost more with ten times the keys, the bytes of a value and the
# members: in Skein, and in the peer for which that is least. Options are those of bench-peer.sh.
set -eu -o pipefail
cd "$(dirname "$0")"
# The rows whose data has such a size.
rows='^([GS]ET 16?$|MGET|INCR|SETRANGE|EXPIRE|DEL|HSET|HGETALL|L|SADD|Z|PFADD|X|PUBLISH)'
small=$(./bench-peer.sh --rows "$rows" "$@" --keys 100000 --size 64 --members 20000 | grep '^| [A-Za-z]')
large=$(./bench-peer.sh --rows "$rows" "$@" --keys 1000000 --size 640 --members 200000 | grep '^| [A-Za-z]')
echo '| | pipeline | Skein | more at ten times | least of the peers | ratio to the best at ten times |'
echo '|---|---|---|---|---|---|'
paste -d '' <(echo "$small") <(echo "$large") | tr -d '*' | awk -F ' *[|] *' '{
	half = (NF - 1) / 2
	more = $(half + 4) - $4
	for (i = 5; i <= half - 3; i++) if (i == 5 || $(half + i) - $i < least) least = $(half + i) - $i
	mark = more > least ? "**" : ""
	printf "| %s | %d | %s | %s%.2f%s | %.2f | %s |\n", $2, $3, $4, mark, more, mark, least, $(NF - 3)
}'
