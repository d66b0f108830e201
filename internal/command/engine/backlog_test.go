package engine_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/skeindb/skein/internal/base/hashslot"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/clientcmd"
	"github.com/skeindb/skein/internal/command/clients"
	"github.com/skeindb/skein/internal/command/effects"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/command/gate"
	"github.com/skeindb/skein/internal/command/route"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/types"
)

// serially is the value of Engine.ForcedRounds with which nothing runs in rounds.
const serially = -1

// follower is a replica whose stream goes through a Backlog.
type follower struct {
	*lab
	session *engine.Session
	backlog *engine.Backlog

	pending []byte
	at      int               // in pending, of the next command that the stream is told of
	told    []byte            // all those commands
	onWrote func(text []byte) // may be nil
	failed  []string
	skips   bool // failures do not end the stream
}

func newFollower(t *testing.T, forced int, more ...*command.Spec) *follower {
	f := &follower{lab: newLab(t)}
	f.SetTable(command.NewTable(engine.Specs(), clientcmd.Specs(), types.Specs(), more))
	f.SetView(&route.View{Replica: true})
	f.ForcedRounds.Store(int64(forced))
	f.session = f.OpenPrimary("primary:1", func() {})
	f.session.Client.Link.OnFailure = func(failure *clients.Failure) bool {
		f.failed = append(f.failed, fmt.Sprint(len(f.told), failure.Name, failure.Text, failure.Unclear))
		return f.skips
	}
	f.backlog = f.session.NewBacklog(engine.Stream{
		Done: func(_ [][]byte, size int) { f.tell(size) },
		Wrote: func(text []byte, _ bool) {
			if f.onWrote != nil {
				f.onWrote(text)
			}
			f.tell(len(text))
		},
		Trails: func(argv [][]byte) bool { return command.Word(argv[0], "echo") },
	})
	t.Cleanup(f.session.Close)
	t.Cleanup(f.backlog.Close)
	return f
}

func (f *follower) tell(size int) {
	f.told, f.at = append(f.told, f.pending[f.at:f.at+size]...), f.at+size
}

// feed applies the complete commands, and returns the error that has ended the stream, if any.
func (f *follower) feed(more []byte) error {
	f.pending = append(f.pending[f.at:], more...)
	for f.at = 0; ; {
		from := f.at
		used, err := f.backlog.Replay(f.pending[from:])
		switch {
		case from+used != f.at:
			return fmt.Errorf("%d bytes are used, but the stream was told of %d", used, f.at-from)
		case errors.Is(err, resp.ErrMore):
			return nil
		case err != nil:
			return err
		}
	}
}

func (f *follower) apply(lines ...string) {
	f.t.Helper()
	if err := f.feed(encode(lines...)); err != nil {
		f.t.Fatal(err)
	}
}

func encode(lines ...string) (b []byte) {
	for _, line := range lines {
		b = resp.AppendCommandStrings(b, strings.Split(line, " ")...)
	}
	return b
}

// content describes all keys.
func (l *lab) content() (keys []string) {
	l.Store.LockGlobal()
	defer l.Store.UnlockGlobal()
	for db := range l.Store.DBs() {
		l.Store.DB(db).EachKey(func(o *store.Obj) bool {
			var d store.Digest
			d.Value(o)
			keys = append(keys, fmt.Sprintf("%d %q %d %d %x", db, o.Key(), o.Slot(), o.ExpireAt(), d))
			return true
		})
	}
	slices.Sort(keys)
	return keys
}

// heard returns all that a client has been sent.
func (c *client) heard() string {
	c.send("PING end")
	var all strings.Builder
	for !strings.HasSuffix(all.String(), "$3\r\nend\r\n") {
		all.WriteString(c.reply())
	}
	return all.String()
}

// mixedStream returns random commands of each role. Some fail, and some values look like commands. Databases 2 and 3 are unsharded.
// With farLinks, time series get rules that name keys under other locks.
func mixedStream(rnd *rand.Rand, n int, farLinks bool) (lines []string) {
	key := func(kind string) string { return kind + strconv.Itoa(rnd.IntN(12)) }
	write := func(i int) string {
		choices := []string{
			"SET " + key("s") + " " + strconv.Itoa(i), "INCR " + key("s"), "APPEND " + key("a") + " \r\n*2\r\n$3\r\nDEL\r\n$2\r\ns1\r\n",
			"SET " + strconv.Itoa(i) + " v PXAT 99999999999999", "DEL " + key("s") + " " + key("l") + " " + key("h"),
			"MSET " + key("s") + " 1 " + key("s") + " 2 " + key("a") + " 3", "RENAME " + key("s") + " " + key("s"),
			"RPUSH " + key("l") + " " + strconv.Itoa(i), "LMOVE " + key("l") + " " + key("l") + " LEFT RIGHT", "LPUSH " + key("s") + " wrong",
			"HSET " + key("h") + " " + key("f") + " " + strconv.Itoa(i), "HDEL " + key("h") + " " + key("f"),
			"ZINCRBY " + key("z") + " 1 " + key("m"), "ZUNIONSTORE " + key("z") + " 2 " + key("z") + " " + key("z") + " AGGREGATE MAX",
			fmt.Sprintf("XADD %s MAXLEN 3 %d-1 f v", key("x"), i+1), "PFADD " + key("p") + " " + strconv.Itoa(i),
			fmt.Sprintf("TS.ADD %s %d %d", key("t"), 5*i+1, i), "PUBLISH news " + strconv.Itoa(i), "SELECT " + strconv.Itoa(rnd.IntN(4)),
			"SET " + key("s") + " 1 NOSUCHOPTION",
		}
		if farLinks && i > n/2 {
			choices = append(choices, "TS.CREATERULE "+key("t")+" "+key("t")+" AGGREGATION sum 10")
		}
		return choices[rnd.IntN(len(choices))]
	}

	lines = []string{"PINDB 2 77", "PINDB 3 1101"} // under one lock
	for i := 0; i < n; i++ {
		switch roll := rnd.IntN(100); {
		case roll < 10:
			lines = append(lines, "MULTI")
			for range rnd.IntN(5) {
				i++
				lines = append(lines, write(i))
			}
			if roll == 0 {
				lines = append(lines, "COPY "+key("s")+" "+key("a")+" REPLACE")
			}
			lines = append(lines, "EXEC")
		case roll < 13:
			others := []string{"PING", "ECHO trails", "MOVE " + key("s") + " 1", "NOSUCHCOMMAND k", "SET k", "SELECT 99", "EXEC", "DISCARD"}
			lines = append(lines, others[rnd.IntN(len(others))])
		default:
			lines = append(lines, write(i))
		}
	}
	return lines
}

// outcome is all that anybody can tell of a stream.
type outcome struct {
	keys, failed            []string
	told, messages, invalid string
	db                      int
	dirty, unexpected       int64
}

func applyMixed(t *testing.T, stream []byte, forced int, rnd *rand.Rand) (o outcome, inRounds int64) {
	f := newFollower(t, forced)
	f.skips = true
	events, _ := effects.ParseNotify("KEAnocST")
	f.Effects.SetNotify(events)
	subscriber, cache := f.dial(), f.dial()
	subscriber.do("PSUBSCRIBE *")
	cache.do("HELLO 3")
	cache.is("CLIENT TRACKING ON BCAST", "+OK")

	for len(stream) > 0 {
		n := min(1+rnd.IntN(20_000), len(stream))
		if err := f.feed(stream[:n]); err != nil {
			t.Fatal(err)
		}
		stream = stream[n:]
	}
	return outcome{f.content(), f.failed, string(f.told), subscriber.heard(), cache.heard(), f.session.DBIndex(), f.Dirty(), f.Stats.Unexpected.Load()},
		f.Stats.RoundCommands.Load()
}

func firstDifference(got, want string) string {
	i := 0
	for i < min(len(got), len(want)) && got[i] == want[i] {
		i++
	}
	from := max(i-150, 0)
	return fmt.Sprintf("at byte %d:\n got %q\nwant %q", i, got[from:min(i+150, len(got))], want[from:min(i+150, len(want))])
}

// Data, failures, keyspace events, messages and invalidations are equal byte for byte, whatever the size of the rounds.
func TestRoundsEqualTheSerialPath(t *testing.T) {
	for seed, forced := range []int{1, 2, 5, 30, 1000, 1000, 0} {
		t.Run(fmt.Sprintf("seed %d, rounds of %d", seed, forced), func(t *testing.T) {
			rnd := rand.New(rand.NewPCG(uint64(seed), 0))
			lines := mixedStream(rnd, 2500, seed%2 == 1)
			want, _ := applyMixed(t, encode(lines...), serially, rnd)
			got, inRounds := applyMixed(t, encode(lines...), forced, rnd)
			if got, want := fmt.Sprint(got), fmt.Sprint(want); got != want {
				t.Error(firstDifference(got, want))
			}
			if forced > 0 && inRounds < int64(len(lines))/2 {
				t.Errorf("only %d of %d commands have run in rounds", inRounds, len(lines))
			}
		})
	}
}

// The stream counts up in keys of different slots, one after the other, and in transactions moves an amount and creates or deletes two keys.
func TestReadersFindOnlyPrefixes(t *testing.T) {
	const counters = "c0 c1 c2 c3 c4 c5 c6 c7"
	var lines []string
	for i := range 400 {
		for name := range strings.FieldsSeq(counters) {
			lines = append(lines, "INCR "+name)
		}
		verb := []string{"INCR", "DEL"}[i%2]
		lines = append(lines, "MULTI", "INCR plus", verb+" a", "DECR minus", verb+" b", "EXEC")
	}
	isPrefix := func(n []int) bool {
		inOrder := slices.IsSortedFunc(n[:9], func(a, b int) int { return b - a })
		return inOrder && n[0]-n[8] <= 1 && n[8] == -n[9]
	}
	names := counters + " plus minus"
	queued := []string{"MULTI"}
	for name := range strings.FieldsSeq(names) {
		queued = append(queued, "GET "+name)
	}

	f := newFollower(t, 40)
	f.apply("MSET " + strings.ReplaceAll(names, " ", " 0 ") + " 0")
	var readers sync.WaitGroup
	var states [3]atomic.Int64 // how often each reader has found another one than before
	var stop atomic.Bool
	for i, request := range [][]string{{"MGET " + names}, append(queued, "EXEC"), {"DBSIZE"}} {
		c := f.dial()
		readers.Go(func() {
			for last := ""; !stop.Load(); {
				c.send(request...)
				var reply string
				for range request {
					reply = c.reply()
				}
				if n := numbersIn(reply); (len(n) == 1 && n[0]%2 != 0) || (len(n) != 1 && !isPrefix(n)) {
					t.Errorf("%s has found %v", request[0], n)
					stop.Store(true)
				}
				if reply != last {
					last = reply
					states[i].Add(1)
				}
			}
		})
	}

	for stream := encode(lines...); !stop.Load(); {
		if err := f.feed(stream); err != nil {
			t.Error(err)
		}
		if t.Failed() || min(states[0].Load(), states[1].Load(), states[2].Load()) > 50 {
			stop.Store(true)
		}
	}
	readers.Wait()
}

// numbersIn returns the integers of a reply, also those in strings.
func numbersIn(reply string) (all []int) {
	for line := range strings.FieldsSeq(reply) {
		if n, err := strconv.Atoi(strings.TrimPrefix(line, ":")); err == nil {
			all = append(all, n)
		}
	}
	return all
}

// The append-only file must have a round before any client can read a part of it.
func TestRoundKeepsItsLocksUntilTheStreamKnows(t *testing.T) {
	f := newFollower(t, 1000)
	calls := 0
	f.onWrote = func(text []byte) {
		calls++
		for _, key := range []string{"a", "b", "c", "d"} {
			slot := hashslot.Slot([]byte(key))
			if strings.Contains(string(text), "\n"+key+"\r") && f.Store.TryLock(slot) {
				f.Store.Unlock(slot)
				t.Fatalf("%s can be read before the stream knows of its write", key)
			}
		}
	}
	f.apply("SET a 1", "SET b 1", "MULTI", "MSET c 1 d 1", "EXEC")
	if calls == 0 {
		t.Error("no round has run")
	}
}

func TestRoundNeverEndsInsideATransaction(t *testing.T) {
	for _, forced := range []int{1, 1000} {
		f := newFollower(t, forced)
		c := f.dial()
		f.apply("SET before 1", "MULTI", "SET a 1", "SET b 1")
		c.is("EXISTS before a b", ":1")
		f.apply("EXEC", "SET after 1")
		c.is("EXISTS before a b after", ":4")
	}
}

// Each blocked client gets the first entry, although the next writes trim it. One blocks after its round was planned.
func TestBlockedReadIsServedAfterItsOwnWrite(t *testing.T) {
	const entry = "*1 *2 $1 %s *1 *2 $3 1-1 *2 $1 f $1 v"
	for _, db := range []string{"0", "2"} {
		f := newFollower(t, 100_000)
		f.apply("PINDB 2 77", "SELECT "+db)
		early, late := f.dial(), f.dial()
		early.is("SELECT "+db, "+OK")
		late.is("SELECT "+db, "+OK")
		early.send("XREAD BLOCK 0 STREAMS e $")
		f.blocked(1)
		f.Gates.Set(gate.CheckOOM, true)
		f.Evictor = onEvict(sync.OnceFunc(func() {
			late.send("XREAD BLOCK 0 STREAMS l $")
			f.blocked(2)
		}))

		lines := []string{"SET first 1"}
		for _, stream := range []string{"l", "e"} {
			for i := range 5 {
				lines = append(lines, fmt.Sprintf("XADD %s MAXLEN 1 %d-1 f v", stream, i+1), "INCR other")
			}
		}
		f.apply(lines...)
		late.want(fmt.Sprintf(entry, "l"))
		early.want(fmt.Sprintf(entry, "e"))
		if n := f.Stats.RoundCommands.Load(); n < int64(len(lines))-4 {
			t.Errorf("only %d of %d commands have run in rounds", n, len(lines))
		}
	}
}

func TestNobodyLearnsOfTheWritesBehindAFailedOne(t *testing.T) {
	admitted, goOn := make(chan struct{}), make(chan struct{})
	f := newFollower(t, 100_000, &command.Spec{Name: "slowscan", Arity: 1, Flags: command.ReadOnly | command.OwnLocks, Run: func(c *command.Ctx) {
		close(admitted)
		<-goOn
		c.Int(int64(c.DB.Keys()))
	}})
	events, _ := effects.ParseNotify("KA")
	f.Effects.SetNotify(events)
	subscriber, watcher, scanner := f.dial(), f.dial(), f.dial()
	subscriber.do("PSUBSCRIBE *")
	watcher.is("WATCH behind", "+OK")
	scanner.send("SLOWSCAN")
	<-admitted

	err := f.feed(encode("SET before 1", "RPUSH before wrong", "PUBLISH news behind", "SET behind 1"))
	if want := encode("SET before 1"); !errors.Is(err, engine.ErrFailed) || string(f.told) != string(want) {
		t.Fatalf("the stream ends with %v, after %q", err, f.told)
	}
	close(goOn)
	if got := scanner.take(1); got != "" {
		t.Errorf("a read that was admitted earlier gets %q", got)
	}
	for _, read := range []string{"GET behind", "DBSIZE", "KEYS *"} {
		if got := f.dial().do(read); !strings.HasPrefix(got, "-LOADING ") {
			t.Errorf("%s = %q", read, got)
		}
	}
	if got := subscriber.heard(); !strings.Contains(got, "before") || strings.Contains(got, "behind") {
		t.Errorf("a subscriber has heard %q", got)
	}

	f.Gates.Set(gate.Diverged, false) // as a promotion does
	watcher.is("MULTI", "+OK")
	watcher.is("EXEC", "*-1")
}

func TestFailureAtTheEndOfARoundHidesNothing(t *testing.T) {
	f := newFollower(t, 100_000)
	err := f.feed(encode("SET a 1", "MULTI", "RPUSH a wrong", "SET b 1", "EXEC", "PING", "SET behind 1"))
	if !errors.Is(err, engine.ErrFailed) || f.Stats.Rounds.Load() != 1 {
		t.Fatalf("the stream ends with %v, after %d rounds", err, f.Stats.Rounds.Load())
	}
	f.dial().is("EXISTS a b behind", ":2")
}

// With safe writes, a read of any key of a round waits until all of the round is confirmed.
func TestReadsOfARoundWaitForItsEnd(t *testing.T) {
	skipIfHashesCollide(t, "quiet", "first last")
	f := newFollower(t, 100_000)
	tap := &clients.ReplayTap{Safe: true, Offset: 100}
	f.session.Client.Link.Tap = tap
	f.Effects.Recent.Begin(7)
	f.apply("SET first 1", "SET last 1")

	end := int64(100 + len(f.told))
	for key, want := range map[string]int64{"first": end, "last": end, "quiet": 7} {
		if got := f.Effects.Recent.LastOf([]command.Key{command.MakeKey(1, []byte(key))}); got != want || tap.Offset != end {
			t.Errorf("a read of %s waits for offset %d, want %d; the stream is at %d, want %d", key, got, want, tap.Offset, end)
		}
	}
}

// slotImport is the Importer of a session, and the log of its engine.
type slotImport struct {
	backlog *engine.Backlog
	failure string

	mu  sync.Mutex
	log []byte
}

func (i *slotImport) Backlog() *engine.Backlog { return i.backlog }
func (i *slotImport) ImportFailed(text string) { i.failure = text }
func (i *slotImport) BeforeBatch()             {}
func (i *slotImport) Drained()                 {}
func (i *slotImport) Closed()                  { i.backlog.Close() }

func (i *slotImport) Append(db, _ int, cmds []byte) int64 {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.log = append(resp.AppendSelect(i.log, db), cmds...)
	return int64(len(i.log))
}

// importAllBut returns a session that brings all slots but that of a key.
func importAllBut(t *testing.T, key string, forced int) (*lab, *engine.Session, *slotImport) {
	l, i := newLab(t), new(slotImport)
	l.ForcedRounds.Store(int64(forced))
	l.Effects.SetLog(i)
	l.Effects.SetLogOn(true)
	for slot := range uint16(store.Slots) {
		l.Store.Lock(slot)
		l.Store.HideSlot(slot, slot != hashslot.Slot([]byte(key)))
		l.Store.Unlock(slot)
	}

	s := l.OpenImport(i, "source:1", func() {})
	i.backlog = s.NewImportBacklog()
	t.Cleanup(s.Close)
	return l, s, i
}

func TestImportLogsItsRounds(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 1))
	var lines []string
	for i := range 3000 {
		tag := "{" + strconv.Itoa(rnd.IntN(100)) + "}"
		choices := []string{"RPUSH " + tag + "l " + strconv.Itoa(i), "LMOVE " + tag + "l " + tag + "m LEFT RIGHT", "INCRBYFLOAT " + tag + "n 0.5", "SELECT " + strconv.Itoa(i%3)}
		lines = append(lines, choices[rnd.IntN(len(choices))])
	}
	want := newFollower(t, serially)
	want.apply(lines...)

	for _, forced := range []int{1, 50, 5000} {
		l, s, i := importAllBut(t, "mine", forced)
		stream := encode(lines...)
		if used := s.Feed(stream); used != len(stream) || i.failure != "" || l.Stats.Rounds.Load() == 0 {
			t.Fatalf("%d of %d bytes have run, in %d rounds; failure %q", used, len(stream), l.Stats.Rounds.Load(), i.failure)
		}
		if s.LogOffset() != int64(len(i.log)) || s.DBIndex() != want.session.DBIndex() {
			t.Errorf("the session is at offset %d of %d, in database %d", s.LogOffset(), len(i.log), s.DBIndex())
		}

		var all engine.SlotSet
		for word := range all {
			all[word] = ^uint64(0)
		}
		l.HideSlots(&all, false)
		replica := newFollower(t, serially)
		if err := replica.feed(i.log); err != nil {
			t.Fatal(err)
		}
		if !slices.Equal(l.content(), want.content()) || !slices.Equal(replica.content(), want.content()) {
			t.Errorf("rounds of %d: the target has %d keys and its replica %d; they differ from the %d of the source",
				forced, len(l.content()), len(replica.content()), len(want.content()))
		}
	}
}

func TestRoundOfAnImportIsAdmittedLikeItsCommands(t *testing.T) {
	for _, tt := range []struct {
		line   string
		closed gate.Set
	}{{"SET mine 1", 0}, {"MSET theirs 1 mine 1", 0}, {"MULTI", 0}, {"PUBLISH news 1", 0}, {"SET theirs 1", gate.OOM}, {"SET theirs 1", gate.Loading}} {
		var failures [2]string
		for n, forced := range []int{serially, 1000} {
			l, s, i := importAllBut(t, "mine", forced)
			l.Gates.Set(tt.closed, true)
			s.Feed(encode(tt.line, "SET theirs 2", "EXEC"))
			if !s.Closing() || strings.Contains(string(i.log), "mine") {
				t.Errorf("%s: closing %v, with the log %q", tt.line, s.Closing(), i.log)
			}
			failures[n] = i.failure
		}
		if failures[0] == "" || failures[0] != failures[1] {
			t.Errorf("%s fails with %q on its own, and with %q in a round", tt.line, failures[0], failures[1])
		}
	}
}
