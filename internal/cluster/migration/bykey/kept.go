package bykey

import (
	"slices"
	"time"

	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/command/route"
)

// kept says why a copy stays at the other node of a move. The owner takes no write to such a key, but to the rest of the slot.
type kept uint8

const (
	notKept kept = iota
	// askedFor: MIGRATE COPY has made the copy. A tool may complete the key's move by deleting it here.
	askedFor
	// stale: the key here is the valid one, but a tool may rely on the copy, or an operator may yet prefer it.
	stale
	// conflicting: the values differ, and either may be the newer one. The copy outlasts even a move that is called off.
	conflicting
)

// keyName names a key of a slot.
type keyName struct {
	db   int
	name string
}

// keptCopies are the kept copies of a slot. None is notKept.
type keptCopies map[keyName]kept

func (k keptCopies) has(kinds ...kept) bool {
	for _, kind := range k {
		if slices.Contains(kinds, kind) {
			return true
		}
	}
	return false
}

// KeepsCopies reports whether the other node of a slot's move keeps copies of some keys.
func (s *Settler) KeepsCopies(slot uint16) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	st := s.slots[slot]
	return st != nil && len(st.kept) > 0
}

// Refuses reports whether the owner must refuse a write, because the other node keeps a copy of the key.
func (s *Settler) Refuses(slot uint16, w route.KeyWrite) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	st := s.slots[slot]
	if st == nil {
		return false
	}

	switch st.kept[keyName{w.DB, string(w.Name)}] {
	case askedFor:
		return w.Exists && !w.OnlyDeletes
	case stale:
		if !w.Exists { // it has expired, or was evicted or flushed, so its copy must go too
			s.unsettle(slot)
		}
		return true
	case conflicting:
		return w.Exists
	}
	return false
}

const (
	// The keys with stale copies are checked every stalePause, and stalePausePerKey later for each of them.
	stalePause       = 50 * time.Millisecond
	stalePausePerKey = 20 * time.Microsecond
)

// watchStale makes sure that a stale copy is deleted soon after its key has expired, or was evicted or flushed. Readers
// would be sent to the copy, and the end of the move would make it the key. The caller holds mu.
func (s *Settler) watchStale(slot uint16, st *openSlot) {
	if st.watched || s.ctx.Err() != nil || !st.kept.has(stale) {
		return
	}
	st.watched = true
	s.wg.Go(func() {
		for keys := 1; keys > 0; keys = s.checkStale(slot, st) {
			select {
			case <-s.ctx.Done():
				return
			case <-s.o.Clock.After(stalePause + time.Duration(keys)*stalePausePerKey):
			}
		}
	})
}

// checkStale unsettles a slot if a key with a stale copy is gone. It returns the number of stale copies, and with 0 ends the watch.
func (s *Settler) checkStale(slot uint16, st *openSlot) int {
	var keys []keyName
	s.mu.Lock()
	for k, why := range st.kept {
		if why == stale {
			keys = append(keys, k)
		}
	}
	st.watched = len(keys) > 0
	s.mu.Unlock()

	if i := slices.IndexFunc(keys, func(k keyName) bool { return !s.withKey(slot, k.db, k.name, nil) }); i >= 0 {
		s.mu.Lock()
		defer s.mu.Unlock()
		if st.kept[keys[i]] == stale && st.migrates == 0 && st.work == nil { // a MIGRATE may have moved the key
			s.unsettle(slot)
		}
	}
	return len(keys)
}

// ConflictingSlots lists this node's slots in which the operator must choose between two values of a key, each with the other node.
func (s *Settler) ConflictingSlots() []model.SlotMark {
	return s.slotsWith(func(slot uint16, st *openSlot) bool { return s.view.Mine.Has(int(slot)) && st.kept.has(conflicting) })
}

// noteKept records what the target has answered to a MIGRATE of the owner. The caller holds Settler.mu.
func (st *openSlot) noteKept(o outcome) {
	if len(st.kept) > 0 {
		for _, name := range o.moved {
			delete(st.kept, keyName{o.db, string(name)})
		}
	} else if len(o.copied)+len(o.refused) > 0 {
		st.kept = keptCopies{}
	}

	for _, name := range o.copied {
		st.kept[keyName{o.db, string(name)}] = askedFor
	}
	for _, name := range o.refused {
		k := keyName{o.db, string(name)}
		copiedAgain := o.asksForCopies && st.kept[k] == askedFor
		if !copiedAgain {
			st.kept[k] = max(st.kept[k], stale)
		}
	}
}
