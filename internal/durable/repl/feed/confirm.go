package feed

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/durable/changelog"
)

// A command that changes no data but must reach the replicas before it takes effect here
// (CLUSTER SETSLOT) goes into the stream first and waits for their acknowledgements.
// Replicas that can execute it are known by the version in their handshake (REPLCONF
// version), in Valkey's numbering.
const (
	takesSlots   = 0x070300 // executes CLUSTER SETSLOT from the stream
	takesOrders  = 0x090000 // executes CLUSTER FAILOVER FORCE REPLICAID from the stream
	knowsImports = 0x090000 // accepts CLUSTER SYNCSLOTS, which says that slots are on their way to its primary
	readsValkey9 = 0x090000 // reads a snapshot in Valkey's dialect; Valkey reads no other if fields of hashes expire
)

// versionNumber returns 0xMMmmpp for a version M.m.p, 0 for anything else.
func versionNumber(version string) int {
	n := 0
	parts := strings.Split(version, ".")
	if len(parts) != 3 {
		return 0
	}
	for _, p := range parts {
		v, err := strconv.Atoi(p)
		if err != nil || v < 0 || v > 255 {
			return 0
		}
		n = n<<8 | v
	}
	return n
}

// SlotReplicas returns how many of the online replicas execute CLUSTER SETSLOT
// from the stream.
func (r *Replicas) SlotReplicas() int {
	return r.countPeers(func(p *peer) bool { return p.isCopyLocked() && p.state.shownOnline() && p.version >= takesSlots })
}

// KnowImports reports whether all replicas know CLUSTER SYNCSLOTS.
func (r *Replicas) KnowImports() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return !slices.ContainsFunc(r.peers, func(p *peer) bool { return p.version < knowsImports && !p.observer })
}

// ImportReplicas returns how many replicas know CLUSTER SYNCSLOTS, and how many do not. Tools
// that only fetch a snapshot or the stream are left out.
func (r *Replicas) ImportReplicas() (aware, unaware int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, p := range r.peers {
		switch {
		case p.isSide || p.rdbOnly || p.port == 0:
		case p.version >= knowsImports:
			aware++
		default:
			unaware++
		}
	}
	return aware, unaware
}

// Confirm appends cmd, a complete command that belongs to no database, to the stream, and
// parks session s until the n SlotReplicas have acknowledged it or the time is over (0: no
// limit). It does not wait for one that is loading its snapshot, or that disconnects.
// Then it calls done, from any goroutine, to reply; ok reports whether they have
// acknowledged before anything else ended the wait. late reports whether a replica may have been sent a snapshot since then
// that lacks the command's effect. If so, whoever carries out the effect must append the
// command again (Append).
func (r *Replicas) Confirm(s engine.Waiter, cmd []byte, n int, timeoutMs int64, done func(ok bool, late func() bool)) {
	cuts := r.cuts.Load()
	end := r.log.AppendControl(cmd)
	w := &wait{s: s, target: r.log.End().At(end), want: n, excuses: true}
	late := func() bool { return r.cuts.Load() != cuts }
	deadline := int64(0)
	if timeoutMs > 0 {
		deadline = r.e.Now() + timeoutMs
	}
	r.parkUntil(w, deadline, func(interrupted bool) { done(!interrupted && r.enough(w), late) })
}

// owingLocked returns how many replicas execute CLUSTER SETSLOT, follow the stream, and have not reached target.
func (r *Replicas) owingLocked(target changelog.Mark, where medium) (n int) {
	for _, p := range r.peers {
		if p.isCopyLocked() && p.state == peerOnline && p.version >= takesSlots && !p.hasLocked(target, where) {
			n++
		}
	}
	return n
}

// Append appends a command that belongs to no database to the stream. On a primary that
// has been replaced it does nothing, since that history ends where the new primary's
// begins.
func (r *Replicas) Append(cmd []byte) {
	if !r.e.View().Replica {
		r.log.AppendControl(cmd)
	}
}

// Await asks the replicas for acknowledgements and returns true once need of them have
// acknowledged the stream up to off. It returns false when the time is over or ctx is
// done. It calls need repeatedly. Not under slot locks.
func (r *Replicas) Await(ctx context.Context, off int64, limit time.Duration, need func() int) bool {
	w := &wait{await: make(chan struct{}, 1), target: r.log.End().At(off), want: need()}
	if r.enough(w) {
		return true
	}
	r.mu.Lock()
	r.waits.add(w)
	r.mu.Unlock()
	defer func() {
		r.mu.Lock()
		r.waits.remove(w)
		r.mu.Unlock()
	}()
	r.askAcks(w.target)
	end := r.clock.NewTimer(limit)
	defer end.Stop()
	again := r.clock.NewTicker(tickEvery)
	defer again.Stop()
	for {
		if r.count(w) >= need() {
			return true
		}
		select {
		case <-w.await:
		case <-again.C:
		case <-end.C:
			return false
		case <-ctx.Done():
			return false
		case <-r.ctx.Done():
			return false
		}
	}
}
