// Package meter times commands and counts them. Each session has a Meter, which keeps its counts for a batch and then adds
// them to the server's Stats. It also keeps waits out of a command's run time, and reports them to package waits.
//
// Read meter.go, lanes.go, stats.go, apps.go and slots.go.
//
// Invariants:
//
//   - A command that has run is counted exactly once, and one that has not (Skip) is not counted as a call.
//   - A command writes no memory that other processors use. A batch writes to one Lane.
//   - Time that passes in TimeWait or TimeEviction is no run time, and a wait within another is not counted twice.
//
// Only a session's owner may use its Meter. Any goroutine may use Stats and Slots.
package meter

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

// Meter times and counts the commands of one session. All times are readings of Shared.Nanos.
type Meter struct {
	shared    *Shared
	stopwatch clock.Stopwatch // extends the last reading of the clock cheaply

	// began is when the running command, or else the last one, began.
	began int64
	// runStart is began, plus the time that the command has waited. Its run time counts from here. It is never before began.
	runStart int64

	// tab has the waits of the batch. It is nil until the first.
	tab *waits.Tab

	// These are the counts that Stats does not have yet.
	calls    Counts // of the last command, and the equal ones before it
	commands int64  // calls of any command, also within transactions and scripts
	changes  int64  // for rdb_changes_since_last_save
	ownNanos int64  // for Stats.CommandNanos, of the calls that have left calls
	expired  uint32 // keys that the commands have found expired

	// runTime is that of all calls that have left calls. A script counts as a whole, and a transaction by its parts.
	runTime int64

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
	// dashboard says that the commands are a dashboard's (apps.go).
	dashboard bool
	// batch is the number of commands whose replies the waits in tab delay.
	batch uint16
}

// Counts holds the counts for one command.
type Counts struct {
	spec          *command.Spec // nil: nothing is counted
	calls, failed uint16
	used          uint32 // which entries of hist are not 0
	nanos         int64
	hist          [32]uint16
}

// shortTime is a duration in nanoseconds that stops at about four seconds, which keeps sessions small.
type shortTime uint32

func (t *shortTime) add(d time.Duration) { *t = shortTime(min(time.Duration(*t)+d, math.MaxUint32)) }

// Shared is what the meters of one server have in common.
type Shared struct {
	Stats *Stats
	Clock *clock.Clock
	Start time.Time   // readings of the clock count from here
	Gauge clock.Gauge // calibrates the stopwatches
}

// Nanos reads the monotonic clock, at half the cost of time.Now.
func (s *Shared) Nanos() int64 { return int64(s.Clock.Since(s.Start)) }

// Began returns when the running command, or else the last one, began.
func (m *Meter) Began() int64 { return m.began }

// RunStart returns from when its run time counts.
func (m *Meter) RunStart() int64 { return m.runStart }

// Waited reports whether the session has waited, or evicted keys, since Restart.
func (m *Meter) Waited() bool { return m.waited }

// Skipped reports whether Skip was called for the running command.
func (m *Meter) Skipped() bool { return m.skipped }

// Contended reports whether the session has waited for a lock in this batch, since it last passed its locks on.
func (m *Meter) Contended() bool { return m.contended }

// Unpublished returns the calls and the changes that Stats does not have yet.
func (m *Meter) Unpublished() (commands, changes int64) { return m.commands, m.changes }

// Changes returns only the latter.
func (m *Meter) Changes() int64 { return m.changes }

// RunTime returns the nanoseconds for which the session's commands have run, up to the last Publish.
func (m *Meter) RunTime() int64 { return m.runTime }

// Calls returns where the session's own calls are counted. A script has other Counts.
func (m *Meter) Calls() *Counts { return &m.calls }

// Spec returns the command whose calls t holds, or nil.
func (t *Counts) Spec() *command.Spec { return t.spec }

// LaneIndex returns the argument of the last UseLane.
func (m *Meter) LaneIndex() int { return int(m.laneIndex) }

// Init must precede all other methods.
func (m *Meter) Init(shared *Shared) {
	m.shared = shared
	m.Begin(shared.Nanos())
}

// Now reads the clock before the session runs commands.
func (m *Meter) Now() int64 {
	now := m.shared.Nanos()
	m.stopwatch.Start(now, m.shared.Gauge.Rate())
	return now
}

// Lap reads the clock after a command. It is cheaper than now if the command was quick.
func (m *Meter) Lap() int64 {
	if now, ok := m.stopwatch.Read(); ok {
		return now
	}
	return m.Now()
}

// Begin starts the time of a command.
func (m *Meter) Begin(now int64) { m.began, m.runStart = now, now }

// RanAt returns the run time of the command at a reading of the clock, and ran returns it now.
func (m *Meter) RanAt(now int64) int64 { return max(now-m.runStart, 0) }

func (m *Meter) Ran() int64 { return m.RanAt(m.Lap()) }

// resume continues the run time after a wait, before which it was ran.
func (m *Meter) resume(now, ran int64) { m.runStart, m.waited = max(now-ran, m.runStart), true }

// BeginBatch notes the size of a batch.
func (m *Meter) BeginBatch(commands int) { m.batch = uint16(commands) }

func (m *Meter) openTab(l *waits.Ledger) *waits.Tab {
	if m.tab == nil {
		m.tab = l.Open()
	}
	return m.tab
}

// PublishWaits counts the waits of a batch that has ended.
func (m *Meter) PublishWaits() {
	if m.tab != nil {
		m.closeTab()
	}
}

//go:noinline
func (m *Meter) closeTab() {
	if m.tab.Waiting() { // the proxy port runs commands within its waits
		return
	}
	m.tab.Close(max(int(m.batch), 1))
	m.tab = nil
	m.contended = false
}

// NoteWaited is for other work between two attempts to admit a command.
func (m *Meter) NoteWaited() { m.waited = true }

// Restart begins the run time anew, when a command is admitted after a wait, and returns the time.
func (m *Meter) Restart() (now int64) {
	now = max(m.Lap(), m.began)
	m.runStart, m.waited = now, false
	return now
}

// Skip says that the running command does not count as a call.
func (m *Meter) Skip() { m.skipped = true }

// EndCommand reports whether the command that has ended counts as a call.
func (m *Meter) EndCommand() (counts bool) {
	counts, m.skipped = !m.skipped, false
	return counts
}

func (m *Meter) UseLane(index uint8) { m.laneIndex = index }

// Lane returns the lane that gets the counts.
func (m *Meter) Lane() *Lane {
	lanes := m.shared.Stats.lanes
	if m.dashboard {
		return &lanes[len(lanes)-1]
	}
	return &lanes[m.laneIndex]
}

// TurnTo makes t ready for a call of a command. If t holds the counts of another command, those go to the lane first.
func (m *Meter) TurnTo(t *Counts, spec *command.Spec) {
	if t.spec != spec || t.calls == math.MaxUint16 { // the most that it can count
		m.Fold(t, spec)
	}
}

// Count records that call. t is m.calls, or belongs to a script.
func (m *Meter) Count(t *Counts, d time.Duration) {
	m.commands++
	t.calls++
	t.nanos += int64(d)
	b := histBucket(int64(d))
	t.hist[b]++
	t.used |= 1 << b
}

func (t *Counts) CountFailure() { t.failed++ }

// CountChanges takes over what a handler has changed, and what it has found expired.
func (m *Meter) CountChanges(c *command.Ctx) {
	m.changes += c.Dirty
	if c.ExpiredKeys|c.ExpiredFields != 0 {
		m.changes += c.ExpiredFields
		m.expired += uint32(c.ExpiredKeys)
		m.shared.Stats.ExpiredFields.Add(c.ExpiredFields)
		c.ExpiredKeys, c.ExpiredFields = 0, 0
	}
}

// Fold adds the counts of one command to the lane, and begins those of the next, which may be nil.
func (m *Meter) Fold(t *Counts, next *command.Spec) {
	if t.spec == nil {
		t.spec = next
		return
	}

	c := m.Lane().command(t.spec)
	c.nanos.Add(t.nanos)
	m.ownNanos += ownTime(t.spec, t.nanos)
	if t == &m.calls && t.spec.Flags&command.RunsQueue == 0 {
		m.runTime += t.nanos
	}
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

// Publish adds all counts to Stats, and the hits and misses of c too.
func (m *Meter) Publish(c *command.Ctx) {
	m.Fold(&m.calls, nil)
	lane := m.Lane()
	if m.commands != 0 {
		lane.commands.Add(m.commands)
		lane.nanos.Add(m.ownNanos)
		m.ownNanos = 0
		raise(&m.shared.Stats.LargestBatch, m.commands)
	}
	if m.changes != 0 {
		lane.dirty.Add(m.changes)
	}
	if m.expired != 0 {
		m.shared.Stats.Expired.Add(int64(m.expired))
	}
	if c.Hits != 0 {
		lane.hits.Add(int64(c.Hits))
	}
	if c.Misses != 0 {
		lane.misses.Add(int64(c.Misses))
	}
	m.commands, m.changes, m.expired, c.Hits, c.Misses = 0, 0, 0, 0, 0
}

// CountWrite records the run time of a command that has changed data and has ended at the given time, and returns it.
func (m *Meter) CountWrite(end int64) (ran time.Duration) {
	ran = time.Duration(m.RanAt(end))
	if m.tab != nil {
		ran, m.tab.Idle = max(ran-m.tab.Idle, 0), 0
	}
	m.ttlTime.add(ran)
	return ran
}

// TakeTTLTime returns ttlTime, and counts anew.
func (m *Meter) TakeTTLTime() (ran time.Duration) {
	ran, m.ttlTime = time.Duration(m.ttlTime), 0
	return ran
}

// Owe adds to what Engine.Brake has yet to charge, and returns the total.
func (m *Meter) Owe(cost time.Duration) (total time.Duration) {
	m.owed.add(cost)
	return time.Duration(m.owed)
}

// TakeOwed returns that total, and counts anew.
func (m *Meter) TakeOwed() (cost time.Duration) {
	cost, m.owed = time.Duration(m.owed), 0
	return cost
}

// SampleDue counts the commands of a batch, and reports whether EachSample or SkipSamples must follow.
func (m *Meter) SampleDue(commands int) bool {
	m.unsampled -= int32(commands)
	return m.unsampled < 0
}

func (m *Meter) SkipSamples() { m.unsampled = 0 }

// EachSample calls sample for the commands of the batch that are due, with their distance from its end. It follows SampleDue. A session
// never skips more than hotkeys.MaxStep commands, so that it adapts soon when the load drops; for lower rates it discards samples at random.
func (m *Meter) EachSample(every int, sample func(fromEnd int)) {
	step := min(every, hotkeys.MaxStep)
	for ; m.unsampled < 0; m.unsampled += int32(step) {
		if every == step || rand.IntN(every) < step {
			sample(int(-m.unsampled))
		}
	}
}

// TimeWait calls block, keeps its time out of the run time, and counts it under a cause. A wait within another belongs to the outer one.
// slot is that whose lock is awaited, or waits.AnySlot.
func (m *Meter) TimeWait(l *waits.Ledger, cause waits.Cause, slot int, block func()) {
	m.contended = m.contended || cause == waits.Lock
	began := m.Lap()
	ran := m.RanAt(began)
	if cause == waits.None || m.dashboard || m.openTab(l).Waiting() {
		block()
		m.resume(m.Lap(), ran)
		return
	}

	if cause != waits.Lock || m.evicting {
		slot = waits.AnySlot
	}
	tab := m.tab
	tab.Begin(cause, began)
	block()
	end := m.Lap()
	tab.End(end, slot)
	m.resume(end, ran)
}

// TimeUnlock is TimeWait for the release of contended locks. Go then gives this goroutine's processor to the next waiter, and
// the time until it runs again is not the command's.
func (m *Meter) TimeUnlock(l *waits.Ledger, slot int, unlock func()) {
	m.TimeWait(l, waits.Lock, slot, unlock)
	m.contended = false
}

// TimeWork calls block, whose time stays run time, but costs the writer nothing.
func (m *Meter) TimeWork(l *waits.Ledger, block func()) {
	ran := m.Ran()
	block()
	idle := time.Duration(m.Ran() - ran)
	m.openTab(l).Idle += idle
	m.waited = true
}

// Suspect says who is behind the present wait, if that has the given cause.
func (m *Meter) Suspect(cause waits.Cause, who waits.Suspect) {
	if m.tab != nil {
		m.tab.Suspect(cause, who)
	}
}

// shortestEviction is the time from which an eviction counts as a wait. A full cache evicts a key for nearly every
// write, which takes less time than counting it would be worth.
const shortestEviction = int64(50 * time.Microsecond)

// TimeEviction calls evict, keeps it out of the run time, and returns how long it took without the waits within it.
func (m *Meter) TimeEviction(l *waits.Ledger, evict func()) time.Duration {
	m.evicting = true
	ran := m.Ran()
	evict()
	end := m.Lap()
	took := m.RanAt(end) - ran
	m.runStart, m.evicting = max(end-ran, m.runStart), false

	if took >= shortestEviction && !m.openTab(l).Waiting() {
		m.tab.Add(waits.Memory, took, end, waits.AnySlot, waits.Named(waits.Eviction))
	}
	return time.Duration(took)
}
