// Package rounds divides a backlog of another node's writes among all cores. It serves a replica, the replay of the append-only
// file and the target of a slot move. It runs no commands: engine/backlog.go takes the locks and calls the handlers.
//
// A round is about a millisecond of consecutive writes. The session holds the locks of all their keys until all are done, so others see
// the round as one transaction, and find only states that the primary has had. Under those locks, nobody can tell the order of writes
// to different slots. So the locks are divided into lanes, and each core runs a lane at a time.
//
// Read backlog.go, role.go, scan.go, plan.go, round.go and pace.go. Then crew.go and readers.go.
//
// Invariants:
//
//   - A round begins and ends outside MULTI, and ends with a write or with a transaction that writes.
//   - A command in a round uses only its own keys. All of them are in one lane, which keeps the order of the stream.
//   - No blocked client waits for a key of a round, so each is served right after the write that it has waited for.
//   - Whatever is in doubt runs serially, as it does without a backlog. That includes all malformed input.
//
// A Backlog belongs to one goroutine. Its helpers exist only while there is a backlog.
package rounds

import (
	"math/rand/v2"
	"sync"

	"github.com/skeindb/skein/internal/command"
)

// Options describe a stream. Any goroutine may call the functions, and each may be nil.
type Options struct {
	Table   *command.Table
	Cores   int
	Readers *Readers
	// Admits reports whether a command may be in a round, besides what its flags say. It is asked once for each.
	Admits func(*command.Spec) bool
	// Trails reports whether a command that changes nothing may run after the writes that follow it.
	Trails func(argv [][]byte) bool
	// Annotation returns the size of the line at the start of in, if that is no command and may be in a round. Otherwise it returns 0.
	Annotation func(in []byte) (size int)
}

// Backlog plans the rounds of one stream. Its methods are called in this order:
//
//	{ Worth, Scan, { Plan, [ Confirm, Run, Collect, LetClientsIn, Learn ], Advance }, End }, Close
type Backlog struct {
	o       Options
	roles   []Role // by command.Spec.ID
	pace    pace
	crew    *Crew
	manners manners

	forced int // see Force
	chance *rand.Rand

	// These are valid between Scan and End.
	in []byte
	*workspace
	next  int // the first step that has not run
	round Round
}

// workspace is the memory for a scanned input. A stream without a backlog has none.
type workspace struct {
	pieces []*piece
	steps  []step
	lanes  []uint8  // of each step of the round
	argv   [][]byte // for Backlog.args
}

var workspaces = sync.Pool{New: func() any { return new(workspace) }}

// New returns the Backlog of a stream whose costs are not known yet.
func New(o Options) *Backlog {
	specs := o.Table.All()
	o.Cores = min(o.Cores, mostCores)
	b := &Backlog{o: o, roles: make([]Role, len(specs)), pace: newPace(len(specs)), crew: NewCrew(o.Cores), chance: rand.New(rand.NewPCG(1, 1))}
	for _, spec := range specs {
		if o.Admits == nil || o.Admits(spec) {
			b.roles[spec.ID] = roleOf(spec)
		}
	}
	b.round.b = b
	return b
}

// Force is for tests. With a positive n, any input runs in rounds of random sizes, up to about n commands. With a negative one, none does.
func (b *Backlog) Force(n int) { b.forced = n }

// Crew returns the goroutines that run the rounds.
func (b *Backlog) Crew() *Crew { return b.crew }

// Worth reports whether an input of some size is enough work for rounds.
func (b *Backlog) Worth(bytes int) bool {
	if b.forced != 0 {
		return b.forced > 0
	}
	return b.pace.workOf(bytes) >= leastBacklog
}

// Advance says that so many more bytes of the input have run, in a round or serially.
func (b *Backlog) Advance(bytes int) {
	to := b.start(b.next) + bytes
	for b.next < len(b.steps) && int(b.steps[b.next].end) <= to {
		b.next++
	}
}

// End lets go of the input. After a long backlog, the helpers wait a moment for more.
func (b *Backlog) End() {
	b.o.Readers.backlogs.Add(-1)
	if b.pace.workOf(len(b.in)) < longBacklog {
		b.crew.Rest()
	}
	for _, p := range b.pieces {
		clear(p.argv[:cap(p.argv)])
	}
	clear(b.argv[:cap(b.argv)])
	workspaces.Put(b.workspace)
	b.in, b.workspace = nil, nil
}

// Close waits until the helpers are gone.
func (b *Backlog) Close() {
	b.crew.Stop()
	if b.manners.turns != nil {
		b.manners.turns.End()
	}
}

// start returns where step i begins in the input.
func (b *Backlog) start(i int) int {
	if i == 0 {
		return 0
	}
	return int(b.steps[i-1].end)
}

// text returns the steps from one index up to another, as they are in the input.
func (b *Backlog) text(from, to int) []byte { return b.in[b.start(from):b.start(to)] }

// args returns the arguments of step i. They are valid until the next call.
func (b *Backlog) args(i int) [][]byte {
	b.argv = appendArgs(b.argv[:0], b.in, b.words(&b.steps[i]))
	return b.argv
}

func (b *Backlog) words(t *step) []uint32 { return b.pieces[t.piece].words[t.words:] }
