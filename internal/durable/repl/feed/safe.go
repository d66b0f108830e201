package feed

import (
	"context"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/command/gate"
	"github.com/skeindb/skein/internal/command/waits"
	"github.com/skeindb/skein/internal/durable/insync"
	"github.com/skeindb/skein/internal/durable/repl/hold"
)

// safeWrites finds out up to where the members of the in-sync set have the stream.
type safeWrites struct {
	wasOn         atomic.Bool  // safe writes are on, or have been in this process
	unconfirmedMs atomic.Int64 // as of the last tick
	present       atomic.Int32 // insync.Tracker.Present
	followedAt    atomic.Int64 // when this node was last a replica, in nanoseconds since its start; 0: never

	owed    atomic.Int64 // a replica's clients wait for the word about the stream up to here; 0: none do
	telling sync.Mutex   // keeps the words of tellConfirmed in order; taken before mu

	readOnlyTicks int // for the ticking goroutine

	mu      sync.Mutex
	t       insync.Tracker
	links   map[[40]byte]*peer // the connection that counts for each replica; an earlier one may be half open
	slowest hold.Member        // the replica that holds back the first reply
	tickEnd int64              // the end of the stream at the last tick
	told    int64              // replicas need no word about the stream up to here (tellConfirmed)
	toldAll bool               // they were told that nothing is held back
}

// SetSafe takes what the cluster says now, in both roles.
func (r *Replicas) SetSafe(s insync.State) {
	held := r.held.State().Holds()
	r.setSafe(s)
	if s.Holds() && !held { // replicas may have been told that nothing needs confirmation
		r.tellConfirmed()
	}
}

func (r *Replicas) setSafe(s insync.State) {
	w, end := &r.safe, r.log.Offset()
	w.mu.Lock()
	defer w.mu.Unlock()
	if r.held.State().On != s.On {
		w.t.Reset()
		for _, p := range r.allPeers() {
			p.greet(w)
		}
	}
	w.t.Lead(s.Leads, s.Must, s.Heeded)
	w.present.Store(int32(w.t.Present(end)))
	r.held.SetState(&s)
	w.wasOn.Store(s.On || w.wasOn.Load())
	r.updateConfirmed()
}

// updateConfirmed releases the replies that need not wait any longer. The caller holds r.safe.mu.
func (r *Replicas) updateConfirmed() {
	if r.node.IsReplica() {
		r.held.Release()
		return
	}
	w := &r.safe
	slowest, confirmed, others := w.t.Slowest()
	r.held.Confirm(confirmed, others, w.slowest)
	w.slowest.ID, w.slowest.Only = slowest, others == insync.NoOthers
}

// ResetSafe forgets what replicas have confirmed, and fails the replies that are held back.
func (r *Replicas) ResetSafe() {
	w := &r.safe
	w.mu.Lock()
	defer w.mu.Unlock()
	w.t.Reset()
	w.owed.Store(0)
	w.unconfirmedMs.Store(0)
	r.held.Reset() // under w.mu, so that no earlier acknowledgement counts afterwards
}

// AwaitConfirmed returns when every member of the in-sync set has all that was written here
// before the call, by anybody: what a client has read must not be lost either. It returns false
// if this node loses its role first. A client's write also waits for the set to have enough members,
// for as long as s needs the outcome.
func (r *Replicas) AwaitConfirmed(s engine.Waiter, write bool) bool {
	for target := r.log.Offset(); ; {
		confirmed := r.held.Await(s, target, false)
		state := r.held.State()
		needsMembers := write && state.Holds()
		if !confirmed || !needsMembers || r.safeEnough(len(state.Must)) {
			return confirmed
		}
		if !s.NeedsOutcome() {
			return false
		}

		s.Wait(engine.ForReplicas, func() { <-r.clock.After(tickEvery) })
		if r.node.IsReplica() || r.ctx.Err() != nil {
			return false
		}
	}
}

// replicasDue reports whether a leader's writes wait for replicas that are about to connect: members of the set, or
// after a failover the former primary. If they ran, their replies might have to be dropped. few says that the set is too small.
func (r *Replicas) replicasDue(few bool) bool {
	if !few {
		return !r.safeEnough(int(r.safe.present.Load()))
	}
	followedAt := time.Duration(r.safe.followedAt.Load())
	return followedAt != 0 && r.clock.Since(r.born)-followedAt < engine.RejoinTime
}

// barred reports whether a replica has to tell the cluster how new its data is before it may
// replace it.
func (r *Replicas) barred(c *command.Ctx) bool {
	p, _ := engine.SessionOf(c).Client.Link.Replica.(*peer)
	if p == nil {
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.ContainsFunc(r.held.State().Barred, func(id [40]byte) bool { return string(id[:]) == p.nodeID })
}

// mayLead reports whether safe writes allow a replica to be elected.
func (r *Replicas) mayLead(nodeID string) bool {
	s := r.held.State()
	return !s.Holds() || slices.ContainsFunc(s.Must, func(m insync.Member) bool { return string(m.ID[:]) == nodeID })
}

// tellConfirmed sends hold.Ping if there is news: once a tick, and whenever a replica's clients wait for it (follow/reads.go).
func (r *Replicas) tellConfirmed() {
	w := &r.safe
	w.telling.Lock()
	defer w.telling.Unlock()
	if r.Online() == 0 || r.e.View().Replica || r.e.Gates.Load().OffsetFixed() { // the offset must not change then
		return
	}
	w.mu.Lock()
	state, told, toldAll, upTo := r.held.State(), w.told, w.toldAll, r.held.Confirmed()
	w.mu.Unlock()
	holds, upTo := state.Holds(), min(upTo, r.node.Confirmable(r.log.Offset()))
	toldAlready := !toldAll && upTo <= max(told, -1)
	switch {
	case !holds && toldAll, holds && toldAlready:
		return
	case !holds:
		upTo = math.MaxInt64
		if state.Idle {
			r.log.AppendControl(hold.Ping(hold.Never))
		}
	}
	ping := hold.Ping(upTo)
	if end := r.log.AppendControl(ping); end-int64(len(ping)) == upTo {
		upTo = end // the PING itself needs no confirmation
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.told == told { // else a replica has come online, perhaps from a snapshot after the PING
		w.told, w.toldAll = upTo, !holds
	}
}

// tellIfOwed sends the primary's word at once if a replica waits for it.
func (r *Replicas) tellIfOwed() {
	w := &r.safe
	owed := w.owed.Load()
	if owed == 0 {
		return
	}

	w.mu.Lock()
	told := w.told
	w.mu.Unlock()
	if owed <= told {
		w.owed.CompareAndSwap(owed, 0)
		return
	}
	r.tellConfirmed()
}

// AwaitMembers returns true when every node that counts, and this one's disk, has all that is in
// the stream now, and false if that takes longer than limit.
func (r *Replicas) AwaitMembers(ctx context.Context, limit time.Duration) bool {
	target, end := r.log.Offset(), r.clock.Now().Add(limit)
	again := r.clock.NewTicker(time.Millisecond)
	defer again.Stop()
	for {
		have := r.held.Confirmed() >= target && r.safeEnough(len(r.held.State().Must))
		if have && r.node.Settings().AwaitDisks {
			off, on := r.log.Durable()
			have = on && off >= target
		}
		if have || r.clock.Now().After(end) {
			return have
		}
		select {
		case <-ctx.Done():
			return false
		case <-again.C:
		}
	}
}

// safeEnough reports whether so many replicas in sync suffice for a write.
func (r *Replicas) safeEnough(replicas int) bool { return replicas >= r.ReplicasNeeded() }

// ReplicasNeeded returns how many replicas must be in sync for a write.
func (r *Replicas) ReplicasNeeded() int {
	s := r.node.Settings()
	return max(s.MinReplicas, s.SafeReplicas)
}

// UnconfirmedMs returns insync.Progress.UnconfirmedMs as of the last tick.
func (r *Replicas) UnconfirmedMs() int64 { return r.safe.unconfirmedMs.Load() }

// SafeReport returns which replicas have caught up and which have fallen behind, and the number
// of this report.
func (r *Replicas) SafeReport() (joined []insync.Member, failing [][40]byte, number uint64) {
	r.safe.mu.Lock()
	defer r.safe.mu.Unlock()
	return r.safe.t.Report()
}

// tickSafe lets the tracker judge the replicas, and tells them what is confirmed.
func (r *Replicas) tickSafe() {
	w := &r.safe
	node, state := r.node.Role.State(), r.held.State()
	if node.Replica() {
		w.followedAt.Store(int64(r.clock.Since(r.born)))
	}
	if node.Replica() || !w.wasOn.Load() {
		return
	}
	if state.On {
		end, timeout := r.log.Offset(), r.node.Settings().SafeTimeout
		stored, needed := r.node.Confirmable(end), r.ReplicasNeeded()
		w.mu.Lock()
		w.t.SetStandbys(state.Standbys, needed)
		w.t.SetPatience(timeout.Milliseconds())
		now := r.clock.Now().Sub(r.born).Milliseconds()
		w.t.Tick(now, end)
		w.present.Store(int32(w.t.Present(end)))
		w.unconfirmedMs.Store(w.t.Unconfirmed(now, end, stored))
		r.updateConfirmed()
		slowest, waited := r.held.Awaited(w.tickEnd, w.slowest)
		w.tickEnd = end
		w.mu.Unlock()
		if waited {
			r.e.Waits.Blame(waits.Replica, slowest.Culprit(), tickEvery)
		}
	}
	r.noteReadOnly(state.Holds() && state.Leads && r.e.Gates.Closed(gate.MinReplicas))
	r.tellConfirmed()
}

// noteReadOnly logs that writes are refused for lack of replicas, once that has lasted longer
// than a replica takes to join.
func (r *Replicas) noteReadOnly(is bool) {
	const ticks = int(3 * time.Second / tickEvery)
	if !is {
		r.safe.readOnlyTicks = 0
		return
	}
	r.safe.readOnlyTicks++
	if r.safe.readOnlyTicks == ticks {
		r.slog.Warn("Safe writes: " + insync.ReadOnlyReason)
	}
}

// counted makes the tracker look at a replica that is online now.
func (p *peer) counted() {
	w, end := &p.r.safe, p.r.log.Offset()
	w.mu.Lock()
	defer w.mu.Unlock()
	w.told, w.toldAll = min(w.told, 0)-1, false // a new value, so that tellConfirmed notices
	if p.r.held.State().On {
		p.greet(w)
		w.present.Store(int32(w.t.Present(end)))
	}
}

// greet tells the tracker of a connected replica. The caller holds w.mu.
func (p *peer) greet(w *safeWrites) {
	p.r.mu.Lock()
	id, life, online := p.nodeID, p.life, p.state == peerOnline
	p.r.mu.Unlock()
	if len(id) == 40 && life != 0 && online {
		w.links[[40]byte([]byte(id))] = p
		w.t.Up(insync.Member{ID: [40]byte([]byte(id)), Life: life})
	}
}

// alive takes the life of a replica's data.
func (p *peer) alive(life uint64) {
	p.r.mu.Lock()
	p.life = life
	p.r.mu.Unlock()
	p.cameOnline()
}

// confirm takes a replica's acknowledgement. safe is the offset that it confirms by its own
// settings. One whose safe writes are off sends none (-1), and is taken to have those of this node.
func (p *peer) confirm(off, fack, safe int64) {
	w := &p.r.safe
	if !p.r.held.State().On {
		return
	}
	if safe >= 0 {
		off = min(off, safe)
	} else if p.r.node.Settings().AwaitDisks {
		off = min(off, fack)
	}
	p.r.mu.Lock()
	id := p.nodeID
	p.r.mu.Unlock()
	if len(id) != 40 {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if id := [40]byte([]byte(id)); w.links[id] == p {
		w.t.Ack(id, off)
		p.r.updateConfirmed()
	}
}

// lost tells the tracker that a replica's connection has ended.
func (p *peer) lost() {
	w := &p.r.safe
	p.r.mu.Lock()
	id := p.nodeID
	p.r.mu.Unlock()
	if len(id) != 40 {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if id := [40]byte([]byte(id)); w.links[id] == p {
		delete(w.links, id)
		w.t.Down(id, p.r.clock.Now().Sub(p.r.born).Milliseconds())
	}
}
