package types

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
)

// BenchmarkReplies runs commands that reply with about ten elements or more, of
// collections of the usual sizes, without parsing and locks.
func BenchmarkReplies(b *testing.B) {
	w := newHarness(b)
	value := strings.Repeat("x", 64)
	for i := range 100 {
		w.do("GEOADD", "geo", fmt.Sprint(float64(i%10)+5.5), fmt.Sprint(float64(i/10)+45.5), fmt.Sprint("place", i))
		w.do("SADD", "ints1", strconv.Itoa(2*i))
		w.do("SADD", "ints2", strconv.Itoa(3*i))
		w.do("SADD", "names1", fmt.Sprint("member:", 2*i))
		w.do("SADD", "names2", fmt.Sprint("member:", 3*i))
		w.do("ZADD", "z100", strconv.Itoa(i), fmt.Sprint("member:", i))
		w.do("RPUSH", "l100", value)
	}
	for i := range 10 {
		w.do("HSET", "h10", fmt.Sprint("field", i), value)
	}
	for i := range 100_000 {
		w.do("ZADD", "z", strconv.Itoa(i), fmt.Sprintf("member:%012d", i))
		w.do("SADD", "s", fmt.Sprintf("member:%012d", i))
		w.do("HSET", "h", fmt.Sprintf("field:%012d", i), value)
		w.do("XADD", "x", fmt.Sprint(1000+i/3, "-", i%3), "field", value)
		w.do("GEOADD", "places", fmt.Sprint(float64(i%400)/40+5), fmt.Sprint(float64(i/400)/25+45), fmt.Sprint("place", i))
	}
	w.c.LogOn = false
	for _, cmd := range []string{
		"GEOSEARCH geo FROMLONLAT 13.4 52.5 BYRADIUS 150 km",
		"GEOSEARCH geo FROMLONLAT 13.4 52.5 BYRADIUS 150 km ASC WITHDIST",
		"GEOSEARCH places FROMLONLAT 13.4 52.5 BYRADIUS 10 km",
		"GEOSEARCH places FROMLONLAT 13.4 52.5 BYRADIUS 10 km ASC COUNT 10",
		"SINTER ints1 ints2", "SINTERCARD 2 ints1 ints2", "SUNION ints1 ints2", "SDIFF ints1 ints2",
		"SINTER names1 names2", "SUNION names1 names2", "SDIFF names1 names2", "SINTER names1 s",
		"SMEMBERS ints1", "SMEMBERS names1", "SMISMEMBER names1 member:0 member:100 member:198",
		"ZINTER 2 z100 names1", "ZUNION 2 z100 names1", "ZDIFF 2 z100 names1", "ZINTERCARD 2 z100 names1",
		"ZRANGE z 1000 1009", "ZREVRANGE z 1000 1009", "ZRANGE z 1000 1009 WITHSCORES", "ZRANGEBYSCORE z 1000 +inf LIMIT 0 10",
		"ZREVRANGEBYSCORE z 1000 -inf LIMIT 0 10", "ZRANGE z100 40 49", "ZRANGE z100 40 49 WITHSCORES", "ZRANGEBYSCORE z100 40 60 LIMIT 0 10",
		"HGETALL h10", "HVALS h10", "HMGET h10 field1 field5 field9", "HMGET h field:000000000001 field:000000050000 field:000000099000",
		"LRANGE l100 0 99", "LINDEX l100 50",
		"XRANGE x 20000 + COUNT 10", "XREVRANGE x 20000 - COUNT 10", "XREAD COUNT 10 STREAMS x 20000", "XREAD COUNT 1 STREAMS x 20000",
	} {
		b.Run(cmd, func(b *testing.B) {
			var argv [][]byte
			for _, f := range strings.Fields(cmd) {
				argv = append(argv, []byte(f))
			}
			b.ReportAllocs()
			for b.Loop() {
				w.run(argv...)
			}
		})
	}
}
