package engine

import (
	"sync/atomic"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/store"
)

// held is what a command has locked, and the keys that it has made ready for waiting
// clients, which it serves before it releases the locks.
type held struct {
	kind  uint8
	stray bool // it may take more locks: store.Stray
	world bool
	slot  uint16
	set   store.StripeSet
	ready []*waitList
	// scripts is the count of running scripts that this command is part of; nil if it runs
	// none.
	scripts *atomic.Int32
	// keyless is the place at the write barrier of a writer that takes no lock, else nil.
	keyless *writerGroup
}

// makeReady notes a key whose waiting clients are to be served.
func (l *held) makeReady(list *waitList) {
	if n := len(l.ready); n == 0 || l.ready[n-1] != list {
		l.ready = append(l.ready, list)
	}
}

// covers reports whether l holds all locks of set.
func (l *held) covers(set *store.StripeSet) bool {
	switch l.kind {
	case heldWorld:
		return true
	case heldSet:
		return l.set.Covers(set)
	case heldSlot:
		return set.Has(l.slot) && set.Len() == 1
	}
	return false
}

const (
	heldNone = iota
	heldSlot
	heldSet
	heldWorld
)

// lockFor takes the locks that the planned command needs and notes them in held. With ask
// set, it takes none and returns false if a script may hold one of them, because a command
// in a lock's queue cannot be told that the script takes too long. Scripts are counted
// before they take their first lock, so that none is missed.
func (s *Session) lockFor(spec *command.Spec, ask bool) bool {
	e, l := s.e, &s.held
	st := e.Store
	l.kind, l.world = heldNone, false
	switch {
	case spec == e.exec:
		s.multi.needs(l)
	case spec.Flags&command.World != 0 || spec.WorldIf != nil && spec.WorldIf(s.ctx.Argv):
		l.kind, l.world = heldWorld, true
	default:
		l.name(s.ctx.Keys)
	}
	stray := s.excludesScripts(spec)
	if stray && !st.TryBeginStray() {
		if ask {
			l.kind = heldNone
			return false
		}
		st.BeginStray()
	}
	l.stray = stray
	if spec.Strays != nil || spec == e.exec && s.multi.scripts {
		l.scripts = &e.scripts
		e.scripts.Add(1)
	}
	if l.kind == heldNone && !stray && (spec.Flags&(command.Write|command.MayReplicate) != 0 || spec == e.exec && s.multi.writes) {
		l.keyless = e.keyless.enter()
	}
	if l.try(st) {
		return true
	}
	own := int32(0)
	if l.scripts != nil {
		own = 1
	}
	if ask && e.scripts.Load() > own {
		l.kind = heldNone
		l.unlock(st)
		return false
	}
	l.lock(st)
	return true
}

// name notes in l which locks the keys need.
func (l *held) name(keys []command.Key) {
	switch len(keys) {
	case 0:
	case 1:
		l.kind, l.slot = heldSlot, keys[0].Slot
	default:
		l.kind, l.set = heldSet, store.StripeSet{}
		for _, k := range keys {
			l.set.Add(k.Slot)
		}
	}
}

// unlock releases the locks for good.
func (l *held) unlock(st *store.Store) {
	l.release(st)
	if l.stray {
		l.stray = false
		st.EndStray()
	}
	if l.scripts != nil {
		l.scripts.Add(-1)
		l.scripts = nil
	}
	if l.keyless != nil {
		l.keyless.leave()
		l.keyless = nil
	}
}

// release releases the locks for a moment, until lock takes them again.
func (l *held) release(st *store.Store) {
	switch l.kind {
	case heldSlot:
		st.Unlock(l.slot)
	case heldSet:
		st.UnlockSet(&l.set)
	case heldWorld:
		st.UnlockWorld()
	}
}

// lock takes the locks noted in l.
func (l *held) lock(st *store.Store) {
	switch l.kind {
	case heldSlot:
		st.Lock(l.slot)
	case heldSet:
		st.LockSet(&l.set)
	case heldWorld:
		st.LockWorld()
	}
}

// try takes the locks noted in l if all of them are free.
func (l *held) try(st *store.Store) bool {
	switch l.kind {
	case heldSlot:
		return st.TryLock(l.slot)
	case heldSet:
		return st.TryLockSet(&l.set)
	case heldWorld:
		var all store.StripeSet
		all.AddAll()
		return st.TryLockSet(&all)
	}
	return true
}
