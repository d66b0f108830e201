package array

import (
	"bytes"
	"math"
	"strconv"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/data/rdb"
)

// The body of an array in the RDB format:
//
//	| len(count) | len(0), or len(1) len(insert cursor - 1) | for each element: len(index) len(tag) value |
const (
	tagString = iota
	tagInt    // 8 bytes, little endian
	tagDouble // 8 bytes; Redis uses it for the texts that it would print for the number
	tagShort  // a string of up to 7 bytes
)

func (a *array) appendHead(dst []byte) []byte {
	dst = rdb.AppendLen(dst, a.count())
	if a.next() == 0 {
		return rdb.AppendLen(dst, 0)
	}
	return rdb.AppendLen(rdb.AppendLen(dst, 1), a.next()-1)
}

func (a *array) appendElement(dst []byte, index uint64, c cell, compress bool) []byte {
	var s scratch
	dst = rdb.AppendLen(dst, index)
	switch c.kind() {
	case cellInt:
		return rdb.AppendMs(append(dst, tagInt), c.int())
	case cellShort:
		text := a.text(c, &s)
		return append(append(dst, tagShort, byte(len(text))), text...)
	}
	return rdb.AppendString(append(dst, tagString), a.text(c, nil), compress)
}

// read passes each element of a body to fn, and returns the insert cursor.
func read(v *rdb.Value, fn func(index uint64, value []byte)) (next uint64) {
	count := v.ReadLen()
	switch flag := v.ReadLen(); flag {
	case 0:
	case 1:
		next = v.ReadLen() + 1
	default:
		v.Corrupt("array with the cursor flag %d", flag)
	}
	var text [32]byte
	for ; count > 0 && v.Err() == nil; count-- {
		index := v.ReadLen()
		var value []byte
		switch tag := v.ReadLen(); tag {
		case tagString, tagShort:
			if value = v.ReadString(); tag == tagShort && len(value) > maxShort {
				v.Corrupt("short array element of %d bytes", len(value))
			}
		case tagInt:
			value = strconv.AppendInt(text[:0], v.ReadMs(), 10)
		case tagDouble:
			value = resp.AppendDouble(text[:0], math.Float64frombits(uint64(v.ReadMs())))
			if !bytes.ContainsAny(value, ".en") {
				value = append(value, ".0"...)
			}
		default:
			v.Corrupt("array element with the tag %d", tag)
		}
		if index > maxIndex {
			v.Corrupt("array index %d", index)
		}
		if v.Err() == nil {
			fn(index, value)
		}
	}
	return next
}

// Decode implements rdb.Codec.
func (Type) Decode(b *rdb.Builder, v *rdb.Value) error {
	hdr := b.Header(sliced, headerSize)
	clear(hdr)
	a := open(b.Arena(), hdr)
	a.setNext(read(v, func(index uint64, value []byte) {
		if b.Claim(v, len(value)+rdb.ElementBytes) && !a.set(index, value) {
			v.Corrupt("array index %d twice", index)
		}
	}))
	if a.count() == 0 {
		return rdb.ErrEmpty
	}
	return nil
}

// Check implements rdb.Codec.
func (Type) Check(v *rdb.Value) { read(v, func(uint64, []byte) {}) }

// Rewrite implements rdb.Codec.
func (Type) Rewrite(w *rdb.CommandWriter, key []byte, v *rdb.Value) {
	var s scratch
	next := read(v, func(index uint64, value []byte) { w.Add("ARMSET", key, strconv.AppendUint(s[:0], index, 10), value) })
	if next != 0 {
		w.Put([]byte("ARSEEK"), key, strconv.AppendUint(s[:0], next, 10))
	}
}
