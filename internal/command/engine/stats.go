package engine

import (
	"math"
	"math/bits"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/gate"
	"github.com/skeindb/skein/internal/command/hotkeys"
	"github.com/skeindb/skein/internal/command/monitor"
	"github.com/skeindb/skein/internal/command/outage"
)

// Stats are the counters of one server. Sessions count for themselves (tally) and add their
// counts once for each batch.
type Stats struct {
	specs []*command.Spec
	lanes []lane // the counters that every batch writes

	LongestBatch, LargestBatch atomic.Int64 // nanoseconds; commands. Every batch reads them.
	_                          [64]byte

	Expired                                 atomic.Int64
	hidden                                  outage.Record
	GivenUp                                 atomic.Int64 // see ErrGivenUp
	Unexpected                              atomic.Int64 // errors of commands from a primary or a log
	Connections, Rejected                   atomic.Int64
	ExpiredFields, ExpireCapped             atomic.Int64 // fields of hashes; cycles that ran out of time
	ActiveExpired, ActiveExpiredFields      atomic.Int64 // the part of Expired and ExpiredFields that the expiry cycle found
	ExpireNanos                             atomic.Int64 // in the expiry cycle
	CronNanos                               atomic.Int64 // in all periodic work
	EvictedClients                          atomic.Int64
	Snapshots                               atomic.Int64              // background saves and rewrites, for which Redis would fork
	stale                                   atomic.Uint64             // float64 bits: percent of keys with an expiry that a cycle finds expired
	overSince                               atomic.Pointer[time.Time] // since when memory is over its limit; nil: it is not
	overNanos                               atomic.Int64              // total time over the limit before that
	blocked                                 atomic.Int64
	PubSubMessages                          atomic.Int64
	DeniedAuth                              atomic.Int64 // failed logins
	DeniedCommand, DeniedKey, DeniedChannel atomic.Int64 // refused because a right was missing
	DeniedCertificate, DeniedDatabase       atomic.Int64

	lastLane   atomic.Uint32
	mu         sync.Mutex
	errorKinds map[string]bool // all that a lane counts
}

// NoteOverLimit records whether memory is over its limit.
func (st *Stats) NoteOverLimit(now time.Time, over bool) {
	if over {
		st.overSince.CompareAndSwap(nil, &now)
	} else if since := st.overSince.Swap(nil); since != nil {
		st.overNanos.Add(int64(now.Sub(*since)))
	}
}

// IsOverLimit returns what NoteOverLimit has recorded.
func (st *Stats) IsOverLimit() bool { return st.overSince.Load() != nil }

// OverLimit returns for how long memory has been over its limit in total, and for how long
// without a break until now.
func (st *Stats) OverLimit() (total, current time.Duration) {
	if since := st.overSince.Load(); since != nil {
		current = time.Since(*since)
	}
	return time.Duration(st.overNanos.Load()) + current, current
}

// NoteStale adds to the running mean the share of keys with an expiry that one cycle found
// expired.
func (st *Stats) NoteStale(percent float64) {
	st.stale.Store(math.Float64bits(st.StalePercent()*0.95 + percent*0.05))
}

// StalePercent returns an estimate of how many of the keys with an expiry have expired but
// are still in memory, in percent.
func (st *Stats) StalePercent() float64 { return math.Float64frombits(st.stale.Load()) }

// Blocked returns the number of clients in blocking commands.
func (st *Stats) Blocked() int64 { return st.blocked.Load() }

// ResetStats zeroes the counters (CONFIG RESETSTAT).
func (e *Engine) ResetStats() {
	e.Stats.Reset()
	e.Store.ResetLazyfreed()
	e.ResetSlotUsage(func(int) bool { return true })
}

// Reset zeroes the counters of the server.
func (st *Stats) Reset() {
	st.hidden.Reset()
	for _, c := range []*atomic.Int64{&st.Expired, &st.GivenUp, &st.Unexpected,
		&st.Connections, &st.Rejected, &st.PubSubMessages, &st.ExpiredFields, &st.ExpireCapped, &st.ExpireNanos, &st.EvictedClients,
		&st.ActiveExpired, &st.ActiveExpiredFields, &st.overNanos, &st.Snapshots, &st.CronNanos, &st.LongestBatch, &st.LargestBatch} {
		c.Store(0)
	}
	for i := range st.lanes {
		st.lanes[i].reset()
	}
	st.stale.Store(0)
	st.overSince.Store(nil)
	st.mu.Lock()
	clear(st.errorKinds)
	st.mu.Unlock()
}

// tally is what a session has counted since it last added its counts to Stats.
type tally struct {
	callTally
	commands, dirty int64
	ownNanos        int64 // for CommandNanos
	expired         uint32
	notRun          bool // the command was refused, or queued: it did not run
}

// callTally holds the counts for one command.
type callTally struct {
	spec          *command.Spec // nil: nothing is counted
	calls, failed int32
	nanos         int64
	hist          [32]uint16
	used          uint32 // which entries of hist are not 0
}

// measure records a call of a command and how long it took, unless the command did not run.
func (s *Session) measure(p *planned, d time.Duration) {
	if s.tally.notRun {
		s.tally.notRun = false
		return
	}
	s.measureCall(p.spec, p.argv, d)
}

// measureCall records a call and its duration for a command that has certainly run, such as one in a
// transaction.
func (s *Session) measureCall(spec *command.Spec, argv [][]byte, d time.Duration) {
	s.countCall(&s.tally.callTally, spec, argv, d)
}

// countCall records a call in the given tally. If the tally holds the counts of another command, it
// first adds those to the server's.
func (s *Session) countCall(t *callTally, spec *command.Spec, argv [][]byte, d time.Duration) {
	s.tally.commands++
	if t.spec != spec || t.calls == math.MaxUint16 { // the most that hist can count
		s.fold(t)
		t.spec = spec
	}
	t.calls++
	if s.ctx.Failed {
		t.failed++
		if !s.ctx.ErrorCounted {
			s.lane().countError(s.ctx.ErrorText)
		}
		s.failed(spec, s.ctx.ErrorText, s.ctx.Cause != command.CauseData)
	}
	t.nanos += int64(d)
	b := histBucket(int64(d))
	t.hist[b]++
	t.used |= 1 << b
	s.noteSlow(spec, argv, d)
}

// countParked counts a call that was blocked and has now ended. Its error, if there was one,
// is counted already.
func (s *Session) countParked(p *parked) {
	s.lane().countCall(p.spec, int64(p.spent))
	s.shown.ran.Add(1)
}

// histBucket returns the index of a duration in CommandStats.Hist.
func histBucket(nanos int64) int { return min(bits.Len64(uint64(nanos)/1000), 31) }

// noteSlow reports a finished command to the slow log if it took long.
func (s *Session) noteSlow(spec *command.Spec, argv [][]byte, d time.Duration) {
	if thr := s.e.slowMicros(); thr >= 0 && int64(d) >= thr*1000 && spec.Flags&command.SkipSlowlog == 0 {
		if !s.rule().original && s.terms.gates&gate.Loading != 0 {
			return // it is replayed from the append-only file
		}
		addr, name := s.Origin()
		s.e.slowlog.Add(s.ctx.Now, int64(d)/1000, monitor.Redact(spec, argv), addr, name)
	}
}

func (e *Engine) slowMicros() int64 {
	if e.slowlog == nil {
		return -1
	}
	return e.slowlog.ThresholdMicros()
}

// fold adds the counts of a command to the server's.
func (s *Session) fold(t *callTally) {
	if t.spec == nil {
		return
	}
	c := s.lane().command(t.spec)
	c.nanos.Add(t.nanos)
	s.tally.ownNanos += ownTime(t.spec, t.nanos)
	if t.failed != 0 {
		c.failed.Add(int64(t.failed))
	}
	for ; t.used != 0; t.used &= t.used - 1 {
		i := bits.TrailingZeros32(t.used)
		c.hist[i].Add(int64(t.hist[i]))
		t.hist[i] = 0
	}
	t.spec, t.calls, t.failed, t.nanos = nil, 0, 0, 0
}

// foldTally adds the session's counts to the server's.
func (s *Session) foldTally() {
	if spec := s.tally.spec; spec != nil {
		s.shown.lastCmd.Store(spec)
	}
	t, st, c := &s.tally, s.e.Stats, &s.ctx
	s.fold(&t.callTally)
	if s.script != nil {
		s.script.foldCalls()
	}
	if t.commands != 0 {
		s.lane().commands.Add(t.commands)
		s.lane().nanos.Add(t.ownNanos)
		t.ownNanos = 0
		raise(&st.LargestBatch, t.commands)
		s.shown.ran.Store(s.shown.ran.Load() + t.commands) // no other goroutine writes it
	}
	if t.dirty != 0 {
		s.lane().dirty.Add(t.dirty)
		s.pending.noteChanged()
	}
	if t.expired != 0 {
		st.Expired.Add(int64(t.expired))
	}
	if c.Hits != 0 {
		s.lane().hits.Add(int64(c.Hits))
	}
	if c.Misses != 0 {
		s.lane().misses.Add(int64(c.Misses))
	}
	t.commands, t.dirty, t.expired, c.Hits, c.Misses = 0, 0, 0, 0, 0
}

// raise makes most at least n.
func raise(most *atomic.Int64, n int64) {
	for was := most.Load(); n > was && !most.CompareAndSwap(was, n); {
		was = most.Load()
	}
}

// sampleHot samples the planned commands for hot keys. s.unsampled is negative, and says how many
// commands at the end of the batch are past the sampling point. A session never skips more than
// hotkeys.MaxStep commands, so that it adapts soon when the load drops; for lower rates it discards
// samples at random. Subcommands are left out, so that a tool which runs MEMORY USAGE or OBJECT FREQ
// on many keys does not displace the keys that applications use.
func (s *Session) sampleHot(cmds int) {
	if s.ctx.NoTouch { // Origin is too slow to ask of every client
		if _, name := s.Origin(); name == resp.DashboardName {
			s.unsampled = 0
			return
		}
	}
	h := &s.e.Hot
	every := h.Every()
	step := min(every, hotkeys.MaxStep)
	for s.unsampled < 0 {
		if p := &s.batch[cmds+int(s.unsampled)]; p.has && p.spec.Parent == nil && p.key.Arg < len(p.argv) && (every == step || rand.IntN(every) < step) {
			h.Add(p.key.Hash, p.key.Slot, p.argv[p.key.Arg], uint64(every))
		}
		s.unsampled += int32(step)
	}
}

// countCost counts the command that has run for HOTKEYS. mark is where its reply begins.
func (s *Session) countCost(costs *hotkeys.Costs, argv [][]byte, mark replyMark, nanos int64) {
	costs.Add(s.ctx.Keys, argv, nanos, int64(commandSize(argv))+max(s.replies.since(mark), 0))
}
