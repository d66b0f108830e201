package types

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/compress"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/testkit/testvalues"
)

func TestCompressedStringsAllocateNothing(t *testing.T) {
	w := newHarness(t)
	st := w.c.DB.Store()
	st.SetCompression(true)
	st.SetLazyDelete(true)
	key, value := []byte("k"), testvalues.JSON(1, 1000)
	for _, argv := range [][][]byte{{[]byte("SET"), key, value}, {[]byte("GET"), key}, {[]byte("MGET"), key, key}, {[]byte("DIGEST"), key}} {
		if n := testing.AllocsPerRun(100, func() { w.run(argv...) }); n != 0 && !raceEnabled {
			t.Errorf("%s allocates %v times", argv[0], n)
		}
	}
	if got := st.Strings.Stats().Values; got != 1 {
		t.Errorf("%d values are compressed, want 1", got)
	}
}

// Whether a recompression is kept or rejected, each value has one reference to a dictionary.
func TestRecompressionLeavesOneReferenceForEachValue(t *testing.T) {
	w := newHarness(t)
	db, st := w.c.DB, w.c.DB.Store()
	st.SetCompression(true)

	// The first values repeat only themselves, so a dictionary learned from the others cannot shrink them.
	var keys [][]byte
	for i := range 2000 {
		key, value := fmt.Append(nil, "k", i), testvalues.JSON(i, 1000)
		if i < 5 {
			value = bytes.Repeat(testvalues.Random(i, 50), 20)
		}
		keys = append(keys, key)
		w.run([]byte("SET"), key, value)
	}

	rejected := 0
	for _, key := range keys {
		var o store.Obj
		at := command.KeyIn(db, 0, key)
		db.Find(at.Slot, at.Hash, key, &o)
		before := bytes.Clone(o.Bytes())
		work := o.Recompress(compress.AllValues)
		if work > 0 && o.Layout() == store.Compressed && bytes.Equal(o.Bytes(), before) {
			rejected++
		}
		w.run([]byte("DEL"), key)
	}
	if rejected == 0 {
		t.Fatal("no recompression was rejected")
	}

	st.SetCompression(false)
	if got := st.Strings.Stats(); got.Values != 0 || got.Saved != 0 || got.Dictionaries != 0 {
		t.Errorf("without keys, the counts are %+v", got)
	}
}
