package ds

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"
	"testing"

	"github.com/skeindb/skein/internal/testkit/testvalues"
)

// These tests take each encoding through every length, number and count of package testvalues.

// plainInt is ParseInt by the standard library.
func plainInt(text string) (int64, bool) {
	n, err := strconv.ParseInt(text, 10, 64)
	return n, err == nil && strconv.FormatInt(n, 10) == text
}

func TestListpackReadersAgreeOnEveryElement(t *testing.T) {
	a, elements := newArena(t), testvalues.Elements()
	for _, n := range testvalues.HugeLengths() {
		elements = append(elements, testvalues.Letters(n))
	}
	for _, e := range elements {
		var b SliceBuf
		LPInit(&b)
		LPAppendPair(&b, []byte("Left"), []byte("Placeholder"))
		LPAppend(&b, []byte("Right"))
		LPReplace(&b, LP(b.B).Seek(1), []byte(e))
		p := LP(b.B)
		if err := ValidateLP(p); err != nil {
			t.Fatalf("%.30q of %d bytes: %v", e, len(e), err)
		}

		off := p.After(p.First())
		end, elem := off+p.entryLen(off)+lpBacklenSize(p.entryLen(off)), p.Get(off)
		wantInt, isInt := plainInt(e)
		gotInt, gotIsInt := p.Int(off)
		from, to := p.ShortText(off)
		index := IndexLP(a, p, 0, 3)
		for claim, holds := range map[string]bool{
			"Get":           string(elem.Text(nil)) == e && elem.Len() == len(e) && elem.Equal([]byte(e)),
			"IsInt":         elem.IsInt == isInt && p.IsInt(off) == isInt,
			"Int":           gotIsInt == isInt && (!isInt || gotInt == wantInt),
			"ShortText":     to == 0 || (string(p[from:to]) == e && to+1 == end),
			"After":         p.After(off) == end && p.Get(end).Equal([]byte("Right")),
			"Prev":          p.Prev(end) == off && p.Seek(-2) == off,
			"Find":          p.Find(p.First(), []byte(e), 0) == off && p.Find(p.First(), []byte("Right"), 1) == end && p.Find(p.First(), []byte(e), 1) == -1,
			"LPIndex":       index.Find(elem) == off,
			"LPElemSize":    LPElemSize([]byte(e)) == end-off && LPSizeAtMost([]byte(e)) >= end-off,
			"HasBorderline": p.HasBorderline() == (len(e) == 16378 || len(e) == 2097146),
		} {
			if !holds {
				t.Errorf("%s is wrong for %.30q of %d bytes", claim, e, len(e))
			}
		}
		index.Free()
	}
}

func TestListpackCountsAroundItsHeader(t *testing.T) {
	for _, n := range slices.Concat(testvalues.Counts(), testvalues.HugeCounts()) {
		var b SliceBuf
		LPInit(&b)
		for i := range n {
			LPAppendInt(&b, int64(i))
		}
		for want := n; want > max(n-4, 0); want-- {
			p := LP(b.B)
			count, err := LPWalkUntrusted(p)
			if err != nil || count != want || p.Count() != want {
				t.Fatalf("%d elements are counted as %d and %d: %v", want, count, p.Count(), err)
			}
			if p.Get(p.Seek(want-1)).Int != int64(want-1) || p.Seek(-want) != p.First() || p.Seek(want) != -1 {
				t.Fatalf("Seek is wrong at the ends of %d elements", want)
			}
			LPDelete(&b, p.Last(), 1)
		}
	}
}

func TestIntsetWidensForEveryPairOfIntegers(t *testing.T) {
	for _, first := range testvalues.Integers() {
		for _, second := range testvalues.Integers() {
			var b SliceBuf
			IntsetInit(&b)
			IntsetAdd(&b, first)
			if Intset(b.B).Contains(second) != (first == second) {
				t.Fatalf("{%d}: Contains(%d) is wrong", first, second)
			}
			IntsetAdd(&b, second)
			s := Intset(b.B)
			if ValidateIntset(s) != nil || s.At(0) != min(first, second) || s.At(s.Len()-1) != max(first, second) || !s.Contains(first) {
				t.Fatalf("%d and then %d give %x", first, second, b.B)
			}
		}
	}
}

// A pair's header depends on both lengths, so short ones are crossed.
func TestTablesKeepEveryPairOfLengths(t *testing.T) {
	a, text := newArena(t), []byte(testvalues.Letters(1<<17))
	table := InitTTLTable(a, make([]byte, TTLTableHeader))
	for _, f := range testvalues.Lengths() {
		for _, v := range testvalues.Lengths() {
			if max(f, v) > testvalues.DenseLengths && min(f, v) != 0 && f != v {
				continue
			}
			field, value := text[:f], text[1:1+v]
			for _, at := range []int64{0, 1 << 47} {
				table.Set(field, value, at)
				got, gotAt, ok := table.Get(field)
				if !ok || !bytes.Equal(got, value) || gotAt != at {
					t.Fatalf("a field of %d bytes with %d bytes until %d came back with %d bytes until %d", f, v, at, len(got), gotAt)
				}
			}
		}
		if err := table.Check(); err != nil || table.Len() != 1 || !table.Delete(text[:f]) {
			t.Fatalf("a field of %d bytes is there %d times: %v", f, table.Len(), err)
		}
	}
	table.Free()
	mustBeFree(t, a)
}

func TestTablesAndSortedSetsKeepEveryCount(t *testing.T) {
	a := newArena(t)
	table, z := InitTTLTable(a, make([]byte, TTLTableHeader)), InitZSet(a, make([]byte, ZSetHeader))
	name := func(i int) []byte { return fmt.Append(nil, "member", i) }
	counts := testvalues.Counts()
	for n := 1; n <= counts[len(counts)-1]; n++ {
		table.Set(name(n), name(-n), int64(n))
		z.Set(name(n), float64(n))
		if !slices.Contains(counts, n) {
			continue
		}
		for i := 1; i <= n; i++ {
			value, at, _ := table.Get(name(i))
			rank, _ := z.Rank(name(i))
			if !bytes.Equal(value, name(-i)) || at != int64(i) || rank != i-1 {
				t.Fatalf("member %d of %d has the value %q, the time %d and the rank %d", i, n, value, at, rank)
			}
		}
	}
}

func TestSortedSetKeepsEveryMemberAndScore(t *testing.T) {
	z, scores := InitZSet(newArena(t), make([]byte, ZSetHeader)), testvalues.Floats()
	want := map[string]float64{}
	for i, e := range testvalues.Elements() {
		want[e] = scores[i%len(scores)]
		z.Set([]byte(e), want[e])
	}
	if err := z.Check(); err != nil || z.Len() != len(want) {
		t.Fatalf("%d members, want %d: %v", z.Len(), len(want), err)
	}
	for member, score := range z.Each {
		found, _ := z.Score(member)
		if wanted, ok := want[string(member)]; !ok || score != wanted || found != wanted {
			t.Errorf("%.30q of %d bytes has the scores %v and %v, want %v", member, len(member), score, found, wanted)
		}
	}
}

func TestStreamKeepsEveryElementAndID(t *testing.T) {
	var ids []StreamID
	for _, n := range testvalues.Integers() {
		ids = append(ids, StreamID{1, uint64(n)}, StreamID{uint64(n) | 2, 0}, StreamID{uint64(n) | 2, uint64(n)})
	}
	slices.SortFunc(ids, StreamID.Compare)
	ids = slices.Compact(ids)
	elements := testvalues.Elements()
	entry := func(i int) [][]byte { // every second one has the fields of its neighbour
		return [][]byte{[]byte(elements[i/2*2%len(elements)]), []byte(elements[i%len(elements)])}
	}
	if len(ids) < len(elements) {
		t.Fatalf("%d IDs are too few for %d elements", len(ids), len(elements))
	}

	for _, limits := range []StreamLimits{{0, 0}, {4096, 100}, {0, 2}, {1, 0}} {
		s := InitStream(newArena(t), make([]byte, StreamHeader))
		for i, id := range ids {
			s.Append(id, entry(i), limits)
		}
		if err := s.Check(); err != nil {
			t.Fatalf("%+v: %v", limits, err)
		}
		for _, back := range []bool{false, true} {
			it := s.Range(StreamID{}, MaxStreamID, back)
			for i := range ids {
				if back {
					i = len(ids) - 1 - i
				}
				if !it.Next() || it.ID() != ids[i] {
					t.Fatalf("%+v, backwards %v: the entry %v is missing", limits, back, ids[i])
				}
				pairs := it.Pairs()
				if field, value, _ := pairs.Next(); !field.Equal(entry(i)[0]) || !value.Equal(entry(i)[1]) {
					t.Fatalf("%+v, backwards %v: the entry %.30q has changed", limits, back, entry(i))
				}
			}
		}
	}
}

func TestStreamKeepsNamesOfEveryLength(t *testing.T) {
	s := InitStream(newArena(t), make([]byte, StreamHeader))
	s.Idempotence().SetInfo(DefaultIdmp)
	for _, n := range testvalues.Lengths() {
		name, id := []byte(testvalues.Letters(n)), StreamID{uint64(n), 1}
		s.Append(id, [][]byte{name, name}, StreamLimits{})
		g, _ := s.CreateGroup(name, id, int64(n))
		g.CreateConsumer(name, int64(n))
		s.Idempotence().Remember(name, name, id)
	}
	for _, n := range testvalues.Lengths() {
		name, id := []byte(testvalues.Letters(n)), StreamID{uint64(n), 1}
		g, ok := s.Group(name)
		if !ok || g.Last() != id || !bytes.Equal(g.ConsumerAt(0).Name(), name) {
			t.Errorf("a group or consumer with a name of %d bytes has changed", n)
		}
		if found, _ := s.Idempotence().Find(name, name); found != id {
			t.Errorf("an idempotent ID of %d bytes leads to %v, want %v", n, found, id)
		}
	}
}
