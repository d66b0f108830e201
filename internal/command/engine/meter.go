package engine

import (
	"math"
	"math/bits"
	"math/rand/v2"
	"time"

	"github.com/skeindb/skein/internal/base/clock"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/hotkeys"
	"github.com/skeindb/skein/internal/command/waits"
)

// meter times a session's commands and counts them. It adds its counts to Stats once for each batch, so that a command
// writes no memory that other processors use. Only the session's owner touches it, and only this file changes it.
//
// Invariant: a command that has run is counted exactly once, and one that has not (skip) is not counted as a call.
// All times are readings of Engine.nanos.
type meter struct {
	e         *Engine
	stopwatch clock.Stopwatch // extends the last reading of the clock cheaply

	// began is when the running command, or else the last one, began.
	began int64
	// runStart is began, plus the time that the command has waited. Its run time counts from here. It is never before began.
	runStart int64

	// tab has the waits of the batch. It is nil until the first.
	tab *waits.Tab

	// These are the counts that Stats does not have yet.
	calls    callCounts // of the last command, and the equal ones before it
	commands int64      // calls of any command, also within transactions and scripts
	changes  int64      // for rdb_changes_since_last_save
	ownNanos int64      // for Stats.CommandNanos, of the calls that have left calls
	expired  uint32     // keys that the commands have found expired

	// ttlTime is the run time of the session's writes since its last batch that set a TTL.
	ttlTime shortTime
	// owed is the cost of its writes that Engine.Brake has yet to charge.
	owed shortTime

	// unsampled is the number of commands to go until the next sample for Engine.Hot.
	unsampled int32
	// laneIndex says which lane of Stats gets the counts.
	laneIndex uint8
	// skipped says that the running command was refused, dropped or only queued.
	skipped bool
	// waited says that the session has waited, or evicted keys, since admission last read the clock.
	waited bool
	// contended says that the session has waited for a lock in this batch, since it last passed its locks on.
	contended bool
	// evicting says that the session is evicting keys.
	evicting bool
	// batch is the number of commands whose replies the waits in tab delay.
	batch uint16
}

// callCounts holds the counts for one command.
type callCounts struct {
	spec          *command.Spec // nil: nothing is counted
	calls, failed uint16
	used          uint32 // which entries of hist are not 0
	nanos         int64
	hist          [32]uint16
}

// shortTime is a duration in nanoseconds that stops at about four seconds, which keeps sessions small.
type shortTime uint32

func (t *shortTime) add(d time.Duration) { *t = shortTime(min(time.Duration(*t)+d, math.MaxUint32)) }

func (m *meter) init(e *Engine) {
	m.e = e
	m.begin(e.nanos())
}

// now reads the clock before the session runs commands.
func (m *meter) now() int64 {
	now := m.e.nanos()
	m.stopwatch.Start(now, m.e.gauge.Rate())
	return now
}

// lap reads the clock after a command. It is cheaper than now if the command was quick.
func (m *meter) lap() int64 {
	if now, ok := m.stopwatch.Read(); ok {
		return now
	}
	return m.now()
}

// begin starts the time of a command.
func (m *meter) begin(now int64) { m.began, m.runStart = now, now }

// ranAt returns the run time of the command at a reading of the clock, and ran returns it now.
func (m *meter) ranAt(now int64) int64 { return max(now-m.runStart, 0) }
func (m *meter) ran() int64            { return m.ranAt(m.lap()) }

// resume continues the run time after a wait, before which it was ran.
func (m *meter) resume(now, ran int64) { m.runStart, m.waited = max(now-ran, m.runStart), true }

// noteContention records whether others probably wait for the locks that the session takes next, or holds.
func (m *meter) noteContention(contended bool) { m.contended = contended }

// noteIdle records a wait that stays run time.
func (m *meter) noteIdle(l *waits.Ledger, d time.Duration) {
	m.openTab(l).Idle += d
	m.waited = true
}

// beginEviction and endEviction keep an eviction out of the run time. took leaves out the waits within it.
func (m *meter) beginEviction() (ran int64) {
	m.evicting = true
	return m.ran()
}

func (m *meter) endEviction(ran int64) (now, took int64) {
	now = m.lap()
	took = m.ranAt(now) - ran
	m.runStart, m.evicting = max(now-ran, m.runStart), false
	return now, took
}

// beginBatch notes the size of a batch.
func (m *meter) beginBatch(commands int) { m.batch = uint16(commands) }

func (m *meter) openTab(l *waits.Ledger) *waits.Tab {
	if m.tab == nil {
		m.tab = l.Open()
	}
	return m.tab
}

// publishWaits counts the waits of a batch that has ended.
func (m *meter) publishWaits() {
	if m.tab != nil {
		m.closeTab()
	}
}

//go:noinline
func (m *meter) closeTab() {
	if m.tab.Waiting() { // the proxy port runs commands within its waits
		return
	}
	m.tab.Close(max(int(m.batch), 1))
	m.tab = nil
	m.contended = false
}

// noteWaited is for other work between two attempts to admit a command.
func (m *meter) noteWaited() { m.waited = true }

// restart begins the run time anew, when a command is admitted after a wait, and returns the time.
func (m *meter) restart() (now int64) {
	now = max(m.lap(), m.began)
	m.runStart, m.waited = now, false
	return now
}

// skip says that the running command does not count as a call.
func (m *meter) skip() { m.skipped = true }

// endCommand reports whether the command that has ended counts as a call.
func (m *meter) endCommand() (counts bool) {
	counts, m.skipped = !m.skipped, false
	return counts
}

func (m *meter) useLane(index uint8) { m.laneIndex = index }
func (m *meter) lane() *lane         { return &m.e.Stats.lanes[m.laneIndex] }

// turnTo makes t ready for a call of a command. If t holds the counts of another command, those go to the lane first.
func (m *meter) turnTo(t *callCounts, spec *command.Spec) {
	if t.spec != spec || t.calls == math.MaxUint16 { // the most that it can count
		m.fold(t, spec)
	}
}

// count records that call. t is m.calls, or belongs to a script.
func (m *meter) count(t *callCounts, d time.Duration) {
	m.commands++
	t.calls++
	t.nanos += int64(d)
	b := histBucket(int64(d))
	t.hist[b]++
	t.used |= 1 << b
}

func (t *callCounts) countFailure() { t.failed++ }

// countChanges takes over what a handler has changed, and what it has found expired.
func (m *meter) countChanges(c *command.Ctx) {
	m.changes += c.Dirty
	if c.ExpiredKeys|c.ExpiredFields != 0 {
		m.changes += c.ExpiredFields
		m.expired += uint32(c.ExpiredKeys)
		m.e.Stats.ExpiredFields.Add(c.ExpiredFields)
		c.ExpiredKeys, c.ExpiredFields = 0, 0
	}
}

// fold adds the counts of one command to the lane, and begins those of the next, which may be nil.
func (m *meter) fold(t *callCounts, next *command.Spec) {
	if t.spec == nil {
		t.spec = next
		return
	}

	c := m.lane().command(t.spec)
	c.nanos.Add(t.nanos)
	m.ownNanos += ownTime(t.spec, t.nanos)
	if t.failed != 0 {
		c.failed.Add(int64(t.failed))
	}
	for ; t.used != 0; t.used &= t.used - 1 {
		i := bits.TrailingZeros32(t.used)
		c.hist[i].Add(int64(t.hist[i]))
		t.hist[i] = 0
	}
	t.spec, t.calls, t.failed, t.nanos = next, 0, 0, 0
}

// publish adds all counts to Stats, and the hits and misses of c too.
func (m *meter) publish(c *command.Ctx) {
	m.fold(&m.calls, nil)
	lane := m.lane()
	if m.commands != 0 {
		lane.commands.Add(m.commands)
		lane.nanos.Add(m.ownNanos)
		m.ownNanos = 0
		raise(&m.e.Stats.LargestBatch, m.commands)
	}
	if m.changes != 0 {
		lane.dirty.Add(m.changes)
	}
	if m.expired != 0 {
		m.e.Stats.Expired.Add(int64(m.expired))
	}
	if c.Hits != 0 {
		lane.hits.Add(int64(c.Hits))
	}
	if c.Misses != 0 {
		lane.misses.Add(int64(c.Misses))
	}
	m.commands, m.changes, m.expired, c.Hits, c.Misses = 0, 0, 0, 0, 0
}

// countWrite records the run time of a command that has changed data and has ended at the given time, and returns it.
func (m *meter) countWrite(end int64) (ran time.Duration) {
	ran = time.Duration(m.ranAt(end))
	if m.tab != nil {
		ran, m.tab.Idle = max(ran-m.tab.Idle, 0), 0
	}
	m.ttlTime.add(ran)
	return ran
}

// takeTTLTime returns ttlTime, and counts anew.
func (m *meter) takeTTLTime() (ran time.Duration) {
	ran, m.ttlTime = time.Duration(m.ttlTime), 0
	return ran
}

// owe adds to what Engine.Brake has yet to charge, and returns the total.
func (m *meter) owe(cost time.Duration) (total time.Duration) {
	m.owed.add(cost)
	return time.Duration(m.owed)
}

// takeOwed returns that total, and counts anew.
func (m *meter) takeOwed() (cost time.Duration) {
	cost, m.owed = time.Duration(m.owed), 0
	return cost
}

// sampleDue counts the commands of a batch, and reports whether sampleHot or skipSamples must follow.
func (m *meter) sampleDue(commands int) bool {
	m.unsampled -= int32(commands)
	return m.unsampled < 0
}

func (m *meter) skipSamples() { m.unsampled = 0 }

// sampleHot samples the planned commands for hot keys. m.unsampled is negative, and says how many
// commands at their end are past the sampling point. A session never skips more than
// hotkeys.MaxStep commands, so that it adapts soon when the load drops; for lower rates it discards
// samples at random. Subcommands are left out, so that a tool which runs MEMORY USAGE or OBJECT FREQ
// on many keys does not displace the keys that applications use.
func (m *meter) sampleHot(batch []planned) {
	h := &m.e.Hot
	every := h.Every()
	step := min(every, hotkeys.MaxStep)
	for m.unsampled < 0 {
		if p := &batch[len(batch)+int(m.unsampled)]; p.has && p.spec.Parent == nil && p.key.Arg < len(p.argv) && (every == step || rand.IntN(every) < step) {
			h.Add(p.key.Hash, p.key.Slot, p.argv[p.key.Arg], uint64(every))
		}
		m.unsampled += int32(step)
	}
}
