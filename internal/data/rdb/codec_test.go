package rdb

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/store"
)

// reading is a type with an RDB format that this package does not know: a count, a name, a number
// and a time. It is held as text.
type reading struct{}

const (
	readingLayout = store.LayoutID(20 * store.LayoutsPerType)
	readingFormat = Type(40)
)

func (reading) Info() store.TypeInfo {
	return store.TypeInfo{ID: readingLayout.Type(), Name: "reading", RDBTypes: []uint8{uint8(readingFormat)}, Layouts: []store.Layout{readingText{}}}
}

func (reading) text(v *Value) []byte {
	return fmt.Appendf(nil, "%d %s %v %d", v.ReadLen(), string(v.ReadString()), v.ReadDouble(), v.ReadMs())
}

func (r reading) Decode(b *Builder, v *Value) error {
	b.Set(readingLayout, r.text(v))
	return nil
}
func (r reading) Check(v *Value) { r.text(v) }
func (r reading) Rewrite(w *CommandWriter, key []byte, v *Value) {
	w.Put([]byte("READING"), key, r.text(v))
}

type readingText struct{ store.Layout }

func (readingText) Info() store.LayoutInfo       { return store.LayoutInfo{ID: readingLayout} }
func (readingText) Len(_ ds.Arena, v []byte) int { return len(v) }

// Every reader of files handles a format that only a Codec knows, and refuses it without the codec.
func TestFormatOfACodec(t *testing.T) {
	file := AppendSelectDB(AppendHeader(nil, DefaultVersion), 0)
	for i := range 3 {
		file = AppendKey(file, &Key{Name: []byte{'a' + byte(i)}, IdleSec: NoIdle, Freq: NoFreq}, readingFormat, false)
		file = AppendMs(AppendDouble(AppendString(AppendLen(file, uint64(i)), []byte("kitchen"), false), 21.5), 99)
	}
	file = ended(file)
	open := func() *Reader { return NewReader(bytes.NewReader(file)) }
	st := store.New(newStore(t).Heap, store.NewTypes(reading{}), 1)
	defer st.Close()

	if _, err := Survey(open(), st, &LoadOptions{}); err != nil {
		t.Errorf("Survey: %v", err)
	}
	if s, err := Load(open(), st, &LoadOptions{}); err != nil || s.Keys != 3 {
		t.Fatalf("Load: %d keys, %v", s.Keys, err)
	}
	st.DB(0).EachKey(func(o *store.Obj) bool {
		if want := fmt.Sprintf("%d kitchen 21.5 99", o.Key()[0]-'a'); string(o.Bytes()) != want {
			t.Errorf("key %s holds %q, want %q", o.Key(), o.Bytes(), want)
		}
		return true
	})
	if rep, err := CheckReader(open(), st.Types, "file", 0, io.Discard); err != nil || rep.ByType["reading"] != 3 {
		t.Errorf("CheckReader: %v, %v", rep.ByType, err)
	}
	var commands strings.Builder
	if err := AsCommands(&commands, open(), st.Types); err != nil || strings.Count(commands.String(), "kitchen 21.5 99") != 3 {
		t.Errorf("AsCommands: %q, %v", commands.String(), err)
	}
	if _, err := Load(open(), newStore(t), &LoadOptions{}); !errors.Is(err, ErrType) {
		t.Errorf("Load without the codec: %v, want %v", err, ErrType)
	}
}
