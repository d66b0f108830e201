package ds

import (
	"bytes"
	"encoding/binary"

	"github.com/zeebo/xxh3"

	"github.com/skeindb/skein/internal/data/mem"
)

// Idempotence remembers, for each producer of a stream, the idempotent IDs of its latest entries, so
// that XADD can recognise a repeated request. A stream that has never used the feature has no memory
// for it. The records, little endian:
//
//	state     | duration | max size | added | duplicates | sweep | producers |   u64 each
//	producer  | name length u64 | turn u64 | tree by turn | tree by hash | name |
//	request   | entry ID | turn u64 | length u64 | idempotent ID |
//
// producers is a nameList, and sweep the place in it that Expire looks at next. Both trees of a
// producer lead to its requests.
type Idempotence struct{ s Stream }

const (
	idmpDuration = 8 * iota
	idmpMaxSize
	idmpAdded
	idmpDuplicates
	idmpSweep
	idmpProducers
	idmpSize

	prodTurn   = 8
	prodByTurn = 16
	prodByHash = 32
	prodName   = 48

	reqTurn   = 16
	reqLength = 24
	reqIID    = 32
)

// IdmpInfo is the settings and counters of a stream's Idempotence.
type IdmpInfo struct {
	Duration   uint64 // seconds for which an idempotent ID is remembered
	MaxSize    uint64 // most idempotent IDs of one producer
	Added      uint64 // idempotent IDs ever remembered
	Duplicates uint64 // repeated requests ever recognised
}

// DefaultIdmp is the IdmpInfo of a stream that has never used the feature.
var DefaultIdmp = IdmpInfo{Duration: 100, MaxSize: 100}

// Idempotence returns the stream's memory of idempotent IDs.
func (s Stream) Idempotence() Idempotence { return Idempotence{s} }

// Used reports whether the stream has settings, counters or IDs other than DefaultIdmp.
func (m Idempotence) Used() bool { return m.s.u64(strIdmp) != 0 }

func (m Idempotence) bytes() []byte         { return m.s.a.Region()[m.s.u64(strIdmp):] }
func (m Idempotence) u64(off int) uint64    { return binary.LittleEndian.Uint64(m.bytes()[off:]) }
func (m Idempotence) set(off int, v uint64) { binary.LittleEndian.PutUint64(m.bytes()[off:], v) }
func (m Idempotence) producers() nameList {
	return nameList{m.s.a, m.bytes()[idmpProducers:], prodName}
}

func (m Idempotence) tree(producer mem.Ref, off int) idTree {
	return openIDTree(m.s.a, m.s.a.Region()[int(producer)+off:])
}

// Info returns the settings and counters.
func (m Idempotence) Info() IdmpInfo {
	if !m.Used() {
		return DefaultIdmp
	}
	return IdmpInfo{m.u64(idmpDuration), m.u64(idmpMaxSize), m.u64(idmpAdded), m.u64(idmpDuplicates)}
}

// SetInfo sets the settings and counters.
func (m Idempotence) SetInfo(info IdmpInfo) {
	if info == DefaultIdmp && m.Producers() == 0 {
		m.free()
	} else {
		m.setInfo(info)
	}
}

func (m Idempotence) setInfo(info IdmpInfo) {
	if a := m.s.a; !m.Used() {
		m.s.setU64(strIdmp, uint64(a.AllocZero(a.Shard, idmpSize, mem.Nodes)))
	}
	m.set(idmpDuration, info.Duration)
	m.set(idmpMaxSize, info.MaxSize)
	m.set(idmpAdded, info.Added)
	m.set(idmpDuplicates, info.Duplicates)
}

// Producers returns the number of producers, each of which has at least one idempotent ID.
func (m Idempotence) Producers() int {
	if !m.Used() {
		return 0
	}
	return m.producers().len()
}

// Producer returns the name of producer i, and how many idempotent IDs it has.
func (m Idempotence) Producer(i int) (name []byte, ids int) {
	l := m.producers()
	return l.name(l.at(i)), m.tree(l.at(i), prodByTurn).Len()
}

// Each calls fn with the idempotent IDs of producer i and their entries, oldest first.
func (m Idempotence) Each(i int, fn func(iid []byte, entry StreamID)) {
	for it := m.tree(m.producers().at(i), prodByTurn).first(); it.valid(); it.next() {
		fn(m.request(it.ref()))
	}
}

func (m Idempotence) request(r mem.Ref) (iid []byte, entry StreamID) {
	b := m.s.a.Region()[r:]
	return b[reqIID : reqIID+binary.LittleEndian.Uint64(b[reqLength:])], getID(b)
}

func iidKey(iid []byte) StreamID {
	h := xxh3.Hash128(iid)
	return StreamID{h.Hi, h.Lo}
}

// Find returns the entry that a producer has added with an idempotent ID.
func (m Idempotence) Find(producer, iid []byte) (entry StreamID, ok bool) {
	if !m.Used() {
		return entry, false
	}
	p, ok := m.producers().get(producer)
	if !ok {
		return entry, false
	}
	r, ok := m.tree(p, prodByHash).get(iidKey(iid))
	if !ok {
		return entry, false
	}
	have, entry := m.request(r)
	return entry, bytes.Equal(have, iid)
}

// Remember records an idempotent ID as the producer's newest, in the place of an equal one. If the
// producer then has too many, its oldest is forgotten. Remember does not change IdmpInfo.Added.
func (m Idempotence) Remember(producer, iid []byte, entry StreamID) {
	if !m.Used() {
		m.setInfo(DefaultIdmp)
	}
	a, key := m.s.a, iidKey(iid)
	p, ok := m.producers().get(producer)
	if !ok {
		p, _ = m.producers().add(producer)
	}
	byTurn, byHash := m.tree(p, prodByTurn), m.tree(p, prodByHash)
	if r, ok := byHash.get(key); ok {
		m.forget(p, r)
	}
	if oldest := byTurn.first(); oldest.valid() && uint64(byTurn.Len()) >= m.u64(idmpMaxSize) {
		m.forget(p, oldest.ref())
	}
	turn := binary.LittleEndian.Uint64(a.Region()[p+prodTurn:])
	binary.LittleEndian.PutUint64(a.Region()[p+prodTurn:], turn+1)
	r := a.Alloc(a.Shard, reqIID+len(iid), mem.Nodes)
	b := a.Region()[r:]
	putID(b, entry)
	binary.LittleEndian.PutUint64(b[reqTurn:], turn)
	binary.LittleEndian.PutUint64(b[reqLength:], uint64(len(iid)))
	copy(b[reqIID:], iid)
	byTurn.insert(StreamID{Ms: turn}, r)
	byHash.insert(key, r)
}

func (m Idempotence) forget(producer, request mem.Ref) {
	a := m.s.a
	iid, _ := m.request(request)
	m.tree(producer, prodByHash).remove(iidKey(iid))
	m.tree(producer, prodByTurn).remove(StreamID{Ms: binary.LittleEndian.Uint64(a.Region()[request+reqTurn:])})
	a.Free(a.Shard, request, mem.Nodes)
}

// Expire forgets the idempotent IDs of entries from before the given time, in Unix milliseconds. It
// looks at the next two producers only, so a call with every new ID keeps up with producers that
// never return.
func (m Idempotence) Expire(before uint64) {
	for n := min(m.Producers(), 2); n > 0; n-- {
		l := m.producers()
		i := int(m.u64(idmpSweep)) % l.len()
		p := l.at(i)
		byTurn := m.tree(p, prodByTurn)
		for it := byTurn.first(); it.valid() && getID(m.s.a.Region()[it.ref():]).Ms < before; it = byTurn.first() {
			m.forget(p, it.ref())
		}
		if byTurn.Len() == 0 {
			l.drop(i)
		} else {
			i++
		}
		m.set(idmpSweep, uint64(i))
	}
}

// Clear forgets all producers.
func (m Idempotence) Clear() {
	for i := m.Producers() - 1; i >= 0; i-- {
		p := m.producers().at(i)
		m.tree(p, prodByHash).free()
		m.tree(p, prodByTurn).freeWithValues()
		m.producers().drop(i)
	}
}

func (m Idempotence) free() {
	if a := m.s.a; m.Used() {
		m.Clear()
		a.Free(a.Shard, mem.Ref(m.s.u64(strIdmp)), mem.Nodes)
		m.s.setU64(strIdmp, 0)
	}
}

func (m Idempotence) memSampled(samples int) int {
	if !m.Used() {
		return 0
	}
	l := m.producers()
	total := m.s.a.Size(mem.Ref(m.s.u64(strIdmp))) + l.memUsed()
	for i := range l.len() {
		byHash, byTurn := m.tree(l.at(i), prodByHash), m.tree(l.at(i), prodByTurn)
		total += byHash.memSampled(samples) + byTurn.memSampled(samples) + byTurn.valuesSampled(samples)
	}
	return total
}

func (m Idempotence) copyTo(dst Idempotence) {
	dst.SetInfo(m.Info())
	for i := range m.Producers() {
		name, _ := m.Producer(i)
		m.Each(i, func(iid []byte, entry StreamID) { dst.Remember(name, iid, entry) })
	}
}
