package compress

import (
	"bytes"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/klauspost/compress/s2"

	"github.com/skeindb/skein/internal/data/mem"
	"github.com/skeindb/skein/internal/testkit/testvalues"
)

// database is a Compressor with the values that it has compressed. Freed memory is poisoned.
type database struct {
	*Compressor
	t             *testing.T
	values, texts [][]byte
	next          int
}

// newDatabase returns a database that claims to have so many keys. At the end of the test, all values
// must be intact, and all memory must go with them.
func newDatabase(t *testing.T, keys int) *database {
	heap, err := mem.New(mem.Options{Poison: true, Reserve: 128 << 20})
	if err != nil {
		t.Fatal(err)
	}
	set := NewSet(heap)
	set.SetEnabled(true)
	db := &database{Compressor: set.NewCompressor(func() int { return keys }), t: t}
	t.Cleanup(func() {
		if told := set.Stats().Memory; told != heap.Used() {
			t.Errorf("Stats counts %d bytes, and the heap %d", told, heap.Used())
		}
		db.Reset()
		db.free(len(db.values))
		if st := set.Stats(); st != (Stats{}) || heap.Used() != 0 {
			t.Errorf("after the last value: %+v, and %d bytes of the heap", st, heap.Used())
		}
		heap.Close()
	})
	return db
}

// write adds n values, usually of 500 bytes, and returns the share of their size that they take.
func (db *database) write(kind testvalues.Kind, n int) float64 {
	stored, plain := 0, 0
	for range n {
		db.next++
		text := kind(db.next, 500)
		plain += len(text)
		b := db.Compress(text, uint64(db.next))
		if b == nil {
			stored += len(text)
			continue
		}
		stored += len(b.Bytes)
		db.values, db.texts = append(db.values, bytes.Clone(b.Bytes)), append(db.texts, text)
		b.Release()
	}
	return float64(stored) / float64(plain)
}

// free checks the oldest n values, and frees them.
func (db *database) free(n int) {
	for i, v := range db.values[:n] {
		if got := db.set.Expand(nil, v); !bytes.Equal(got, db.texts[i]) {
			db.t.Errorf("a value has become %q, want %q", got, db.texts[i])
			return
		}
		db.set.Free(v)
	}
	db.values, db.texts = db.values[n:], db.texts[n:]
}

// adopt writes values of a kind until they compress well, and reports whether they did.
func (db *database) adopt(kind testvalues.Kind) bool {
	for range 200 {
		db.hurry.Store(hurryBytes)
		if db.write(kind, 10) < 0.3 {
			return true
		}
	}
	return false
}

func TestDictionaryFollowsTheData(t *testing.T) {
	db := newDatabase(t, 1e6)
	for _, kind := range []testvalues.Kind{testvalues.Form(1), testvalues.Random, testvalues.Form(2)} {
		db.write(kind, 15_000)
	}
	if got := db.write(testvalues.Form(2), 100); got > 0.3 || db.TakeRevisit() != AllValues {
		t.Errorf("the last kind takes %.2f of its size, or its first values are not revisited", got)
	}
	db.free(len(db.values) - 1)
	db.Tidy()
	db.Tidy()
	if got := db.set.Stats().Dictionaries; got > 2 { // the last value may have just missed a new one
		t.Errorf("%d dictionaries are left for one value", got)
	}
}

func TestRetiredDictionaryGoesWithItsLastValue(t *testing.T) {
	db := newDatabase(t, 1e6)
	db.adopt(testvalues.Form(1))
	db.Reset()
	db.free(len(db.values) - 1)
	if st := db.set.Stats(); st.Dictionaries != 1 || st.Memory != dictionaryBytes {
		t.Errorf("with one value: %+v", st)
	}
	if !db.Stranded(db.values[0]) {
		t.Error("one small value may keep a whole dictionary")
	}
}

// moveStranded does the work of the walk after a dictionary has been retired.
func (db *database) moveStranded() {
	values, texts := db.values, db.texts
	db.values, db.texts = nil, nil
	for i, v := range values {
		if db.Stranded(v) {
			db.set.Free(v)
			b := db.Revise(texts[i], 0, StrandedValues)
			if b == nil {
				continue
			}
			v = b.Bytes
		}
		db.values, db.texts = append(db.values, v), append(db.texts, texts[i])
	}
}

func TestLeastUsefulDictionariesGoAtTheLimit(t *testing.T) {
	const limit = 12
	db := newDatabase(t, 1e6)
	db.set.maxPerDatabase = limit
	db.write(testvalues.Form(0), 10_000)
	for i := range limit + 2 {
		db.adopt(testvalues.Form(i))
	}
	if got := db.set.Stats().Dictionaries; got != limit {
		t.Errorf("%d dictionaries, want %d", got, limit)
	}

	db.TakeRevisit()
	db.set.MakeRoom()
	db.moveStranded()
	if db.write(testvalues.Form(0), 10) > 0.3 {
		t.Error("the most useful dictionary has gone")
	}
	if !db.adopt(testvalues.Form(1000)) {
		t.Error("a new kind gets no dictionary")
	}
}

func TestDictionaryThatSavesLessThanItTakesGoes(t *testing.T) {
	db := newDatabase(t, 1e6)
	db.adopt(testvalues.Form(1))
	db.write(testvalues.Form(2), 5000)
	db.TakeRevisit()

	db.Tidy()
	if db.Stranded(db.values[0]) {
		t.Error("a new dictionary gets no time to find values")
	}
	db.Tidy()
	if !db.Stranded(db.values[0]) || db.TakeRevisit() != StrandedValues {
		t.Error("a dictionary stays for a few values")
	}
	if db.write(testvalues.Form(2), 10) > 0.3 {
		t.Error("the useful dictionary has gone too")
	}
}

// Sessions are written again and again with small changes. A dictionary would serve one key each.
func TestVersionsOfOneValueAreNoKind(t *testing.T) {
	db := newDatabase(t, 1e6)
	for i := range 5000 {
		if b := db.Compress(testvalues.Form(i/5)(i, 2000), uint64(i/5)); b != nil {
			db.set.Free(b.Bytes)
		}
	}
	if db.set.serial > 10 { // a trial can be won by the last session of the candidate
		t.Errorf("%d dictionaries were made", db.set.serial)
	}
}

func TestSmallDatabaseGetsNoDictionary(t *testing.T) {
	db := newDatabase(t, 20)
	db.write(testvalues.JSON, 5000)
	if st := db.set.Stats(); st.Memory != 0 {
		t.Errorf("%+v", st)
	}
}

func TestRandomDataStopsTheAttempts(t *testing.T) {
	db := newDatabase(t, 1e6)
	db.write(testvalues.Random, 10_000)
	if st := db.set.Stats(); st.Values != 0 || st.Dictionaries != 0 {
		t.Errorf("%+v", st)
	}
	zeros := func(_, size int) []byte { return make([]byte, size) }
	for range 20 {
		db.write(testvalues.Random, maxFailures)
		db.write(zeros, 1)
	}
	if len(db.values) > 10 {
		t.Errorf("%d of 20 values were tried", len(db.values))
	}
}

func TestRandomDataStaysOutOfDictionaries(t *testing.T) {
	db := newDatabase(t, 1e6)
	for i := range 1000 {
		db.write(testvalues.Random, 9)
		db.write(testvalues.Form(i%20), 1)
	}
	for i := range 20 {
		if got := db.write(testvalues.Form(i), 1); got > 0.3 {
			t.Errorf("kind %d takes %.2f of its size", i, got)
		}
	}
}

// More kinds than fit into one dictionary are written one after another, and loaded in a mixed order.
func TestMixedKindsTakeNoMoreThanSortedOnes(t *testing.T) {
	const kinds, size = 8, 15_000
	var templates [kinds][]byte
	for i := range templates {
		templates[i] = testvalues.Random(1e6+i, size)
	}
	page := func(i, _ int) []byte { return slices.Concat(templates[i%kinds], testvalues.Random(i, size/10)) }
	db := newDatabase(t, 1e6)
	db.write(page, 2000)
	if got := db.write(page, 10*kinds); got > 0.15 {
		t.Errorf("they take %.2f of their size, and 0.10 with a dictionary each", got)
	}
}

// The pages are few among the values, but most of the bytes.
func TestRareLargeKindsGetDictionaries(t *testing.T) {
	const kinds, size = 4, 36_000
	next := 0
	page := func(i, _ int) []byte {
		next++
		return slices.Concat(testvalues.Random(1e6+next%kinds, size), testvalues.Random(i, size/10))
	}
	db := newDatabase(t, 1e6)
	for range 200 {
		db.write(testvalues.Form(1), 100)
		db.write(page, 1)
	}
	if got := db.write(page, kinds); got > 0.2 {
		t.Errorf("they take %.2f of their size, and 0.10 with a dictionary each", got)
	}
}

func TestShortRandomValuesDoNotHideLongOnes(t *testing.T) {
	db := newDatabase(t, 1e6)
	for range 20 {
		db.write(func(i, _ int) []byte { return testvalues.Random(i, MinLen) }, 2*maxFailures)
		db.hurry.Store(0)
		db.write(func(int, int) []byte { return make([]byte, 10_000) }, 1)
	}
	if len(db.values) != 20 {
		t.Errorf("%d of 20 values are compressed", len(db.values))
	}
}

func TestWhatStaysPlain(t *testing.T) {
	db := newDatabase(t, 1)
	for name, text := range map[string]string{
		"short":       strings.Repeat("x", MinLen-1),
		"long":        strings.Repeat("x", MaxLen+1),
		"number":      "-1" + strings.Repeat("0", 200) + ".5",
		"HyperLogLog": "HYLL" + strings.Repeat("\x00", 200),
		"small gain":  strings.Repeat("x", 150) + string(testvalues.Random(1, 850)),
	} {
		if db.Compress([]byte(text), 0) != nil {
			t.Errorf("%s: compressed", name)
		}
	}
}

// Goal: no index or text is freed while it is in use, when dictionaries are replaced and reset.
func TestConcurrentWriters(t *testing.T) {
	shared := newDatabase(t, 1000)
	var wg sync.WaitGroup
	for range 4 {
		wg.Go(func() {
			db := &database{Compressor: shared.Compressor, t: t}
			for i := range 20 {
				db.write(testvalues.Form(i), 300)
				db.Reset()
				db.free(len(db.values))
			}
		})
	}
	wg.Wait()
}

// roundTrip checks that the library reads what the encoder writes.
func roundTrip(t *testing.T, dict, text []byte) {
	dict = append(make([]byte, s2.MinDictSize), dict[:min(len(dict), maxText)]...)
	x := index{dict, make([]uint16, 1<<headBits)}
	x.fill()
	for _, how := range []search{{step: quickStep}, {step: 1, chain: x.newChain()}} {
		block, refers := x.encode(nil, text, how, new(recent))
		used := dict
		if !refers {
			used = make([]byte, s2.MinDictSize)
		}
		got, err := s2.MakeDict(used, nil).Decode(nil, block)
		if err != nil || !bytes.Equal(got, text) {
			t.Fatalf("%d bytes come back changed: %v", len(text), err)
		}
	}
}

// Goal: each form of a literal and a copy works at the lengths and distances where it begins and ends.
func TestEncodeAtTheLimits(t *testing.T) {
	noise := testvalues.Random(1, MaxLen)
	for _, span := range [][2]int{{0, 330}, {1730, 1760}, {2040, 2056}, {65220, 65245}, {65460, 65610}, {MaxLen - 1, MaxLen}} {
		for n := span[0]; n <= span[1]; n++ {
			run := bytes.Repeat([]byte{'x'}, n)
			roundTrip(t, nil, noise[:n])
			roundTrip(t, noise[:300], slices.Concat(run, noise[:300]))
			roundTrip(t, nil, slices.Concat(noise[:10], run, noise[:10], noise[50:70]))
		}
	}
}

func FuzzEncode(f *testing.F) {
	f.Add(testvalues.JSON(1, 2000), testvalues.JSON(2, 300), uint16(0))
	f.Add(testvalues.HTML(1, 500), testvalues.HTML(2, 1000), uint16(65000))
	f.Fuzz(func(t *testing.T, dict, text []byte, gap uint16) {
		half := len(text) / 2
		roundTrip(t, dict, slices.Concat(text[:half], make([]byte, gap), text[half:]))
	})
}
