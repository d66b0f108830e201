package rounds

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/base/hashslot"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/base/yield"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/mem"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/types"
)

func testTable() *command.Table {
	run := func(*command.Ctx) {}
	return command.NewTable(types.Specs(), []*command.Spec{
		{Name: "multi", Arity: 1, Proxy: command.BeginsMulti, Run: run},
		{Name: "exec", Arity: -1, Proxy: command.CommitsMulti, Run: run},
		{Name: "select", Arity: 2, Flags: command.SelectsDB, Run: run},
		{Name: "ping", Arity: -1, Run: run},
	})
}

func newBacklog(t testing.TB, table *command.Table) *Backlog {
	b := New(Options{Table: table, Cores: 4, Readers: new(Readers)})
	t.Cleanup(b.Close)
	return b
}

func newFacts(t *testing.T) Facts {
	h, err := mem.New(mem.Options{Reserve: 16 << 20})
	if err != nil {
		t.Fatal(err)
	}
	st := store.New(h, types.Table(), 4)
	t.Cleanup(func() {
		st.Close()
		h.Close()
	})
	return Facts{Store: st}
}

func encode(lines ...string) (b []byte) {
	for _, line := range lines {
		b = resp.AppendCommandStrings(b, strings.Fields(line)...)
	}
	return b
}

// A new write joins the rounds by its declaration. If it appears here, make sure that it has to.
func TestWritesThatRunSerially(t *testing.T) {
	var got []string
	for _, spec := range command.NewTable(types.Specs()).All() {
		if spec.Flags&(command.Write|command.Blocking) == command.Write && spec.HasKeys() && roleOf(spec) != Writes {
			got = append(got, spec.Full)
		}
	}
	slices.Sort(got)
	if want := "copy himport|set move pfdebug sort"; strings.Join(got, " ") != want {
		t.Errorf("these writes end a round: %s\nwant %s", got, want)
	}
}

func TestWhereARoundEnds(t *testing.T) {
	table := testTable()
	for _, tt := range []struct {
		name, stream string
		mayLink      bool
		want         int // commands in the first round
	}{
		{"before an excluded command", "SET a 1|SET b 1|MOVE a 1|SET c 1", false, 2},
		{"before an unknown command", "SET a 1|NEW a|SET c 1", false, 1},
		{"before a wrong number of arguments", "SET a 1|SET b|SET c 1", false, 1},
		{"before a wrong number of keys", "SET a 1|ZUNIONSTORE d 3 a b|SET c 1", false, 1},
		{"before a database that does not exist", "SET a 1|SELECT 1|SET a 1|SELECT 4|SET a 1", false, 3},
		{"with a write", "SET a 1|SELECT 1", false, 1},
		{"before an open transaction", "SET a 1|MULTI|SET b 1|SET c 1", false, 1},
		{"before a transaction with an excluded command", "SET a 1|MULTI|SET b 1|PING|EXEC", false, 1},
		{"before a transaction with a condition", "SET a 1|MULTI|SET b 1|EXEC NX a", false, 1},
		{"before a nested transaction", "SET a 1|MULTI|SET b 1|MULTI|EXEC", false, 1},
		{"before EXEC without MULTI", "SET a 1|EXEC|SET b 1", false, 1},
		{"after a whole transaction", "MULTI|SELECT 1|SET b 1|EXEC|PING", false, 4},
		{"not at a time series without far links", "SET a 1|TS.ADD t 1 1|RENAME a b", false, 3},
		{"before a time series that may have far links", "SET a 1|TS.ADD t 1 1", true, 1},
		{"before a time series that the round may have given far links", "RESTORE t 0 payload|SET a 1|TS.ADD t 1 1", false, 2},
	} {
		b, f := newBacklog(t, table), newFacts(t)
		f.MayLink = tt.mayLink
		b.Scan(encode(strings.Split(tt.stream, "|")...))
		b.round.limit = limit{writes: 100}
		b.round.plan(f, len(b.steps))
		if b.round.To != tt.want {
			t.Errorf("%s: the round has %d commands, want %d", tt.name, b.round.To, tt.want)
		}
	}
}

// Each write runs once, under a lock of the round, and all writes under one lock run in one lane and in their order.
func TestLanesKeepTheOrderOfEachLock(t *testing.T) {
	table, rnd := testTable(), rand.New(rand.NewPCG(1, 1))
	for _, keys := range []int{3, 60, 5000} {
		f := newFacts(t)
		f.Store.SetPin(1, 99)
		f.Pinned = true
		var lines []string
		for range 600 {
			choices := []string{fmt.Sprint("INCR ", rnd.IntN(keys)), fmt.Sprint("DEL ", rnd.IntN(keys), " ", rnd.IntN(keys)), fmt.Sprint("SELECT ", rnd.IntN(3))}
			lines = append(lines, choices[rnd.IntN(len(choices))])
		}
		b := newBacklog(t, table)
		b.Scan(encode(lines...))
		r := &b.round
		r.limit = limit{writes: len(lines)}
		r.plan(f, len(b.steps))

		type use struct{ lane, index int }
		var mu sync.Mutex
		last, ran := map[int]use{}, 0
		r.Run(func(_ int, lane Lane) {
			mu.Lock()
			defer mu.Unlock()
			for batch := new(Batch); lane.Next(batch); ran += len(batch.Indexes) {
				for _, i := range batch.Indexes {
					now := use{int(lane.number), int(i)}
					for _, key := range r.AppendArgs(nil, now.index)[1:] {
						slot := f.Store.DB(batch.DB).SlotOf(key)
						before, used := last[store.StripeOf(slot)]
						if !r.Locks.Has(slot) || (used && (before.lane != now.lane || before.index > now.index)) {
							t.Errorf("%s runs as %v after %v; locked: %v", lines[i], now, before, r.Locks.Has(slot))
						}
						last[store.StripeOf(slot)] = now
					}
				}
			}
		})
		if ran != r.writes || ran < len(lines)/2 {
			t.Errorf("%d of %d writes have run", ran, r.writes)
		}
	}
}

func TestRoundIsNotConfirmedIfItNeedsOtherLocks(t *testing.T) {
	b, f := newBacklog(t, testTable()), newFacts(t)
	b.Force(100_000)
	b.Scan(encode("SELECT 1", "SET a 1"))
	r := b.Plan(f).Parallel
	planned := r.Locks
	if !r.Confirm(f) {
		t.Fatal("nothing has changed, but the round is not confirmed")
	}

	f.Store.SetPin(1, int(hashslot.Slot([]byte("b"))))
	f.Pinned = true
	if r.Confirm(f) || r.Locks != planned {
		t.Error("the round is confirmed, or has forgotten its locks, after its database was unsharded")
	}
}

// A light load has no rounds. Those of a backlog are as long as their commands' costs allow, and shorter while clients wait.
func TestRoundsGoByCost(t *testing.T) {
	const cost = int64(time.Microsecond)
	b, f := newBacklog(t, testTable()), newFacts(t)
	one := encode("SET key value")
	stream := bytes.Repeat(one, 20_000)
	if b.Worth(len(stream)) {
		t.Error("commands of unknown cost are a backlog")
	}
	for range 200 {
		b.LearnSerial(len(one), cost)
	}
	if b.Worth(100*len(one)) || !b.Worth(1000*len(one)) {
		t.Error("100 µs of work are a backlog, or 1 ms is none")
	}

	next := func() int64 {
		b.Scan(stream)
		defer b.End()
		r := b.Plan(f).Parallel
		var spent Spent
		for i := r.From; i < r.To; i++ {
			spent.Add(r.Spec(i).ID, cost)
		}
		took := int64(r.To-r.From) * cost
		r.Collect(&spent)
		r.Learn(took, took, took)
		return took
	}
	now := int64(0)
	for _, tt := range []struct {
		after  time.Duration
		client func()
		want   int64
	}{
		{0, func() {}, roundTime},
		{0, yield.NoteRequest, politeTime},
		{time.Second / 2, func() {}, roundTime},
		{0, func() { b.o.Readers.waiting.Add(1) }, politeTime},
		{time.Second / 2, func() {}, politeTime},
		{time.Second, func() {}, roundTime},
	} {
		now += int64(tt.after)
		tt.client()
		b.LetClientsIn(func() { b.o.Readers.waiting.Store(0) }, func() int64 { return now })
		if first, took := next(), next(); first > 2*tt.want || took < tt.want*9/10 || took > tt.want*11/10 {
			t.Errorf("at %d, rounds take %d and %d ns, want %d", now, first, took, tt.want)
		}
	}
}

func TestScanAllocatesNothingForACommand(t *testing.T) {
	b := newBacklog(t, testTable())
	b.Scan(bytes.Repeat(encode("SET a 1", "MSET a 1 b 2", "MULTI", "EXEC"), 100))
	if n := testing.AllocsPerRun(10, func() { b.scanPiece(0) }); n > 2 {
		t.Errorf("%v allocations for %d commands", n, len(b.pieces[0].steps))
	}
}

// Wherever the pieces are cut, the scan finds commands as resp.Parser does.
func FuzzScan(f *testing.F) {
	inner := encode("DEL a", "DEL b")
	f.Add(slices.Concat(inner, resp.AppendCommand(nil, []byte("SET"), []byte("k"), bytes.Repeat(inner, 20)), inner, inner[:7]), 1)
	f.Add(encode("MSET a 1 b 2", "ZUNIONSTORE d 2 a b", "SELECT 1", "XGROUP CREATE s g $", "XGROUP NEW"), 2)
	f.Add([]byte("*1\r\n$0\r\n\r\n*1\r\n$04\r\nPING\r\n*0\r\n*1\r\n$4\r\nPINGxx"), 1)
	table := testTable()
	f.Fuzz(func(t *testing.T, in []byte, forced int) {
		b := newBacklog(t, table)
		b.Force(1 + forced&7)
		if !b.Scan(in) {
			return
		}
		defer b.End()

		for i := range b.steps {
			text := b.text(i, i+1)
			want, n, err := (&resp.Parser{MaxBulk: -1}).Next(text, nil)
			if got := b.args(i); err != nil || n != len(text) || !bytes.Equal(resp.AppendCommand(nil, got...), text) {
				t.Fatalf("the scan makes %q of %q, and the parser %q after %d bytes: %v", got, text, want, n, err)
			}
			if role := b.steps[i].role; role != Excluded && b.round.Spec(i) != table.Written(want) {
				t.Fatalf("%q is taken for %s", text, b.round.Spec(i))
			}
		}
		if end := b.start(len(b.steps)); len(in) < maxTasks && b.beginsWhole(in[end:]) {
			t.Fatalf("the scan stops before %q", in[end:])
		}
	})
}

func TestCrewRunsEachTaskOnceAndEachMemberAlone(t *testing.T) {
	c := NewCrew(4)
	defer c.Stop()
	var busy [4]atomic.Bool
	for tasks := range maxTasks + 1 {
		runs := make([]int, tasks)
		c.Share(tasks, func(member, task int) {
			if twice := busy[member].Swap(true); twice {
				t.Errorf("member %d runs two tasks", member)
			}
			runs[task]++
			time.Sleep(time.Duration(task%2) * time.Microsecond)
			busy[member].Store(false)
		})
		if slices.ContainsFunc(runs, func(n int) bool { return n != 1 }) {
			t.Fatalf("the tasks have run %v times", runs)
		}
	}
}

// Each task waits for all others to begin.
func TestCrewUsesAllMembers(t *testing.T) {
	c := NewCrew(4)
	defer c.Stop()
	var begun sync.WaitGroup
	begun.Add(c.Size())
	c.Share(c.Size(), func(int, int) {
		begun.Done()
		begun.Wait()
	})
}
