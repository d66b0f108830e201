package follow

import (
	"cmp"
	"sync"
	"time"

	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/command/gate"
	"github.com/skeindb/skein/internal/durable/insync"
	"github.com/skeindb/skein/internal/durable/repl/hold"
	"github.com/skeindb/skein/internal/durable/role"
)

// With safe writes, a read at a replica may have to wait until the primary has said that a write is confirmed
// (engine/replicareads.go). The primary says so once a tick anyway. If a client waits, the replica asks in an
// acknowledgement, and the primary then says so as soon as it can. Without such clients, nothing more is sent.

// overdueMargin is added to cluster-safe-replica-timeout, for which a slow member may hold every confirmation back.
const overdueMargin = 500 * time.Millisecond

// replicaReads is what a replica knows about the word of its primary.
type replicaReads struct {
	mu      sync.Mutex    // taken before the lock of hold.Replies
	stalled time.Duration // how long writes have been unconfirmed since the primary's last word
	// unsure is the number of ticks of the stream after which a silent primary is taken to lack safe writes.
	unsure int
	heard  bool // the primary has sent its word on the last link
}

// firstWordTicks is far more than the one tick that a primary with safe writes takes for its first word on a link.
const firstWordTicks = int(2 * time.Second / tickEvery)

// PrimaryMayHold reports whether the data may have writes that the primary holds back, whatever the cluster knows of it.
func (r *Replica) PrimaryMayHold() bool {
	r.reads.mu.Lock()
	defer r.reads.mu.Unlock()
	return r.reads.heard || r.reads.unsure > 0
}

// AwaitPrimary waits on a replica until its primary has confirmed the stream up to an offset. It returns false if the
// node loses its link or its role first or, with canRedirect, once the confirmation is overdue.
func (r *Replica) AwaitPrimary(s engine.Waiter, offset int64, canRedirect bool) bool {
	if !r.node.IsReplica() {
		return false
	}
	if l := r.safe.live.Load(); l != nil && s.HasClient() && r.held.Confirmed() < offset {
		first := hold.Raise(&l.awaited, offset)
		if first {
			l.ack(r.log.Offset())
		}
	}
	return r.held.Await(s, offset, canRedirect)
}

// LastChange returns the offset of the last write that a replica has applied.
func (r *Replica) LastChange() int64 {
	r.log.LockApply() // a write is in the data before it is in the log
	defer r.log.UnlockApply()
	return r.loggedChange()
}

func (r *Replica) loggedChange() int64 {
	_, changed := r.log.LastChange()
	return changed
}

// hearConfirmed takes the argument of a PING from the primary, and reports whether it was one of hold.Ping.
func (r *Replica) hearConfirmed(word []byte) bool {
	upTo, ours, valid := hold.ParsePing(word)
	switch {
	case !valid:
	case upTo == hold.Never:
		r.dropUnconfirmed()
	default:
		r.reads.mu.Lock()
		defer r.reads.mu.Unlock()
		r.reads.heard = true
		r.takeWord(upTo)
	}
	return ours
}

// takeWord records up to where the primary has confirmed the stream. The caller holds r.reads.mu.
func (r *Replica) takeWord(upTo int64) {
	if upTo > r.held.Confirmed() {
		r.reads.stalled = 0
		r.held.SetOverdue(false)
	}
	r.e.Effects.Recent.Confirm(upTo)
	r.held.Confirm(upTo, upTo, hold.Member{})
}

// dropUnconfirmed ends all waits for writes that never will be confirmed.
func (r *Replica) dropUnconfirmed() {
	r.e.Admission.EndGeneration()
	r.e.Effects.Recent.Confirm(-1)
	r.held.Reset()
}

// expectSnapshot comes before a full sync replaces the data by a snapshot, which may have unconfirmed writes.
func (r *Replica) expectSnapshot() {
	r.dropUnconfirmed()
	r.e.Effects.Recent.Forget()
	r.reads.mu.Lock()
	defer r.reads.mu.Unlock()
	r.reads.unsure = firstWordTicks
}

// expectStream comes before a link applies the stream.
func (r *Replica) expectStream() {
	rr, end := &r.reads, r.log.Offset()
	r.e.Effects.Recent.Begin(r.loggedChange())
	rr.mu.Lock()
	defer rr.mu.Unlock()
	r.takeWord(min(r.held.Confirmed(), end)) // the last primary may have said that nothing needs confirmation
	if rr.heard {
		rr.heard, rr.unsure = false, firstWordTicks
	}
}

// Tick ends the waits of clients for a word that cannot come. Call it every local.TickEvery, in both roles.
func (r *Replica) Tick() {
	node := r.role.State()
	unconfirmed := node.Replica() && r.held.State().Holds() && r.held.Confirmed() < r.loggedChange()
	r.tickReads(node.Phase == role.Streaming, unconfirmed)

	cutOff := unconfirmed && node.LinkDown()
	r.e.Gates.Set(gate.Unconfirmed, cutOff)
	if cutOff {
		r.held.Fail()
	}
}

// tickReads redirects the clients that wait for a word that does not come. A link can be silent for a long time before it counts as down.
func (r *Replica) tickReads(streaming, unconfirmed bool) {
	rr := &r.reads
	patience := cmp.Or(r.node.Settings().SafeTimeout, insync.Patience*time.Millisecond) + overdueMargin
	rr.mu.Lock()
	defer rr.mu.Unlock()
	if streaming && rr.unsure > 0 {
		rr.unsure--
	}

	rr.stalled += tickEvery
	if !unconfirmed {
		rr.stalled = 0
	}
	r.held.SetOverdue(rr.stalled > patience)
}
