package ds

import "encoding/binary"

// Writers of listpacks over a Buf. What the arguments refer to must lie outside the Buf,
// which may move. The time that a writer takes grows with the bytes after the place of
// change; appending is O(size of the element).

// LPEncoded is an element ready to be written: head, then body, then backlen.
type LPEncoded struct {
	head [9]byte
	n    int // bytes of head
	Body []byte
}

// The most bytes that an integer takes, and that a string takes beside its own.
const (
	lpMostInt    = 9 + 1
	lpMostAround = 5 + 5
)

// LPEncode chooses the shortest form: an integer if the text is one.
func LPEncode(elem []byte) (e LPEncoded) {
	e.Body = elem
	e.Encode()
	return e
}

// Encode is LPEncode of e.Body, without a copy of the result.
func (e *LPEncoded) Encode() {
	if v, ok := ParseInt(e.Body); ok {
		*e = LPEncodeInt(v)
		return
	}
	switch n := len(e.Body); {
	case n < 64:
		e.head[0], e.n = 0x80|byte(n), 1
	case n < 4096:
		e.head[0], e.head[1], e.n = 0xe0|byte(n>>8), byte(n), 2
	default:
		e.head[0], e.n = 0xf0, 5
		binary.LittleEndian.PutUint32(e.head[1:], uint32(n))
	}
}

// LPEncodeInt chooses the shortest form of an integer.
func LPEncodeInt(v int64) (e LPEncoded) {
	switch {
	case v >= 0 && v <= 127:
		e.head[0], e.n = byte(v), 1
	case v >= -4096 && v <= 4095:
		e.head[0], e.head[1], e.n = 0xc0|byte(v>>8)&0x1f, byte(v), 2
	case v >= -1<<15 && v < 1<<15:
		e.head[0], e.n = 0xf1, 3
	case v >= -1<<23 && v < 1<<23:
		e.head[0], e.n = 0xf2, 4
	case v >= -1<<31 && v < 1<<31:
		e.head[0], e.n = 0xf3, 5
	default:
		e.head[0], e.n = 0xf4, 9
	}
	if e.n >= 3 { // little endian, in as many bytes as the form has
		binary.LittleEndian.PutUint64(e.head[1:], uint64(v))
	}
	return e
}

// Size returns the bytes that the element takes in a listpack.
func (e *LPEncoded) Size() int {
	n := e.n + len(e.Body)
	return n + lpBacklenSize(n)
}

// Put writes the element at the start of dst and returns its size.
func (e *LPEncoded) Put(dst []byte) int {
	for i := range e.n {
		dst[i] = e.head[i]
	}
	n := e.n + copy(dst[e.n:], e.Body)
	if n <= 127 {
		dst[n] = byte(n)
		return n + 1
	}
	return n + lpPutBacklen(dst[n:], n)
}

// LPFixHeader updates the header after a change: the total, and the count by delta elements.
func LPFixHeader(p []byte, delta int) {
	binary.LittleEndian.PutUint32(p, uint32(len(p)))
	if n := int(binary.LittleEndian.Uint16(p[4:])); n != LPCountUnknown {
		binary.LittleEndian.PutUint16(p[4:], uint16(min(n+delta, LPCountUnknown)))
	}
}

// LPElemSize returns how many bytes elem takes in a listpack, so that a caller can check
// limits before it writes.
func LPElemSize(elem []byte) int {
	e := LPEncode(elem)
	return e.Size()
}

// LPSizeAtMost quickly returns an upper bound of LPElemSize.
func LPSizeAtMost(elem []byte) int { return len(elem) + 10 }

// LPIntSize is LPElemSize for the text of an integer.
func LPIntSize(v int64) int {
	e := LPEncodeInt(v)
	return e.Size()
}

// LPSafeToAdd reports whether n more bytes keep a listpack within its limit.
func LPSafeToAdd(p LP, n int) bool { return len(p)+n <= LPMaxSize }

// LPInit makes b an empty listpack.
func LPInit(b Buf) {
	p := b.Splice(0, len(b.Bytes()), LPEmptySize)
	clear(p)
	p[0], p[LPHeader] = LPEmptySize, LPEnd
}

// LPAppend adds elem at the end.
func LPAppend(b Buf, elem []byte) {
	e := LPEncode(elem)
	lpInsert(b, len(b.Bytes())-1, &e)
}

// LPAppendInt adds an integer at the end.
func LPAppendInt(b Buf, v int64) {
	e := LPEncodeInt(v)
	lpInsert(b, len(b.Bytes())-1, &e)
}

// LPPrepend adds elem at the front.
func LPPrepend(b Buf, elem []byte) {
	e := LPEncode(elem)
	lpInsert(b, LPHeader, &e)
}

// LPInsert adds elem before the element at off, or at the end if off is
// LP.End. The new element is at off afterwards.
func LPInsert(b Buf, off int, elem []byte) {
	e := LPEncode(elem)
	lpInsert(b, off, &e)
}

// LPInsertInt is LPInsert of an integer.
func LPInsertInt(b Buf, off int, v int64) {
	e := LPEncodeInt(v)
	lpInsert(b, off, &e)
}

// LPInsertAfter adds elem after the element at off and returns its position.
func LPInsertAfter(b Buf, off int, elem []byte) int {
	off = LP(b.Bytes()).After(off)
	LPInsert(b, off, elem)
	return off
}

func lpInsert(b Buf, off int, e *LPEncoded) {
	p := b.Splice(off, 0, e.Size())
	e.Put(p[off:])
	LPFixHeader(p, 1)
}

// LPReplace replaces the element at off by elem.
func LPReplace(b Buf, off int, elem []byte) {
	e := LPEncode(elem)
	LPReplaceEncoded(b, off, &e)
}

// LPReplaceEncoded is LPReplace for an element that is already encoded.
func LPReplaceEncoded(b Buf, off int, e *LPEncoded) {
	p, size := LP(b.Bytes()), e.Size()
	if del := p.After(off) - off; del != size {
		p = b.Splice(off, del, size)
	}
	e.Put(p[off:])
	LPFixHeader(p, 0)
}

// LPDelete removes up to n elements from off on. What followed them is at off
// afterwards (LP.End if nothing did). It returns how many were removed.
func LPDelete(b Buf, off, n int) int {
	p := LP(b.Bytes())
	end, k := off, 0
	for ; k < n && p[end] != LPEnd; k++ {
		end = p.After(end)
	}
	if k > 0 {
		LPFixHeader(b.Splice(off, end-off, 0), -k)
	}
	return k
}

// A hash is a listpack of field, value, field, value ...

// FindPair returns the positions of a field and its value, -1 if absent.
func (p LP) FindPair(field []byte) (fieldOff, valueOff int) {
	fieldOff = p.Find(p.First(), field, 1)
	if fieldOff < 0 {
		return -1, -1
	}
	return fieldOff, p.After(fieldOff)
}

// LPSetPair sets a field's value, adding the pair at the end if it is new.
func LPSetPair(b Buf, field, value []byte) (added bool) {
	if _, off := LP(b.Bytes()).FindPair(field); off >= 0 {
		LPReplace(b, off, value)
		return false
	}
	LPAppendPair(b, field, value)
	return true
}

// LPAppendPair adds a pair whose field is known to be absent.
func LPAppendPair(b Buf, field, value []byte) {
	f, v := LPEncode(field), LPEncode(value)
	LPInsertPair(b, len(b.Bytes())-1, &f, &v)
}

// LPDeletePair removes a field and its value.
func LPDeletePair(b Buf, field []byte) bool {
	off, _ := LP(b.Bytes()).FindPair(field)
	if off < 0 {
		return false
	}
	LPDelete(b, off, 2)
	return true
}

// LPInsertPair adds two encoded elements before the element at off.
func LPInsertPair(b Buf, off int, x, y *LPEncoded) {
	nx := x.Size()
	p := b.Splice(off, 0, nx+y.Size())
	x.Put(p[off:])
	y.Put(p[off+nx:])
	LPFixHeader(p, 2)
}
