package ds

import (
	"bytes"
	"encoding/binary"
	"fmt"

	"github.com/skeindb/skein/internal/data/mem"
)

// nameList is refs of records in the order of their names:
//
//	| count u32 | room u32 | ref u64 ... |
//
// hdr is the eight bytes of the owner that hold the list's ref, 0 for an empty list that
// has no memory. A list is meant for some thousands of names: insertion moves all refs
// after the new one.
type nameList struct {
	a       Arena
	hdr     []byte
	nameOff int
}

func (l nameList) ref() mem.Ref { return mem.Ref(binary.LittleEndian.Uint64(l.hdr)) }

func (l nameList) len() int {
	if l.ref() == 0 {
		return 0
	}
	return int(binary.LittleEndian.Uint32(l.a.Region()[l.ref():]))
}

func (l nameList) slot(i int) []byte { return l.a.Region()[int(l.ref())+8+8*i:] }
func (l nameList) at(i int) mem.Ref  { return mem.Ref(binary.LittleEndian.Uint64(l.slot(i))) }

func (l nameList) name(r mem.Ref) []byte {
	b := l.a.Region()[r:]
	end := l.nameOff + int(binary.LittleEndian.Uint64(b))
	return b[l.nameOff:end:end]
}

// find returns the place of name, or the place where it would be inserted.
func (l nameList) find(name []byte) (i int, ok bool) {
	lo, hi := 0, l.len()
	for lo < hi {
		mid := int(uint(lo+hi) / 2)
		switch c := bytes.Compare(l.name(l.at(mid)), name); {
		case c == 0:
			return mid, true
		case c < 0:
			lo = mid + 1
		default:
			hi = mid
		}
	}
	return lo, false
}

// get returns the record of name.
func (l nameList) get(name []byte) (r mem.Ref, ok bool) {
	i, ok := l.find(name)
	if ok {
		r = l.at(i)
	}
	return r, ok
}

// add makes a record for name, in which all that precedes the name is zero. It returns
// false if there is one already.
func (l nameList) add(name []byte) (rec mem.Ref, ok bool) {
	i, exists := l.find(name)
	if exists {
		return 0, false
	}
	n := l.len()
	old := l.ref()
	if old == 0 || n == int(binary.LittleEndian.Uint32(l.a.Region()[old+4:])) {
		room := max(2*n, 2)
		r := l.a.Alloc(l.a.Shard, 8+8*room, mem.Nodes)
		b := l.a.Region()[r:]
		if old != 0 {
			copy(b, l.a.Region()[old:int(old)+8+8*n])
			l.a.Free(l.a.Shard, old, mem.Nodes)
		}
		binary.LittleEndian.PutUint32(b[4:], uint32(room))
		binary.LittleEndian.PutUint64(l.hdr, uint64(r))
	}
	rec = l.a.AllocZero(l.a.Shard, l.nameOff+len(name), mem.Nodes)
	b := l.a.Region()[rec:]
	binary.LittleEndian.PutUint64(b, uint64(len(name)))
	copy(b[l.nameOff:], name)
	copy(l.slot(i + 1)[:8*(n-i)], l.slot(i)[:8*(n-i)])
	binary.LittleEndian.PutUint64(l.slot(i), uint64(rec))
	binary.LittleEndian.PutUint32(l.a.Region()[l.ref():], uint32(n+1))
	return rec, true
}

// drop frees the record at place i.
func (l nameList) drop(i int) {
	n := l.len()
	l.a.Free(l.a.Shard, l.at(i), mem.Nodes)
	copy(l.slot(i)[:8*(n-1-i)], l.slot(i + 1)[:8*(n-1-i)])
	binary.LittleEndian.PutUint32(l.a.Region()[l.ref():], uint32(n-1))
	if n == 1 {
		l.free()
	}
}

func (l nameList) free() {
	if l.ref() != 0 {
		l.a.Free(l.a.Shard, l.ref(), mem.Nodes)
		clear(l.hdr[:8])
	}
}

func (l nameList) memUsed() int {
	if l.ref() == 0 {
		return 0
	}
	total := l.a.Size(l.ref())
	for i := range l.len() {
		total += l.a.Size(l.at(i))
	}
	return total
}

func (l nameList) check() error {
	for i := 1; i < l.len(); i++ {
		if bytes.Compare(l.name(l.at(i-1)), l.name(l.at(i))) >= 0 {
			return fmt.Errorf("ds: stream: name %q is not before %q", l.name(l.at(i-1)), l.name(l.at(i)))
		}
	}
	return nil
}
