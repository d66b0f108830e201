package conformance

import (
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/skeindb/skein/skeintest"
)

// The replies in this file follow the documentation of Redis 8.10.

// The append-only file has older commands in the place of the new ones, and must give the same data.
func TestCommandsOfRedis810(t *testing.T) {
	n, run := start(t, skeintest.Settings{"appendonly": "yes"})
	do := talk(t, n)
	for line := range strings.Lines(`RPUSH l a b c d e f 7 8 9 => 9
		LMOVEM l m LEFT LEFT COUNT 2 OBO => [b a]
		LMOVEM l m LEFT LEFT EXACTLY 2 BULK => [c d]
		LMOVEM l m RIGHT RIGHT COUNT 2 BULK => [8 9]
		LMOVEM l m RIGHT LEFT EXACTLY 4 OBO => []
		LMOVEM l m RIGHT LEFT COUNT 4 OBO => [e f 7]
		EXISTS l => 0
		EXPIREAT m 9000000000 => 1
		LMOVEM m m LEFT RIGHT => [e]
		LMOVEM m m LEFT LEFT COUNT 99 OBO => [e 9 8 a b d c 7 f]
		LMOVEM m l LEFT LEFT COUNT 0 OBO => ERR count should be greater than 0
		LMOVEM m l LEFT LEFT COUNT 1 => ERR syntax error
		SADD s 1 2 3 => 3
		SADD u 3 x => 2
		SUNIONCARD 3 s u none APPROX => 4
		SUNIONCARD 12 s u s u s u s u s u s u LIMIT 2 => 2
		SDIFFCARD 2 s u => 2
		SDIFFCARD 2 s u APPROX => ERR syntax error
		HSET h old 1 => 1
		HIMPORT PREPARE f name id => OK
		HIMPORT PREPARE f id id => ERR duplicate field name in fieldset
		HIMPORT SET h f ann 1 => OK
		HGETALL h => [id 1 name ann]
		HIMPORT SET h f ann => ERR value count does not match fieldset field count
		HIMPORT PREPARE g x => OK
		HIMPORT DISCARD g => 1
		RESET => RESET
		HIMPORT SET h f bob 2 => ERR no such fieldset
		XADD x 1 f v => 1-0
		XADD x 2 f v => 2-0
		XREAD MAXCOUNT 3 STREAMS x x x 0 0 0 => [[x [[1-0 [f v]] [2-0 [f v]]]] [x [[1-0 [f v]]]]]
		XGROUP CREATE x g 0 => OK
		XREADGROUP GROUP g c MAXSIZE 5 STREAMS x > => [[x [[1-0 [f v]]]]]
		XREADGROUP GROUP g c MAXSIZE 500 STREAMS x > => [[x [[2-0 [f v]]]]]
		TS.ADD a 1 5 LABELS room hall unit c => 1
		TS.ADD b 2 6 LABELS room attic => 2
		TS.MADD a 3 7 b 3 8 => [3 3]
		TS.NRANGE 2 a b - + => [[1 [5 NaN]] [2 [NaN 6]] [3 [7 8]]]
		TS.NREVRANGE 2 b a - + COUNT 2 => [[3 [8 7]] [2 [6 NaN]]]
		TS.NRANGE 2 a b - + AGGREGATION min,max count 10 EMPTY => [[0 [5 7 2]]]
		TS.NRANGE 2 a none - + => ERR TSDB: the key does not exist
		TS.MRANGE 0 1 EXCLUDEEMPTY FILTER room=(hall,attic) => [[a [] [[1 5]]]]
		TS.QUERYLABELS VALUES room => [attic hall]
		TS.QUERYLABELS LABELS FILTER room=hall => [room unit]
		TS.READ a - MAX_COUNT 1 => [[1 5]]
		TS.READ a + => [[3 7]]
		TS.READ a $ => []
		TS.READ none 0 => []
		ACL SETUSER reader on >secret ~b +@timeseries => OK
		AUTH reader secret => OK
		TS.QUERYLABELS VALUES room => [attic]`) {
		call, want, _ := strings.Cut(strings.TrimSpace(line), " => ")
		if got := do("%s", call); got != want {
			t.Errorf("%s = %s, want %s", call, got, want)
		}
	}
	want := run.do("DEBUG", "DIGEST").Text()
	n.Kill()
	n.Restart()
	talk(t, n).want(t, want, "DEBUG DIGEST")
}

func TestBlockingCommandsOfRedis810(t *testing.T) {
	n, run := start(t, nil)
	do, waiter := talk(t, n), talk(t, n)
	for _, tt := range []struct{ call, writes, want string }{
		{"BLMOVEM l m LEFT RIGHT 0 EXACTLY 2 BULK", "RPUSH l a;RPUSH l b c", "[a b]"},
		{"TS.READ k $ BLOCK 0 2", "TS.ADD k 1 1;TS.ADD k 2 2", "[[1 1] [2 2]]"},
		{"TS.READ k $ BLOCK 600000 2", "TS.ADD k 3 3", "[[3 3]]"},
		{"TS.READ sums 0 BLOCK 0 1", "TS.CREATE sums;TS.CREATERULE k sums AGGREGATION sum 10;TS.MADD k 10 4 k 20 5", "[[10 4]]"},
		{"TS.READ none 0 BLOCK 600000 1", "PING", "[]"},
		{"TS.READ k 0 BLOCK 0 99", "DEL k", "[]"},
	} {
		var wg sync.WaitGroup
		wg.Go(func() { waiter.want(t, tt.want, "%s", tt.call) })
		run.await(t, "clients", "blocked_clients:1")
		for line := range strings.SplitSeq(tt.writes, ";") {
			do("%s", line)
		}
		n.Advance(time.Hour)
		wg.Wait()
	}
}
