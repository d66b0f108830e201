package rdb

import (
	"fmt"

	"github.com/skeindb/skein/internal/data/store"
)

// Unsupported is the error for data that is recognized, but needs a feature that Skein lacks. It says what to
// do at the server that wrote the data. It is an ErrType, and not an ErrCorrupt.
type Unsupported string

func (u Unsupported) Error() string { return string(u) }

func (Unsupported) Unwrap() error { return ErrType }

const (
	errPathHash Unsupported = "path hashes of Valkey 9.2 are not supported. On the source server, copy the data into plain hashes and delete the key"
	errRoaring  Unsupported = "Roaring bitmaps of Redis 8.12 are not supported. On the source server, set bitmap-default-roaring no, and rebuild the key as a string or delete it"
	errSetTTL   Unsupported = "expiring set members of Redis 8.12 are not supported. On the source server, add the members to a new set without expiry and rename it to the key, or delete the key"

	// ErrBlessed is for a key that Redis must never evict.
	ErrBlessed Unsupported = "BLESS of Redis 8.12 is not supported, so the key could be evicted. On the source server, list such keys with BLESS SCAN 0 NO-EVICT, and run BLESS CLEAR <key> NO-EVICT for each"
)

// The bytes that begin such data. Only the key's name is read after them.
const (
	pathHashByte       = 23 // in Valkey's format; the others are in that of Redis, after templateVersion
	roaringByte        = 33
	setListpackTTLByte = 34
	setTTLByte         = 35
	opNoEvict          = 0xf1 // before the key's metadata and type
)

// unsupported returns the error for a record that begins with b in a file or payload of this version, or nil.
func unsupported(version int, b byte) error {
	switch {
	case version >= valkeyFrom && b == pathHashByte:
		return errPathHash
	case version >= valkeyFrom || version <= templateVersion:
		return nil
	case b == roaringByte:
		return errRoaring
	case b == setListpackTTLByte || b == setTTLByte:
		return errSetTTL
	case b == opNoEvict:
		return ErrBlessed
	}
	return nil
}

// refuseRecord ends reading at a record whose first byte, op, has been read and is not a readable type.
func (r *Reader) refuseRecord(op byte) {
	s := &r.s
	why := unsupported(r.version, op)
	if why == ErrBlessed { // go on to the type
		next := s.u8()
		if next == opKeyMeta {
			s.skipKeyMeta(true)
			s.u8()
		}
		if s.err != nil {
			return
		}
	}

	s.r--
	r.nameRefusedKey()
	switch {
	case why != nil:
		s.fail(why)
	case Type(op) == TypeModuleOld:
		s.corrupt("value type %d, of a module in the form of a 4.0 release candidate, which no release reads", op)
	default:
		s.fail(strangeType(op))
	}
}

// Refuse ends reading because the value needs a missing feature, unless there is an error already.
func (v *Value) Refuse(why Unsupported) { v.s.fail(why) }

// Screener is the Codec of a module's type that refuses some values of an encoding that it reads.
// Survey asks it, so that such a value is found before the old data is dropped.
type Screener interface {
	// Screen reads as many items of v as it needs to decide whether to call Refuse.
	Screen(v *Value)
}

// screen shows the value of EventKey to its Screener, if it has one.
func screen(r *Reader, types *store.Types) error {
	v := r.Value()
	if v.Kind() != KindModule {
		return nil
	}

	if codec, ok := v.codec(types).(Screener); ok {
		codec.Screen(v)
	}
	if v.Err() != nil {
		return fmt.Errorf("key %q: %w", clip(r.key.Name), v.Err())
	}
	return nil
}
