package resp

import (
	"encoding/binary"
	"strconv"
	"unsafe"
)

// Kind is the byte that begins a value in the protocol.
type Kind byte

// The kinds of RESP2, followed by those that RESP3 adds.
const (
	SimpleString Kind = '+'
	Error        Kind = '-'
	Integer      Kind = ':'
	Bulk         Kind = '$'
	Array        Kind = '*'

	Null      Kind = '_'
	Double    Kind = ','
	Bool      Kind = '#'
	BigNumber Kind = '('
	BulkError Kind = '!'
	Verbatim  Kind = '='
	Map       Kind = '%'
	Set       Kind = '~'
	Attribute Kind = '|'
	Push      Kind = '>'
)

// AppendHeader appends the first line of a value: its kind and a number, which is a
// count, a length or, for Integer, the value itself.
func AppendHeader(dst []byte, k Kind, n int64) []byte {
	if uint64(n) < 10 {
		return append(dst, byte(k), byte('0'+n), '\r', '\n')
	}
	if uint64(n) < 100 {
		return append(dst, byte(k), byte('0'+n/10), byte('0'+n%10), '\r', '\n')
	}
	if u := uint32(n); uint64(n) < 1000 {
		return append(dst, byte(k), byte('0'+u/100), byte('0'+u/10%10), byte('0'+u%10), '\r', '\n')
	}
	dst = strconv.AppendInt(append(dst, byte(k)), n, 10)
	return append(dst, '\r', '\n')
}

// AppendSimple appends a simple string. s must not contain a line end.
func AppendSimple(dst []byte, s string) []byte {
	dst = append(append(dst, '+'), s...)
	return append(dst, '\r', '\n')
}

// AppendError appends an error reply. text starts with the code ("ERR ...") and
// has no leading dash; bytes that would end the line become spaces.
func AppendError(dst []byte, text string) []byte {
	dst = append(dst, '-')
	from := len(dst)
	dst = append(dst, text...)
	for i, c := range dst[from:] {
		if c == '\r' || c == '\n' {
			dst[from+i] = ' '
		}
	}
	return append(dst, '\r', '\n')
}

// shortHeads has the first line of each short bulk string as one word, with its length in the top byte.
var shortHeads = func() (heads [129]uint64) {
	for n := range heads {
		var b [8]byte
		b[7] = byte(len(AppendHeader(b[:0], Bulk, int64(n))))
		heads[n] = binary.LittleEndian.Uint64(b[:])
	}
	return heads
}()

// AppendBulk appends a bulk string. Most are short and find room. They are copied here, in pieces
// that may overlap: that saves a call and checks of bounds.
func AppendBulk(dst, b []byte) []byte {
	at, n := len(dst), len(b)
	if n >= len(shortHeads) || cap(dst)-at < n+8 {
		return appendAnyBulk(dst, b)
	}
	head := shortHeads[n]
	to, from := unsafe.Add(unsafe.Pointer(unsafe.SliceData(dst)), at), unsafe.Pointer(unsafe.SliceData(b))
	binary.LittleEndian.PutUint64((*[8]byte)(to)[:], head)
	to = unsafe.Add(to, head>>56)
	switch {
	case n >= 16:
		for i := 0; i < n-16; i += 16 {
			piece[[16]byte](to, from, i)
		}
		piece[[16]byte](to, from, n-16)
	case n >= 8:
		piece[[8]byte](to, from, 0)
		piece[[8]byte](to, from, n-8)
	case n >= 4:
		piece[[4]byte](to, from, 0)
		piece[[4]byte](to, from, n-4)
	default:
		for i := range n {
			piece[byte](to, from, i)
		}
	}
	*(*[2]byte)(unsafe.Add(to, n)) = [2]byte{'\r', '\n'}
	return dst[:at+int(head>>56)+n+2]
}

// piece copies a T at an offset.
func piece[T any](to, from unsafe.Pointer, off int) {
	*(*T)(unsafe.Add(to, off)) = *(*T)(unsafe.Add(from, off))
}

// Between these sizes a full buffer is doubled. append adds a quarter: a long reply would be copied
// five times over, and the collector would run for it.
const doubleFrom, doubleTo = 32 << 10, 16 << 20

func appendAnyBulk(dst, b []byte) []byte {
	if n := len(dst); n >= doubleFrom && n <= doubleTo && cap(dst)-n < len(b)+16 {
		dst = append(make([]byte, 0, n+max(n, len(b)+16)), dst...)
	}
	dst = AppendHeader(dst, Bulk, int64(len(b)))
	return append(append(dst, b...), '\r', '\n')
}

// AppendBulkString appends a bulk string.
func AppendBulkString(dst []byte, s string) []byte {
	dst = AppendHeader(dst, Bulk, int64(len(s)))
	dst = append(dst, s...)
	return append(dst, '\r', '\n')
}

// AppendBulkInt appends n as a bulk string of its decimal digits. Those of a small number fit
// into one word.
func AppendBulkInt(dst []byte, n int64) []byte {
	at := len(dst)
	if uint64(n) >= 10000 || cap(dst)-at < 10 {
		var tmp [20]byte
		return AppendBulk(dst, strconv.AppendInt(tmp[:0], n, 10))
	}
	u, digits := uint32(n), 4
	word := u/1000 | u/100%10<<8 | u/10%10<<16 | u%10<<24 | 0x30303030
	if u < 10 {
		digits = 1
	} else if u < 100 {
		digits = 2
	} else if u < 1000 {
		digits = 3
	}
	dst = dst[:at+10]
	binary.LittleEndian.PutUint32(dst[at:], '$'|uint32('0'+digits)<<8|'\r'<<16|'\n'<<24)
	binary.LittleEndian.PutUint32(dst[at+4:], word>>(8*(4-digits)))
	binary.LittleEndian.PutUint16(dst[at+4+digits:], '\r'|'\n'<<8)
	return dst[:at+6+digits]
}

// AppendCommand appends a request: an array of bulk strings.
func AppendCommand(dst []byte, args ...[]byte) []byte {
	dst = AppendHeader(dst, Array, int64(len(args)))
	for _, a := range args {
		dst = AppendBulk(dst, a)
	}
	return dst
}

// AuthArgs returns the command with which one node authenticates to another, or nil if
// there is no password.
func AuthArgs(user, password string) []string {
	switch {
	case password == "":
		return nil
	case user != "":
		return []string{"AUTH", user, password}
	}
	return []string{"AUTH", password}
}

// AppendSelect appends SELECT db.
func AppendSelect(dst []byte, db int) []byte {
	if db < 10 {
		dst = append(dst, "*2\r\n$6\r\nSELECT\r\n$1\r\n0\r\n"...)
		dst[len(dst)-3] += byte(db)
		return dst
	}
	return AppendCommandStrings(dst, "SELECT", strconv.Itoa(db))
}

// SelectFor appends a SELECT that makes the given commands of a stream run in db, and returns
// what is left to append after it. In a transaction it stands behind MULTI, where Redis has
// it since 7.2.
func SelectFor(dst []byte, db int, cmds []byte) (out, rest []byte) {
	const multi = "*1\r\n$5\r\nMULTI\r\n"
	if len(cmds) >= len(multi) && string(cmds[:len(multi)]) == multi {
		dst, cmds = append(dst, multi...), cmds[len(multi):]
	}
	return AppendSelect(dst, db), cmds
}

// AppendCommandStrings appends a request given as strings.
func AppendCommandStrings(dst []byte, args ...string) []byte {
	dst = AppendHeader(dst, Array, int64(len(args)))
	for _, a := range args {
		dst = AppendBulkString(dst, a)
	}
	return dst
}
