package rdb

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math"

	"github.com/skeindb/skein/internal/base/hashslot"
)

// Event is what Reader.Next found.
type Event uint8

const (
	EventEnd       Event = iota // the file ended and its checksum is right
	EventAux                    // Reader.Aux
	EventDB                     // Reader.DB: the following keys are of this database
	EventSizes                  // Reader.Sizes: how many keys to expect
	EventSlot                   // a hint about a slot's size; nothing to do
	EventFunction               // Reader.Function: source of a library
	EventModuleAux              // Reader.Module: data of a module, skipped
	EventImport                 // Reader.Import: slots that were being imported into the server
	EventKey                    // Reader.Key and Reader.Value
	EventPin                    // Reader.Pins has one more database

	eventPassed // in a pipeline: a key that its workers will read
)

// Reader reads one RDB from an io.Reader. What its methods return is valid until
// the next call of Next or, for a Value, of its own methods.
type Reader struct {
	pins     hashslot.Pins
	pinned   int  // the database of the last EventPin
	selected bool // there has been an EventDB

	// AnyVersion allows files of unknown versions (rdb-version-check relaxed). The first
	// unknown thing in such a file ends reading.
	AnyVersion bool
	// DropKeyMeta drops the metadata of keys even if its module has not marked it as dispensable.
	DropKeyMeta bool

	s          source
	compressed *countingReader // nil unless the file is compressed as a whole
	version    int
	started    bool
	ended      bool

	key        Key
	keyName    []byte
	value      Value
	open       bool // value may be partly unread
	auxName    []byte
	auxValue   []byte
	function   []byte
	imported   SlotImport
	module     uint64 // id
	moduleAt   int64
	moduleAux  moduleAux
	keys       uint64
	expiring   uint64
	trailerCRC uint64 // as stored, 0 if it was not computed
}

// Errors of a file as a whole.
var (
	ErrVersion  = errors.New("RDB version not supported")
	ErrType     = errors.New("type of value not known") // also ErrCorrupt, since damage can look like this
	ErrChecksum = errors.New("RDB CRC error")
)

// relaxedHint is the advice for data of a version that is newer than those known here.
const relaxedHint = "the setting rdb-version-check relaxed accepts newer versions as long as they hold only known types"

// strangeType is the error for an unknown type of value.
type strangeType byte

func (t strangeType) Error() string { return fmt.Sprintf("value type %d is not known here", byte(t)) }

func (t strangeType) Is(err error) bool { return err == ErrType || err == ErrCorrupt }

// NewReader returns a reader of the RDB that starts at the next byte of src. It
// reads ahead: see Buffered.
func NewReader(src io.Reader) *Reader {
	r := &Reader{}
	r.s.reset(src)
	return r
}

// Next moves to the next event. At the end it returns EventEnd, however often it is
// called. If a value was not read to its end, Next skips the rest. Errors are of type
// *FormatError and final.
func (r *Reader) Next() (Event, error) {
	s := &r.s
	if !r.started {
		r.header()
	}
	if r.open {
		r.value.skip()
		r.open = false
	}
	if r.ended && s.err == nil {
		return EventEnd, nil
	}
	r.key = Key{DB: r.key.DB, IdleSec: NoIdle, Freq: NoFreq}
	for s.err == nil {
		s.what = "opcode"
		op := s.u8()
		if s.err != nil {
			break
		}
		if !s.isOpcode(op) {
			if s.pipe != nil && r.pass(s.typeOf(op)) {
				return eventPassed, s.err
			}
			r.record(op)
			if s.err != nil {
				break
			}
			return EventKey, nil
		}
		if e, ok := r.opcode(op); ok && s.err == nil {
			return e, nil
		}
	}
	return EventEnd, s.err
}

func (s *source) isOpcode(b byte) bool {
	switch b {
	case opHashTemplate:
		return s.templates != nil
	case opNoEvict:
		return s.templates != nil || s.redisTypes
	}
	return b >= firstOpcode || b == opPin
}

// opcode reads what follows the opcode op. It returns false if op belongs to later
// keys.
func (r *Reader) opcode(op byte) (Event, bool) {
	s := &r.s
	switch op {
	case opHashTemplate:
		s.defineTemplate()
	case opPin:
		r.pin()
		return EventPin, true
	case opExpireMs:
		s.what = "expiry"
		r.key.ExpireAtMs = expiry(int64(s.u64()))
	case opExpireSec:
		s.what = "expiry"
		if p := s.take(4); p != nil {
			sec := int32(uint32(p[0]) | uint32(p[1])<<8 | uint32(p[2])<<16 | uint32(p[3])<<24)
			r.key.ExpireAtMs = expiry(int64(sec) * 1000)
		}
	case opIdle:
		s.what = "idle time"
		r.key.IdleSec = int64(min(s.length(), math.MaxInt64/1000))
	case opNoEvict:
		r.key.NoEvict = true
	case opFreq:
		s.what = "access frequency"
		r.key.Freq = int(s.u8())
	case opAux:
		s.what = "aux name"
		r.auxName = append(r.auxName[:0], s.str()...)
		s.what = "aux value"
		r.auxValue = s.str()
		return EventAux, true
	case opSelectDB:
		s.what = "database number"
		n := s.length()
		if n > math.MaxInt32 {
			s.corrupt("database %d", n)
		}
		r.key.DB, r.selected = int(n), true
		return EventDB, true
	case opResizeDB:
		s.what = "database sizes"
		r.keys, r.expiring = s.length(), s.length()
		return EventSizes, true
	case opSlotInfo:
		s.what = "slot sizes"
		s.length()
		s.length()
		s.length()
		return EventSlot, true
	case opSlotImport:
		if !s.valkey { // opKeyMeta
			s.skipKeyMeta(r.DropKeyMeta)
			break
		}
		s.what = "slot import"
		r.slotImport()
		return EventImport, true
	case opFunction2:
		s.what = "function library"
		r.function = s.str()
		return EventFunction, true
	case opModuleAux:
		s.what = "module data"
		r.moduleAt = s.offset()
		r.module = s.length()
		if c := s.length(); c != moduleUnsigned && s.err == nil {
			s.corrupt("opcode %d", c)
		}
		s.length() // before or after the keys
		r.moduleAux = s.readModuleAux(r.module)
		return EventModuleAux, true
	case opFunctionOld:
		s.corrupt("function library in the form of a 7.0 release candidate, which no release reads")
	case opEOF:
		r.trailer()
		return EventEnd, true
	}
	return 0, false
}

// expiry converts a time from a file to Key.ExpireAtMs, where 0 means never: a time at or
// before the epoch becomes 1, which is long past.
func expiry(ms int64) int64 { return max(ms, 1) }

// record reads the name of a key and opens its value.
func (r *Reader) record(op byte) {
	s := &r.s
	t := s.typeOf(op)
	if info := s.info(t); info.name == "" || info.form == formRejected {
		r.refuseRecord(op)
		return
	}
	s.what = "key"
	r.keyName = append(r.keyName[:0], s.str()...)
	r.key.Name = r.keyName
	r.value.open(s, t)
	r.open = true
}

// nameRefusedKey makes the next error name the key of the record at the present position. The record may be damage, so it
// reads only a short name, and consumes nothing.
func (r *Reader) nameRefusedKey() {
	const most = 16 << 10
	s := &r.s
	var name source
	for n := 2; n <= most && s.fill(n); n = s.w - s.r + 1 {
		name.resetBytes(s.buf[s.r+1 : min(s.w, s.r+most)])
		if key := name.str(); name.err == nil {
			s.what = fmt.Sprintf("key %q of database %d", clip(key), r.key.DB)
		}
		if !errors.Is(name.err, io.ErrUnexpectedEOF) {
			break
		}
	}
	s.err = nil // the unknown type comes first
}

// pass skips a record and leaves it to the pipeline's workers. If the record is damaged
// or too big to be held, pass returns false and consumes nothing; record then reads it
// and finds the same fault.
func (r *Reader) pass(t Type) bool {
	s := &r.s
	info := s.info(t)
	if info.kind == KindNone {
		return false
	}
	s.held = s.r - 1 // including the type
	s.skipString()
	if info.kind == KindString || (info.form == formBlob && !t.beginsWithTime()) { // most records
		s.skipString()
	} else {
		r.value.open(s, t)
		r.value.skip()
	}
	at := s.held
	s.held = -1
	if s.err == nil {
		s.pipe.add(at, s.r, &r.key)
		if s.r-at > blockSize {
			s.slide(0) // give it to a worker at once, with a block to itself
		}
		return true
	}
	if errors.Is(s.err, errHeld) || errors.Is(s.err, ErrCorrupt) || errors.Is(s.err, io.ErrUnexpectedEOF) {
		s.err, s.r = nil, at+1
		return false
	}
	return true // the source has failed: Next returns the error
}

// SlotImport is an unfinished move of slots to a Valkey server. The keys of these slots
// are in the file but belong to another primary.
type SlotImport struct {
	Job   string      // 40 hex digits
	Slots [][2]uint16 // ranges, first and last
}

// slotImport reads what follows opSlotImport.
func (r *Reader) slotImport() {
	s := &r.s
	r.imported = SlotImport{Job: string(s.str())}
	if s.err == nil && len(r.imported.Job) != 40 {
		s.corrupt("name of %d bytes", len(r.imported.Job))
	}
	for n := s.length(); n > 0 && s.err == nil; n-- {
		first, last := s.length(), s.length()
		if first > last || last >= hashslot.Count || len(r.imported.Slots) == hashslot.Count {
			s.corrupt("slots %d to %d", first, last)
			return
		}
		r.imported.Slots = append(r.imported.Slots, [2]uint16{uint16(first), uint16(last)})
	}
}

// header reads "REDIS" and four digits, or "VALKEY" and three.
func (r *Reader) header() {
	s := &r.s
	r.started = true
	s.what = "header"
	p := s.take(9)
	if p == nil {
		return
	}
	if bytes.HasPrefix(p, []byte(magicCompressed)) && r.compressed == nil {
		r.decompress()
		r.header()
		return
	}
	digits, redis := bytes.CutPrefix(p, []byte(magicRedis))
	if !redis {
		if digits, s.valkey = bytes.CutPrefix(p, []byte(magicValkey)); !s.valkey {
			s.r -= len(p)
			s.corrupt("no RDB signature")
			return
		}
	}
	for _, c := range digits {
		if c < '0' || c > '9' {
			s.corrupt("version %q", digits)
			return
		}
		r.version = r.version*10 + int(c-'0')
	}
	most := MaxVersion
	if s.valkey {
		most = MaxValkeyVersion
	}
	s.allowTemplates(r.version)
	s.redisTypes = r.version == ValkeyVersion
	switch {
	case r.version < 1 || s.valkey != (r.version >= valkeyFrom):
		s.fail(fmt.Errorf("%w: %s, want REDIS0001 to REDIS%04d or VALKEY%03d to VALKEY%03d", ErrVersion, p, MaxVersion, ValkeyVersion, MaxValkeyVersion))
	case r.version > most && !r.AnyVersion:
		s.fail(fmt.Errorf("%w: %s, want REDIS0001 to REDIS%04d or VALKEY%03d to VALKEY%03d; %s", ErrVersion, p, MaxVersion, ValkeyVersion, MaxValkeyVersion, relaxedHint))
	}
}

// trailer verifies the checksum. A checksum of zero means that none was computed.
func (r *Reader) trailer() {
	s := &r.s
	r.ended = true
	if r.version < trailerVersion {
		return
	}
	want := s.total()
	s.what = "checksum"
	s.checksum = false
	got := s.u64()
	if got != 0 && got != want && s.err == nil {
		s.fail(fmt.Errorf("%w: have %016x, computed %016x", ErrChecksum, got, want))
	}
	r.trailerCRC = got
	if r.compressed != nil {
		r.endFrame()
	}
}

// Version returns the version of the file. It is known once Next was called.
func (r *Reader) Version() int { return r.version }

// Offset returns how many bytes of the input have been consumed.
func (r *Reader) Offset() int64 {
	if r.compressed != nil {
		return r.compressed.n
	}
	return r.s.offset()
}

// What returns the name of what was last read, for error reports.
func (r *Reader) What() string { return r.s.what }

// Buffered returns the bytes that were read from the source beyond the end of the file: a
// log tail, or the mark that ends a transfer. They come before what is left in the
// source.
func (r *Reader) Buffered() []byte { return r.s.buf[r.s.r:r.s.w] }

// Checked reports, after EventEnd, whether the file had a checksum.
func (r *Reader) Checked() bool { return r.trailerCRC != 0 }

// Aux returns the fact of EventAux.
func (r *Reader) Aux() (name, value []byte) { return r.auxName, r.auxValue }

// Import returns the move of EventImport.
func (r *Reader) Import() SlotImport { return r.imported }

// DB returns the database that keys belong to.
func (r *Reader) DB() int { return r.key.DB }

// Function returns the source of EventFunction.
func (r *Reader) Function() []byte { return r.function }

// Key returns the key of EventKey.
func (r *Reader) Key() *Key { return &r.key }

// Value returns the value of EventKey.
func (r *Reader) Value() *Value { return &r.value }
