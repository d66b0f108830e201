package ds

import (
	"encoding/binary"
	"math"

	"github.com/skeindb/skein/internal/data/mem"
)

// A pending entry is a record, little endian:
//
//	| delivered i64 | deliveries u64 | consumer u64 | turn u64 |
//	0               8                16             24         32
//
// It is in the group's tree under its ID, and in the tree of its consumer. An entry that XNACK has
// released has no consumer. turn counts the group's deliveries and releases, which orders the entries
// of one millisecond.
//
// A group that has been asked for its longest-idle entries also keeps a third tree, from time and turn
// to a record with the entry's ID. Other groups do not pay for it.
const (
	pendDelivered  = 0
	pendDeliveries = 8
	pendConsumer   = 16
	pendTurn       = 24
	pendSize       = 32
)

// StreamPending is a handle on an entry that was delivered and not acknowledged.
type StreamPending struct {
	g   StreamGroup
	ref mem.Ref
	ID  StreamID
}

func (p StreamPending) bytes() []byte { return p.g.s.a.Region()[p.ref:] }

// Delivered returns when the entry was last delivered, Unix milliseconds.
func (p StreamPending) Delivered() int64 {
	return int64(binary.LittleEndian.Uint64(p.bytes()[pendDelivered:]))
}

// Deliver gives the entry to c, a consumer of the same group, at the given time.
func (p StreamPending) Deliver(c StreamConsumer, ms int64) { p.assign(c.ref, ms) }

// Release takes the entry from its consumer. It is then idle for longer than all delivered entries.
func (p StreamPending) Release() {
	p.g.indexByTime()
	p.assign(0, 0)
}

// Released reports whether the entry has no consumer.
func (p StreamPending) Released() bool { return p.Consumer().ref == 0 }

// assign moves the entry to a consumer, or to none if that is 0.
func (p StreamPending) assign(consumer mem.Ref, ms int64) {
	p.leaveTimeIndex()
	if p.Consumer().ref != consumer {
		p.leaveOwner()
		p.joinOwner(consumer)
	}
	p.stamp(ms)
}

func (p StreamPending) joinOwner(consumer mem.Ref) {
	binary.LittleEndian.PutUint64(p.bytes()[pendConsumer:], uint64(consumer))
	if consumer == 0 {
		p.g.setU64(grpReleased, p.g.u64(grpReleased)+1)
	} else {
		p.Consumer().pending().insert(p.ID, p.ref)
	}
}

func (p StreamPending) leaveOwner() {
	if p.Released() {
		p.g.setU64(grpReleased, p.g.u64(grpReleased)-1)
	} else {
		p.Consumer().pending().remove(p.ID)
	}
}

// stamp gives the entry its time and the group's next turn.
func (p StreamPending) stamp(ms int64) {
	turn := p.g.u64(grpTurn)
	p.g.setU64(grpTurn, turn+1)
	binary.LittleEndian.PutUint64(p.bytes()[pendDelivered:], uint64(ms))
	binary.LittleEndian.PutUint64(p.bytes()[pendTurn:], turn)
	if p.g.indexed() {
		p.joinTimeIndex()
	}
}

func (g StreamGroup) byTime() idTree { return openIDTree(g.s.a, g.bytes()[grpByTime:]) }
func (g StreamGroup) indexed() bool  { return g.u64(grpIndexed) != 0 }

// timeKey returns the entry's key in the tree by time. Released entries come first.
func (p StreamPending) timeKey() StreamID {
	key := StreamID{Seq: binary.LittleEndian.Uint64(p.bytes()[pendTurn:])}
	if !p.Released() {
		key.Ms = uint64(max(p.Delivered(), 0)) + 1
	}
	return key
}

func (p StreamPending) joinTimeIndex() {
	a := p.g.s.a
	r := a.Alloc(a.Shard, 16, mem.Nodes)
	putID(a.Region()[r:], p.ID)
	p.g.byTime().insert(p.timeKey(), r)
}

func (p StreamPending) leaveTimeIndex() {
	if a := p.g.s.a; p.g.indexed() {
		r, _ := p.g.byTime().remove(p.timeKey())
		a.Free(a.Shard, r, mem.Nodes)
	}
}

func putID(b []byte, id StreamID) {
	binary.LittleEndian.PutUint64(b, id.Ms)
	binary.LittleEndian.PutUint64(b[8:], id.Seq)
}

func getID(b []byte) StreamID {
	return StreamID{binary.LittleEndian.Uint64(b), binary.LittleEndian.Uint64(b[8:])}
}

// indexByTime builds the tree by time unless the group has it.
func (g StreamGroup) indexByTime() {
	if g.indexed() {
		return
	}
	g.setU64(grpIndexed, 1)
	for it := g.PendingFrom(StreamID{}); it.Valid(); it.Next() {
		it.Pending().joinTimeIndex()
	}
}

// IdleCursor is a place in the order of deliveries. The zero value is before the first.
type IdleCursor struct {
	next StreamID
	end  uint64 // one more than the group's turn when the walk began; 0 before that
}

// NextIdle returns the pending entry that has been idle for longest among those after the cursor.
// Entries may be delivered during the walk; these are not returned again. The first call for a group
// takes O(n log n).
func (g StreamGroup) NextIdle(at *IdleCursor) (p StreamPending, ok bool) {
	g.indexByTime()
	if at.end == 0 {
		at.end = g.u64(grpTurn) + 1
	}
	for it := g.byTime().ceiling(at.next); it.valid(); it.next() {
		if key := it.key(); key.Seq+1 < at.end {
			at.next = StreamID{key.Ms, key.Seq + 1}
			return g.FindPending(getID(g.s.a.Region()[it.ref():]))
		}
	}
	return p, false
}

// Released returns how many pending entries have no consumer.
func (g StreamGroup) Released() int { return int(g.u64(grpReleased)) }

// ReleasedIDs yields the IDs of the entries without a consumer, in the order of their release.
func (g StreamGroup) ReleasedIDs(yield func(StreamID) bool) {
	for it := g.byTime().first(); it.valid() && it.key().Ms == 0; it.next() {
		if !yield(getID(g.s.a.Region()[it.ref():])) {
			return
		}
	}
}

// HasReleased reports whether a group of the stream has a pending entry without a consumer.
func (s Stream) HasReleased() bool {
	for i := range s.Groups() {
		if s.GroupAt(i).Released() > 0 {
			return true
		}
	}
	return false
}

// Redelivered counts one more delivery. The count stops at the greatest integer that a reply can hold.
func (p StreamPending) Redelivered() { p.SetDeliveries(min(p.Deliveries(), math.MaxInt64-1) + 1) }

// Deliveries returns how often it was delivered.
func (p StreamPending) Deliveries() uint64 {
	return binary.LittleEndian.Uint64(p.bytes()[pendDeliveries:])
}
func (p StreamPending) SetDeliveries(n uint64) {
	binary.LittleEndian.PutUint64(p.bytes()[pendDeliveries:], n)
}

// Consumer returns the consumer that has the entry. The entry must not be Released.
func (p StreamPending) Consumer() StreamConsumer {
	return StreamConsumer{p.g, mem.Ref(binary.LittleEndian.Uint64(p.bytes()[pendConsumer:]))}
}

// FindPending finds a pending entry.
func (g StreamGroup) FindPending(id StreamID) (p StreamPending, ok bool) {
	ref, ok := g.pending().get(id)
	return StreamPending{g, ref, id}, ok
}

// AddPending adds a pending entry with all its facts. The entry must not be pending yet.
func (g StreamGroup) AddPending(id StreamID, c StreamConsumer, deliveredMs int64, deliveries uint64) StreamPending {
	p := StreamPending{g, g.s.a.Alloc(g.s.a.Shard, pendSize, mem.Nodes), id}
	p.SetDeliveries(deliveries)
	g.pending().insert(id, p.ref)
	p.joinOwner(c.ref)
	p.stamp(deliveredMs)
	return p
}

// AddReleased is AddPending for an entry without a consumer.
func (g StreamGroup) AddReleased(id StreamID, deliveries uint64) StreamPending {
	g.indexByTime()
	return g.AddPending(id, StreamConsumer{}, 0, deliveries)
}

// Ack removes a pending entry. It returns false if id is not pending.
func (g StreamGroup) Ack(id StreamID) bool {
	ref, ok := g.pending().remove(id)
	if ok {
		p := StreamPending{g, ref, id}
		p.leaveTimeIndex()
		p.leaveOwner()
		g.s.a.Free(g.s.a.Shard, ref, mem.Nodes)
	}
	return ok
}

// PendingIter walks pending entries in the order of their ids:
//
//	for it := g.PendingFrom(id); it.Valid(); it.Next() { use(it.Pending()) }
//
// Entries may be changed during the walk, but not acknowledged or added.
type PendingIter struct {
	g  StreamGroup
	it idIter
}

func (it *PendingIter) Valid() bool { return it.it.valid() }
func (it *PendingIter) Next()       { it.it.next() }
func (it *PendingIter) Pending() StreamPending {
	return StreamPending{it.g, it.it.ref(), it.it.key()}
}

// PendingFrom returns an iterator at the first pending entry of the group that is not
// before id; LastPending returns one at the last pending entry.
func (g StreamGroup) PendingFrom(id StreamID) PendingIter {
	return PendingIter{g, g.pending().ceiling(id)}
}
func (g StreamGroup) LastPending() PendingIter { return PendingIter{g, g.pending().last()} }

// PendingFrom is StreamGroup.PendingFrom for the consumer's own entries.
func (c StreamConsumer) PendingFrom(id StreamID) PendingIter {
	return PendingIter{c.g, c.pending().ceiling(id)}
}
