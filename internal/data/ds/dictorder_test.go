package ds

import (
	"fmt"
	"maps"
	"testing"

	"github.com/skeindb/skein/internal/data/mem"
	"github.com/skeindb/skein/internal/testkit/testlimit"
)

// longestWay returns how many full buckets follow one another in the table at most: what
// a search for an entry may have to pass.
func (d *Dict) longestWay(h *mem.Heap) (most int) {
	tables := []table{d.main(h)}
	if d.table&dictMoving != 0 {
		m := d.move(h.Region())
		tables = append(tables, tableOf(h, m.old, m.n))
	}
	for _, t := range tables {
		run := 0
		for i := range 2 * t.n {
			if run++; t.bucket(i % t.n)[7] == 0 {
				run = 0
			}
			most = max(most, run)
		}
	}
	return most
}

// A table that is filled in the order in which another one is read does not have its
// entries piled up in a part of it, while it grows or in the end.
func TestDictFilledInTheOrderOfAnother(t *testing.T) {
	from, to := newDictModel(t, spread), newDictModel(t, spread)
	from.reseeds()
	to.reseeds()
	for range 60_000 {
		from.insert(false)
	}
	most := 0
	for cursor := uint64(0); ; {
		cursor = from.d.Scan(from.a.Heap, cursor, func(r mem.Ref, _ bool) {
			to.d.Insert(to.a, spread(r), r, false, to.of)
			if n := to.d.Len(); n&(n-1) == 0 || n%5000 == 0 {
				most = max(most, to.d.longestWay(to.a.Heap))
			}
		})
		if cursor == 0 {
			break
		}
	}
	// By chance some 200 follow one another in a table that is about to grow; a pile has
	// thousands.
	if most > 1000 || to.d.Len() != 60_000 {
		t.Errorf("%d entries, up to %d full buckets in a row", to.d.Len(), most)
	}
}

// drain deletes what a scan meets until left entries remain, calling between after each
// step of it.
func (m *dictModel) drain(left int, between func()) {
	at := map[mem.Ref]int{}
	for i, r := range m.refs {
		at[r] = i
	}
	for cursor := uint64(0); len(m.refs) > left; {
		var met []mem.Ref
		cursor = m.d.Scan(m.a.Heap, cursor, func(r mem.Ref, _ bool) { met = append(met, r) })
		for _, r := range met {
			i, is := at[r]
			if !is || len(m.refs) <= left {
				continue
			}
			m.remove(i)
			delete(at, r)
			if i < len(m.refs) {
				at[m.refs[i]] = i
			}
		}
		between()
	}
}

// Whoever deletes in the order of a scan leaves a table of a size that suits what is
// left, with short ways, and entries are drawn in it with few tries.
func TestDictDrainedInOrder(t *testing.T) {
	for _, size := range []int{500, 5_000, 120_000} {
		m := newDictModel(t, spread)
		m.reseeds()
		for range size {
			m.insert(false)
		}
		most, checks := 0, 0
		m.drain(100, func() {
			if checks++; checks%200 == 0 {
				most = max(most, m.d.longestWay(m.a.Heap))
				if err := m.d.Check(m.a.Heap); err != nil {
					t.Fatal(err)
				}
			}
		})
		m.check()
		if used := m.d.MemUsed(m.a.Heap); used > 100*bucketSize || most > 1000 {
			t.Errorf("%d entries drained: 100 take %d bytes; up to %d full buckets in a row", size, used, most)
		}
	}
}

// What stays is met by a scan during which another one deletes in the same order, so
// that the table gets other seeds: at once, in steps, and several times.
func TestDictScanWhileDrained(t *testing.T) {
	sizes := []int{400, 6_000, 100_000}
	if testlimit.Short() {
		sizes[2] = 25_000
	}
	for _, size := range sizes {
		reseeded := 0 // a table keeps its seed now and then: it judges by a sample
		for _, slow := range []int{1, 7, 40} {
			m := newDictModel(t, spread)
			m.reseeds()
			for range size {
				m.insert(true)
			}
			stay := maps.Clone(m.in)
			for range 3 * size {
				m.insert(false)
			}
			seeds := map[uint64]bool{}
			seen, cursor, over, n := map[mem.Ref]bool{}, uint64(0), false, 0
			step := func() {
				seeds[tagOf(m.d.table)] = true
				if n++; n%slow != 0 || over {
					return
				}
				cursor = m.d.Scan(m.a.Heap, cursor, func(r mem.Ref, _ bool) { seen[r] = true })
				over = cursor == 0
			}
			// Delete by a scan of its own what does not stay.
			for pass := uint64(0); ; {
				var met []mem.Ref
				pass = m.d.Scan(m.a.Heap, pass, func(r mem.Ref, flag bool) {
					if !flag {
						met = append(met, r)
					}
				})
				for _, r := range met {
					m.d.Remove(m.a, m.at(r), r, m.of)
					delete(m.in, r)
				}
				if step(); pass == 0 {
					break
				}
			}
			for r := range stay { // and most of the rest, which stays for the scan only as long as it lasts
				if over || m.d.Len() <= size/50 {
					break
				}
				if seen[r] {
					m.d.Remove(m.a, m.at(r), r, m.of)
					delete(m.in, r)
				}
				step()
			}
			for !over {
				step()
			}
			for r := range stay {
				if !seen[r] {
					t.Fatalf("%d entries, every %dth step: %#x was not met, %d seeds", size, slow, r, len(seeds))
				}
			}
			reseeded += len(seeds) - 1
		}
		if reseeded == 0 {
			t.Errorf("%d entries: all tables kept their seeds", size)
		}
	}
}

// pairs collects the fields of a Reading.
type pairs map[string]int

func (p pairs) Pair(field, value []byte, at int64) { p[string(field)+"="+string(value)]++ }

// A reading of a hash gives what was there when it began, each field once, also if the
// fields are just on their way to other places, or would have to go there.
func TestReadingWhileReseeded(t *testing.T) {
	for _, begin := range []string{"during the move", "before the move"} {
		a := dictArena(t)
		var hdr [TableHeader]byte
		tab := InitTable(a, hdr[:])
		const n = 60_000
		for i := range n {
			tab.Set(fmt.Appendf(nil, "f%d", i), []byte("old"))
		}
		drain := func(until func(d Dict) bool, step func()) {
			for cur := uint64(0); !until(tab.dict()); {
				var met [][]byte
				cur = tab.Scan(cur, func(f, _ []byte) { met = append(met, append([]byte(nil), f...)) })
				for _, f := range met {
					if d := tab.dict(); until(d) {
						break
					}
					tab.Delete(f)
				}
				step()
			}
		}
		moves := func(d Dict) bool {
			return d.table&dictMoving != 0 && mulOf(d.move(a.Region()).old) != mulOf(d.table) && d.move(a.Region()).boundary > d.move(a.Region()).n*3/4
		}
		if begin == "during the move" {
			drain(moves, func() {})
		}
		want := map[string]int{}
		tab.Each(func(f, v []byte) bool { want[string(f)+"="+string(v)]++; return true })
		got := pairs{}
		r := tab.Read(got.Pair)
		a.Reading = r
		tab = OpenTable(a, hdr[:])
		i, more := 0, true
		piece := func() {
			if i++; more && i%3 == 0 {
				enough := len(got) + 20
				more = r.Step(a, hdr[:], func() bool { return len(got) >= enough })
			}
			if i%10 != 0 {
				return
			}
			tab.Set(fmt.Appendf(nil, "new%d", i), nil)
			tab.Set(fmt.Appendf(nil, "f%d", i*7%n), []byte("changed"))
		}
		drain(func(d Dict) bool { return d.Len() < 4000 }, piece)
		for more {
			piece()
		}
		if !maps.Equal(got, pairs(want)) {
			t.Errorf("begun %s: %d fields given, %d were there", begin, len(got), len(want))
		}
		a.Reading = nil
		if err := OpenTable(a, hdr[:]).Check(); err != nil {
			t.Error(err)
		}
	}
}
