package compress

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/skeindb/skein/internal/testkit/testvalues"
)

// fill stores texts and revisits them as a server does. It returns their memory, with that of the dictionaries.
func (db *database) fill(texts [][]byte) (size int) {
	values := make([][]byte, len(texts))
	for again := true; again; again = db.TakeRevisit() == AllValues {
		before, walk := db.set.Stats(), db.next > 0
		for _, i := range db.order(len(texts)) {
			old := values[i]
			var b *Buffer
			if walk {
				b = db.Revise(texts[i], uint64(i), AllValues)
			} else {
				b = db.Compress(texts[i], uint64(i))
			}
			switch {
			case b == nil:
			case old != nil && len(old) <= len(b.Bytes):
				db.set.Free(b.Bytes)
			case old != nil:
				db.set.Free(old)
				fallthrough
			default:
				values[i] = slices.Clone(b.Bytes)
			}
			b.Release()
		}
		if now := db.set.Stats(); walk {
			db.Walked(int64(len(texts)*len(texts[0]))-before.Saved, (now.Saved-now.Memory)-(before.Saved-before.Memory))
		}
	}

	for i, v := range values {
		size += len(texts[i])
		if v != nil {
			db.values, db.texts = append(db.values, v), append(db.texts, texts[i])
		}
	}
	st := db.set.Stats()
	return size - int(st.Saved) + int(st.Memory)
}

// order returns 0 to n-1: in order at first, and later mixed, as a walk finds them.
func (db *database) order(n int) []int {
	order := rand.Perm(n)
	if db.next == 0 {
		slices.Sort(order)
	}
	db.next++
	return order
}

// Kinds are written one after another, and arrive mixed. With the dictionaries, they must fit at once. Without,
// as in a restore, they must fit after the walks.
func TestDataTakesTheSameMemoryAgain(t *testing.T) {
	for _, tt := range []struct {
		name                      string
		kinds, each               int
		common, own, json, random int // bytes of each value
	}{
		{"mails", 30, 40, 0, 23_000, 0, 300},
		{"many mails", 150, 20, 0, 12_000, 0, 300},
		{"pages with one frame", 40, 60, 8000, 2000, 0, 100},
		{"documents", 100, 100, 0, 2000, 500, 0},
		{"half random", 60, 300, 200, 300, 0, 500},
		{"short", 100, 1000, 30, 100, 0, 10},
		{"very many kinds", 1000, 20, 0, 1000, 0, 30},
		{"no templates", 1, 15_000, 0, 0, 1000, 0},
	} {
		t.Run(tt.name, func(t *testing.T) {
			var texts [][]byte
			for kind := range tt.kinds {
				template := slices.Concat(testvalues.Random(-1, tt.common), testvalues.Random(-2-kind, tt.own))
				for range tt.each {
					texts = append(texts, slices.Concat(testvalues.JSON(len(texts), tt.json), template, testvalues.Random(len(texts), tt.random)))
				}
			}
			source := newDatabase(t, len(texts))
			before := source.fill(texts)
			rand.Shuffle(len(texts), func(i, j int) { texts[i], texts[j] = texts[j], texts[i] })

			target := newDatabase(t, len(texts))
			for field := range source.Export(0) {
				Import(field, func(int) *Compressor { return target.Compressor })
			}
			plain := len(texts) * len(texts[0])
			share := target.write(func(i, _ int) []byte { return texts[i-1] }, len(texts))
			carried := int(share*float64(plain)) + int(target.set.Stats().Memory)
			learned := newDatabase(t, len(texts)).fill(texts)

			t.Logf("kB: %d plain, %d with %d dictionaries, %d with the same ones, %d with new ones", plain>>10, before>>10, len(source.active), carried>>10, learned>>10)
			if carried > before*11/10+256<<10 || learned > before*11/10+5<<20 {
				t.Error("the data has grown")
			}
		})
	}
}

// A page changes a little with each release. Its versions arrive mixed, and without dictionaries.
func TestOverlappingKindsAreLearnedInAMixedOrder(t *testing.T) {
	var texts [][]byte
	page := testvalues.Random(-1, 10_000)
	for version := range 100 {
		copy(page[rand.IntN(20)*500:], testvalues.Random(-2-version, 500))
		for range 40 {
			texts = append(texts, slices.Concat(page, testvalues.Random(len(texts), 50)))
		}
	}
	rand.Shuffle(len(texts), func(i, j int) { texts[i], texts[j] = texts[j], texts[i] })

	db := newDatabase(t, len(texts))
	size := db.fill(texts)
	t.Logf("%d kB with %d dictionaries", size>>10, len(db.active))
	if size > 6<<20 {
		t.Error("want at most 6 MB of 40")
	}
}

func TestSwitchingOffAndOnExpandsNothing(t *testing.T) {
	db := newDatabase(t, 1e6)
	db.write(testvalues.Form(1), 1000)
	before := db.set.Stats().Saved

	db.Reset()
	db.Resume()
	db.moveStranded()
	if got := db.set.Stats().Saved; got < before {
		t.Errorf("%d bytes are saved, and %d were", got, before)
	}
}

func TestOnlyDictionariesWithValuesAreExported(t *testing.T) {
	db := newDatabase(t, 1e6)
	db.adopt(testvalues.Form(1))
	db.free(len(db.values))
	for range db.Export(0) {
		t.Error("pieces of deleted values are exported without need")
	}
}

func FuzzImport(f *testing.F) {
	f.Add(append([]byte{0}, testvalues.JSON(1, 500)...))
	f.Add(make([]byte, maxText+1))
	f.Add(make([]byte, 70_000))
	f.Add([]byte{0x80})
	f.Fuzz(func(t *testing.T, field []byte) {
		db := newDatabase(t, 1)
		for range 2 {
			Import(field, func(int) *Compressor { return db.Compressor })
		}
		db.write(testvalues.JSON, 2)
		if len(db.active) > 1 {
			t.Error("the same dictionary was added twice")
		}
	})
}
