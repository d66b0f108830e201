package engine

import (
	"cmp"
	"math/bits"
	"sync/atomic"

	"github.com/skeindb/skein/internal/base/hashslot"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/store"
)

// View is this node's place in the cluster as commands see it: its role and, in cluster
// mode, which slots it serves. It is immutable, and SetView replaces it without locks, so
// that no command delays what the cluster has decided. A command loads it once, after it
// has taken its slot locks, and uses it to its end. To be sure that no command still uses
// an older view, pass over all locks afterwards (store.Pass).
type View struct {
	Replica bool // writes are refused, and keys do not expire by themselves
	Cluster bool

	// Own has a bit for each slot that this node serves unconditionally: it owns the slot,
	// no migration is under way, and the cluster state is ok. Router decides about the
	// others.
	Own *[256]uint64
	// Held has a bit for each slot that it serves at all, even while it moves; nil: none.
	Held   *[256]uint64
	Router Router
	NodeID string
	// NoLease is the error reply while the lease is over, if the cause is known.
	NoLease string
	// Safe says that nothing may reveal a write before it is confirmed (confirm.go). Refusal is
	// then the error reply of a primary that may not use its data at all.
	Safe    bool
	Refusal string
}

// Owns reports whether this node serves slot unconditionally.
func (v *View) Owns(slot uint16) bool { return v.Own[slot>>6]&(1<<(slot&63)) != 0 }

// LastServed returns the end of the run of slots, starting behind slot, that this node
// serves the client; -1 if it is in no cluster. No reply may depend on it: the node may
// lose slots.
func (s *Session) LastServed(slot uint16) int {
	v := s.e.View()
	if !v.Cluster {
		return -1
	}
	last := int(slot)
	for last+1 < store.Slots && (v.Owns(uint16(last+1)) || v.Router != nil && v.Router.Route(&Query{Slot: uint16(last + 1),
		ReadOnly: s.flags&flagReadOnly != 0, Present: func() (int, int) { return 0, 0 }}) == "") {
		last++
	}
	return last
}

// Owns reports whether this node serves slot unconditionally. While the caller holds the
// slot's lock, and was itself let in, it may read what is there.
func (s *Session) Owns(slot uint16) bool { return s.e.View().Owns(slot) }

// Query is what a Router must know about a command.
type Query struct {
	Slot     uint16
	Multi    bool // more than one different key
	Write    bool
	Shard    bool // SSUBSCRIBE, SUNSUBSCRIBE, SPUBLISH
	Migrate  bool // MIGRATE
	Hidden   bool // the slot is coming here whole, so its keys are copies
	CrossDB  bool // MOVE, or COPY to another database
	ReadOnly bool // the client sent READONLY
	Asking   bool // the client sent ASKING, or the command carries it
	// LeaseOver: this primary was paused and may have been replaced (lease.go), so it serves
	// only what it would while the cluster is down.
	LeaseOver bool
	TLS       bool
	LocalIP   string // address that the client connected to
	// Present counts existing and missing keys; only asked while a slot moves.
	Present func() (existing, missing int)
}

// Router decides about slots that View.Own does not settle. It returns the error reply
// (MOVED, ASK, TRYAGAIN, CLUSTERDOWN), or "" to serve the command. It runs under the slot's
// lock and must not block.
type Router interface {
	Route(q *Query) string
	// Unserved reports whether no node has the slot.
	Unserved(slot uint16) bool
}

// View returns the present view.
func (e *Engine) View() *View { return e.view.Load() }

// SetView replaces the view for commands that have not loaded it yet, and sets the gates
// that depend on the role. The caller must then have blocked clients checked with
// RecheckBlocked. Only one goroutine may call it at a time; it may hold locks.
func (e *Engine) SetView(v *View) {
	old := e.view.Load()
	if v.Replica {
		e.gates.Or(GateReplica) // before the view: see gatesFor
	}
	e.view.Store(v)
	if !v.Replica {
		e.gates.And(^uint32(GateReplica))
	}
	e.noteLost(old, v)
}

// gatesFor returns the gates for a command that has loaded v and then the gates g, so that
// it keeps to one role until its end. If v is a replica's view but the gate is already
// open, the node has become a primary since.
func gatesFor(v *View, g uint32) uint32 {
	if !v.Replica {
		g &^= GateReplica
	}
	return g
}

// lostSlots holds for each slot when this node stopped serving it (nanos), 0 for never.
type lostSlots [store.Slots]atomic.Int64

// noteLost is called when v has replaced old.
func (e *Engine) noteLost(old, v *View) {
	if old.Held == nil {
		return
	}
	now := e.nanos()
	for i, word := range old.Held {
		if v.Held != nil {
			word &^= v.Held[i]
		}
		if word == 0 {
			continue
		}
		lost := e.lost.Load()
		if lost == nil {
			lost = new(lostSlots)
			e.lost.Store(lost)
		}
		for ; word != 0; word &= word - 1 {
			lost[i<<6+bits.TrailingZeros64(word)].Store(now)
		}
	}
}

// lostSince reports whether one of the commands may have written to a slot that this node
// has lost since the time began.
func (s *Session) lostSince(began int64, ran []planned) bool {
	lost := s.e.lost.Load()
	if lost == nil {
		return false
	}
	for i := range ran {
		switch p := &ran[i]; {
		case p.spec == nil:
		case p.spec == s.e.exec:
			if m := &s.multi; m.slot >= 0 && lost[m.slot].Load() > began {
				return true
			}
		case p.spec.Flags&command.Write != 0:
			hit := false
			p.spec.EachKey(p.argv, func(arg int, _ command.KeyFlags) {
				hit = hit || lost[hashslot.Slot(p.argv[arg])].Load() > began
			})
			if hit {
				return true
			}
		}
	}
	return false
}

// errClusterDown is the reply to commands on slots when the cluster is down for
// this node.
const errClusterDown = "CLUSTERDOWN The cluster is down"

// RouteLater is what a Router replies for a slot that is shut (ShutSlots): the command waits for
// the thaw and is then routed again.
const RouteLater = "later"

// errUnserved is the reply to commands on a slot that no node has.
const errUnserved = "CLUSTERDOWN Hash slot not served"

// route returns the error reply for a command whose keys are planned, or "" to serve it.
func (s *Session) route(v *View, spec *command.Spec, keys []command.Key) string {
	if len(keys) == 0 {
		return ""
	}
	slot := keys[0].Slot
	for i := 1; i < len(keys); i++ {
		if keys[i].Slot != slot {
			// If nobody serves the first slot, that error comes first.
			if !v.Owns(slot) && v.Router != nil && v.Router.Unserved(slot) {
				return errUnserved
			}
			return command.ErrCrossSlot
		}
	}
	leaseOver := s.asleep && !v.Replica
	if leaseOver && (v.NoLease != "" || v.Router == nil) {
		return cmp.Or(v.NoLease, errClusterDown)
	}
	if v.Owns(slot) && !leaseOver {
		return ""
	}
	q := Query{
		Slot: slot, Write: spec.CallFlags(s.ctx.Argv)&command.Write != 0 || spec == s.e.exec && s.multi.flags&command.Write != 0,
		Shard: spec.Flags&command.PubSubFlag != 0 || spec == s.e.exec && s.multi.onlyChannels(), Migrate: spec.Full == "migrate",
		ReadOnly: s.flags&flagReadOnly != 0, Asking: s.flags&flagAsking != 0 || spec.Flags&command.Asking != 0,
		TLS: s.conn.TLS(), LocalIP: s.conn.LocalIP(), Hidden: s.e.Store.SlotHidden(slot), LeaseOver: leaseOver,
	}
	first := s.ctx.Argv[keys[0].Arg]
	for _, k := range keys[1:] {
		if string(s.ctx.Argv[k.Arg]) != string(first) {
			q.Multi = true
			break
		}
	}
	several := s.e.Store.DBs() > 1
	q.CrossDB = several && s.crossesDBs(spec)
	q.Present = func() (existing, missing int) {
		switch {
		case spec == s.e.exec && several:
			return s.queuedPresent()
		case spec != s.e.exec && s.e.Env.Valkey && s.InMulti() && !s.multi.running:
			return len(keys), 0 // EXEC looks
		}
		o := s.ctx.Obj(0)
		for _, k := range keys {
			if s.ctx.DB.Find(k.Slot, k.Hash, s.ctx.Argv[k.Arg], o) && !o.Expired(s.ctx.Now) {
				existing++
			} else {
				missing++
			}
		}
		return existing, missing
	}
	return v.Router.Route(&q)
}
