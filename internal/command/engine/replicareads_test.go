package engine_test

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/command/clients"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/command/route"
	"github.com/skeindb/skein/internal/data/store"
)

// replicaLab is a replica with safe writes, whose primary is played by the test.
type replicaLab struct {
	*lab
	stream *engine.Session

	waits    atomic.Int32 // the waits for unconfirmed writes
	confirms atomic.Bool  // they succeed
	during   func()       // if not nil, it runs in each of them
	told     atomic.Int64
}

// toPrimary is the router of a replica. It serves every read, and redirects those that are in doubt.
type toPrimary struct{ route.Router }

func (toPrimary) Standalone() bool { return false }

func (toPrimary) Route(q *route.Query) string {
	if q.InDoubt {
		return fmt.Sprint("MOVED ", q.Slot, " primary:1")
	}
	return ""
}

const (
	moved       = "-MOVED^3300^primary:1" // for the hash tag b
	unconfirmed = "-MASTERDOWN^This^replica^has^writes^that^its^primary^has^not^confirmed,^and^the^link^is^down^(cluster-safe-writes)"
)

func newReplicaLab(t *testing.T) *replicaLab {
	skipIfHashesCollide(t, "{b}quiet {b}absent {b}stream", "{b}busy {b}other")
	skipIfHashesCollide(t, "{b}quiet", "{b}stream")
	l := &replicaLab{lab: newLab(t)}
	l.Ack = l
	l.SetView(&route.View{Safe: true, Replica: true, Cluster: true, Own: new([256]uint64), Router: toPrimary{}})
	l.stream = l.OpenPrimary("primary:1", func() {})
	t.Cleanup(l.stream.Close)
	l.stream.Client.Link.Tap = &clients.ReplayTap{Safe: true, Changed: func([][]byte, int) {}}
	l.Effects.Recent.Begin(0)
	l.apply("set {b}quiet old", "set {b}busy old", "rpush {b}list busy")
	l.confirm()
	return l
}

// skipIfHashesCollide skips a test in a process whose random seed would make the first keys wait for the second.
func skipIfHashesCollide(t *testing.T, read, written string) {
	const smallestTable = 512
	for a := range strings.FieldsSeq(read) {
		for b := range strings.FieldsSeq(written) {
			if store.Hash([]byte(a))%smallestTable == store.Hash([]byte(b))%smallestTable {
				t.Skipf("%s and %s share a bucket", a, b)
			}
		}
	}
}

func (l *replicaLab) apply(lines ...string) {
	l.t.Helper()
	for _, line := range lines {
		if _, err := l.stream.Replay(resp.AppendCommandStrings(nil, strings.Fields(line)...), func([][]byte, int) {}); err != nil {
			l.t.Fatal(err)
		}
	}
}

func (l *replicaLab) confirm() {
	l.told.Store(l.stream.Client.Link.Tap.Offset)
	l.Effects.Recent.Confirm(l.told.Load())
}

func (l *replicaLab) AwaitLocal(engine.Waiter, bool) bool    { return true }
func (l *replicaLab) AwaitReplicas(engine.Waiter, bool) bool { return l.confirms.Load() }

func (l *replicaLab) AwaitPrimary(_ engine.Waiter, offset int64, _ bool) bool {
	if offset <= l.told.Load() {
		return true
	}
	l.waits.Add(1)
	if l.during != nil {
		l.during()
	}
	return l.confirms.Load()
}

// Each read is sent twice: its confirmation fails, and then it succeeds. The connection stays.
func TestReplicaHoldsOnlyTheReadsOfUnconfirmedWrites(t *testing.T) {
	for _, tt := range []struct {
		write, read        string
		refused, confirmed string // equal if the read must not wait
	}{
		{"set {b}busy new", "get {b}quiet", "$3 old", "$3 old"},
		{"set {b}busy new", "get {b}absent", "$-1", "$-1"},
		{"set {b}busy new", "xread streams {b}stream 0", "*-1", "*-1"},
		{"set {b}busy new", "multi;get {b}quiet;exec", "+OK +QUEUED *1 $3 old", "+OK +QUEUED *1 $3 old"},
		{"rename {b}busy {b}other", "get {b}quiet", "$3 old", "$3 old"},
		{"ping;select 0;publish news x", "keys {b}q*", "*1 $8 {b}quiet", "*1 $8 {b}quiet"},
		{"multi;set {b}busy new", "get {b}busy", "$3 old", "$3 old"},

		{"set {b}busy new", "get {b}busy", moved, "$3 new"},
		{"del {b}busy", "exists {b}busy", moved, ":0"},
		{"multi;set {b}busy new;exec", "get {b}busy", moved, "$3 new"},
		{"rename {b}busy {b}other", "get {b}other", moved, "$3 old"},
		{"flushall", "get {b}quiet", moved, "$-1"},
		{"swapdb 0 1", "get {b}quiet", moved, "$-1"},
		{"ts.create {b}s;ts.create {b}d;ts.createrule {b}s {b}d aggregation sum 10;ts.add {b}s 1 1;CONFIRM;ts.add {b}s 11 1", "exists {b}d", moved, ":1"},
		{"set {b}busy new", "mget {b}quiet {b}busy", moved, "*2 $3 old $3 new"},
		{"set {b}busy new", "sort_ro {b}list by nosort get {b}*", moved, "*1 $3 new"},
		{"set {b}busy new", "keys {b}b*", unconfirmed, "*1 $7 {b}busy"},
		{"set {b}busy new", "multi;get {b}quiet;get {b}busy;exec", "+OK +QUEUED +QUEUED " + moved, "+OK +QUEUED +QUEUED *2 $3 old $3 new"},
		{"set {b}busy new", "client reply skip;get {b}busy;get {b}quiet", "$3 old", "$3 old"},
		{"set {b}busy new", "get {b}busy;ping;get {b}quiet;strlen {b}busy;echo end", moved + " +PONG $3 old " + moved + " $3 end", "$3 new +PONG $3 old :3 $3 end"},
	} {
		t.Run(tt.write+"/"+tt.read, func(t *testing.T) {
			l := newReplicaLab(t)
			for line := range strings.SplitSeq(tt.write, ";") {
				if line == "CONFIRM" {
					l.confirm()
				} else {
					l.apply(line)
				}
			}
			c := l.dial()
			c.send(strings.Split(tt.read, ";")...)
			c.want(tt.refused)
			l.confirms.Store(true)
			c.send(strings.Split(tt.read, ";")...)
			c.want(tt.confirmed)

			want := int32(2) // one for each batch
			if tt.refused == tt.confirmed {
				want = 0
			}
			if got := l.waits.Load(); got != want {
				t.Errorf("%d waits, want %d", got, want)
			}
		})
	}
}

func TestReplicaRemembersWritesWhenItsTableGrows(t *testing.T) {
	l := newReplicaLab(t)
	l.apply("set {b}busy new")
	c := l.dial()
	c.is("get {b}quiet", "$3 old")
	l.apply("set {b}other new")
	c.send("get {b}busy", "get {b}other", "get {b}quiet")
	c.want(moved + " " + moved + " $3 old")
}

func TestBlockedReaderAtAReplicaIsRedirected(t *testing.T) {
	l := newReplicaLab(t)
	c := l.dial()
	c.send("xread block 0 streams {b}stream $")
	l.blocked(1)
	l.apply("xadd {b}stream 1-1 f v")
	c.want(moved)
	c.quiet()
}

// The replies before the blocking command are sent while it is being admitted.
func TestRedirectionKeepsTheLaterRepliesOfABatchApart(t *testing.T) {
	l := newReplicaLab(t)
	l.apply("set {b}busy "+strings.Repeat("v", 1000), "xadd {b}stream 1-1 f v")
	c := l.dial()
	c.send("get {b}busy", "xread block 1 streams {b}stream $", "get {b}quiet")
	c.want(moved + " " + moved + " $3 old")
}

func TestWatchAtAReplicaRevealsNoUnconfirmedWrite(t *testing.T) {
	l := newReplicaLab(t)
	c := l.dial()
	c.is("watch {b}busy", "+OK")
	l.apply("set {b}busy new")
	c.send("multi", "get {b}quiet", "exec")
	c.want("+OK +QUEUED " + unconfirmed)
}

func TestTransactionWithEffectsIsNotRedirected(t *testing.T) {
	l := newReplicaLab(t)
	l.apply("set {b}busy new")
	c := l.dial()
	c.send("multi", "get {b}busy", "client setname x", "exec")
	if got := c.take(1); got != "" {
		t.Errorf("got %q, want a closed connection", got)
	}
}

func TestConfirmationOfAnotherHistoryDoesNotCount(t *testing.T) {
	l := newReplicaLab(t)
	l.apply("set {b}busy new")
	l.confirms.Store(true)
	l.during = l.Admission.EndGeneration
	l.dial().is("get {b}busy", moved)
}

// A demoted primary does not know which of its writes have survived.
func TestReplicaServesNothingBeforeItFollowsAStream(t *testing.T) {
	l := newReplicaLab(t)
	l.confirms.Store(true)
	l.Effects.Recent.Forget()
	c := l.dial()
	c.send("get {b}quiet", "keys *")
	c.want(moved + " " + unconfirmed)
}
