#!/bin/bash
# What the rows of bench-peer.sh cost more with ten times the keys, the bytes of a value and the
# members: in Skein, and in the peer for which that is least. Options are those of bench-peer.sh.
set -eu
cd "$(dirname "$0")"
# The rows whose data has such a size.
rows='^([GS]ET 16?$|MGET|INCR|SETRANGE|EXPIRE|DEL|HSET|HGETALL|L|SADD|Z|PFADD|X|PUBLISH)'
exec ./bench-peer.sh --tenfold --rows "$rows" --keys 100000 --size 64 --members 20000 "$@"
