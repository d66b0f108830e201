package ds

import (
	"encoding/binary"
	"fmt"

	"github.com/skeindb/skein/internal/data/mem"
)

// Groups and consumers are records of their own, each found by name in a nameList
// of its owner, little endian:
//
//	group     | name length u64 | last id | entries read i64 | pending tree | consumers u64 |
//	          0                 8         24                 32             48              56
//	          | turn u64 | released u64 | indexed u64 | tree by time | name |
//	          56         64             72            80             96
//	consumer  | name length u64 | seen i64 | active i64 | pending tree | name |
//	          0                 8          16           24             40
//
// streampending.go explains the pending entries and the fields about them. Only Relocate moves
// the records.
const (
	grpLast      = 8
	grpRead      = 24
	grpPending   = 32
	grpConsumers = 48
	grpTurn      = 56
	grpReleased  = 64
	grpIndexed   = 72
	grpByTime    = 80
	grpName      = 96

	conSeen    = 8
	conActive  = 16
	conPending = 24
	conName    = 40
)

// EntriesReadUnknown is StreamGroup.EntriesRead when the number is not known.
const EntriesReadUnknown = -1

func (s Stream) groups() nameList { return nameList{s.a, s.hdr[strGroups:], grpName} }

// StreamGroup is a handle on a consumer group, valid until it is destroyed.
type StreamGroup struct {
	s   Stream
	ref mem.Ref
}

// Groups returns the number of groups; GroupAt returns one by its place in the order of
// names.
func (s Stream) Groups() int               { return s.groups().len() }
func (s Stream) GroupAt(i int) StreamGroup { return StreamGroup{s, s.groups().at(i)} }

// Group finds a group.
func (s Stream) Group(name []byte) (g StreamGroup, ok bool) {
	ref, ok := s.groups().get(name)
	return StreamGroup{s, ref}, ok
}

// CreateGroup makes a group. It returns false if there is one of that name.
func (s Stream) CreateGroup(name []byte, last StreamID, entriesRead int64) (g StreamGroup, ok bool) {
	ref, ok := s.groups().add(name)
	g = StreamGroup{s, ref}
	if ok {
		g.SetLast(last)
		g.SetEntriesRead(entriesRead)
	}
	return g, ok
}

// DestroyGroup removes a group with its consumers and pending entries.
func (s Stream) DestroyGroup(name []byte) bool {
	l := s.groups()
	i, ok := l.find(name)
	if ok {
		s.GroupAt(i).free()
		l.drop(i)
	}
	return ok
}

func (g StreamGroup) bytes() []byte { return g.s.a.Region()[g.ref:] }
func (g StreamGroup) u64(off int) uint64 {
	return binary.LittleEndian.Uint64(g.bytes()[off:])
}
func (g StreamGroup) setU64(off int, v uint64) { binary.LittleEndian.PutUint64(g.bytes()[off:], v) }

func (g StreamGroup) pending() idTree     { return openIDTree(g.s.a, g.bytes()[grpPending:]) }
func (g StreamGroup) consumers() nameList { return nameList{g.s.a, g.bytes()[grpConsumers:], conName} }

// Name returns a view of the name.
func (g StreamGroup) Name() []byte { return g.s.groups().name(g.ref) }

// Last returns the id up to which entries were delivered.
func (g StreamGroup) Last() StreamID { return StreamID{g.u64(grpLast), g.u64(grpLast + 8)} }

// SetLast sets the id that Last returns.
func (g StreamGroup) SetLast(id StreamID) {
	g.setU64(grpLast, id.Ms)
	g.setU64(grpLast+8, id.Seq)
}

// EntriesRead returns how many entries were delivered, or EntriesReadUnknown.
func (g StreamGroup) EntriesRead() int64     { return int64(g.u64(grpRead)) }
func (g StreamGroup) SetEntriesRead(n int64) { g.setU64(grpRead, uint64(n)) }

// Pending returns the number of pending entries.
func (g StreamGroup) Pending() int { return g.pending().Len() }

// Consumers returns the number of consumers; ConsumerAt returns one by its place in the
// order of names.
func (g StreamGroup) Consumers() int { return g.consumers().len() }
func (g StreamGroup) ConsumerAt(i int) StreamConsumer {
	return StreamConsumer{g, g.consumers().at(i)}
}

// Consumer finds a consumer.
func (g StreamGroup) Consumer(name []byte) (c StreamConsumer, ok bool) {
	ref, ok := g.consumers().get(name)
	return StreamConsumer{g, ref}, ok
}

// CreateConsumer makes a consumer that was seen at seenMs and never active. It returns
// false if there is one of that name.
func (g StreamGroup) CreateConsumer(name []byte, seenMs int64) (c StreamConsumer, ok bool) {
	ref, ok := g.consumers().add(name)
	c = StreamConsumer{g, ref}
	if ok {
		c.SetSeen(seenMs)
		c.SetActive(-1)
	}
	return c, ok
}

// DeleteConsumer removes a consumer with its pending entries, and returns how many those
// were. ok is false if there is no such consumer.
func (g StreamGroup) DeleteConsumer(name []byte) (pending int, ok bool) {
	l := g.consumers()
	i, ok := l.find(name)
	if !ok {
		return 0, false
	}
	c := g.ConsumerAt(i)
	mine, all := c.pending(), g.pending()
	pending = mine.Len()
	for it := mine.first(); it.valid(); it.next() {
		StreamPending{g, it.ref(), it.key()}.leaveTimeIndex()
		all.remove(it.key())
		g.s.a.Free(g.s.a.Shard, it.ref(), mem.Nodes)
	}
	mine.free()
	l.drop(i)
	return pending, true
}

func (g StreamGroup) free() {
	for i := range g.Consumers() {
		g.ConsumerAt(i).pending().free()
		g.s.a.Free(g.s.a.Shard, g.consumers().at(i), mem.Nodes)
	}
	g.consumers().free()
	g.pending().freeWithValues()
	g.byTime().freeWithValues()
}

func (s Stream) freeGroups() {
	l := s.groups()
	for i := range l.len() {
		s.GroupAt(i).free()
		s.a.Free(s.a.Shard, l.at(i), mem.Nodes)
	}
	l.free()
}

// StreamConsumer is a handle on a consumer, valid until it is deleted.
type StreamConsumer struct {
	g   StreamGroup
	ref mem.Ref
}

func (c StreamConsumer) bytes() []byte   { return c.g.s.a.Region()[c.ref:] }
func (c StreamConsumer) pending() idTree { return openIDTree(c.g.s.a, c.bytes()[conPending:]) }

// Name returns a view of the name.
func (c StreamConsumer) Name() []byte { return c.g.consumers().name(c.ref) }

// Pending returns the number of pending entries of the consumer.
func (c StreamConsumer) Pending() int { return c.pending().Len() }

// Seen returns when the consumer last asked for something; Active returns when it last
// got something. Both are Unix milliseconds, -1 for never.
func (c StreamConsumer) Seen() int64 { return int64(binary.LittleEndian.Uint64(c.bytes()[conSeen:])) }
func (c StreamConsumer) Active() int64 {
	return int64(binary.LittleEndian.Uint64(c.bytes()[conActive:]))
}
func (c StreamConsumer) SetSeen(ms int64) {
	binary.LittleEndian.PutUint64(c.bytes()[conSeen:], uint64(ms))
}
func (c StreamConsumer) SetActive(ms int64) {
	binary.LittleEndian.PutUint64(c.bytes()[conActive:], uint64(ms))
}

func (s Stream) groupMem() int {
	l := s.groups()
	total := l.memUsed()
	for i := range l.len() {
		g := s.GroupAt(i)
		total += g.pending().memWithValues() + g.byTime().memWithValues() + g.consumers().memUsed()
		for k := range g.Consumers() {
			total += g.ConsumerAt(k).pending().memUsed()
		}
	}
	return total
}

func (s Stream) copyGroups(dst Stream) {
	for i := range s.Groups() {
		g := s.GroupAt(i)
		to, _ := dst.CreateGroup(g.Name(), g.Last(), g.EntriesRead())
		for k := range g.Consumers() {
			c := g.ConsumerAt(k)
			nc, _ := to.CreateConsumer(c.Name(), c.Seen())
			nc.SetActive(c.Active())
			for it := c.PendingFrom(StreamID{}); it.Valid(); it.Next() {
				p := it.Pending()
				to.AddPending(p.ID, nc, p.Delivered(), p.Deliveries())
			}
		}
		for id := range g.ReleasedIDs {
			p, _ := g.FindPending(id)
			to.AddReleased(id, p.Deliveries())
		}
	}
}

func (s Stream) checkGroups() error {
	if err := s.groups().check(); err != nil {
		return err
	}
	for i := range s.Groups() {
		g := s.GroupAt(i)
		if err := g.consumers().check(); err != nil {
			return err
		}
		if err := g.pending().check(); err != nil {
			return err
		}
		if err := g.byTime().check(); err != nil {
			return err
		}
		if g.indexed() && g.byTime().Len() != g.Pending() {
			return fmt.Errorf("ds: stream group %q: %d pending entries, %d by time", g.Name(), g.Pending(), g.byTime().Len())
		}
		owned := g.Released()
		for k := range g.Consumers() {
			c := g.ConsumerAt(k)
			if err := c.pending().check(); err != nil {
				return err
			}
			owned += c.Pending()
			for it := c.PendingFrom(StreamID{}); it.Valid(); it.Next() {
				p := it.Pending()
				if q, ok := g.FindPending(p.ID); !ok || q.ref != p.ref || p.Consumer().ref != c.ref {
					return fmt.Errorf("ds: stream group %q: consumer %q has %v, which is not its own", g.Name(), c.Name(), p.ID)
				}
			}
		}
		if owned != g.Pending() {
			return fmt.Errorf("ds: stream group %q: %d pending entries, consumers have %d", g.Name(), g.Pending(), owned)
		}
	}
	return nil
}
