package rdb

import (
	"bytes"
	"encoding/binary"

	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/store"
)

// StreamID is the id of an entry.
type StreamID = ds.StreamID

// Stream is the body of a stream value. Fields that older types lack are filled in. It
// owns all of its memory.
type Stream struct {
	Nodes []StreamNode // ascending, each with at least one live entry
	ds.StreamTotals
	Groups   []StreamGroup
	Idmp     ds.IdmpInfo
	Requests []StreamRequest // by producer, oldest first
}

// StreamRequest is an idempotent ID with which a producer has added an entry.
type StreamRequest struct {
	Producer, IID []byte
	Entry         StreamID
}

// StreamNode holds consecutive entries in one listpack (ds.ValidateStreamNode).
type StreamNode struct {
	Key      StreamID
	Listpack ds.LP
}

// StreamGroup is a consumer group.
type StreamGroup struct {
	Name        []byte
	Last        StreamID // delivered
	EntriesRead int64
	Pending     []StreamPending // ascending ids
	Consumers   []StreamConsumer
	Released    []int // indexes in Pending of the entries without a consumer, in the order of their release
}

// StreamPending is an entry delivered and not acknowledged.
type StreamPending struct {
	ID          StreamID
	DeliveredMs int64
	Deliveries  uint64
	Consumer    int // index in Consumers, or NoConsumer
}

// Values of StreamPending.Consumer.
const (
	NoConsumer = -1 // XNACK has released the entry
	unassigned = -2 // only while the group is read
)

// StreamConsumer is a member of a group.
type StreamConsumer struct {
	Name     []byte
	SeenMs   int64
	ActiveMs int64 // -1 if never
}

// Stream returns the value of a stream, checked in full.
func (v *Value) Stream() (*Stream, error) {
	var st Stream
	err := v.ReadStream(&st, func(key StreamID, lp []byte) {
		st.Nodes = append(st.Nodes, StreamNode{key, bytes.Clone(lp)})
	})
	if err != nil {
		return nil, err
	}
	return &st, nil
}

// ReadStream reads a stream into st, except for its nodes. It checks these and passes them to
// node one after another; the listpack is a view.
func (v *Value) ReadStream(st *Stream, node func(key StreamID, lp []byte)) error {
	v.begun, v.done = true, true
	readStream(v.s, v.typ, st, node)
	return v.s.err
}

// id reads an id as two lengths; rawID reads one as 16 bytes, big endian.
func (s *source) id() StreamID { return StreamID{Ms: s.length(), Seq: s.length()} }

func (s *source) rawID() StreamID {
	p := s.take(16)
	if p == nil {
		return StreamID{}
	}
	return StreamID{Ms: binary.BigEndian.Uint64(p), Seq: binary.BigEndian.Uint64(p[8:])}
}

// readStream reads a body of type t into st, or skips it if st is nil.
func readStream(s *source, t Type, st *Stream, node func(key StreamID, lp []byte)) {
	keep := st != nil
	if !keep {
		st = &Stream{}
	}
	var walk nodeWalk
	for n := s.length(); n > 0 && s.err == nil; n-- {
		readStreamNode(s, &walk, node)
	}
	s.what = "stream"
	st.Length = s.length()
	st.Last = s.id()
	if t != TypeStream1 {
		st.First, st.MaxDeleted = s.id(), s.id()
		st.Added = s.length()
	} else {
		st.Added = st.Length
	}
	if keep && s.err == nil {
		st.First = walk.first
		if walk.live != st.Length && s.exact {
			s.corrupt("Stream length inconsistent with the number of valid entries: %d, not %d", st.Length, walk.live)
		} else if walk.live != st.Length { // servers write the number that they have counted, and load it without a check
			s.recounted++
			st.Length, st.Added = walk.live, max(st.Added, walk.live)
		}
		if st.Last.Less(walk.last) {
			s.corrupt("entry %d-%d is after the last id", walk.last.Ms, walk.last.Seq)
		}
	}
	seen := map[string]bool{}
	for n := s.length(); n > 0 && s.err == nil; n-- {
		s.what = "stream group"
		g := StreamGroup{Name: bytes.Clone(s.str()), Last: s.id()}
		if t != TypeStream1 {
			g.EntriesRead = int64(s.length())
			if g.EntriesRead < ds.EntriesReadUnknown {
				s.corrupt("%d entries read", uint64(g.EntriesRead))
			}
		} else {
			g.EntriesRead = st.EntriesReadAt(g.Last)
		}
		readPending(s, &g, keep)
		readConsumers(s, t, &g, keep)
		readReleased(s, t, &g, keep)
		if !keep || s.err != nil {
			continue
		}
		if seen[string(g.Name)] {
			s.corrupt("group %q twice", g.Name)
		}
		seen[string(g.Name)] = true
		st.Groups = append(st.Groups, g)
	}
	if st.Idmp = ds.DefaultIdmp; t >= TypeStream4 {
		readIdempotence(s, st, keep)
	}
}

// The greatest settings of a stream's idempotence.
const (
	MaxIdmpDuration = 86400
	MaxIdmpSize     = 10000
)

func readIdempotence(s *source, st *Stream, keep bool) {
	s.what = "stream idempotent IDs"
	info := &st.Idmp
	info.Duration, info.MaxSize = s.length(), s.length()
	if info.Duration < 1 || info.Duration > MaxIdmpDuration || info.MaxSize < 1 || info.MaxSize > MaxIdmpSize {
		s.corrupt("a duration of %d and a size of %d", info.Duration, info.MaxSize)
	}
	for n := s.length(); n > 0 && s.err == nil; n-- {
		producer := bytes.Clone(s.str())
		for m := s.length(); m > 0 && s.err == nil; m-- {
			r := StreamRequest{producer, bytes.Clone(s.str()), s.id()}
			if s.err == nil && (len(r.Producer) == 0 || len(r.IID) == 0) {
				s.corrupt("an empty producer or idempotent ID")
			}
			if keep {
				st.Requests = append(st.Requests, r)
			}
		}
	}
	info.Added, info.Duplicates = s.length(), s.length()
}

// nodeWalk is what the nodes read so far contained.
type nodeWalk struct {
	live uint64
	// Of the live entries. Deleted ones may have greater IDs than those that follow, because XSETID can
	// lower the last ID.
	first, last StreamID
}

// readStreamNode reads one node, and checks it unless node is nil.
func readStreamNode(s *source, w *nodeWalk, node func(key StreamID, lp []byte)) {
	s.what = "stream node"
	k := s.str()
	if s.err == nil && len(k) != 16 {
		s.corrupt("node key of %d bytes", len(k))
	}
	if s.err != nil {
		return
	}
	key := StreamID{Ms: binary.BigEndian.Uint64(k), Seq: binary.BigEndian.Uint64(k[8:])}
	if node == nil {
		s.skipString()
		return
	}
	lp := s.listpack(s.str())
	if s.err != nil {
		return
	}
	if w.live > 0 && !w.last.Less(key) {
		s.corrupt("node keys out of order")
		return
	}
	live := w.live
	if wrong := ds.ValidateStreamNode(lp, key, func(id StreamID, deleted bool) string {
		if w.live > 0 && !w.last.Less(id) {
			return "entries out of order"
		}
		if !deleted {
			w.last = id
			if w.live == 0 {
				w.first = id
			}
			w.live++
		}
		return ""
	}); wrong != "" {
		s.corrupt("node %d-%d: %s", key.Ms, key.Seq, wrong)
		return
	}
	if w.live > live { // servers keep no other nodes
		node(key, lp)
	}
}

func readPending(s *source, g *StreamGroup, keep bool) {
	s.what = "stream pending entry"
	for n := s.length(); n > 0 && s.err == nil; n-- {
		p := StreamPending{ID: s.rawID(), DeliveredMs: int64(s.u64()), Deliveries: s.length(), Consumer: unassigned}
		if !keep || s.err != nil {
			continue
		}
		if i := len(g.Pending); i > 0 && g.Pending[i-1].ID.Compare(p.ID) >= 0 {
			s.corrupt("pending entries out of order")
		}
		g.Pending = append(g.Pending, p)
	}
}

func readConsumers(s *source, t Type, g *StreamGroup, keep bool) {
	seen := map[string]bool{}
	for n := s.length(); n > 0 && s.err == nil; n-- {
		s.what = "stream consumer"
		c := StreamConsumer{Name: bytes.Clone(s.str()), SeenMs: int64(s.u64())}
		c.ActiveMs = c.SeenMs
		if t >= TypeStream3 {
			c.ActiveMs = int64(s.u64())
		}
		if keep && seen[string(c.Name)] {
			s.corrupt("Duplicate stream consumer detected: %q", c.Name)
		}
		seen[string(c.Name)] = keep
		for m := s.length(); m > 0 && s.err == nil; m-- {
			id := s.rawID()
			if !keep || s.err != nil {
				continue
			}
			i := g.findPending(id)
			if i >= 0 && g.Pending[i].Consumer >= 0 { // in the words of Valkey and of Redis, which logs are searched for
				s.corrupt("Duplicated consumer PEL entry. Stream consumer PEL entry already has a consumer assigned: %q, %d-%d", c.Name, id.Ms, id.Seq)
				return
			}
			if i < 0 {
				s.corrupt("consumer %q owns %d-%d, which is not pending", c.Name, id.Ms, id.Seq)
				return
			}
			g.Pending[i].Consumer = len(g.Consumers)
		}
		if keep {
			g.Consumers = append(g.Consumers, c)
		}
	}
}

// readReleased reads the pending entries that have no consumer, and checks that all others have one.
func readReleased(s *source, t Type, g *StreamGroup, keep bool) {
	if t >= TypeStream5 {
		s.what = "stream released entry"
		for n := s.length(); n > 0 && s.err == nil; n-- {
			id := s.rawID()
			if !keep || s.err != nil {
				continue
			}
			i := g.findPending(id)
			if i < 0 || g.Pending[i].Consumer != unassigned {
				s.corrupt("%d-%d is not pending, or has a consumer, or is released twice", id.Ms, id.Seq)
				return
			}
			g.Pending[i].Consumer, g.Released = NoConsumer, append(g.Released, i)
		}
	}
	for i := range g.Pending {
		if g.Pending[i].Consumer == unassigned {
			s.corrupt("pending entry %d-%d without a consumer", g.Pending[i].ID.Ms, g.Pending[i].ID.Seq)
			return
		}
	}
}

func (g *StreamGroup) findPending(id StreamID) int {
	lo, hi := 0, len(g.Pending)
	for lo < hi {
		mid := int(uint(lo+hi) / 2)
		switch c := g.Pending[mid].ID.Compare(id); {
		case c == 0:
			return mid
		case c < 0:
			lo = mid + 1
		default:
			hi = mid
		}
	}
	return -1
}

// AddGroups adds the groups and the idempotent IDs to the stream to.
func (st *Stream) AddGroups(to ds.Stream) {
	for i := range st.Groups {
		from := &st.Groups[i]
		g, _ := to.CreateGroup(from.Name, from.Last, from.EntriesRead)
		consumers := make([]ds.StreamConsumer, len(from.Consumers))
		for k := range from.Consumers {
			c := &from.Consumers[k]
			consumers[k], _ = g.CreateConsumer(c.Name, c.SeenMs)
			consumers[k].SetActive(c.ActiveMs)
		}
		for k := range from.Pending {
			if p := &from.Pending[k]; p.Consumer != NoConsumer {
				g.AddPending(p.ID, consumers[p.Consumer], p.DeliveredMs, p.Deliveries)
			}
		}
		for _, k := range from.Released {
			g.AddReleased(from.Pending[k].ID, from.Pending[k].Deliveries)
		}
	}
	to.Idempotence().SetInfo(st.Idmp)
	for _, r := range st.Requests {
		to.Idempotence().Remember(r.Producer, r.IID, r.Entry)
	}
}

// AppendStream appends the body of s in the layout of type t, which is
// TypeStream2 or a later one that can hold all of s.
func AppendStream(dst []byte, s ds.Stream, t Type, opt store.EncodeOptions) []byte {
	dst = AppendLen(dst, uint64(s.NodeCount()))
	s.Nodes(func(base StreamID, node []byte) bool {
		dst = AppendStreamNode(dst, base, node, opt)
		return true
	})
	return AppendStreamRest(dst, s, t, opt.Compress)
}

// AppendStreamNode appends one node of a stream.
func AppendStreamNode(dst []byte, base StreamID, node []byte, opt store.EncodeOptions) []byte {
	if opt.Backlens != ds.LongBacklens {
		node, _ = ds.LPWithBacklens(node, opt.Backlens)
	}
	dst = appendRawID(AppendLen(dst, 16), base)
	return AppendString(dst, node, opt.Compress)
}

// AppendStreamRest appends what follows the nodes.
func AppendStreamRest(dst []byte, s ds.Stream, t Type, compress bool) []byte {
	dst = AppendLen(dst, uint64(s.Len()))
	dst = appendID(dst, s.Last())
	dst = appendID(dst, s.First())
	dst = appendID(dst, s.MaxDeleted())
	dst = AppendLen(dst, s.Added())
	dst = AppendLen(dst, uint64(s.Groups()))
	for i := range s.Groups() {
		dst = appendGroup(dst, s.GroupAt(i), t, compress)
	}
	if t >= TypeStream4 {
		dst = appendIdempotence(dst, s.Idempotence(), compress)
	}
	return dst
}

func appendIdempotence(dst []byte, m ds.Idempotence, compress bool) []byte {
	info := m.Info()
	dst = AppendLen(AppendLen(AppendLen(dst, info.Duration), info.MaxSize), uint64(m.Producers()))
	for i := range m.Producers() {
		name, n := m.Producer(i)
		dst = AppendLen(AppendString(dst, name, compress), uint64(n))
		m.Each(i, func(iid []byte, entry StreamID) { dst = appendID(AppendString(dst, iid, compress), entry) })
	}
	return AppendLen(AppendLen(dst, info.Added), info.Duplicates)
}

func appendGroup(dst []byte, g ds.StreamGroup, t Type, compress bool) []byte {
	dst = AppendString(dst, g.Name(), compress)
	dst = appendID(dst, g.Last())
	dst = AppendLen(dst, uint64(g.EntriesRead()))
	dst = AppendLen(dst, uint64(g.Pending()))
	for it := g.PendingFrom(StreamID{}); it.Valid(); it.Next() {
		p := it.Pending()
		dst = AppendMs(appendRawID(dst, p.ID), p.Delivered())
		dst = AppendLen(dst, p.Deliveries())
	}
	dst = AppendLen(dst, uint64(g.Consumers()))
	for i := range g.Consumers() {
		c := g.ConsumerAt(i)
		dst = AppendMs(AppendString(dst, c.Name(), compress), c.Seen())
		if t >= TypeStream3 {
			dst = AppendMs(dst, c.Active())
		}
		dst = AppendLen(dst, uint64(c.Pending()))
		for it := c.PendingFrom(StreamID{}); it.Valid(); it.Next() {
			dst = appendRawID(dst, it.Pending().ID)
		}
	}
	if t >= TypeStream5 {
		dst = AppendLen(dst, uint64(g.Released()))
		for id := range g.ReleasedIDs {
			dst = appendRawID(dst, id)
		}
	}
	return dst
}

func appendID(dst []byte, id StreamID) []byte { return AppendLen(AppendLen(dst, id.Ms), id.Seq) }

func appendRawID(dst []byte, id StreamID) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(dst, id.Ms), id.Seq)
}
