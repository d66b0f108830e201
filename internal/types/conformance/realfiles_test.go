package conformance

import (
	"bytes"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/data/rdb"
	"github.com/skeindb/skein/internal/data/store"
)

// The files in testdata were saved by the modules that they are named after. Skein loads them, and must write
// each value back with the same items, bit for bit. Only the LZF compression of strings may differ, and what
// Redis saves without meaning: addresses in a top-k list, and the free room of a time series' chunks.
func TestFilesOfRealModulesAreWrittenBack(t *testing.T) {
	paths, _ := filepath.Glob("testdata/*.rdb")
	if len(paths) == 0 {
		t.Fatal("there are no files")
	}
	for _, path := range paths {
		t.Run(filepath.Base(path), func(t *testing.T) {
			file, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			k, written := newKeyspace(t), map[string][]byte{}
			options := &rdb.LoadOptions{Limits: store.DefaultLimits(), AnyVersion: true}
			options.Limits.Valkey = strings.Contains(path, "valkey")
			if _, err := rdb.Load(rdb.NewReader(bytes.NewReader(file)), k.Store, options); err != nil {
				t.Fatal(err)
			}
			k.each(func(o *store.Obj) {
				written[string(o.Key())] = o.Impl().Encode(nil, o.Arena(), o.Bytes(), store.EncodeOptions{Key: o.Key()})
			})
			r, compared := rdb.NewReader(bytes.NewReader(file)), 0
			for r.AnyVersion = true; compared < len(written); {
				if event, err := r.Next(); err != nil {
					t.Fatal(err)
				} else if event != rdb.EventKey {
					continue
				}
				key := string(r.Key().Name)
				body, err := r.Body()
				if err != nil {
					t.Fatal(err)
				}
				if diff := diffItems(written[key], body); diff != "" {
					t.Errorf("%s: %s", key, diff)
				}
				compared++
			}
			t.Logf("%d values", compared)
		})
	}
}

// diffItems describes the first difference between two bodies of a module's value. ours is not compressed.
func diffItems(ours, theirs []byte) string {
	const idBytes, opUint, opDouble = 9, 2, 4
	if !bytes.Equal(ours[:idBytes], theirs[:idBytes]) {
		return fmt.Sprintf("the type and encoding are %x, want %x", ours[:idBytes], theirs[:idBytes])
	}
	var got, want []any // each a uint64, the bits of a double as an int64, or a string
	a, b := rdb.ModuleValue(ours), rdb.ModuleValue(theirs)
	for rest := ours[idBytes:]; len(rest) > 1; {
		switch rest[0] {
		case opUint:
			n := a.ItemUint()
			got, want, rest = append(got, n), append(want, b.ItemUint()), rest[len(rdb.AppendItemUint(nil, n)):]
		case opDouble:
			got, want, rest = append(got, int64(math.Float64bits(a.ItemDouble()))), append(want, int64(math.Float64bits(b.ItemDouble()))), rest[1+8:]
		default:
			s := a.ItemString()
			got, want, rest = append(got, string(s)), append(want, string(b.ItemString())), rest[len(rdb.AppendItemString(nil, s, false)):]
		}
	}
	if b.Err() != nil {
		return b.Err().Error()
	}
	b.ItemUint()
	if err := b.Err(); err == nil || !strings.Contains(err.Error(), "module item 0 ") {
		return "items are missing at the end"
	}
	switch rdb.ModuleType(rdb.TypeModule, ours) {
	case "TopK-TYPE":
		clearAddresses(want)
	case "TSDB-TYPE":
		trimChunks(want, got)
	}
	for i := range got {
		if got[i] != want[i] {
			return fmt.Sprintf("item %d is %.60x, want %.60x", i, got[i], want[i])
		}
	}
	return ""
}

// clearAddresses zeroes the pointers in the heap of a top-k list.
func clearAddresses(items []any) {
	const heapItem, placeBytes = 5, 24
	heap := []byte(items[heapItem].(string))
	for place := range slices.Chunk(heap, placeBytes) {
		clear(place[8:16])
	}
	items[heapItem] = string(heap)
}

// trimChunks cuts the chunks of a time series to the sizes that they have in ours, but never into their samples.
func trimChunks(items, ours []any) {
	const optionsItem, uncompressed = 3, uint64(1)
	sizeBefore, usedBefore, bitsPerUnit := 10, 8, uint64(1) // how far before a chunk's bytes its size and its use are
	if items[optionsItem] == uncompressed {
		sizeBefore, usedBefore, bitsPerUnit = 1, 2, 128
	}
	for i := max(sizeBefore, usedBefore); i < len(items); i++ {
		chunk, isString := items[i].(string)
		used, isNumber := items[i-usedBefore].(uint64)
		if !isString || !isNumber || items[i-sizeBefore] != uint64(len(chunk)) {
			continue
		}
		if n := len(ours[i].(string)); n < len(chunk) && 8*uint64(n) >= used*bitsPerUnit {
			items[i], items[i-sizeBefore] = chunk[:n], uint64(n)
		}
	}
}
