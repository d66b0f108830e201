package engine

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/skeindb/skein/internal/command"
)

// A command that must wait for the network while its keys stay as they are (MIGRATE) cannot
// keep its slot locks: whoever wants all locks (a snapshot, a change of view) would wait
// for it, and everyone else behind that. So it releases the locks and freezes its slots
// instead: other commands see the gate, and those that may write to a frozen slot wait as
// they do during CLIENT PAUSE. That includes every command that may write to keys it does
// not name, such as FLUSHALL and some scripts. Reads go on. Only clients' commands are held
// back: a key that expires or is evicted meanwhile is gone afterwards.
type freezes struct {
	mu       sync.Mutex    // a leaf
	slots    [256]uint64   // frozen by Detach
	moving   [256]uint64   // frozen by FreezeSlots
	shut     [256]uint64   // the moving slots whose reads wait too
	n        int           // freezes in force
	movers   int           // how many of these are by FreezeSlots
	queued   bool          // a command that may write to any key waits for all freezes to end
	wake     chan struct{} // closed and replaced at each thaw
	deferred atomic.Bool   // a blocked client's turn came and was postponed
}

// Detach runs fn, which may take long, without the locks of the command that s runs, but
// with its slots frozen. It reports whether the command may still change its keys
// afterwards: it may not if the node is no longer a primary, or is shutting down. Inside a
// transaction or script, which must stay atomic, all locks are held while fn runs. The
// command must have the flag command.Freezes.
func (s *Session) Detach(fn func()) (primary bool) {
	e, keys := s.e, s.ctx.Keys
	if !s.ctx.MayBlock {
		fn()
		return !s.terms.view.Replica
	}
	f := &e.freezes
	f.mu.Lock()
	for _, k := range keys {
		f.slots[k.Slot>>6] |= 1 << (k.Slot & 63)
	}
	f.n++
	e.gates.Or(GateFrozen)
	f.mu.Unlock()
	s.held.unlock(e.Store)

	s.BeforeWait()
	fn()

	s.held.lock(e.Store)
	over := false
	for (e.gates.Load()&(GatePauseWrite|GatePauseAll) != 0 || f.isMoving(keys)) && !e.View().Replica {
		// Nothing may enter the log now: a failover may be under way, or the
		// last effects of the slots are on their way to another node.
		if over = s.kill.Load(); over {
			break // it may never end: the server is being shut down
		}
		s.held.unlock(e.Store)
		e.waitPause(s, nil, false)
		s.held.lock(e.Store)
	}
	f.mu.Lock()
	for _, k := range keys {
		f.slots[k.Slot>>6] &^= 1 << (k.Slot & 63)
	}
	e.endFreeze()
	s.ctx.Now, s.terms = e.Now(), e.presentTerms()
	return !s.terms.view.Replica && !over
}

// Yield runs fn, which may take long, without the locks of the command that s runs, and lets other
// commands change its keys meanwhile. The caller must look up its keys again, and check that the
// node still serves them. The result and the conditions are those of Detach, but Yield must not
// be called inside a transaction or script.
func (s *Session) Yield(fn func()) (primary bool) {
	e, f := s.e, &s.e.freezes
	s.held.unlock(e.Store)
	fn()
	for {
		s.held.lock(e.Store)
		s.ctx.Now, s.terms = e.Now(), e.presentTerms()
		f.mu.Lock()
		frozen := f.anyOf(s.ctx.Keys)
		f.mu.Unlock()
		if s.terms.view.Replica || s.kill.Load() {
			return false
		}
		if !frozen && s.terms.gates&(GatePauseWrite|GatePauseAll) == 0 {
			return true
		}
		s.held.unlock(e.Store)
		e.waitPause(s, nil, false)
	}
}

// endFreeze ends one freeze and wakes those who wait for that. The caller holds freezes.mu,
// which it releases. Blocked clients that were postponed are served after the next command,
// or by PauseTick.
func (e *Engine) endFreeze() {
	f := &e.freezes
	if f.n--; f.n == 0 {
		f.queued = false
		e.gates.And(^uint32(GateFrozen))
	}
	f.wakeAll()
	f.mu.Unlock()
	if f.deferred.Swap(false) {
		e.waiters.signalDB(nil, -1, false)
	}
}

// wakeAll makes waitThaw return. The caller holds mu.
func (f *freezes) wakeAll() {
	if f.wake != nil {
		close(f.wake)
		f.wake = nil
	}
}

// frozen reports whether the command of s must wait for a thaw. The caller holds the locks
// of its slots, so none of them can become frozen meanwhile.
func (s *Session) frozen(spec *command.Spec) bool {
	flags := spec.CallFlags(s.ctx.Program)
	writes := flags&(command.Write|command.MayReplicate) != 0 && flags&command.PubSubFlag == 0
	anyKey := spec.Program != nil && s.held.undeclared || writes && flags&command.Global != 0
	if m := &s.multi; spec == s.e.exec {
		writes = m.writes
		anyKey = m.scripts && m.global || slices.ContainsFunc(m.queue, func(q queued) bool {
			return q.spec.Flags&(command.Write|command.Global) == command.Write|command.Global
		})
	}
	f := &s.e.freezes
	f.mu.Lock()
	defer f.mu.Unlock()
	switch {
	case slices.ContainsFunc(s.ctx.Keys, func(k command.Key) bool { return f.isShut(k.Slot) }):
		return true
	case !writes:
		return anyKey && f.shut != SlotSet{}
	case anyKey:
		f.queued = f.n > 0
		return f.queued
	case flags&command.Freezes != 0 && f.queued && f.n > f.movers:
		return true // or overlapping MIGRATE commands could keep a script waiting for ever
	}
	return f.anyOf(s.ctx.Keys)
}

func (f *freezes) anyOf(keys []command.Key) bool {
	return slices.ContainsFunc(keys, func(k command.Key) bool { return f.has(k.Slot) })
}

func (f *freezes) isShut(slot uint16) bool { return f.shut[slot>>6]&(1<<(slot&63)) != 0 }

func (f *freezes) has(slot uint16) bool {
	return (f.slots[slot>>6]|f.moving[slot>>6])&(1<<(slot&63)) != 0
}

// waitThaw waits, without locks, for the next thaw, or until s is killed.
func (f *freezes) waitThaw(s *Session) {
	f.mu.Lock()
	if f.n == 0 || s.kill.Load() {
		f.mu.Unlock()
		return
	}
	if f.wake == nil {
		f.wake = make(chan struct{})
	}
	wake := f.wake
	f.mu.Unlock()
	t := time.NewTimer(time.Second) // to notice that the client was killed
	defer t.Stop()
	select {
	case <-wake:
	case <-t.C:
	}
}
