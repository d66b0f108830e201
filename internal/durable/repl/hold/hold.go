// Package hold keeps the replies of clients back while safe writes are on, until the stream that they show is confirmed.
//
// It does not decide what is confirmed. On a primary, package feed learns that from the replicas; on a replica,
// package follow hears it from the primary, in a PING (word.go). Package repl calls Reset between the two.
//
// Every wait ends exactly once: with true if the confirmed offset has reached its target or nothing is held
// any more, and with false if nobody knows what will become of the writes.
//
// Any goroutine may call any method. The lock is a leaf, so a half may call under its own lock.
package hold

import (
	"math"
	"slices"
	"sort"
	"sync"
	"sync/atomic"
	"time"

	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/command/gate"
	"github.com/skeindb/skein/internal/command/waits"
	"github.com/skeindb/skein/internal/durable/insync"
	"github.com/skeindb/skein/internal/durable/repl/local"
)

// Replies holds the replies of one node.
type Replies struct {
	node      *local.Node
	now       func() time.Time
	state     atomic.Pointer[insync.State] // never nil
	confirmed atomic.Int64                 // changes under mu

	mu      sync.Mutex
	waits   []*wait // by target
	overdue bool    // see SetOverdue
	others  int64   // the offset that all replicas but the slowest have
}

// wait is a client whose reply is held back until the stream is confirmed up to target.
type wait struct {
	target      int64
	canRedirect bool
	over        chan bool // whether the reply may go
	last        Member    // whose word it got last, if that has trailed the others

	// began is its start, and alone the time since which one replica at most has been missing, or zero.
	began, alone time.Time
}

// trailer returns last if most of the wait has been for that replica alone, and otherwise nobody.
func (w *wait) trailer(last Member, now time.Time) Member {
	if w.alone.IsZero() || 4*now.Sub(w.alone) < 3*now.Sub(w.began) {
		return Member{}
	}
	return last
}

var idleWaits = sync.Pool{New: func() any { return &wait{over: make(chan bool, 1)} }}

// New returns the Replies of a node without safe writes.
func New(node *local.Node) *Replies {
	h := &Replies{node: node, now: func() time.Time { return node.Engine.Clock.Now() }}
	h.state.Store(&insync.State{})
	return h
}

// State returns what the cluster has said last. The caller must not change it.
func (h *Replies) State() *insync.State { return h.state.Load() }

// SetState keeps s. Call Confirm or Release afterwards, since s may hold nothing back.
func (h *Replies) SetState(s *insync.State) { h.state.Store(s) }

// Confirmed returns the offset up to which the stream is confirmed.
func (h *Replies) Confirmed() int64 { return h.confirmed.Load() }

// Await waits until the stream is confirmed up to target, and reports whether it was. canRedirect says that the
// client can be sent to the primary instead.
func (h *Replies) Await(s engine.Waiter, target int64, canRedirect bool) bool {
	if h.confirmed.Load() >= target {
		return true
	}
	w, ok := h.enqueue(target, canRedirect)
	if w == nil {
		return ok
	}

	kind := engine.ForReplicas
	if h.node.IsReplica() { // it waits for the word of its primary
		kind = engine.ForNode
	}
	s.Wait(kind, func() {
		ok = <-w.over
		s.Suspect(waits.Replica, &w.last)
		s.Suspect(waits.Node, waits.Named(waits.Primary))
	})
	w.last = Member{}
	idleWaits.Put(w)
	return ok
}

// enqueue returns a new wait, or nil and the outcome if that is known already.
func (h *Replies) enqueue(target int64, canRedirect bool) (w *wait, outcome bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	cutOff := h.node.IsReplica() && h.node.Engine.Gates.Closed(gate.Unconfirmed)
	redirected := canRedirect && h.overdue
	switch {
	case h.confirmed.Load() >= target || !h.State().Holds():
		return nil, true
	case h.node.Ctx.Err() != nil || cutOff || redirected:
		return nil, false
	}

	w = idleWaits.Get().(*wait)
	w.target, w.canRedirect, w.began, w.alone = target, canRedirect, h.now(), time.Time{}
	if target <= h.others {
		w.alone = w.began
	}
	i := len(h.waits) // where it belongs nearly always
	for i > 0 && h.waits[i-1].target > target {
		i--
	}
	h.waits = slices.Insert(h.waits, i, w)
	return w, false
}

// Confirm sets the confirmed offset, and ends the waits up to there. They have waited for last. All replicas but
// the slowest have the stream up to others.
func (h *Replies) Confirm(upTo, others int64, last Member) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.confirmed.Store(upTo)
	h.releaseLocked(last)

	h.others = others
	n := sort.Search(len(h.waits), func(i int) bool { return h.waits[i].target > others })
	if n == 0 || !h.waits[n-1].alone.IsZero() {
		return
	}
	for now := h.now(); n > 0 && h.waits[n-1].alone.IsZero(); n-- {
		h.waits[n-1].alone = now
	}
}

// Release ends the waits that the state does not hold back any more.
func (h *Replies) Release() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.releaseLocked(Member{})
}

func (h *Replies) releaseLocked(last Member) {
	upTo := h.confirmed.Load()
	if !h.State().Holds() {
		upTo = math.MaxInt64
	}
	if len(h.waits) == 0 || h.waits[0].target > upTo {
		return
	}
	n := 0
	for now := h.now(); n < len(h.waits) && h.waits[n].target <= upTo; n++ {
		h.waits[n].last = h.waits[n].trailer(last, now)
		h.waits[n].over <- true
	}
	h.waits = slices.Delete(h.waits, 0, n)
}

// Awaited reports whether a client waits for an offset up to end. It returns slowest too if that trails the others.
func (h *Replies) Awaited(end int64, slowest Member) (trailer Member, awaited bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.waits) == 0 || h.waits[0].target > end {
		return Member{}, false
	}
	return h.waits[0].trailer(slowest, h.now()), true
}

// SetOverdue says whether the primary's word is so late that clients who can be redirected do not wait for it.
func (h *Replies) SetOverdue(is bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	begins := is && !h.overdue
	h.overdue = is
	if !begins {
		return
	}

	h.waits = slices.DeleteFunc(h.waits, func(w *wait) bool {
		ends := w.canRedirect // w is not ours after the send
		if ends {
			w.over <- false
		}
		return ends
	})
}

// Fail ends all waits without a confirmation.
func (h *Replies) Fail() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.failLocked()
}

// Reset is Fail, and nothing counts as confirmed afterwards.
func (h *Replies) Reset() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.confirmed.Store(-1)
	h.others = -1
	h.failLocked()
}

func (h *Replies) failLocked() {
	for _, w := range h.waits {
		w.over <- false
	}
	h.waits = nil
}

// Member is a replica in the in-sync set, as a waits.Suspect. The zero value is nobody.
type Member struct {
	ID   [40]byte
	Name func(id string) string // as a log would call it
	Only bool                   // the set has no other
}

// Culprit implements waits.Suspect.
func (m *Member) Culprit() waits.Culprit {
	if m.ID == [40]byte{} {
		return waits.Culprit{}
	}
	id := string(m.ID[:])
	return waits.Culprit{Name: m.Name(id), Node: id, Only: m.Only}
}
