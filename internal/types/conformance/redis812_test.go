package conformance

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/replclient"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/data/mem"
	"github.com/skeindb/skein/internal/data/rdb"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/types"
	"github.com/skeindb/skein/skeintest"
)

// The replies and formats in this file follow the documentation and source of Redis 8.12 and Valkey 9.2.

const currentCommands = `ZADD s 1 a 2 b 2 7 3.5 d 4 e 5 f 6 g inf h => 8
	ZMOVE s t MIN => [[a 1]]
	EXPIREAT t 9000000000 => 1
	ZADD t 99 g 99 e => 2
	ZMOVE s t MAX COUNT 2 => [[h inf] [g 6]]
	ZMOVE s t BYSCORE 2 (3.5 => [[7 2] [b 2]]
	ZMOVE s t BYSCORE -inf +inf COUNT 1 => [[d 3.5]]
	ZMOVE s none BYSCORE 8 9 => []
	ZMOVE s s MIN => []
	BZMOVE none none MIN 0 => []
	ZMOVE s t MIN COUNT 0 => ERR count should be greater than 0
	ZMOVE s t BYSCORE 1 => ERR syntax error
	BZMOVE s t BYSCORE 1 2 => ERR syntax error
	ZMOVEMEMBER s t MEMBERS 2 e => ERR The 
	ZMOVEMEMBER s t MEMBERS -1 e => ERR Number of members must be a positive integer
	ZMOVEMEMBER s t NX XX MEMBERS 1 e => ERR XX and NX options
	ZMOVEMEMBER s t NX NX NX => ERR syntax error
	SET k 5 => OK
	ZMOVE s k MIN => WRONGTYPE Operation against a key holding the wrong kind of value
	ZMOVEMEMBER s none XX MEMBERS 1 e => []
	ZMOVEMEMBER s t NX MEMBERS 4 e f f XX => [[f 5]]
	ZMOVEMEMBER s t MEMBERS 1 e XX => [[e 4]]
	ZRANGE t 0 -1 XX => [a 7 b d e f g h]
	EXPIRETIME t => 9000000000
	SET bits a => OK
	BITRANGEINTARRAY bits 0 -1 LIMIT 1 => [1 2 7]
	BITRANGEINTARRAY bits 1 -1 BIT ZEROS LIMIT 2 => [3 4]
	CMS.INITBYDIM sketch 100 2 => OK
	CMS.INCRBY sketch a 4294967295 b 2 a 1 b -1 b -2 => [4294967295 2 CMS: INCRBY overflow 1 CMS: INCRBY underflow]
	CMS.INFO sketch => [width 100 depth 2 count 4294967296]
	CMS.INITBYPROB narrow 0.1 0.1 CELL_SIZE 3 => CMS: CELL_SIZE must be 1, 2, 4 or 8
	CMS.INITBYDIM narrow 100 2 CELL_SIZE 1 => OK
	CMS.INCRBY narrow a 256 a 255 => [CMS: INCRBY overflow 255]
	CMS.INFO narrow => [width 100 depth 2 count 255 cell_size 1]
	CMS.MERGE narrow 1 sketch => CMS: cell size is not equal
	CMS.MERGE narrow 1 narrow WEIGHTS 2 => CMS: MERGE overflow
	SADD set a => 1
	SISMEMBER set b XX => 0
	SISMEMBER none a XX => -1
	SISMEMBER set a b => ERR wrong number of arguments for 'sismember' command
	INCREX k NX => [5 0]
	INCREX k NX BYFLOAT 1.5 => [5 0]
	INCREX k XX => [6 1]
	INCREX none XX => [0 0]
	INCREX new NX => [1 1]
	INCREX k NX XX => ERR syntax error
	EXISTS s none => 0
	EXPIREAT k 9000000000 => 1
	MOVE k 1 REPLACE => 1
	RPUSH k x => 1
	MOVE k 1 => 0
	MOVE k 1 REPLACE => 1
	MOVE k 1 REPLACE => 0
	SELECT 1 => OK
	LRANGE k 0 -1 => [x]
	TTL k => -1
	SET end 1 => OK`

// The replication stream must have only older commands, and give the same data.
func TestCommandsOfRedis812AndValkey92(t *testing.T) {
	for _, entries := range []string{"0", "4", "128"} {
		t.Run(entries, func(t *testing.T) {
			n, run := start(t, skeintest.Settings{"zset-max-listpack-entries": entries})
			stream, _, err := replclient.Follow(t.Context(), client.Login{Dial: client.Dial}, n.Addr(), replclient.Position{})
			if err != nil {
				t.Fatal(err)
			}
			defer stream.Close()

			do := talk(t, n)
			for line := range strings.Lines(currentCommands) {
				call, want, _ := strings.Cut(strings.TrimSpace(line), " => ")
				do.want(t, want, "%s", call)
			}
			if !run.do("ZRANGE", "none", "0", "1", "XX").Null || run.do("ZRANGEBYSCORE", "t", "8", "9", "XX").Null {
				t.Error("want null with XX for a missing key, and not for an empty range")
			}

			replica := talk(t, skeintest.Server(t, skeintest.Settings{"enable-debug-command": "yes"}))
			stream.SetLimit(time.Minute)
			for line := ""; line != "SET end 1 "; {
				v, err := stream.Next()
				if err != nil {
					t.Fatal(err)
				}
				line = ""
				for _, arg := range v.Elems {
					line += arg.Text() + " "
				}
				if strings.Contains(line, "ZMOVE") || strings.Contains(line, "INCREX") || line == "MOVE k 1 REPLACE " {
					t.Errorf("older replicas do not know %s", line)
				}
				replica("%s", line)
			}
			replica.want(t, do("DEBUG DIGEST"), "DEBUG DIGEST")
		})
	}
}

func TestMovesWakeBlockedClients(t *testing.T) {
	n, run := start(t, nil)
	do, waiter := talk(t, n), talk(t, n)
	for _, tt := range []struct{ call, writes, want string }{
		{"BZMOVE s t MAX 0 COUNT 3", "SET s x;DEL s;ZADD s 1 a 2 b", "[[b 2] [a 1]]"},
		{"BZMOVE s t MIN 600", "PING", "[]"},
		{"BZPOPMIN u 0", "ZMOVE t u MIN", "[u a 1]"},
		{"BLPOP l 0", "SET l x;SELECT 1;RPUSH l a;MOVE l 0 REPLACE", "[l a]"},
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

// sketchBody returns a count-min sketch with the given numbers before its counters.
func sketchBody(encoding int, cells string, numbers ...uint64) string {
	b := rdb.AppendModuleID(nil, "CMSk-TYPE", encoding)
	for _, n := range numbers {
		b = rdb.AppendItemUint(b, n)
	}
	return string(rdb.AppendModuleEnd(rdb.AppendItemString(b, []byte(cells), false)))
}

func TestSketchesOfRedis812(t *testing.T) {
	n, run := start(t, nil)
	const noChecksum = "\x00\x00\x00\x00\x00\x00\x00\x00"
	conn, err := client.Login{Dial: client.Dial}.Open(t.Context(), n.Addr())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	restore := func(body string) error {
		_, err := conn.Ask(time.Minute, "RESTORE", "mine", "0", "\x07"+body+"\x11\x00"+noChecksum, "REPLACE")
		return err
	}

	heap, err := mem.New(mem.Options{Reserve: 128 << 20})
	if err != nil {
		t.Fatal(err)
	}
	defer heap.Close()
	st := store.New(heap, types.Table(), 1)
	defer st.Close()
	survey := func(body string) error {
		file := "REDIS0017\x07\x04mine" + body + "\xff" + noChecksum
		_, err := rdb.Survey(rdb.NewReader(strings.NewReader(file)), st, &rdb.LoadOptions{})
		return err
	}

	const wide = "\x03\x00\x00\x00\xc8\x00\x00\x00"
	if err := restore(sketchBody(0, wide, 2, 1, 203)); err != nil {
		t.Fatal(err)
	}
	want := run.do("DUMP", "mine").Text()
	for size, cells := range map[uint64]string{1: "\x03\xc8", 2: "\x03\x00\xc8\x00", 4: wide, 8: wide[:4] + "\x00\x00\x00\x00" + wide[4:] + "\x00\x00\x00\x00"} {
		body := sketchBody(1, cells, 2, 1, 203, size)
		err := errors.Join(restore(body), survey(body))
		got := run.do("DUMP", "mine").Text()
		if oldest := size == 4; err != nil || (oldest && got != want) || (!oldest && !strings.Contains(got, body)) {
			t.Errorf("CELL_SIZE %d: %q, %v", size, got, err)
		}
	}
	if restore(sketchBody(1, "\x03", 2, 1, 3, 2)) == nil {
		t.Error("a sketch with too few counters is accepted")
	}
}

// Earlier releases let a counter stop at its highest count, and Redis 8.12 skips the item. Both log the command as it was.
func TestOverflowInALogHasTheEffectOfItsWriter(t *testing.T) {
	by := func(version string) string {
		return "REDIS0017\xfa\x09redis-ver\x06" + version + "\xff\x00\x00\x00\x00\x00\x00\x00\x00"
	}
	for base, want := range map[string]string{"": "[4294967295]", by("8.10.0"): "[4294967295]", by("8.12.2"): "[4000000000]"} {
		n := skeintest.Server(t, commonSettings(t), skeintest.Settings{"appendonly": "yes"})
		dir := connect(t, n).do("CONFIG", "GET", "dir").Elems[1].Text()
		n.Kill()
		log := []byte(base)
		for _, line := range []string{"CMS.INITBYDIM k 10 1", "CMS.INCRBY k a 4000000000", "CMS.INCRBY k a 4000000000"} {
			log = resp.AppendCommandStrings(log, strings.Fields(line)...)
		}
		err := errors.Join(os.RemoveAll(filepath.Join(dir, "appendonlydir")), os.WriteFile(filepath.Join(dir, "appendonly.aof"), log, 0o600))
		if err != nil {
			t.Fatal(err)
		}

		n.Restart()
		talk(t, n).want(t, want, "CMS.QUERY k a")
	}
}
