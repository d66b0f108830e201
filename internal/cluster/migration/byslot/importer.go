package byslot

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/skeindb/skein/internal/base/yield"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/clients"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/command/upkeep"
)

// importer drives an Import. The source's commands run in the session's goroutine; events
// come from there and from other goroutines.
type importer struct {
	core yield.Core // for the session's goroutine

	m       *Mover
	s       *engine.Session
	backlog *engine.Backlog // of s; nil until it is fed
	conn    clients.Conn    // nil for a task
	pull    *puller         // nil unless the job is an attempt of a task
	name    string          // of the job; can be read without m.mu
	source  string
	slots   Slots
	valkey  bool // the source is a Valkey
	safe    bool // writes are safe
	flushes int64

	applying atomic.Bool // the session is not waiting for the source
	effort   upkeep.Effort

	redisReplicas []string // replicas that follow the job by Redis's notes

	asking sync.Mutex // held during askForGrant, so that one attempt does not thaw the slots of the next

	// Guarded by m.mu.
	i         *Import
	heardAt   int64 // the session's last activity, as last seen; for the ticker only
	received  int64 // likewise, the bytes that have arrived
	announced int64 // Mono of the last message to replicas; for the ticker only
}

var _ engine.Importer = (*importer)(nil)

// Backlog implements engine.Importer.
func (i *importer) Backlog() *engine.Backlog {
	if i.backlog == nil {
		i.backlog = i.s.NewImportBacklog()
	}
	return i.backlog
}

// ImportFailed implements clients.Importer.
func (i *importer) ImportFailed(errText string) {
	i.step(Event{Kind: EvFail, Text: "Failed to apply a command: " + errText})
}

// Closed implements clients.Importer.
func (i *importer) Closed() {
	if i.backlog != nil {
		i.backlog.Close()
	}
	i.step(Event{Kind: EvClosed})
}

// step gives an event to the machine and does what follows. Any goroutine may call it,
// without holding locks.
func (i *importer) step(ev Event) {
	m := i.m
	limit := m.o.Settings().LogLen
	m.mu.Lock()
	waited := i.i.Waiting
	acts := i.i.Step(m.now(), ev)
	waiting := i.i.Waiting
	wait, short := i.i.ReplicaWait()
	asks := i.i.next == MsgFailover && !i.safe && !i.i.foreign()
	var over *Job
	if len(acts) > 0 && i.i.State.Final() {
		j := i.i.Job
		over = &j
		m.keepLocked(over, limit)
		for n := range m.imports {
			if m.imports[n] == i {
				m.imports = append(m.imports[:n], m.imports[n+1:]...)
				break
			}
		}
	}
	m.mu.Unlock()
	m.logWaiting(i.name, waited, waiting)
	for _, a := range acts {
		switch a.Kind {
		case ActSend:
			i.send(a.Msg)
		case ActHangUp:
			i.s.Client.EndImport()
			if i.pull != nil {
				i.pull.hangUp()
			}
		case ActReplicas:
			m.spawn(func() {
				await := m.o.Repl.AwaitReplicas
				if i.safe {
					await = m.o.Repl.AwaitMembers
				}
				if !short { // most of the data reaches the disk while the source still serves writes
					if err := m.syncFile(m.o.Settings().Silence / 2); err != nil {
						i.step(Event{Kind: EvFail, Text: err.Error()})
						return
					}
				}
				have := await(m.ctx, time.Duration(wait)*time.Millisecond)
				if !have && !short && m.ctx.Err() == nil {
					m.o.Log.Warn("Replicas have not acknowledged in time what a slot migration brought", "name", i.name, "millis", wait)
					if i.safe && len(m.o.Cluster.Replicas()) == 0 { // they have failed, and are not just slow
						i.step(Event{Kind: EvFail, Text: errReplicasLate})
						return
					}
				}
				for m.NoTake.Load() && m.ctx.Err() == nil && i.holdsGrant() {
					time.Sleep(time.Millisecond)
				}
				if asks {
					i.askForGrant(have)
				} else {
					i.step(Event{Kind: EvReplicated, Flag: have})
				}
			})
		case ActAwait:
			m.spawn(i.await)
		case ActTake:
			if i.safe {
				m.spawn(i.takeGiven)
			} else {
				m.spawn(i.take)
			}
		case ActShow:
			m.o.Engine.HideSlots(i.slots.set(), false)
		case ActAnnounce:
			if a.Msg.Kind == MsgFinish {
				m.over(a.Msg)
				i.tellNote()
			} else {
				m.tell(a.Msg)
			}
		case ActClean:
			m.spawn(i.clean)
		}
	}
	if over != nil {
		m.told(over)
		if i.pull != nil {
			close(i.pull.over)
		}
	}
}

func (i *importer) send(msg *Msg) {
	if i.pull != nil {
		i.pull.send(msg)
	} else {
		i.conn.Push(msg.Append(nil))
	}
}

// tellNote tells the replicas how far an attempt of a task is.
func (i *importer) tellNote() {
	if i.pull != nil {
		i.m.mu.Lock()
		text := i.i.note()
		i.m.mu.Unlock()
		i.m.tellNote(text, len(i.redisReplicas) > 0)
	}
}

// holdsGrant reports whether the slots are granted and may still be taken.
func (i *importer) holdsGrant() bool {
	i.m.mu.Lock()
	defer i.m.mu.Unlock()
	return i.i.State == FailoverGranted && !i.i.late(i.m.now())
}

// askForGrant lets the machine ask a Skein source for the slots, and keeps them frozen while a claim may follow.
// Freezing waits for slow commands. Before the request that can cost an attempt, but after the grant it would fail the job.
func (i *importer) askForGrant(replicated bool) {
	i.asking.Lock()
	defer i.asking.Unlock()

	e := i.m.o.Engine
	e.PauseSlotWritesAndWait(i.slots.set(), func() {})
	defer e.ResumeSlots(i.slots.set())

	i.step(Event{Kind: EvReplicated, Flag: replicated})
	for i.mayClaim() && i.m.ctx.Err() == nil {
		time.Sleep(pollEvery)
	}
}

// mayClaim reports whether the present attempt is claiming the slots, or can still do so.
func (i *importer) mayClaim() bool {
	i.m.mu.Lock()
	defer i.m.mu.Unlock()
	asked := i.i.State == FailoverRequested || i.i.State == FailoverGranted
	return i.i.Taking() || (asked && !i.i.late(i.m.now()))
}

func (i *importer) take() {
	i.m.mu.Lock()
	until, foreign := i.i.TakeUntil(), i.i.foreign()
	i.m.mu.Unlock()

	if foreign {
		i.m.take(&i.slots, i.source, i.flushes, until, i.step)
	} else { // askForGrant has frozen the slots
		i.m.claim(&i.slots, i.source, i.flushes, until, i.step)
	}
}

// take claims slots that from owned, unless the time until (Mono) has passed, and reports
// the outcome to tell. If the outcome is unknown, it tells neither the source nor replicas
// anything. The received data must not have been flushed since it arrived, nor be flushed
// before the claim is made, so a command that flushes everything has to wait.
func (m *Mover) take(slots *Slots, from string, flushes, until int64, tell func(Event)) {
	e := m.o.Engine
	e.PauseSlotWritesAndWait(slots.set(), func() {})
	defer e.ResumeSlots(slots.set())
	m.claim(slots, from, flushes, until, tell)
}

// claim is take for slots that are frozen already.
func (m *Mover) claim(slots *Slots, from string, flushes, until int64, tell func(Event)) {
	if m.o.Engine.Flushes() != flushes {
		tell(Event{Kind: EvRefused, Text: errFlushed})
		return
	}
	if err := m.syncFile(time.Duration(until-m.now().Mono) * time.Millisecond); err != nil {
		tell(Event{Kind: EvRefused, Text: err.Error()})
		return
	}
	switch err := m.o.Cluster.Take(slots, from, m.start.Add(time.Duration(until)*time.Millisecond)); {
	case err == nil:
		tell(Event{Kind: EvTaken})
	case !errors.Is(err, ErrUnsure):
		tell(Event{Kind: EvRefused, Text: err.Error()})
	}
}

// syncFile makes what has arrived durable. It must succeed before the slots are claimed: the
// claim is saved at once and the source then deletes its keys, so a power failure would
// otherwise leave this node with the slots and nobody with their data.
func (m *Mover) syncFile(limit time.Duration) error {
	ctx, cancel := context.WithTimeout(m.ctx, limit)
	defer cancel()
	if err := m.o.SyncFile(ctx); err != nil {
		return fmt.Errorf("the target cannot sync its append-only file: %w", err)
	}
	return nil
}

// clean deletes what was received, after the session has ended. If this node is no longer a
// primary, its new primary deletes the keys, and the slots stay hidden until it has.
func (i *importer) clean() {
	e := i.m.o.Engine
	i.m.mu.Lock()
	unheard := i.i.unheard
	i.m.mu.Unlock()
	if unheard && !e.View().Replica {
		i.m.setAside(&i.slots)
	}
	if i.m.drop(&i.slots); e.View().Replica {
		i.m.track(Job{Name: i.name, Import: true, Slots: i.slots, Message: errFailedOver}, i.source)
	} else {
		e.HideSlots(i.slots.set(), false)
	}
	i.step(Event{Kind: EvCleaned})
}

// setAside keeps a copy of the keys of a failed import, because the source may have lost its own.
func (m *Mover) setAside(slots *Slots) {
	if m.o.BeforeDiscard != nil && !m.owns(slots) {
		m.o.BeforeDiscard(slots)
	}
}

// setLeftoversAside keeps a copy of the keys that this node has in slots which it is about to import.
// An unfinished key-by-key migration leaves such keys, and they exist nowhere else. That can take long,
// so it returns an error reply if the import may no longer begin afterwards.
func (m *Mover) setLeftoversAside(slots *Slots) (errText string) {
	m.mu.Lock()
	importing := m.importingLocked(slots) >= 0
	m.mu.Unlock()
	keys := 0
	slots.Each(func(slot int) {
		if st := m.o.Engine.Store; !st.SlotDetached(uint16(slot)) {
			keys += st.SlotKeys(uint16(slot))
		}
	})
	if keys == 0 || importing || m.o.BeforeDelete == nil {
		return ""
	}
	m.o.Log.Warn("Deleting the keys that an earlier migration has left in slots that are now imported", "keys", keys, "slots", slots.String())
	if m.o.BeforeDelete(keys); m.o.Engine.View().Replica {
		return errOnlyPrimary
	}
	return m.openError(slots)
}

// drop deletes the keys in those slots that this node does not own, unless it is a replica.
func (m *Mover) drop(slots *Slots) {
	me := m.o.Cluster.MyID()
	var others Slots
	slots.Each(func(slot int) {
		if m.o.Cluster.Owner(slot) != me {
			others.Add(slot)
		}
	})
	m.o.Engine.Trim(others.set(), func(slot uint16) bool { // deleting takes time
		return m.o.Cluster.Owner(int(slot)) != me && !m.o.Engine.View().Replica
	})
}

// announce tells replicas of the migration again and again, so that a replica that connects
// later learns of it too. Only the ticker's goroutine calls it.
func (i *importer) announce() {
	i.m.mu.Lock()
	going := i.i.State < CleaningUp
	i.m.mu.Unlock()
	if going && i.m.announceDue(&i.announced) {
		i.m.tell(i.hello())
		i.tellNote()
	}
}

// trafficCounter is a connection that counts its bytes.
type trafficCounter interface{ Traffic() (in, out int64) }

// lookAtSession tells the machine whether a byte has arrived or a command has run since the last call.
// Only the ticker's goroutine calls it.
func (i *importer) lookAtSession() {
	var received int64
	if i.pull != nil {
		received = i.pull.received.Load()
	} else if conn, ok := i.conn.(trafficCounter); ok {
		received, _ = conn.Traffic()
	}

	if at := i.s.Client.RanAt(); at != i.heardAt || received != i.received {
		i.heardAt, i.received = at, received
		i.step(Event{Kind: EvHeard})
	}
}

func (i *importer) hello() *Msg {
	return &Msg{Kind: MsgEstablish, Source: i.source, Name: i.name, Slots: i.slots}
}

// establish runs CLUSTER SYNCSLOTS ESTABLISH from a source.
func (m *Mover) establish(c *command.Ctx, msg *Msg) {
	s := engine.SessionOf(c)
	e, cl := m.o.Engine, m.o.Cluster
	m.awaitCleaning(&msg.Slots)
	if errText := m.mayImport(msg, nil); errText != "" {
		c.Error(errText)
		return
	}
	i := &importer{m: m, s: s, conn: s.Client.Conn(), name: msg.Name, source: msg.Source, slots: msg.Slots, valkey: msg.Valkey, safe: msg.Safe, flushes: e.Flushes()}
	j := Job{Name: msg.Name, Slots: msg.Slots, Source: msg.Source, Target: cl.MyID(), Valkey: msg.Valkey, Safe: msg.Safe}
	if errText := m.beginImport(i, j); errText != "" {
		c.Error(errText)
		return
	}
	s.BecomeImport(i, []byte("+OK\r\n"))
}

// beginImport makes a job active, hides its slots, and tells the replicas. It returns an error reply
// if that is not possible.
func (m *Mover) beginImport(i *importer, j Job) (errText string) {
	if errText := m.setLeftoversAside(&j.Slots); errText != "" {
		return errText
	}
	m.mu.Lock()
	if slot := m.importingLocked(&j.Slots); slot >= 0 {
		m.mu.Unlock()
		return "ERR Slot is already being imported on the target by a different migration: " + strconv.Itoa(slot)
	}
	i.i = NewImport(j, m.limitsOf(&j), m.now())
	m.imports = append(m.imports, i)
	m.mu.Unlock()

	m.o.Engine.HideSlots(i.slots.set(), true)
	m.drop(&i.slots) // keys that an earlier migration may have left
	m.tell(i.hello())
	m.tellValkey(i)
	i.tellNote()
	m.o.Log.Info("Slot import begins", "name", i.name, "slots", i.slots.String(), "node", i.source)
	return ""
}

// cleaningPatience is how long a new import waits for the end of one that was given up.
const cleaningPatience = 2 * time.Second

// awaitCleaning waits while an import of some of the slots deletes what it has got. Its source
// knows nothing of that, and may try again at once.
func (m *Mover) awaitCleaning(slots *Slots) {
	cleaning := func() bool {
		m.mu.Lock()
		defer m.mu.Unlock()
		return slices.ContainsFunc(m.imports, func(i *importer) bool { return i.i.State == CleaningUp && slots.Common(&i.slots) >= 0 })
	}
	for began := time.Now(); cleaning() && time.Since(began) < cleaningPatience; {
		time.Sleep(time.Millisecond)
	}
}

const errSafeDiffers = "ERR cluster-safe-writes is not the same at both nodes"

// mayImport returns why slots cannot be imported, or "". redisReplicas can be told of the import.
func (m *Mover) mayImport(msg *Msg, redisReplicas []string) string {
	cl := m.o.Cluster
	src, ok := cl.Node(msg.Source)
	switch {
	case m.o.Engine.View().Replica:
		return errOnlyPrimary
	case msg.Safe != m.o.Settings().Safe:
		return errSafeDiffers
	case !ok:
		return "ERR Target node does not know the source node"
	case !src.Primary || !m.ownedBy(&msg.Slots, msg.Source):
		return "ERR Target node does not agree about current slot ownership"
	case m.o.Repl.UnawareReplica(redisReplicas):
		return errUnawareReplica
	}
	return m.openError(&msg.Slots)
}

// openError returns the error reply if the slots may not move, or one of them is being moved key by key.
// In Valkey's dialect any such slot is in the way.
func (m *Mover) openError(slots *Slots) (errText string) {
	if m.o.Cluster.Recovering() {
		return "ERR This node has restarted and is checking whether a replica has newer data. Try again"
	}
	note := func(importing, migrating bool) {
		switch {
		case errText != "":
		case importing:
			errText = "ERR Slots are being manually imported"
		case migrating:
			errText = "ERR Slots are being manually migrated"
		}
	}
	if m.o.Engine.Env.Valkey {
		note(m.o.Cluster.Marked())
	}
	slots.Each(func(slot int) { note(m.o.Cluster.Open(slot)) })
	if errText == "" {
		return ""
	}

	if advice := m.dividedAdvice(slots); advice != "" {
		errText += ": " + advice
	}
	return errText
}

// importingLocked returns a slot of the set that is being imported, -1 if there is none.
// The caller holds m.mu.
func (m *Mover) importingLocked(slots *Slots) int {
	for _, i := range m.imports {
		if slot := slots.Common(&i.slots); slot >= 0 {
			return slot
		}
	}
	for _, t := range m.tracked {
		if slot := slots.Common(&t.Slots); slot >= 0 {
			return slot
		}
	}
	return -1
}

// ownedBy reports whether a node owns all of the slots.
func (m *Mover) ownedBy(slots *Slots, id string) bool {
	owners := m.o.Cluster.Owners(slots)
	return len(owners) == 1 && owners[0] == id
}

// owns reports whether this node owns all of the slots, by the newest view: a claim is
// valid once it is made, even if running commands still use an older view.
func (m *Mover) owns(slots *Slots) bool {
	me := m.o.Cluster.MyID()
	return slots.All(func(slot int) bool { return m.o.Cluster.Owner(slot) == me })
}

// receive handles a message from the source in an import session, whose goroutine calls it.
func (i *importer) receive(m *Msg) {
	if i.pull != nil && !i.safe {
		if m.Kind == MsgEOF && i.pull.reached == noEnd {
			i.pull.reached = endOfSnapshot
		} else {
			i.step(Event{Kind: EvFail, Text: errOutOfTurn})
		}
		return
	}
	if m.Kind == MsgEOF && i.valkey {
		// A Valkey makes its snapshot in a child process. The process that then sends the
		// effects does not know which databases the child has selected, and begins with the
		// first one.
		i.s.Client.SelectDB(0)
	}
	switch m.Kind {
	case MsgEstablish, MsgProbe, MsgInherit:
		i.step(Event{Kind: EvFail, Text: errOutOfTurn})
	default:
		i.step(Event{Kind: EvMsg, Msg: m})
	}
}
