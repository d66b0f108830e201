package feed

import (
	"time"

	"github.com/skeindb/skein/internal/durable/changelog"
)

// What the replicas of this node have. The callers of the methods that end in Locked hold Replicas.mu.

// medium is where a replica keeps what it has acknowledged.
type medium uint8

const (
	inMemory medium = iota
	onDisk
)

// hasLocked reports whether p has acknowledged the history of m up to m. Nothing else says what a replica
// has: it may never load a snapshot that it was sent.
func (p *peer) hasLocked(m changelog.Mark, where medium) bool {
	acknowledged := p.ackOff.Load()
	if where == onDisk {
		acknowledged = p.fackOff.Load()
	}
	return p.isCopyLocked() && p.state == peerOnline && p.start.At(acknowledged).Covers(m)
}

// isCopyLocked reports whether p stands for a replica, in any phase, and not for a tool. Of the two
// connections of a full sync, one does.
func (p *peer) isCopyLocked() bool {
	if p.isSide {
		return !p.observer && p.other == nil
	}
	return !p.observer && !p.rdbOnly
}

// shownOnline reports whether INFO calls a replica online. As in Redis, it does so once the snapshot has
// been sent. That says whose acknowledgement is due, and not what the replica has.
func (s peerState) shownOnline() bool { return s == peerLoading || s == peerOnline }

// countPeers returns for how many connections ok is true. It calls ok under r.mu.
func (r *Replicas) countPeers(ok func(*peer) bool) (n int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, p := range r.peers {
		if ok(p) {
			n++
		}
	}
	return n
}

// Online returns how many replicas receive the stream, or will once they have loaded their snapshot.
func (r *Replicas) Online() int {
	return r.countPeers(func(p *peer) bool { return p.isCopyLocked() && p.state.shownOnline() && p.psync })
}

// neededLocked returns the place at which a replica lacks nothing, and its offset. The answer to a
// GETACK does not count the GETACK itself.
func (r *Replicas) neededLocked() (m changelog.Mark, offset int64) {
	m, offset = r.log.End(), r.log.Offset()
	if m.At(offset) == r.getackEnd {
		offset -= int64(len(getackCommand))
	}
	return m.At(offset), offset
}

// Lag says how far a replica is behind.
type Lag struct {
	Name  string
	State string // as in INFO
	Bytes int64
	ACK   time.Duration // since its last sign of life
	Age   time.Duration // of the oldest write that it lacks; 0 during a full sync
}

// InSync returns how many replicas have everything, how many are connected, and those that lag.
// A replica in a full sync is one of those.
func (r *Replicas) InSync() (n, of int, lagging []Lag) {
	r.mu.Lock()
	defer r.mu.Unlock()
	needed, _ := r.neededLocked()
	for _, p := range r.peers {
		if p.hasLocked(needed, inMemory) {
			n++
		} else if p.isCopyLocked() {
			lagging = append(lagging, p.describeLagLocked())
		}
	}
	return n, n + len(lagging), lagging
}

func (p *peer) describeLagLocked() Lag {
	_, end := p.r.neededLocked()
	age, _ := p.lagLocked(p.r.clock.Now())
	return Lag{p.nameLocked(), p.stateLocked(), end - p.ackOff.Load(), p.r.clock.Since(p.ackAt.Time()), age}
}

// AskAcks makes the replicas report their progress at once rather than within a second.
func (r *Replicas) AskAcks() { r.askAcks(r.log.End()) }
