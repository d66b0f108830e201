package rdb

import (
	"encoding/binary"
	"fmt"
	"io"

	"github.com/skeindb/skein/internal/data/store"
)

// NewTypedReader is NewReader for a caller that reads a file without loading it. It needs the
// types to find the end of values whose format only their Codec knows.
func NewTypedReader(src io.Reader, types *store.Types) *Reader {
	r := NewReader(src)
	r.s.types = types
	return r
}

// Body reads the value of EventKey, of which nothing may have been read, and returns its bytes as
// they are in the file. A hash with a template gets the body of a plain one.
func (r *Reader) Body() ([]byte, error) {
	if r.value.templated != 0 {
		return r.value.plainBody()
	}
	s := &r.s
	s.held = s.r
	r.value.skip()
	at := s.held
	s.held = -1
	if s.err != nil {
		return nil, s.err
	}
	return s.buf[at:s.r], nil
}

// AppendPayload appends the DUMP payload for a value's type and body.
func AppendPayload(dst []byte, t Type, body []byte) []byte {
	start := len(dst)
	return appendDumpFooter(append(append(dst, t.Byte()), body...), start, uint16(t.MinVersion()))
}

// Rewrite writes the commands that create the value with this type and body under a key that does
// not exist.
func Rewrite(out io.Writer, types *store.Types, key []byte, t Type, body []byte) error {
	codec := codecOf(types, t)
	if codec == nil {
		return fmt.Errorf("rdb: key %q holds a value of a module, which no command can create", clip(key))
	}
	r := &Reader{}
	r.s.types = types
	r.s.resetBytes(body)
	r.value.open(&r.s, t)
	w := &CommandWriter{out: out}
	codec.Rewrite(w, key, &r.value)
	w.endBatch()
	w.flush()
	if err := r.value.Err(); err != nil {
		return err
	}
	return w.err
}

// HasElementTTLs reports whether values of this type are hashes or sets with elements that expire.
func (t Type) HasElementTTLs() bool {
	return t == TypeHashValkey || (t >= TypeHashTTLAbs && t <= TypeHashListpackEx) || t.isTimedSet()
}

// PlainString returns the value of a string's body, as Reader.Body has returned it, unless the
// string is compressed or stored as an integer.
func PlainString(body []byte) (value []byte, ok bool) {
	switch b := body[0]; {
	case b&special == 0:
		return body[1:], true
	case b&special == len14:
		return body[2:], true
	case b == len32:
		return body[1+4:], true
	}
	return nil, false
}

// ModuleType returns the name of the module type that a body has, or "" if it is not a module's.
func ModuleType(t Type, body []byte) string {
	if t != TypeModule || len(body) < 1+8 || body[0] != len64 {
		return ""
	}
	name := moduleType(binary.BigEndian.Uint64(body[1:]))
	return string(name[:])
}

// ModuleValue returns a reader of the items in the body of a module's value.
func ModuleValue(body []byte) *Value {
	r := &Reader{}
	r.s.resetBytes(body)
	r.value.open(&r.s, TypeModule)
	r.value.beginModule()
	return &r.value
}
