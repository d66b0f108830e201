package rdb

// Unsupported is the error for data that is recognized, but needs a feature that Skein lacks. It says what to
// do at the server that wrote the data. It is an ErrType, and not an ErrCorrupt.
type Unsupported string

func (u Unsupported) Error() string { return string(u) }

func (Unsupported) Unwrap() error { return ErrType }

const (
	errPathHash Unsupported = "path hashes of Valkey 9.2 are not supported. On the source server, copy the data into plain hashes and delete the key"
	errRoaring  Unsupported = "Roaring bitmaps of Redis 8.12 are not supported. On the source server, set bitmap-default-roaring no, and rebuild the key as a string or delete it"
)

// The bytes that begin such data. Only the key's name is read after them.
const (
	pathHashByte = 23 // in Valkey's format; the other is in that of Redis, after templateVersion
	roaringByte  = 33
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
	}
	return nil
}

// refuseRecord ends reading at a record whose first byte, op, has been read and is not a readable type.
func (r *Reader) refuseRecord(op byte) {
	s := &r.s
	why := unsupported(r.version, op)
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
