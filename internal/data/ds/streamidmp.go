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
func (x Idempotence) Used() bool { return x.s.u64(strIdmp) != 0 }

func (x Idempotence) bytes() []byte         { return x.s.a.Region()[x.s.u64(strIdmp):] }
func (x Idempotence) u64(off int) uint64    { return binary.LittleEndian.Uint64(x.bytes()[off:]) }
func (x Idempotence) set(off int, v uint64) { binary.LittleEndian.PutUint64(x.bytes()[off:], v) }
func (x Idempotence) producers() nameList {
	return nameList{x.s.a, x.bytes()[idmpProducers:], prodName}
}

func (x Idempotence) tree(producer mem.Ref, off int) idTree {
	return openIDTree(x.s.a, x.s.a.Region()[int(producer)+off:])
}

// Info returns the settings and counters.
func (x Idempotence) Info() IdmpInfo {
	if !x.Used() {
		return DefaultIdmp
	}
	return IdmpInfo{x.u64(idmpDuration), x.u64(idmpMaxSize), x.u64(idmpAdded), x.u64(idmpDuplicates)}
}

// SetInfo sets the settings and counters.
func (x Idempotence) SetInfo(info IdmpInfo) {
	if info == DefaultIdmp && x.Producers() == 0 {
		x.free()
	} else {
		x.setInfo(info)
	}
}

func (x Idempotence) setInfo(info IdmpInfo) {
	if a := x.s.a; !x.Used() {
		x.s.setU64(strIdmp, uint64(a.AllocZero(a.Shard, idmpSize, mem.Nodes)))
	}
	x.set(idmpDuration, info.Duration)
	x.set(idmpMaxSize, info.MaxSize)
	x.set(idmpAdded, info.Added)
	x.set(idmpDuplicates, info.Duplicates)
}

// Producers returns the number of producers, each of which has at least one idempotent ID.
func (x Idempotence) Producers() int {
	if !x.Used() {
		return 0
	}
	return x.producers().len()
}

// Producer returns the name of producer i, and how many idempotent IDs it has.
func (x Idempotence) Producer(i int) (name []byte, ids int) {
	l := x.producers()
	return l.name(l.at(i)), x.tree(l.at(i), prodByTurn).Len()
}

// Each calls fn with the idempotent IDs of producer i and their entries, oldest first.
func (x Idempotence) Each(i int, fn func(iid []byte, entry StreamID)) {
	for it := x.tree(x.producers().at(i), prodByTurn).first(); it.valid(); it.next() {
		fn(x.request(it.ref()))
	}
}

func (x Idempotence) request(r mem.Ref) (iid []byte, entry StreamID) {
	b := x.s.a.Region()[r:]
	return b[reqIID : reqIID+binary.LittleEndian.Uint64(b[reqLength:])], getID(b)
}

func iidKey(iid []byte) StreamID {
	h := xxh3.Hash128(iid)
	return StreamID{h.Hi, h.Lo}
}

// Find returns the entry that a producer has added with an idempotent ID.
func (x Idempotence) Find(producer, iid []byte) (entry StreamID, ok bool) {
	if !x.Used() {
		return entry, false
	}
	p, ok := x.producers().get(producer)
	if !ok {
		return entry, false
	}
	r, ok := x.tree(p, prodByHash).get(iidKey(iid))
	if !ok {
		return entry, false
	}
	have, entry := x.request(r)
	return entry, bytes.Equal(have, iid)
}

// Remember records an idempotent ID as the producer's newest, in the place of an equal one. If the
// producer then has too many, its oldest is forgotten. Remember does not change IdmpInfo.Added.
func (x Idempotence) Remember(producer, iid []byte, entry StreamID) {
	if !x.Used() {
		x.setInfo(DefaultIdmp)
	}
	a, key := x.s.a, iidKey(iid)
	p, ok := x.producers().get(producer)
	if !ok {
		p, _ = x.producers().add(producer)
	}
	byTurn, byHash := x.tree(p, prodByTurn), x.tree(p, prodByHash)
	if r, ok := byHash.get(key); ok {
		x.forget(p, r)
	}
	if oldest := byTurn.first(); oldest.valid() && uint64(byTurn.Len()) >= x.u64(idmpMaxSize) {
		x.forget(p, oldest.ref())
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

func (x Idempotence) forget(producer, request mem.Ref) {
	a := x.s.a
	iid, _ := x.request(request)
	x.tree(producer, prodByHash).remove(iidKey(iid))
	x.tree(producer, prodByTurn).remove(StreamID{Ms: binary.LittleEndian.Uint64(a.Region()[request+reqTurn:])})
	a.Free(a.Shard, request, mem.Nodes)
}

// Expire forgets the idempotent IDs of entries from before the given time, in Unix milliseconds. It
// looks at the next two producers only, so a call with every new ID keeps up with producers that
// never return.
func (x Idempotence) Expire(before uint64) {
	for n := min(x.Producers(), 2); n > 0; n-- {
		l := x.producers()
		i := int(x.u64(idmpSweep)) % l.len()
		p := l.at(i)
		byTurn := x.tree(p, prodByTurn)
		for it := byTurn.first(); it.valid() && getID(x.s.a.Region()[it.ref():]).Ms < before; it = byTurn.first() {
			x.forget(p, it.ref())
		}
		if byTurn.Len() == 0 {
			l.drop(i)
		} else {
			i++
		}
		x.set(idmpSweep, uint64(i))
	}
}

// Clear forgets all producers.
func (x Idempotence) Clear() {
	for i := x.Producers() - 1; i >= 0; i-- {
		p := x.producers().at(i)
		x.tree(p, prodByHash).free()
		x.tree(p, prodByTurn).freeWithValues()
		x.producers().drop(i)
	}
}

func (x Idempotence) free() {
	if a := x.s.a; x.Used() {
		x.Clear()
		a.Free(a.Shard, mem.Ref(x.s.u64(strIdmp)), mem.Nodes)
		x.s.setU64(strIdmp, 0)
	}
}

func (x Idempotence) memSampled(samples int) int {
	if !x.Used() {
		return 0
	}
	l := x.producers()
	total := x.s.a.Size(mem.Ref(x.s.u64(strIdmp))) + l.memUsed()
	for i := range l.len() {
		byHash, byTurn := x.tree(l.at(i), prodByHash), x.tree(l.at(i), prodByTurn)
		total += byHash.memSampled(samples) + byTurn.memSampled(samples) + byTurn.valuesSampled(samples)
	}
	return total
}

func (x Idempotence) copyTo(dst Idempotence) {
	dst.SetInfo(x.Info())
	for i := range x.Producers() {
		name, _ := x.Producer(i)
		x.Each(i, func(iid []byte, entry StreamID) { dst.Remember(name, iid, entry) })
	}
}
