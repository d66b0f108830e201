// Package calledoff deletes the stale copies that a key-by-key move leaves at its target when SETSLOT STABLE calls it off.
//
// After a MIGRATE that has timed out, keys are on both nodes. Clients use those of the slot's owner. But ASK would
// lead them to a copy once the key is deleted, and a tool that brings the keys together would prefer the copy. So the
// owner sweeps the slot: it makes the target delete every key that the owner has too.
//
// The target may not answer for a long time, and writes must not wait for it. Meanwhile the owner claims each key
// that is written here: it never sends a client to the target for that key, and the sweep deletes the copy even if the key is gone.
// The state machine records which slots are unswept, so a restart or a failover repeats the sweep. The claims are only in
// memory, because an outdated claim would delete the only copy of a key that has moved since.
//
// A shard that has restarted or failed over since a move began may have lost the deletion of keys that did move.
// The target's copy may then be the newer one, and redis-cli's fix sends STABLE before it lets the operator choose. So
// in such an inherited move (model.View.Inherited), only the copies of claimed keys are deleted.
//
// Read calledoff.go (claims, and the exclusion of MIGRATE), then sweep.go. Any goroutine may call a Sweeper. Its lock is a leaf.
package calledoff

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/clock"
	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/data/store"
)

// Options are what New needs.
type Options struct {
	Engine *engine.Engine
	Clock  *clock.Clock
	Log    *slog.Logger
	// Open connects to the client port of a node, with the rights of masteruser.
	Open func(context.Context, model.NodeID) (*client.Conn, error)
	// Replicated reports whether this node's replicas get all its writes so far within the limit.
	Replicated func(ctx context.Context, limit time.Duration) bool
	// Swept tells the state machine that a node has no stale copies of a slot's keys.
	Swept func(model.Swept)
}

// A Login connects to the target of a MIGRATE with the credentials that the command had.
type Login func(context.Context) (*client.Conn, error)

// Sweeper sweeps the slots of one node.
type Sweeper struct {
	o      Options
	ctx    context.Context
	cancel context.CancelFunc
	turns  chan struct{} // holds a token for each open connection
	wg     sync.WaitGroup

	mu    sync.Mutex
	view  *model.View // the one that commands use
	slots map[uint16]*slotState
}

// slotState exists while a slot has claims, a sweep or a running MIGRATE. Sweeper.mu guards it.
type slotState struct {
	claims   map[key]struct{}
	login    Login         // of the last MIGRATE that got no answer; may be nil
	migrates int           // MIGRATEs that are running. Their keys are on both nodes, and about to be deleted here.
	deleting chan struct{} // not nil while copies are being deleted; closed afterwards
	sweep    *sweep        // nil: none runs
}

type key struct {
	db   *store.DB // stays the same through SWAPDB
	name string
}

// maxClaims bounds the claims that clients make in one slot. Further keys can come back if they are deleted before the sweep.
const maxClaims = 1 << 18

// New returns a Sweeper. Close must follow.
func New(o Options) *Sweeper {
	s := &Sweeper{o: o, turns: make(chan struct{}, maxConns), slots: map[uint16]*slotState{}}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	return s
}

// Close ends the sweeps.
func (s *Sweeper) Close() {
	s.mu.Lock()
	s.cancel()
	s.mu.Unlock()
	s.wg.Wait()
}

// Shown starts and ends sweeps by the view that commands use. It does not block.
func (s *Sweeper) Shown(v *model.View) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.view = v
	for slot, st := range s.slots {
		if st.sweep != nil && !due(v, slot) {
			st.sweep.cancel()
			st.sweep = nil
		}
		s.tidy(slot, st)
	}

	if v.UnsweptSlots == nil || s.ctx.Err() != nil {
		return
	}
	for slot := range v.UnsweptSlots.All() {
		if slot := uint16(slot); due(v, slot) && s.state(slot).sweep == nil {
			s.start(slot, s.state(slot))
		}
	}
}

// due reports whether this node has to sweep a slot.
func due(v *model.View, slot uint16) bool {
	return v.Unswept(int(slot)) && v.Mine.Has(int(slot)) && v.MigratingTo(int(slot)) == nil
}

// state returns the state of a slot, which it creates if necessary. The caller holds mu.
func (s *Sweeper) state(slot uint16) *slotState {
	if s.slots[slot] == nil {
		s.slots[slot] = &slotState{}
	}
	return s.slots[slot]
}

// tidy drops the claims of a slot that is swept, whole or another node's. The caller holds mu.
func (s *Sweeper) tidy(slot uint16, st *slotState) {
	v := s.view
	if v == nil || !v.Mine.Has(int(slot)) || (!v.Unswept(int(slot)) && v.MigratingTo(int(slot)) == nil) {
		st.claims, st.login = nil, nil
	}
	if len(st.claims) == 0 && st.migrates == 0 && st.deleting == nil && st.sweep == nil {
		delete(s.slots, slot)
	}
}

func (st *slotState) claim(db *store.DB, name []byte) {
	if st.claims == nil {
		st.claims = map[key]struct{}{}
	}
	st.claims[key{db, string(name)}] = struct{}{}
}

// Serves reports whether a command that is routed by v uses a key here, and is not sent to the other node. The slot
// is this node's, and migrating or divided. The caller holds its lock.
func (s *Sweeper) Serves(v *model.View, slot uint16, db *store.DB, name []byte, exists, writes bool) bool {
	if exists && !writes {
		return true
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	unswept, inherited, st := due(v, slot), v.Inherited(int(slot)), s.slots[slot]
	if st == nil && !unswept && !inherited {
		return exists
	}
	st = s.state(slot) // commands get a view just before Shown does
	_, claimed := st.claims[key{db, string(name)}]
	switch {
	case exists && !claimed && unswept && !inherited && len(st.claims) < maxClaims:
		st.claim(db, name)
		return true
	case exists, claimed && (unswept || st.deleting != nil):
		return true
	}
	delete(st.claims, key{db, string(name)}) // the client may write to the copy, which then is the valid key
	return false
}

// Changed claims a key of an inherited move that a command has really changed. The target's copy may be the newer one until
// then, so a write that changes nothing must not condemn it. The caller holds the slot's lock.
func (s *Sweeper) Changed(v *model.View, slot uint16, db *store.DB, name []byte) {
	if !v.Inherited(int(slot)) || !v.Mine.Has(int(slot)) {
		return
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	st := s.state(slot)
	if len(st.claims) < maxClaims {
		st.claim(db, name)
	}
	if st.sweep != nil {
		st.sweep.hurry()
	}
}

// BeginMigrate keeps the sweep of a slot from deleting until EndMigrate. If it is deleting already, BeginMigrate does
// nothing, and returns a channel that is closed when it has finished. The caller holds the slot's lock.
func (s *Sweeper) BeginMigrate(slot uint16) (busy <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	st := s.state(slot)
	if st.deleting != nil {
		return st.deleting
	}
	st.migrates++
	return nil
}

// Outcome says what has become of the keys of one MIGRATE.
type Outcome struct {
	DB         *store.DB
	Accepted   [][]byte // the target has them
	Unanswered [][]byte // they stay here, and the target may have them too
	Login      Login    // for the unanswered keys
}

// EndMigrate follows a BeginMigrate that has returned nil. The caller holds the slot's lock.
func (s *Sweeper) EndMigrate(slot uint16, o Outcome) {
	s.mu.Lock()
	defer s.mu.Unlock()
	st := s.slots[slot]
	st.migrates--
	for _, name := range o.Accepted {
		delete(st.claims, key{o.DB, string(name)})
	}
	for _, name := range o.Unanswered {
		st.login = o.Login
		if len(st.claims) < maxClaims {
			st.claim(o.DB, name)
		}
	}
	if st.sweep != nil && len(o.Unanswered) > 0 {
		st.sweep.quietSince = time.Time{}
	}
	s.tidy(slot, st)
}
