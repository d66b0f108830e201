package compress

import (
	"slices"
	"testing"

	"github.com/skeindb/skein/internal/testkit/testvalues"
)

func TestSharedVocabularyIsNoKind(t *testing.T) {
	for _, tt := range []struct{ size, rows int }{{MinLen, 60_000}, {1000, 60_000}, {10_000, 500}, {40_000, 60_000}, {MaxLen, 500}} {
		texts := make([][]byte, min(12<<20/tt.size, 50_000))
		for i := range texts {
			texts[i] = testvalues.Listing(tt.rows)(i, tt.size)
		}
		db := newDatabase(t, len(texts))
		db.fill(texts)
		if db.set.serial > 10 {
			t.Errorf("%+v: %d dictionaries in %d passes", tt, db.set.serial, db.next)
		}
	}
}

func TestDictionaryIsWorthWhatItSavesOverTheOthers(t *testing.T) {
	db := newDatabase(t, 1)
	db.add(testvalues.JSON(-1, maxText), 2)
	second := db.add(testvalues.JSON(-2, maxText), 2)
	second.unpaid.Store(true)
	db.write(testvalues.JSON, 4000)

	db.Tidy()
	db.Tidy()
	if !second.retired() || len(db.active) != 1 {
		t.Errorf("%d dictionaries are left, and the second is worth %d bytes", len(db.active), second.worth())
	}
}

func TestWalksStopLearningUntilNewValuesCome(t *testing.T) {
	db := newDatabase(t, 1e6)
	walk := func() {
		for i := range 1000 {
			if b := db.Revise(testvalues.Form(1)(i, 500), uint64(i), AllValues); b != nil {
				db.set.Free(b.Bytes)
			}
		}
	}

	db.Walked(1000, 10)
	walk()
	if db.set.Stats().Memory != 0 {
		t.Error("a walk learns after one that has freed a hundredth")
	}

	db.write(testvalues.Random, 1)
	walk()
	if len(db.active) == 0 {
		t.Error("a walk learns nothing after a write")
	}
}

func TestPressureDecidesTheEffort(t *testing.T) {
	db := newDatabase(t, 1)
	db.add(testvalues.Rights(-1, maxText), 1)
	db.write(testvalues.Rights, 1000)
	size := func(b *Buffer) int {
		db.set.Free(b.Bytes)
		return len(b.Bytes)
	}

	text := testvalues.Rights(0, 1300)
	quick, thorough := size(db.Compress(text, 0)), size(db.Revise(text, 0, LooseValues))
	if 4*thorough > 3*quick {
		t.Errorf("%d bytes with a quick search, and %d with a thorough one", quick, thorough)
	}
	for p, want := range map[Pressure][]int{Relaxed: {quick, quick}, OnReceived: {quick, thorough}, OnAll: {thorough, thorough}} {
		db.set.SetPressure(p)
		if got := []int{size(db.Compress(text, 0)), size(db.Receive(text, 0))}; !slices.Equal(got, want) {
			t.Errorf("pressure %d: written and received values take %d bytes, want %d", p, got, want)
		}
	}
}
