package engine

import (
	"github.com/skeindb/skein/internal/base/hashslot"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/gate"
	"github.com/skeindb/skein/internal/command/outage"
	"github.com/skeindb/skein/internal/command/route"
	"github.com/skeindb/skein/internal/data/store"
)

// LastServed implements command.Client. No reply may depend on it: the node may lose slots.
func (s *Session) LastServed(slot uint16) int {
	return s.View().LastServed(slot, s.flags&FlagReadOnly != 0)
}

// Owns reports whether this node serves slot unconditionally. If so, an admitted command may read the
// slot's keys while it holds the slot's lock.
func (s *Session) Owns(slot uint16) bool { return s.View().Owns(slot) }

// View returns the present view. Handlers use Session.View.
func (e *Engine) View() *route.View { return e.view.Load() }

// SetView replaces the view for commands that have not loaded it yet, and sets the gates
// that depend on the role. The caller must then have blocked clients checked with
// RecheckBlocked. Only one goroutine may call it at a time; it may hold locks.
func (e *Engine) SetView(v *route.View) {
	old := e.view.Load()
	if v.Replica {
		e.Gates.Set(gate.Replica, true) // before the view: see terms.settleGates
	}
	demotions := old.Demotions
	if v.Replica && !old.Replica {
		demotions++
	}
	if v.Demotions != demotions { // v may be in use already
		v.Demotions = demotions
	}
	e.view.Store(v)
	if !v.Replica {
		e.Gates.Set(gate.Replica, false)
	}
	e.lost.Note(old, v, e.nanos())
	if v.Replica != old.Replica {
		e.Gates.WakeAll()
	}
}

// nestedWrites records where the commands within a batch's transactions and scripts have written.
// The batch's own arguments do not tell: a queue is gone after EXEC, and a script may use any key.
type nestedWrites struct {
	any   bool
	all   bool // a write without keys, such as FLUSHALL
	slots [store.Slots / 64]uint64
}

func (w *nestedWrites) note(keys []command.Key) {
	w.any, w.all = true, w.all || len(keys) == 0
	for _, k := range keys {
		w.slots[k.Slot>>6] |= 1 << (k.Slot & 63)
	}
}

func (w *nestedWrites) has(slot uint16) bool { return w.all || w.slots[slot>>6]&(1<<(slot&63)) != 0 }

func (w *nestedWrites) reset() {
	if w.any {
		*w = nestedWrites{}
	}
}

// lostSince reports whether one of the commands may have written to a slot that this node
// has lost since the time began.
func (s *Session) lostSince(began int64, ran []planned) bool {
	lost := &s.e.lost
	if !lost.After(began) {
		return false
	}
	for i := range ran {
		p := &ran[i]
		if p.spec == nil || p.spec.Flags&command.Write == 0 {
			continue
		}
		hit := !p.spec.HasKeys()
		for _, slot := range s.e.Store.Pins() { // the command's database is no longer known
			hit = hit || lost.Since(slot, began)
		}
		p.spec.EachKey(p.argv, func(arg int, _ command.KeyFlags) {
			hit = hit || lost.Since(hashslot.Slot(p.argv[arg]), began)
		})
		if hit {
			return true
		}
	}
	for slot := uint16(0); s.nested.any && slot < store.Slots; slot++ {
		if s.nested.has(slot) && lost.Since(slot, began) {
			return true
		}
	}
	return false
}

// route returns the error reply for a command whose keys are planned, or "" to serve it.
func (s *Session) route(spec *command.Spec, keys []command.Key) (reply string, why outage.Kind) {
	t, v := &s.terms, s.terms.view
	if len(keys) == 0 {
		return s.routeKeyless(spec)
	}
	if t.demands != nil {
		if text := s.pinRefusal(spec); text != "" {
			return text, outage.Down
		}
	}
	checked := keys
	d := s.dispatch.Load()
	switch {
	case d == nil:
	case !d.trying: // the Dispatcher has chosen this node
		return "", outage.None
	case v.Replica:
		return errReadOnly, outage.NotPrimary
	case len(keys) > 1 && (t.fixed && t.oneShard || !t.fixed && d.OneShard()):
		checked = keys[:1]
	}
	if reply, ask := v.Check(checked, t.leaseOver, t.spansSlots); !ask {
		if reply == "" && len(keys) > 1 && command.InSeveralSlots(keys) && (d == nil || !spec.Proxy.Splits()) &&
			!s.ctx.Scripted && !s.ctx.Retry && (spec == s.e.exec || !s.InMulti()) {
			s.CountNeedsOneShard()
		} else if reply == "" && spec == s.e.exec && s.OneShard() && s.watchesOtherSlot(keys[0].Slot) {
			s.CountNeedsOneShard()
		}
		if reply == "" || reply == command.ErrCrossSlot {
			return reply, outage.None
		}
		return reply, t.whyUnserved()
	}
	slot, leaseOver := keys[0].Slot, t.leaseOver && !v.Replica
	flags := spec.CallFlags(s.ctx.Program)
	q := route.Query{
		Slot: slot, Write: flags&command.Write != 0 || spec == s.e.exec && s.multi.flags&command.Write != 0,
		MayWrite: flags&(command.MayReplicate|command.ReadOnly) == command.MayReplicate,
		Shard:    spec.Flags&command.PubSubFlag != 0 || spec == s.e.exec && s.multi.onlyChannels(), Migrate: spec.Flags&command.Freezes != 0,
		ReadOnly: s.flags&FlagReadOnly != 0 && t.gates&gate.Leaving == 0, Asking: s.flags&flagAsking != 0 || spec.Flags&command.Asking != 0,
		TLS: s.conn.TLS(), LocalIP: s.conn.LocalIP(), Hidden: s.e.Store.SlotArriving(slot), LeaseOver: leaseOver,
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
			return s.queuedPresent(&q)
		case spec != s.e.exec && s.e.Env.Valkey && s.InMulti() && !s.multi.inAtomicUnit:
			return len(keys), 0 // EXEC looks
		}
		for _, k := range keys {
			if s.present(&q, s.ctx.DB, k, s.ctx.Argv[k.Arg]) || (s.ctx.Scripted && s.script.declares(k)) {
				existing++
			} else {
				missing++
			}
		}
		return existing, missing
	}
	q.ClusterAware = s.hasTrait(traitClusterAware) || s.dispatch.Load() != nil
	q.Leaving = t.gates&gate.Leaving != 0 && s.hasTrait(traitClusterAware)
	q.MayWrite = q.MayWrite && !s.hidesErrors(spec) // a standalone replica runs a script up to its first write
	reply = v.Router.Route(&q)
	if q.HangUp {
		s.CloseAfterReply()
	}

	switch {
	case reply == "":
		return "", outage.None
	case v.Replica && q.Write:
		return reply, outage.WriteAtReplica
	case q.HangUp || q.Moved:
		return reply, outage.NotPrimary
	case q.Moving:
		return reply, outage.KeysMoving
	}
	return reply, t.whyUnserved()
}

// CountNeedsOneShard implements command.Client.
func (s *Session) CountNeedsOneShard() {
	if s.terms.view.Cluster && s.rule().checked && s.e.Store.DB(s.dbIndex).Pin() == store.NoPin {
		s.meter.lane().perDB[s.dbIndex].crossSlot.Add(1)
	}
}

// watchesOtherSlot reports whether a watched key is outside a slot.
func (s *Session) watchesOtherSlot(slot uint16) bool {
	for _, w := range s.watcher.Keys() {
		if s.e.Store.DB(w.DB).SlotOf([]byte(w.Name)) != slot {
			return true
		}
	}
	return false
}

// A slot that moves key by key does so one database after the other. So it matters in which
// database a command looks for its keys.

// eachQueued visits the commands of the transaction with the database that each will run in.
func (s *Session) eachQueued(visit func(q queued, db int)) {
	db := s.dbIndex
	for _, q := range s.multi.queue {
		if q.spec.Flags&command.SelectsDB == 0 {
			visit(q, db)
		} else if n, ok := command.ParseInt(q.argv[1]); ok && n >= 0 && n < int64(s.e.Store.DBs()) {
			db = int(n)
		}
	}
}

// queuedPresent is Query.Present for EXEC.
func (s *Session) queuedPresent(query *route.Query) (existing, missing int) {
	s.eachQueued(func(q queued, db int) {
		if q.spec.Flags&command.PubSubFlag != 0 {
			return
		}
		q.spec.EachKey(q.argv, func(arg int, _ command.KeyFlags) {
			if k := command.KeyIn(s.e.Store.DB(db), arg, q.argv[arg]); s.present(query, s.e.Store.DB(db), k, q.argv[arg]) {
				existing++
			} else {
				missing++
			}
		})
	})
	return existing, missing
}

// present reports whether a key counts as existing for Query.Present.
func (s *Session) present(q *route.Query, db *store.DB, k command.Key, name []byte) bool {
	o := s.ctx.Obj(0)
	exists := db.Find(k.Slot, k.Hash, name, o) && !o.Expired(s.ctx.Now)
	if q.Counts == nil {
		return exists
	}
	return q.Counts(db, name, exists)
}

// crossesDBs reports whether the planned command carries a key into another database.
func (s *Session) crossesDBs(spec *command.Spec) (crosses bool) {
	switch {
	case spec == s.e.exec:
		s.eachQueued(func(q queued, db int) { crosses = crosses || q.spec.LeavesDB != nil && q.spec.LeavesDB(q.argv, db) })
		return crosses
	case s.InMulti() && !s.multi.inAtomicUnit:
		return false // EXEC is asked
	}
	return spec.LeavesDB != nil && spec.LeavesDB(s.ctx.Argv, s.dbIndex)
}

// slept reports whether another node may have taken over while the batch was running. That is so if
// the lease has run out since the batch began, even if it was renewed later. It is also so if the
// batch has outlasted its original lease and a slot that it writes to has been lost. slept is called
// when the time in lease has passed, and stores the new time there.
func (s *Session) slept(began, now int64, lease *int64, ran []planned) bool {
	*lease = s.e.Lease.Look(now)
	s.terms.leaseOver = now > *lease
	return s.terms.leaseOver || s.e.Lease.WokeAfter(began) || s.e.Lease.Past(s.leaseEnd, now) && s.pending.logged && s.lostSince(began, ran)
}
