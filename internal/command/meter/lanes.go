package meter

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"unsafe"

	"github.com/skeindb/skein/internal/base/procs"
	"github.com/skeindb/skein/internal/command"
)

// Lane is one copy of the counters that every batch writes. A lane goes with the buffers of a batch, which
// stay with one processor, so processors seldom write to the same cache line. Readers add the lanes up.
type Lane struct {
	commands, hits, misses, dirty atomic.Int64
	errorReplies, nanos           atomic.Int64

	stats  *Stats
	perDB  []dbCounters
	perCmd []atomic.Pointer[commandCounters] // by Spec.ID; nil until the command is used

	mu     sync.Mutex       // taken before Stats.mu
	errors map[string]int64 // by the first word of the reply

	_ [72]byte // to three cache lines
}

// MaxLanes bounds Session.Lane.
const MaxLanes = 128

// dbCounters are a lane's counters of one database.
type dbCounters struct {
	evicted   atomic.Int64
	crossSlot atomic.Int64 // see CountNeedsOneShard; CONFIG RESETSTAT keeps it
}

type commandCounters struct {
	nanos, rejected, failed atomic.Int64
	hist                    [32]atomic.Int64 // its sum is the number of calls
	_                       [40]byte         // to five cache lines
}

// CommandStats are the counters of one command.
type CommandStats struct {
	Calls, Nanos, Rejected, Failed int64
	// Hist counts calls by duration: bucket i holds those under 2^i microseconds.
	Hist [32]int64
}

func NewStats(t *command.Table, dbs int) *Stats {
	st := &Stats{specs: t.All(), lanes: make([]Lane, min(2*procs.Count(), MaxLanes)+1), errorKinds: map[string]bool{}}
	for i := range st.lanes {
		l := &st.lanes[i]
		l.perDB = make([]dbCounters, dbs)
		l.stats, l.perCmd, l.errors = st, make([]atomic.Pointer[commandCounters], len(st.specs)), map[string]int64{}
	}
	return st
}

// appLanes returns all lanes but the last, which counts for dashboards.
func (st *Stats) appLanes() []Lane { return st.lanes[:len(st.lanes)-1] }

// NextLane returns the numbers of those lanes in turn.
func (st *Stats) NextLane() uint8 { return uint8(st.lastLane.Add(1) % uint32(len(st.appLanes()))) }

// CountEvicted counts an evicted key, which is also a change, in a lane from NextLane.
func (st *Stats) CountEvicted(lane uint8, db int) {
	st.lanes[lane].perDB[db].evicted.Add(1)
	st.lanes[lane].dirty.Add(1)
}

// Evicted returns the number of evicted keys.
func (st *Stats) Evicted() (n int64) {
	for db := range st.lanes[0].perDB {
		n += st.EvictedFrom(db)
	}
	return n
}

func (st *Stats) EvictedFrom(db int) int64 {
	return st.sum(func(l *Lane) *atomic.Int64 { return &l.perDB[db].evicted })
}

// command returns the lane's counters of a command.
func (l *Lane) command(spec *command.Spec) *commandCounters {
	p := &l.perCmd[spec.ID]
	if c := p.Load(); c != nil {
		return c
	}
	p.CompareAndSwap(nil, new(commandCounters))
	return p.Load()
}

func (st *Stats) sum(counter func(*Lane) *atomic.Int64) int64 { return sumOver(st.lanes, counter) }

func sumOver(lanes []Lane, counter func(*Lane) *atomic.Int64) (n int64) {
	for i := range lanes {
		n += counter(&lanes[i]).Load()
	}
	return n
}

// Commands returns how many commands have run.
func (st *Stats) Commands() int64 { return st.sum(func(l *Lane) *atomic.Int64 { return &l.commands }) }

// Used yields the commands that have any counters, in the order of the table. Most have none.
func (st *Stats) Used(yield func(*command.Spec) bool) {
	for id, spec := range st.specs {
		if st.used(id) && !yield(spec) {
			return
		}
	}
}

func (st *Stats) used(id int) bool {
	for i := range st.lanes {
		if st.lanes[i].perCmd[id].Load() != nil {
			return true
		}
	}
	return false
}

// Command returns the counters of a command.
func (st *Stats) Command(spec *command.Spec) CommandStats { return commandOver(st.lanes, spec) }

func commandOver(lanes []Lane, spec *command.Spec) (sum CommandStats) {
	for i := range lanes {
		if c := lanes[i].perCmd[spec.ID].Load(); c != nil {
			sum.Nanos += c.nanos.Load()
			sum.Rejected += c.rejected.Load()
			sum.Failed += c.failed.Load()
			for k := range c.hist {
				n := c.hist[k].Load()
				sum.Hist[k] += n
				sum.Calls += n
			}
		}
	}
	return sum
}

// CountCall counts a call of a command that took so many nanoseconds.
func (st *Stats) CountCall(spec *command.Spec, nanos int64) { st.lanes[0].CountCall(spec, nanos) }

func (l *Lane) CountCall(spec *command.Spec, nanos int64) {
	c := l.command(spec)
	c.nanos.Add(nanos)
	l.nanos.Add(ownTime(spec, nanos))
	c.hist[histBucket(nanos)].Add(1)
	l.commands.Add(1)
}

// CommandNanos returns the total time of all commands. For EXEC and scripts, only the commands that
// they run count.
func (st *Stats) CommandNanos() int64 { return st.sum(func(l *Lane) *atomic.Int64 { return &l.nanos }) }

// ownTime returns how much of a command's time counts for CommandNanos.
func ownTime(spec *command.Spec, nanos int64) int64 {
	if spec.Program != nil || spec.Flags&command.RunsQueue != 0 {
		return 0
	}
	return nanos
}

// Reject counts a command that was refused. spec is nil for an unknown one.
func (l *Lane) Reject(spec *command.Spec, text string) {
	if spec != nil {
		l.command(spec).rejected.Add(1)
	}
	l.CountError(text)
}

// maxErrorKinds limits the table of error counters, which clients can fill with scripts
// that raise errors of their own (Redis has such a limit too).
const maxErrorKinds = 128

// infoName replaces the characters that have a meaning in the lines of INFO, as Redis does.
var infoName = strings.NewReplacer(":", "_", "#", "_", "\r", "_", "\n", "_")

// CountError counts an error reply by its first word. An error of a single word has no code
// and counts as ERR.
func (st *Stats) CountError(text string) { st.lanes[0].CountError(text) }

func (l *Lane) CountError(text string) {
	l.errorReplies.Add(1)
	kind, _, code := strings.Cut(text, " ")
	if !code {
		kind = "ERR"
	}
	kind = infoName.Replace(kind)
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.errors[kind] == 0 {
		kind = l.stats.admitErrorKind(kind)
	}
	l.errors[kind]++
}

// admitErrorKind returns the name under which errors of a kind are counted.
func (st *Stats) admitErrorKind(kind string) string {
	st.mu.Lock()
	defer st.mu.Unlock()
	if !st.errorKinds[kind] && len(st.errorKinds) >= maxErrorKinds && !command.OwnErrorCode(kind) {
		kind = "ERRORSTATS_OVERFLOW"
	}
	st.errorKinds[kind] = true
	return kind
}

// Errors calls visit for each kind of error reply, in alphabetical order.
func (st *Stats) Errors(visit func(kind string, n int64)) {
	counts := map[string]int64{}
	for i := range st.lanes {
		l := &st.lanes[i]
		l.mu.Lock()
		for kind, n := range l.errors {
			counts[kind] += n
		}
		l.mu.Unlock()
	}
	for _, kind := range slices.Sorted(maps.Keys(counts)) {
		visit(kind, counts[kind])
	}
}

// reset zeroes the statistics. It keeps the number of changes since the last save, which is not a
// statistic.
func (l *Lane) reset() {
	for db := range l.perDB {
		l.perDB[db].evicted.Store(0)
	}
	for _, c := range []*atomic.Int64{&l.commands, &l.hits, &l.misses, &l.errorReplies, &l.nanos} {
		c.Store(0)
	}
	for i := range l.perCmd {
		if c := l.perCmd[i].Load(); c != nil {
			for _, n := range []*atomic.Int64{&c.nanos, &c.rejected, &c.failed} {
				n.Store(0)
			}
			for k := range c.hist {
				c.hist[k].Store(0)
			}
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	clear(l.errors)
}

// Hits and Misses return how many keys were looked up and found, or not found.
func (st *Stats) Hits() int64 { return st.sum(func(l *Lane) *atomic.Int64 { return &l.hits }) }

func (st *Stats) Misses() int64 { return st.sum(func(l *Lane) *atomic.Int64 { return &l.misses }) }

// ErrorReplies returns the number of error replies.
func (st *Stats) ErrorReplies() int64 {
	return st.sum(func(l *Lane) *atomic.Int64 { return &l.errorReplies })
}

// Dirty returns the number of changes since the last save, and AddDirty adjusts it.
func (st *Stats) Dirty() int64 { return st.sum(func(l *Lane) *atomic.Int64 { return &l.dirty }) }

func (st *Stats) AddDirty(n int64) { st.lanes[0].dirty.Add(n) }

// CrossSlot returns how many commands in a database have worked only because the cluster has one shard.
func (st *Stats) CrossSlot(db int) int64 {
	return st.sum(func(l *Lane) *atomic.Int64 { return &l.perDB[db].crossSlot })
}

// CountCrossSlot counts one of them.
func (l *Lane) CountCrossSlot(db int) { l.perDB[db].crossSlot.Add(1) }

// CountFailure counts a blocked command that has ended with an error.
func (l *Lane) CountFailure(spec *command.Spec, text string) {
	l.command(spec).failed.Add(1)
	l.CountError(text)
}

// FixedBytes returns the memory of the counters before any command has run.
func (st *Stats) FixedBytes() int64 {
	return int64(len(st.lanes)*len(st.specs)) * int64(unsafe.Sizeof(uintptr(0)))
}
