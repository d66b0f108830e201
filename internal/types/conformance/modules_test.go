package conformance

import (
	"fmt"
	"net"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/base/hashslot"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/testkit/labtest"
	"github.com/skeindb/skein/skeintest"
)

// The tests in this file are about the types that reach beyond one key or one lock.

// talker sends a line of words and returns the reply as text, which may be an error. Any one goroutine may use it.
type talker func(format string, args ...any) string

func talk(t *testing.T, n *skeintest.Node) talker {
	conn, err := n.Dial(t.Context(), "tcp", n.Addr())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	replies := resp.NewReader(conn)
	var flat func(r resp.Reply) string
	flat = func(r resp.Reply) string {
		if r.Kind != resp.Array {
			return r.Text()
		}
		var parts []string
		for _, e := range r.Elems {
			parts = append(parts, flat(e))
		}
		return "[" + strings.Join(parts, " ") + "]"
	}
	return func(format string, args ...any) string {
		conn.SetDeadline(time.Now().Add(time.Minute))
		reply, err := replies.Do(conn, strings.Fields(fmt.Sprintf(format, args...))...)
		if err != nil {
			return err.Error()
		}
		return flat(reply)
	}
}

// want checks the beginning of a reply.
func (do talker) want(t *testing.T, start, format string, args ...any) {
	t.Helper()
	if got := do(format, args...); !strings.HasPrefix(got, start) {
		t.Errorf("%s = %s, want %s", fmt.Sprintf(format, args...), got, start)
	}
}

// Sources and targets of rules lie under different locks. Commands, transactions and scripts write to them at the
// same time, and the append-only file has the same result.
func TestRulesAcrossSlots(t *testing.T) {
	n, run := start(t, skeintest.Settings{"appendonly": "yes", "ts-compaction-policy": "count:10m:0m", "ts-duplicate-policy": "sum"})
	const keys, samples = 4, 100
	var wg sync.WaitGroup
	for _, form := range [][]string{{"TS.ADD k%d %d 1"}, {"MULTI", "TS.ADD k%d %d 1", "EXEC"}, {"EVAL return(redis.call('TS.ADD',KEYS[1],ARGV[1],1)) 1 k%d %d"},
		{"EVAL return(redis.call('TS.ADD','k'..ARGV[1],ARGV[2],1)) 0 %d %d"}, {"TS.RANGE k%d_COUNT_10 %d + LATEST", "TS.MGET LATEST FILTER time_bucket=10"}} {
		do := talk(t, n)
		wg.Go(func() {
			for i := range keys * samples {
				for _, line := range form {
					if strings.Contains(line, "%") {
						line = fmt.Sprintf(line, i%keys, i/keys)
					}
					if reply := do("%s", line); strings.Contains(reply, "TRYAGAIN") {
						t.Errorf("%s: %s", line, reply)
					}
				}
			}
		})
	}
	wg.Wait()
	do := talk(t, n)
	for key := range keys {
		do.want(t, "[[0 400]]", "TS.RANGE k%d - + AGGREGATION sum 1000", key)
		do.want(t, "[[0 100]]", "TS.RANGE k%d_COUNT_10 - + LATEST AGGREGATION sum 1000", key)
	}
	want := run.do("DEBUG", "DIGEST").Text()
	n.Kill()
	n.Restart()
	talk(t, n).want(t, want, "DEBUG DIGEST")
}

func TestLabelIndexFollowsTheKeyspace(t *testing.T) {
	n, _ := start(t, nil)
	do := talk(t, n)
	for _, key := range []string{"set", "moved", "expired", "kept"} {
		do("TS.CREATE %s LABELS a 1", key)
	}
	do("SET set x")
	do("MOVE moved 1")
	do("EXPIRE expired 1")
	n.Advance(2 * time.Second)
	do.want(t, "[kept]", "TS.QUERYINDEX a=1")
	do("DEBUG RELOAD")
	do("SWAPDB 0 1")
	do.want(t, "[moved]", "EVAL return(redis.call('TS.QUERYINDEX','a=1')) 0")
	do("FLUSHDB")
	do.want(t, "[]", "TS.QUERYINDEX a=1")
}

// A search finds a series exactly once while other clients rename it and replace it, under other locks.
func TestSearchSeesOneMoment(t *testing.T) {
	n, _ := start(t, nil)
	search, write := talk(t, n), talk(t, n)
	write("TS.CREATE k0 LABELS a 1")
	done := make(chan struct{})
	go func() {
		defer close(done)
		for i := 0; i < 200; i += 2 {
			write("RENAME k%d k%d", i, i+1)
			write.want(t, "OK", "EVAL redis.call('DEL',KEYS[1]);string.rep('x',20000):gsub('.','y');return(redis.call('TS.CREATE',KEYS[2],'LABELS','a',1)) 2 k%d k%d", i+1, i+2)
		}
	}()
	for !t.Failed() {
		if got := search("TS.QUERYINDEX a=1"); strings.Count(got, "k") != 1 {
			t.Errorf("the search finds %s", got)
		}
		select {
		case <-done:
			return
		default:
		}
	}
	<-done
}

func TestSearchOfAllShards(t *testing.T) {
	t.Parallel()
	c := skeintest.Cluster(t, 2, 1)
	source, target := c.Owner("a"), c.Owner("b")
	from, to := talk(t, source), talk(t, target)
	from("TS.CREATE {a}sum LABELS kind sum")
	from("TS.ADD {a}1 1 1 LABELS kind x")
	from("TS.ADD {a}2 1 2 LABELS kind x")
	from("TS.CREATERULE {a}1 {a}sum AGGREGATION sum 10")
	from("TS.ADD {a}1 2 0")
	to("TS.ADD b 1 4 LABELS kind x")
	var all []talker
	for _, n := range c.Nodes() {
		all = append(all, talk(t, n))
	}
	everywhere := func() {
		t.Helper()
		for _, do := range all {
			do.want(t, "[b {a}1 {a}2]", "TS.QUERYINDEX kind=x")
			do.want(t, "[[kind=x [] [[1 7]]]]", "TS.MRANGE - 1 FILTER kind=x GROUPBY kind REDUCE sum")
		}
	}
	everywhere()
	from.want(t, "ERR Can not run multi sharded", "EVAL return(redis.call('TS.QUERYINDEX','kind=x')) 0")
	from.want(t, "ERR CLUSTER SEARCHSHARD is only", "CLUSTER SEARCHSHARD 0 x OWNER TS.QUERYINDEX kind=x")

	// Many clients share a few connections between the nodes.
	received := func() (n int) {
		_, rest, _ := strings.Cut(to("INFO stats"), "total_connections_received:")
		fmt.Sscan(rest, &n)
		return n
	}
	before := received()
	var wg sync.WaitGroup
	for range 60 {
		do := talk(t, source)
		wg.Go(func() {
			for range 10 {
				do.want(t, "[b {a}1 {a}2]", "TS.QUERYINDEX kind=x")
			}
		})
	}
	if wg.Wait(); received()-before > 16 {
		t.Errorf("the searches opened %d connections", received()-before)
	}

	// The rights of the client's user count for the keys of all shards, and the nodes need no password.
	from("ACL SETUSER reader on >secret ~{a}* +@timeseries")
	reader := talk(t, source)
	reader("AUTH reader secret")
	reader.want(t, "NOPERM", "TS.MGET FILTER kind=x")
	reader.want(t, "[]", "TS.MGET FILTER kind=y")

	// A key counts once while it is on one node, on both, and on the other. A rule waits for its target.
	slot := int(hashslot.Slot([]byte("a")))
	host, port, _ := net.SplitHostPort(target.Addr())
	to("CLUSTER SETSLOT %d IMPORTING %s", slot, from("CLUSTER MYID"))
	from("CLUSTER SETSLOT %d MIGRATING %s", slot, to("CLUSTER MYID"))
	for _, step := range []string{"{a}2 0 60000 COPY", "{a}2 0 60000 REPLACE", "{a}sum 0 60000", "{a}1 0 60000"} {
		if strings.HasPrefix(step, "{a}1") {
			from.want(t, "TRYAGAIN", "TS.ADD {a}1 15 1")
			from.want(t, "TRYAGAIN", "TS.MGET LATEST FILTER kind=sum")
			from.want(t, "[2 0]", "TS.GET {a}1 LATEST")
			to("ASKING")
			to.want(t, "TRYAGAIN", "TS.GET {a}sum LATEST")
		}
		from.want(t, "OK", "MIGRATE %s %s %s", host, port, step)
		everywhere()
	}
	to("CLUSTER SETSLOT %d NODE %s", slot, to("CLUSTER MYID"))
	from("CLUSTER SETSLOT %d NODE %s", slot, to("CLUSTER MYID"))
	c.Advance(time.Second)
	to("TS.ADD {a}1 15 1")
	to.want(t, "[0 0]", "TS.GET {a}sum")
	c.MoveSlots(slot, slot, source)
	everywhere()
	from("TS.ADD {a}1 25 1")
	from.want(t, "[10 1]", "TS.GET {a}sum")
	replica := talk(t, source.Replicas()[0])
	replica("READONLY")
	labtest.Eventually(t, func() string { return strings.TrimPrefix(replica("TS.GET {a}sum"), "[10 1]") })

	target.Replicas()[0].Kill()
	target.Kill()
	from.want(t, "CLUSTERDOWN", "TS.QUERYINDEX kind=x")
}

// Searches run without the slot's lock, while the set is changed, moved and deleted.
func TestVectorSearchesBesideWrites(t *testing.T) {
	n, _ := start(t, nil)
	var wg sync.WaitGroup
	for range 3 {
		do := talk(t, n)
		wg.Go(func() {
			for range 400 {
				for _, name := range strings.Fields(strings.Trim(do("VSIM v VALUES 2 1 1"), "[]")) {
					if _, err := strconv.Atoi(name); err != nil {
						t.Errorf("VSIM found %q", name)
					}
				}
			}
		})
	}
	do := talk(t, n)
	for i := range 600 {
		do.want(t, "1", "VADD v VALUES 2 %d %d %d", i%17+1, i%23, i)
		do([]string{"VREM v %d", "EXPIRE v 1%d000", "VSETATTR v %d {}", "PERSIST v%.0d"}[i%4], i/2*min((i+1)%4, 1))
		if i%200 == 199 {
			do("UNLINK v")
		}
	}
	wg.Wait()
}

// New values take the modules' directives, and are the same after a restart with other settings.
func TestModuleDirectives(t *testing.T) {
	n, run := start(t, skeintest.Settings{"appendonly": "yes"})
	do := talk(t, n)
	do.want(t, "OK", "CONFIG SET bf-initial-size 500 bf-expansion-factor 4 cf-bucket-size 4 cf-initial-size 64 ts-chunk-size-bytes 128 json.max-path-limit 2 json.max-document-size 9")
	for _, line := range []string{"BF.ADD b x", "BF.RESERVE r 0.1 9", "BF.INSERT i NONSCALING ITEMS x", "CF.ADD c x", "TS.CREATE s"} {
		do("%s", line)
	}
	do.want(t, "[500]", "BF.INFO b CAPACITY")
	do.want(t, "[4]", "BF.INFO r EXPANSION")
	do.want(t, "bktsize:4 buckets:16 ", "CF.DEBUG c")
	do.want(t, "ERR", "JSON.SET j $ [[[1]]]")
	do.want(t, "ERR the JSON text would be longer", "JSON.SET j $ [1,2,3,4,5]")
	do.want(t, "ERR", "CONFIG SET ts-compaction-policy median:1s:1h")
	want := run.do("DEBUG", "DIGEST").Text()
	n.Kill()
	n.Restart()
	talk(t, n).want(t, want, "DEBUG DIGEST")
}
