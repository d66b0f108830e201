package rdb

import (
	"slices"
	"strconv"
	"strings"

	"github.com/skeindb/skein/internal/data/store"
)

// Redis has some types, such as JSON, as modules. All their values have the type byte TypeModule:
//
//	| len(id) | items | len(0) |
//	id = | the type's name, nine characters of 6 bits | version of its encoding, 10 bits |
//
// Each item starts with one of these as a length, so a value can be skipped without knowing its type.
const (
	moduleEnd      = 0
	moduleSigned   = 1
	moduleUnsigned = 2
	moduleFloat    = 3
	moduleDouble   = 4
	moduleString   = 5
)

// moduleLetters are the characters of the names that modules choose, by their 6-bit code.
const moduleLetters = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_"

const moduleVersions = 1 << 10

func moduleType(id uint64) (name [9]byte) {
	for i := range name {
		name[i] = moduleLetters[id>>(58-6*i)&63]
	}
	return name
}

// moduleName returns the name of the module type with this id, and its version.
func moduleName(id uint64) string {
	name := moduleType(id)
	return string(name[:]) + " version " + strconv.FormatUint(id%moduleVersions, 10)
}

// codec returns the codec that reads v, or nil. Of a module's value it reads the id.
func (v *Value) codec(types *store.Types) Codec {
	if v.typ != TypeModule || types == nil {
		return codecOf(types, v.typ)
	}
	v.beginModule()
	name := moduleType(v.module)
	for t := range types.All {
		if t.Name == string(name[:]) && slices.Contains(t.ModuleEncodings, v.ModuleEncoding()) {
			c, _ := types.Type(t.ID).(Codec)
			return c
		}
	}
	return nil
}

func (v *Value) beginModule() {
	if !v.begun {
		v.begun, v.s.what, v.idAt = true, "module value", v.s.offset()
		v.module = v.s.length()
	}
}

// finish is called when a codec has read all that it knows of v.
func (v *Value) finish() {
	if !v.done && v.typ == TypeModule {
		v.item(moduleEnd)
	}
	v.done = true
}

func (v *Value) item(want uint64) {
	if got := v.s.length(); got != want && v.s.err == nil {
		v.s.corrupt("module item %d where %d was expected", got, want)
	}
}

// ModuleEncoding returns the version of the encoding of a module's value.
func (v *Value) ModuleEncoding() int { return int(v.module % moduleVersions) }

// ItemUint reads what AppendItemUint has written. After an error, it and the next methods return zero.
func (v *Value) ItemUint() uint64 {
	if got := v.s.length(); got != moduleUnsigned && got != moduleSigned && v.s.err == nil {
		v.s.corrupt("module item %d where an integer was expected", got)
	}
	return v.s.length()
}

// ItemDouble reads what AppendItemDouble has written.
func (v *Value) ItemDouble() float64 {
	v.item(moduleDouble)
	return v.s.anyDouble()
}

// ItemString reads what AppendItemString has written. The result is valid until the next read.
func (v *Value) ItemString() []byte {
	v.item(moduleString)
	return v.s.str()
}

// AppendModuleID begins the body of a module's value. name has nine characters.
func AppendModuleID(dst []byte, name string, encoding int) []byte {
	var id uint64
	for i := range 9 {
		id = id<<6 | uint64(strings.IndexByte(moduleLetters, name[i]))
	}
	return AppendLen(dst, id*moduleVersions+uint64(encoding))
}

// AppendItemUint appends an integer item of a module's value.
func AppendItemUint(dst []byte, n uint64) []byte { return AppendLen(append(dst, moduleUnsigned), n) }

// AppendItemDouble appends a floating-point item.
func AppendItemDouble(dst []byte, f float64) []byte {
	return AppendDouble(append(dst, moduleDouble), f)
}

// AppendItemString appends a string item.
func AppendItemString(dst, s []byte, compress bool) []byte {
	return AppendString(append(dst, moduleString), s, compress)
}

// AppendItemLen begins a string item. The caller appends its n bytes.
func AppendItemLen(dst []byte, n int) []byte { return AppendLen(append(dst, moduleString), uint64(n)) }

// AppendModuleEnd ends the body of a module's value.
func AppendModuleEnd(dst []byte) []byte { return append(dst, moduleEnd) }

// Restore writes a RESTORE command that creates a module's value. It is the Codec.Rewrite of types
// whose state no other commands can reproduce.
func (w *CommandWriter) Restore(key []byte, v *Value) {
	s := v.s
	p := AppendLen([]byte{byte(TypeModule)}, v.module)
	for !v.done && s.err == nil {
		item := s.length()
		switch p = AppendLen(p, item); item {
		case moduleEnd:
			v.done = true
		case moduleSigned, moduleUnsigned:
			p = AppendLen(p, s.length())
		case moduleDouble:
			p = append(p, s.take(8)...)
		case moduleString:
			p = AppendString(p, s.str(), true)
		default:
			s.corrupt("module item %d", item)
		}
	}
	if s.err == nil {
		w.Put([]byte("RESTORE"), key, []byte("0"), AppendDumpFooter(p, 0))
	}
}

// skipModule skips a module's items up to the end mark.
func (s *source) skipModule() { s.skipModuleFrom(s.length()) }

// skipModuleFrom is skipModule after the opcode c has been read.
func (s *source) skipModuleFrom(c uint64) {
	for ; s.err == nil; c = s.length() {
		switch c {
		case moduleEnd:
			return
		case moduleSigned, moduleUnsigned:
			s.length()
		case moduleFloat:
			s.take(4)
		case moduleDouble:
			s.take(8)
		case moduleString:
			s.skipString()
		default:
			s.corrupt("module item %d", c)
		}
	}
}
