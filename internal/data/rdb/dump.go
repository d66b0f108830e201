package rdb

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/mem"
	"github.com/skeindb/skein/internal/data/store"
)

// A DUMP payload is one value without its key:
//
//	| type u8 | body | version u16 LE | CRC64 of all before, u64 LE |
//
// A dump of functions has records | f5 | str(source) | instead of type and body.

// ErrDumpFooter means that a payload was refused by its footer: too short, from a newer
// version, or with a wrong checksum. A checksum of zero means that none was computed.
var ErrDumpFooter = errors.New("DUMP payload version or checksum are wrong")

// ErrDumpVersion is the ErrDumpFooter of an undamaged payload from a newer version.
var ErrDumpVersion = fmt.Errorf("%w: unknown version", ErrDumpFooter)

// UnknownDumpVersion tells a client about ErrDumpVersion.
const UnknownDumpVersion = "DUMP payload version or checksum are wrong: the version is newer than this server knows; " + relaxedHint

// AppendDumpFooter completes the payload that starts at dst[start]. It writes the lowest
// version that the type allows, but at least DefaultVersion.
func AppendDumpFooter(dst []byte, start int) []byte {
	version := uint16(DefaultVersion)
	if len(dst) > start {
		version = uint16(Type(dst[start]).MinVersion())
	}
	return appendDumpFooter(dst, start, version)
}

func appendDumpFooter(dst []byte, start int, version uint16) []byte {
	dst = binary.LittleEndian.AppendUint16(dst, version)
	return binary.LittleEndian.AppendUint64(dst, CRC64(0, dst[start:]))
}

// MinVersion returns the lowest version of a file with a value of this type, so that
// peers of that version expect it.
func (t Type) MinVersion() int {
	switch {
	case t == TypeHashValkey:
		return ValkeyVersion
	case t >= firstOpcode || t <= TypeStream2:
		return DefaultVersion
	case t <= TypeStream3:
		return 11
	case t <= TypeHashListpackEx:
		return 12
	case t == TypeStream4:
		return 13
	case t.isTimedSet():
		return NoEvictVersion
	}
	return ArrayVersion
}

// CheckDump verifies a payload's footer and returns the bytes before it.
func CheckDump(payload []byte) (body []byte, err error) {
	n := len(payload) - footerLen
	if n < 0 {
		return nil, fmt.Errorf("%w: %d bytes", ErrDumpFooter, len(payload))
	}
	if !checksumOK(payload) {
		return nil, fmt.Errorf("%w: checksum", ErrDumpFooter)
	}
	if v := DumpVersion(payload); v > MaxVersion && (v < ValkeyVersion || v > MaxValkeyVersion) {
		return nil, fmt.Errorf("%w %d", ErrDumpVersion, v)
	}
	return payload[:n], nil
}

func dumpChecksum(payload []byte) uint64 { return binary.LittleEndian.Uint64(payload[len(payload)-8:]) }

func checksumOK(payload []byte) bool {
	sum := dumpChecksum(payload)
	return sum == 0 || sum == CRC64(0, payload[:len(payload)-8])
}

// Portable reports whether Valkey and Redis 7.2 accept the footer of a payload that has passed
// CheckDump.
func Portable(payload []byte) bool {
	return DumpVersion(payload) <= CommonVersion && dumpChecksum(payload) != 0
}

// FixChecksum returns a copy of a payload with the right checksum.
func FixChecksum(payload []byte) []byte {
	n := len(payload) - 8
	if n < 0 {
		return payload
	}
	fixed := append(make([]byte, 0, len(payload)), payload[:n]...)
	return binary.LittleEndian.AppendUint64(fixed, CRC64(0, fixed))
}

// WithKnownVersion returns a payload of a later version as a copy that has the latest one known
// of its family, and any other as it is. Whether its value can be read shows then.
func WithKnownVersion(payload []byte) []byte {
	n := len(payload) - footerLen
	if n < 0 {
		return payload
	}
	v, known := DumpVersion(payload), MaxVersion
	if v >= valkeyFrom {
		known = MaxValkeyVersion
	}
	if v <= known || !checksumOK(payload) {
		return payload
	}
	return appendDumpFooter(payload[:n:n], 0, uint16(known))
}

// RefuseWrongLength makes it an error if a payload is a stream that has not as many entries as
// it says. Else they are counted anew.
func (v *Value) RefuseWrongLength() { v.s.exact = true }

// DumpVersion returns the version in a payload's footer. The payload must have passed
// CheckDump.
func DumpVersion(payload []byte) int {
	return int(binary.LittleEndian.Uint16(payload[len(payload)-footerLen:]))
}

// OpenDump verifies a payload's footer and returns its value, which uses r's buffers. The
// payload must not change while the value is used. Like other servers, OpenDump ignores
// bytes between the value and the footer.
func OpenDump(r *Reader, payload []byte) (*Value, error) {
	body, err := CheckDump(payload)
	if err != nil {
		return nil, err
	}
	r.s.resetBytes(body)
	r.s.valkey = DumpVersion(payload) >= valkeyFrom
	r.s.allowTemplates(DumpVersion(payload))
	r.s.what, r.s.exact = "value type", false
	b := r.s.u8()
	if b == opKeyMeta && !r.s.valkey {
		r.s.skipKeyMeta(false)
		r.s.what, b = "value type", r.s.u8()
	}
	t := r.s.typeOf(b)
	if why := unsupported(DumpVersion(payload), b); why != nil {
		r.s.fail(why)
	} else if r.s.err == nil && r.s.info(t).kind == KindNone {
		r.s.corrupt("value type %d is not known", b)
	}
	if r.s.err != nil {
		return nil, r.s.err
	}
	r.value.open(&r.s, t)
	return &r.value, nil
}

// Payloads turns payloads into values, one after the other, with buffers that it keeps:
// Open, Build, then Create or Drop, and Close.
type Payloads struct {
	r    Reader
	long mem.Scratch
	Builder
}

// Open is OpenDump for values of the given types.
func (p *Payloads) Open(payload []byte, types *store.Types) (*Value, error) {
	p.r.s.types, p.r.s.scratch = types, &p.long
	return OpenDump(&p.r, payload)
}

// Unpacked returns, after Create, the size of the copies that the longest element has taken beside the value.
func (p *Payloads) Unpacked() int { return p.long.Kept() + cap(p.r.value.first) }

// Close lets go of the payload, and of buffers that a big one has left.
func (p *Payloads) Close() {
	p.long.Free()
	p.long = mem.Scratch{}
	p.r.value.names = fieldNames{}
	p.r.s.buf, p.r.value.blob, p.r.value.lp, p.inline = nil, nil, ds.LPIter{}, nil
	if cap(p.r.s.expanded)+cap(p.r.value.first)+cap(p.r.value.value)+cap(p.Packed.B)+8*cap(p.places) > keepPayload {
		*p = Payloads{}
	}
}

// keepPayload is how many bytes of buffers Payloads keeps.
const keepPayload = 16 << 10

// PortableFunctions returns a dump of functions that has passed CheckDump with a footer that every
// server accepts.
func PortableFunctions(payload []byte) []byte {
	n := len(payload) - footerLen
	if DumpVersion(payload) <= DefaultVersion && dumpChecksum(payload) != 0 {
		return payload
	}
	return appendDumpFooter(payload[:n:n], 0, DefaultVersion)
}

// EachFunction calls fn for the library sources in a dump of functions.
func EachFunction(payload []byte, fn func(source []byte) error) error {
	body, err := CheckDump(payload)
	if err != nil {
		return err
	}
	var s source
	s.resetBytes(body)
	for s.r < s.w && s.err == nil {
		s.what = "function dump"
		if op := s.u8(); op != opFunction2 {
			s.corrupt("record %d is not a function", op)
			break
		}
		source := s.str()
		if s.err != nil {
			break
		}
		if err := fn(source); err != nil {
			return err
		}
	}
	return s.err
}
