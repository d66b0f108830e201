package rdb

import "github.com/skeindb/skein/internal/data/store"

// Codec is the part of a value type that reads its values from the RDB format; its layouts write
// them (store.Layout). Each method gets a value with one of the type's RDBTypes and reads it to its
// end. Damage is reported with Value.Corrupt.
//
// For the formats in types.go, Value returns whole elements, however they are packed. A type with
// a format of its own reads the fields of that format (Value.ReadLen and so on).
type Codec interface {
	store.Type
	// Decode builds the value in b. It returns ErrEmpty for a collection without elements.
	Decode(b *Builder, v *Value) error
	// Check verifies the value without building it.
	Check(v *Value)
	// Rewrite writes the commands that create the value, for an append-only file without an RDB
	// preamble. It writes none for a collection without elements.
	Rewrite(w *CommandWriter, key []byte, v *Value)
}

// codecOf returns the codec for a format, or nil.
func codecOf(types *store.Types, t Type) Codec {
	if types == nil {
		return nil
	}
	c, _ := types.Decoding(uint8(t)).(Codec)
	return c
}

// Formats returns the formats in types.go that hold values of a kind, for store.TypeInfo.
func Formats(k Kind) (all []uint8) {
	for t := range types {
		if types[t].kind == k {
			all = append(all, uint8(t))
		}
	}
	return all
}

// info is Type.info, and also knows the formats that only a codec can read.
func (s *source) info(t Type) typeInfo {
	info := t.info()
	if info.name == "" && codecOf(s.types, t) != nil {
		return typeInfo{name: "value", kind: KindOther, form: formCodec}
	}
	return info
}

// Corrupt ends reading with an error that wraps ErrCorrupt, unless there is an error already.
func (v *Value) Corrupt(format string, args ...any) { v.s.corrupt(format, args...) }

// CheckElements reads all elements of a collection, which verifies their encoding.
func (v *Value) CheckElements() {
	for e := (Elem{}); v.Next(&e); {
	}
}

// ReadLen reads what AppendLen has written. After an error, it and the next methods return zero.
func (v *Value) ReadLen() uint64 { return v.s.length() }

// ReadString reads what AppendString has written. The result is valid until the next read.
func (v *Value) ReadString() []byte { return v.s.str() }

// ReadDouble reads what AppendDouble has written.
func (v *Value) ReadDouble() float64 { return v.s.double() }

// ReadMs reads what AppendMs has written.
func (v *Value) ReadMs() int64 { return int64(v.s.u64()) }
