package rdb

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"
	"strconv"

	"github.com/skeindb/skein/internal/base/lzf"
)

// AppendLen appends a length in its shortest form.
func AppendLen(dst []byte, n uint64) []byte {
	switch {
	case n < 1<<6:
		return append(dst, byte(n))
	case n < 1<<14:
		return append(dst, len14|byte(n>>8), byte(n))
	case n <= math.MaxUint32:
		return binary.BigEndian.AppendUint32(append(dst, len32), uint32(n))
	}
	return binary.BigEndian.AppendUint64(append(dst, len64), n)
}

// Strings longer than lzfFrom are worth an attempt at compression, which must then save
// at least four bytes. Strings shorter than the second limit may be integers.
const (
	lzfMinString = 20
	lzfMinGain   = 4
	maxIntString = 11
)

// AppendString appends s in the form that a Redis server chooses: as an integer if it is
// a canonical 32-bit one, as LZF if compress is set and that is shorter, else raw.
func AppendString(dst, s []byte, compress bool) []byte {
	if len(s) <= maxIntString {
		if n, ok := canonicalInt32(s); ok {
			return appendIntString(dst, n)
		}
	}
	if compress && len(s) > lzfMinString {
		if out, ok := appendLZFString(dst, s); ok {
			return out
		}
	}
	dst = AppendLen(dst, uint64(len(s)))
	return append(dst, s...)
}

// AppendInt appends the decimal text of n as a string.
func AppendInt(dst []byte, n int64) []byte {
	if int64(int32(n)) == n {
		return appendIntString(dst, int32(n))
	}
	var text [20]byte
	s := strconv.AppendInt(text[:0], n, 10)
	dst = AppendLen(dst, uint64(len(s)))
	return append(dst, s...)
}

func appendIntString(dst []byte, n int32) []byte {
	switch {
	case n == int32(int8(n)):
		return append(dst, strInt8, byte(n))
	case n == int32(int16(n)):
		return append(dst, strInt16, byte(n), byte(n>>8))
	}
	return binary.LittleEndian.AppendUint32(append(dst, strInt32), uint32(n))
}

// appendLZFString appends | c3 | len(clen) | len(ulen) | clen bytes |. The size of clen
// is known only afterwards, so the data first goes where it would be after the longest
// clen, and is then moved down.
func appendLZFString(dst, s []byte) ([]byte, bool) {
	const room = 1 + 9 + 9
	start := len(dst)
	var hole [room]byte
	dst = append(dst, hole[:]...)
	dst, ok := lzf.Append(dst, s, len(s)-lzfMinGain)
	if !ok {
		return dst[:start], false
	}
	data := dst[start+room:]
	head := append(dst[:start], strLZF)
	head = AppendLen(head, uint64(len(data)))
	head = AppendLen(head, uint64(len(s)))
	return append(head, data...), true
}

// canonicalInt32 returns s as an integer if it is exactly the text that strconv would
// print for an int32.
func canonicalInt32(s []byte) (int32, bool) {
	digits := s
	if len(digits) > 0 && digits[0] == '-' {
		digits = digits[1:]
	}
	if len(digits) == 0 || len(digits) > 10 || digits[0] == '0' && len(s) > 1 {
		return 0, false
	}
	var n int64
	for _, c := range digits {
		if c < '0' || c > '9' {
			return 0, false
		}
		n = n*10 + int64(c-'0')
	}
	if len(digits) != len(s) {
		n = -n
	}
	return int32(n), int64(int32(n)) == n
}

// AppendDouble appends a binary double, as the scores of type 5 are stored.
func AppendDouble(dst []byte, f float64) []byte {
	return binary.LittleEndian.AppendUint64(dst, math.Float64bits(f))
}

// AppendMs appends a time or a period in milliseconds.
func AppendMs(dst []byte, ms int64) []byte {
	return binary.LittleEndian.AppendUint64(dst, uint64(ms))
}

// The first bytes of files, before the digits of the version.
const (
	magicRedis  = "REDIS"
	magicValkey = "VALKEY"
)

// HeaderLen is the length of the header that AppendHeader appends.
const HeaderLen = 9

// AppendHeader appends the nine bytes that start a file.
func AppendHeader(dst []byte, version int) []byte {
	if version >= valkeyFrom {
		return fmt.Appendf(dst, magicValkey+"%03d", version)
	}
	return fmt.Appendf(dst, magicRedis+"%04d", version)
}

// IsFile reports whether p, the first bytes of a file, are the start of an RDB.
func IsFile(p []byte) bool {
	return bytes.HasPrefix(p, []byte(magicRedis)) || bytes.HasPrefix(p, []byte(magicValkey)) || bytes.HasPrefix(p, []byte(magicCompressed))
}

// AppendAux appends an AUX field: a named fact about the file.
func AppendAux(dst []byte, name, value string) []byte {
	dst = append(dst, opAux)
	dst = AppendString(dst, []byte(name), false)
	return AppendString(dst, []byte(value), false)
}

// AppendSelectDB appends the opcode that makes the following keys belong to database db.
func AppendSelectDB(dst []byte, db int) []byte {
	return AppendLen(append(dst, opSelectDB), uint64(db))
}

// AppendSizes announces how many keys follow in this database, and how many of
// them expire. Readers use it to size their tables, so it need not be exact.
func AppendSizes(dst []byte, keys, expiring uint64) []byte {
	return AppendLen(AppendLen(append(dst, opResizeDB), keys), expiring)
}

// AppendFunction appends the source of one function library.
func AppendFunction(dst, source []byte, compress bool) []byte {
	return AppendString(append(dst, opFunction2), source, compress)
}

// appendSlotImport appends a move of slots that has not ended yet.
func appendSlotImport(dst []byte, i *SlotImport) []byte {
	dst = AppendString(append(dst, opSlotImport), []byte(i.Job), false)
	dst = AppendLen(dst, uint64(len(i.Slots)))
	for _, r := range i.Slots {
		dst = AppendLen(AppendLen(dst, uint64(r[0])), uint64(r[1]))
	}
	return dst
}

// Key is what a file says about a key besides its value. Name is borrowed.
type Key struct {
	Name       []byte
	DB         int
	ExpireAtMs int64 // Unix time; 0 means never
	IdleSec    int64 // since the last use; NoIdle if the file does not say
	Freq       int   // LFU counter 0..255; NoFreq if the file does not say
	NoEvict    bool  // BLESS protects it; needs NoEvictVersion
}

// Values of Key fields that were not given.
const (
	NoIdle = -1
	NoFreq = -1
)

// AppendKey appends what stands before the body of a value:
//
//	[fc expireAtMs i64] [f8 len(idle)] [f9 freq u8] [f1] | type u8 | str(name)
//
// The database is not part of it (AppendSelectDB).
func AppendKey(dst []byte, k *Key, t Type, compress bool) []byte {
	if k.ExpireAtMs != 0 {
		dst = AppendMs(append(dst, opExpireMs), k.ExpireAtMs)
	}
	if k.IdleSec >= 0 {
		dst = AppendLen(append(dst, opIdle), uint64(k.IdleSec))
	}
	if k.Freq >= 0 {
		dst = append(dst, opFreq, byte(k.Freq))
	}
	if k.NoEvict {
		dst = append(dst, opNoEvict)
	}
	return AppendString(append(dst, t.Byte()), k.Name, compress)
}
