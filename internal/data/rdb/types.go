// Package rdb reads and writes the RDB format: snapshot files, the stream of a full
// synchronisation, and DUMP payloads. It knows the value types of Redis up to 8.12
// and of Valkey up to 9.1, except Roaring bitmaps. It opens no files or
// sockets: the caller passes an io.Reader or an io.Writer, usually of package disk or
// netio.
//
// To read, call Reader.Next, which returns one event after another. The event of a key
// comes with a Value, whose elements are read one by one, so that neither a file nor a
// big collection is ever held whole. No size in the input is trusted before the bytes
// have arrived.
//
// To write, use the Append functions, which build a key record or a DUMP payload in a
// caller's buffer, and a Writer, which writes header, records and trailer to an io.Writer
// and computes the checksum.
//
// Read types.go, encode.go, writer.go, source.go, reader.go, value.go, then codec.go (what a
// value type supplies), object.go and build.go, the bridge to package store, load.go and parallel.go. No
// value here is safe for use by two goroutines at once; Load starts some of its own.
//
// Source of all layouts: the published descriptions of the RDB format and files
// made by redis-server 7.0.
package rdb

import (
	"fmt"

	"github.com/skeindb/skein/internal/data/store"
)

// Versions of the format. MaxVersion is the highest of Redis that is read. DefaultVersion
// is written unless a value needs a higher one; with the types that TypeOf chooses,
// every server since Redis 7.0 reads it.
//
// Valkey has a format of its own from version 80 on: files begin with VALKEY080, and
// types and opcodes from 22 on have other meanings. It does not read versions 12 to 79,
// or types from 22 on in a file of Redis.
const (
	MaxVersion     = 17
	DefaultVersion = 10
	CommonVersion  = 11 // up to here Redis and Valkey have the same format
	ValkeyVersion  = 80 // Valkey 9; in a DUMP payload only the version tells the two formats apart
	// MaxValkeyVersion is that of Valkey 9.2. It is only read, and adds nothing but the path hash.
	MaxValkeyVersion = 81
	// ArrayVersion holds every value of Redis 8.8.
	ArrayVersion = 14
	// NoEvictVersion, that of Redis 8.12, adds keys that are never evicted and sets whose members expire.
	NoEvictVersion = store.NoEvictRDBVersion
)

// valkeyFrom is the lowest version of Valkey's own format.
const valkeyFrom = 80

// Type is the byte that tells how a value is laid out.
type Type uint8

const (
	TypeString          Type = 0
	TypeList            Type = 1 // legacy
	TypeSet             Type = 2
	TypeZSetText        Type = 3 // legacy, scores as text
	TypeHash            Type = 4
	TypeZSet            Type = 5
	TypeModuleOld       Type = 6 // refused, as everywhere
	TypeModule          Type = 7
	TypeHashZipmap      Type = 9  // legacy
	TypeListZiplist     Type = 10 // legacy
	TypeSetIntset       Type = 11
	TypeZSetZiplist     Type = 12 // legacy
	TypeHashZiplist     Type = 13 // legacy
	TypeListQuicklist   Type = 14 // legacy, nodes are ziplists
	TypeStream1         Type = 15 // legacy
	TypeHashListpack    Type = 16
	TypeZSetListpack    Type = 17
	TypeListQuicklist2  Type = 18
	TypeStream2         Type = 19
	TypeSetListpack     Type = 20 // needs version 11
	TypeStream3         Type = 21 // needs version 11
	TypeHashTTLAbs      Type = 22 // only Redis 7.4 release candidates
	TypeHashListpackTTL Type = 23 // only Redis 7.4 release candidates
	TypeHashTTL         Type = 24 // needs version 12
	TypeHashListpackEx  Type = 25 // needs version 12
	TypeStream4         Type = 26 // needs version 13; adds the IDs of idempotent producers
	TypeStream5         Type = 27 // needs version 14; adds pending entries that XNACK has released
	TypeArray           Type = 28 // needs version 14; only its Codec knows the format

	// Hashes with a template need version 15 (template.go). A Value presents them as TypeHash.
	typeTemplateListpack     Type = 29
	typeTemplateListpackByID Type = 30
	typeTemplateStrings      Type = 31
	typeTemplateStringsByID  Type = 32

	// Sets whose members expire need version 17. Both begin with the earliest time, as TypeHashTTL does.
	TypeSetListpackEx Type = 34 // a listpack of member and time; only read
	TypeSetTTL        Type = 35

	// TypeHashValkey is Valkey's hash with fields that expire. Its byte in files is 22,
	// which elsewhere means TypeHashTTLAbs: see source.typeOf and Type.Byte. No file uses
	// the number that it has here.
	TypeHashValkey Type = 8
)

// Byte returns the byte for the type in a file or payload.
func (t Type) Byte() byte {
	if t == TypeHashValkey {
		return byte(TypeHashTTLAbs)
	}
	return byte(t)
}

// unknownType stands for types that cannot be read.
const unknownType Type = 0xf0

// Kind is what a value is to its users, whatever its layout.
type Kind uint8

const (
	KindNone Kind = iota // not a type we read
	KindString
	KindList
	KindSet
	KindZSet
	KindHash
	KindStream
	KindModule
	KindOther // in a format that only its Codec knows
)

// form is how the elements of a value are packed.
type form uint8

const (
	formPlain    form = iota // a count, then RDB strings and numbers
	formBlob                 // one string holding a compact encoding
	formNodes                // a count, then nodes, each a compact encoding
	formStream               // body of section "streams"
	formModule               // self-describing items
	formCodec                // only the Codec knows it
	formTemplate             // see template.go
	formRejected             // known and refused
)

// typeInfo is one row of the table of value types.
type typeInfo struct {
	name string
	kind Kind
	form form
	pack packing // of the blob or of each node
}

// packing is the compact encoding of a blob.
type packing uint8

const (
	packNone packing = iota
	packListpack
	packIntset
	packZiplist
	packZipmap
)

var types = [...]typeInfo{
	TypeString:          {"string", KindString, formPlain, packNone},
	TypeList:            {"list", KindList, formPlain, packNone},
	TypeSet:             {"set", KindSet, formPlain, packNone},
	TypeZSetText:        {"zset", KindZSet, formPlain, packNone},
	TypeHash:            {"hash", KindHash, formPlain, packNone},
	TypeZSet:            {"zset2", KindZSet, formPlain, packNone},
	TypeModuleOld:       {"module-pre-ga", KindNone, formRejected, packNone},
	TypeModule:          {"module", KindModule, formModule, packNone},
	TypeHashZipmap:      {"hash-zipmap", KindHash, formBlob, packZipmap},
	TypeListZiplist:     {"list-ziplist", KindList, formBlob, packZiplist},
	TypeSetIntset:       {"set-intset", KindSet, formBlob, packIntset},
	TypeZSetZiplist:     {"zset-ziplist", KindZSet, formBlob, packZiplist},
	TypeHashZiplist:     {"hash-ziplist", KindHash, formBlob, packZiplist},
	TypeListQuicklist:   {"list-quicklist", KindList, formNodes, packZiplist},
	TypeStream1:         {"stream", KindStream, formStream, packNone},
	TypeHashListpack:    {"hash-listpack", KindHash, formBlob, packListpack},
	TypeZSetListpack:    {"zset-listpack", KindZSet, formBlob, packListpack},
	TypeListQuicklist2:  {"list-quicklist2", KindList, formNodes, packListpack},
	TypeStream2:         {"stream2", KindStream, formStream, packNone},
	TypeSetListpack:     {"set-listpack", KindSet, formBlob, packListpack},
	TypeStream3:         {"stream3", KindStream, formStream, packNone},
	TypeHashTTLAbs:      {"hash-ttl-pre-ga", KindHash, formPlain, packNone},
	TypeHashListpackTTL: {"hash-listpack-ttl-pre-ga", KindHash, formBlob, packListpack},
	TypeHashTTL:         {"hash-ttl", KindHash, formPlain, packNone},
	TypeHashListpackEx:  {"hash-listpack-ttl", KindHash, formBlob, packListpack},
	TypeStream4:         {"stream4", KindStream, formStream, packNone},
	TypeStream5:         {"stream5", KindStream, formStream, packNone},
	TypeSetListpackEx:   {"set-listpack-ttl", KindSet, formBlob, packListpack},
	TypeSetTTL:          {"set-ttl", KindSet, formPlain, packNone},
	TypeHashValkey:      {"hash-ttl-valkey", KindHash, formPlain, packNone},
}

// info returns the row of a type; an unknown type has kind KindNone.
func (t Type) info() typeInfo {
	if t.templated() {
		return typeInfo{"hash-template", KindHash, formTemplate, packNone}
	} else if int(t) < len(types) {
		return types[t]
	}
	return typeInfo{}
}

func (t Type) templated() bool { return t >= typeTemplateListpack && t <= typeTemplateStringsByID }

// beginsWithTime reports whether the body begins with the earliest time of its elements.
func (t Type) beginsWithTime() bool {
	return t == TypeHashTTL || t == TypeHashListpackEx || t.isTimedSet()
}

func (t Type) isTimedSet() bool { return t == TypeSetListpackEx || t == TypeSetTTL }

// Kind returns what a value of this type is, or KindNone if it cannot be read.
func (t Type) Kind() Kind { return t.info().kind }

func (t Type) String() string {
	if n := t.info().name; n != "" {
		return n
	}
	return fmt.Sprintf("type-%d", uint8(t))
}

func (k Kind) String() string {
	switch k {
	case KindString:
		return "string"
	case KindList:
		return "list"
	case KindSet:
		return "set"
	case KindZSet:
		return "zset"
	case KindHash:
		return "hash"
	case KindStream:
		return "stream"
	case KindModule:
		return "module"
	}
	return "none"
}

// Opcodes: bytes that may appear instead of a value type.
const (
	opNoEvict      = 0xf1      // 241 only from version 17 of Redis on; before the key's metadata and type
	opHashTemplate = 0xf2      // 242 only from version 15 of Redis on: see template.go
	opSlotImport   = 0xf3      // 243 str(job) len(ranges) and for each len(first) len(last); only Valkey
	opKeyMeta      = 0xf3      // 243 in Redis's format: see keymeta.go
	opSlotInfo     = 0xf4      // 244 len(slot) len(keys) len(expiring keys)
	opFunction2    = 0xf5      // 245 str(source)
	opFunctionOld  = 0xf6      // 246 refused
	opModuleAux    = 0xf7      // 247
	opIdle         = 0xf8      // 248 len(seconds)
	opFreq         = 0xf9      // 249 u8
	opAux          = 0xfa      // 250 str(name) str(value)
	opResizeDB     = 0xfb      // 251 len(keys) len(expiring keys)
	opExpireMs     = 0xfc      // 252 i64 LE
	opExpireSec    = 0xfd      // 253 i32 LE
	opSelectDB     = 0xfe      // 254 len(db)
	opEOF          = 0xff      // 255
	firstOpcode    = opKeyMeta // of those that every version may have
	maxFieldTTLMs  = 1<<48 - 1 // largest expiry of a hash field
	footerLen      = 10        // of a DUMP payload: version u16, CRC u64
	trailerVersion = 5         // first version whose file ends in a checksum
)

// Length encoding, first byte: 00xxxxxx 6 bits, 01xxxxxx 14 bits with the next
// byte, 0x80 u32 BE, 0x81 u64 BE, 11kkkkkk a string in special form k.
const (
	len14    = 0x40
	len32    = 0x80
	len64    = 0x81
	special  = 0xc0
	strInt8  = special
	strInt16 = special | 1
	strInt32 = special | 2
	strLZF   = special | 3
)
