package engine

import (
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/store"
)

// tryFewerLocks tries to replace the global lock, which the planned command has yet to take, by the locks that
// Spec.FewerLocks chooses. It never waits. If it fails, it holds no slot lock and leaves s.locks as it was.
func (s *Session) tryFewerLocks(spec *command.Spec) bool {
	e, l := s.e, &s.locks
	// The global lock makes the command wait for scripts, and gives it its exact place in the output of MONITOR.
	if l.undeclared || e.scripts.Load() != 0 || e.monitors.Active() {
		return false
	}

	var own store.StripeSet
	for _, k := range s.ctx.Keys {
		own.Add(k.Slot)
	}
	if len(s.ctx.Keys) == 0 {
		own.Add(anchorSlot)
	}
	if !e.Store.TryLockSet(&own) {
		return false
	}

	l.kind, l.set, s.ctx.DB = heldSet, own, s.db()
	if !spec.FewerLocks(&s.ctx) {
		l.release(e.Store)
		l.kind = heldGlobal
		return false
	}
	l.global = false
	return true
}

// usesUnnamedKeys reports whether the planned command has the global lock, or fewer locks in its place, because
// of its arguments.
func (s *Session) usesUnnamedKeys(spec *command.Spec) bool {
	return spec.GlobalIf != nil && spec.GlobalIf(s.ctx.Argv)
}

// TryLockMore implements command.Client.
func (s *Session) TryLockMore(set store.StripeSet) bool { return s.tryMore(&set) }

// HeldLocks implements command.Client.
func (s *Session) HeldLocks() store.StripeSet {
	set := s.locks.stripes()
	if s.locks.kind == heldGlobal {
		set.AddAll()
	}
	return set
}
