package conformance

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/data/store"
)

// Random changes take a hash through all its layouts. It keeps the content of a map, also in its copies, and
// leaves neither names nor counted savings behind.
func TestHashKeepsItsContentInEveryLayout(t *testing.T) {
	k, rnd, seen := newKeyspace(t), rand.New(rand.NewPCG(1, 2)), map[store.LayoutID]bool{}
	for round := range 80 {
		model, order := map[string]string{}, []string{}
		timed, long, fields := round%2 == 0, round%4 < 2, []int{3, 9, 20, 40, 120}[round%5]
		for range 60 {
			var names, pairs []string
			for range 1 + rnd.IntN(2)*rnd.IntN(12) {
				name, value := fmt.Sprint("column-", rnd.IntN(fields)), strconv.FormatInt(int64(rnd.Uint64())>>rnd.IntN(64), 10)
				if long && rnd.IntN(20) == 0 {
					value = strings.Repeat("v", []int{65, 102, 103, 2100}[rnd.IntN(4)])
				} else if rnd.IntN(2) == 0 {
					value = strings.Repeat("v", rnd.IntN(65))
				}
				names, pairs = append(names, name), append(pairs, name, value)
			}

			switch op := rnd.IntN(8); {
			case op < 4:
				k.run(append([]string{"HSET", "h"}, pairs...))
				for i, name := range names {
					if _, had := model[name]; !had {
						order = append(order, name)
					}
					model[name] = pairs[2*i+1]
				}
			case op < 6:
				k.run(append([]string{"HDEL", "h"}, names...))
				for _, name := range names {
					delete(model, name)
				}
				order = slices.DeleteFunc(order, func(name string) bool { return slices.Contains(names, name) })
			case op == 6 && timed:
				k.run.do("HEXPIRE", "h", "1000", "FIELDS", "1", names[0])
			default:
				k.relocate(nil)
			}
			if rnd.IntN(3) == 0 {
				k.repack()
			}
			if len(model) == 0 {
				continue
			}

			k.run.do("COPY", "h", "copy", "REPLACE")
			k.run.do("RESTORE", "restored", "0", k.run.do("DUMP", "h").Text(), "REPLACE")
			k.each(func(o *store.Obj) { seen[o.Layout()] = true })
			for _, key := range []string{"h", "copy", "restored"} {
				got := k.run.do("HGETALL", key).Elems
				if len(got) != 2*len(model) {
					t.Fatalf("round %d: %s has %d fields, want %d", round, key, len(got)/2, len(model))
				}
				for i := range order {
					name, value := got[2*i].Text(), got[2*i+1].Text()
					if want, ok := model[name]; !ok || value != want || (!timed && !long && name != order[i]) {
						t.Fatalf("round %d: field %d of %s is %s = %q; want %q, in the order %q", round, i, key, name, value, want, order)
					}
				}
			}
		}
		k.DB(0).Clear(false)
		if lists, _ := k.Names.Size(); lists != 0 || k.Names.Saved() != 0 {
			t.Fatalf("round %d leaves %d lists of names and a saving of %d bytes", round, lists, k.Names.Saved())
		}
	}
	if len(seen) != store.LayoutsPerType {
		t.Errorf("only the layouts %v have occurred", seen)
	}
}

func TestJobsShareTheirNamesInAnyOrder(t *testing.T) {
	k, names := newKeyspace(t), []string{"description", "created_at", "started_at", "status", "origin", "timeout"}
	for i := range names {
		hset := []string{"HSET", strconv.Itoa(i)}
		for _, name := range slices.Concat(names[i:], names[:i]) {
			hset = append(hset, name, strings.Repeat("v", 65))
		}
		k.run(hset)
	}
	if lists, _ := k.Names.Size(); lists != 1 {
		t.Errorf("there are %d lists of names, want 1", lists)
	}
}

// A load turns a table whose long value is gone into a listpack.
func TestHashStillSharesItsNamesAfterALoad(t *testing.T) {
	k, hset := newKeyspace(t), []string{"HSET", "h", "state", strings.Repeat("v", 65)}
	for i := range 10 {
		hset = append(hset, fmt.Sprint("a-long-column-name-", i), "v")
		k.DB(0).Clear(false)
		k.run(hset)
		k.run.do("HSET", "h", "state", "done")
		before, _ := k.Names.Size()

		k.run.do("RESTORE", "h", "0", k.run.do("DUMP", "h").Text(), "REPLACE")
		if after, _ := k.Names.Size(); after != before {
			t.Errorf("with %d fields: %d lists of names before the load, and %d after it", i+2, before, after)
		}
	}
}

// Once its other fields have expired, a load makes a table of this hash, so it must be one already.
func TestMapWithALongLastingValueIsNotRepacked(t *testing.T) {
	k := newKeyspace(t)
	layout := func() (id store.LayoutID) {
		k.each(func(o *store.Obj) { id = o.Layout() })
		return id
	}
	k.run.do("HSET", "h", "1", strings.Repeat("v", 100), "2", "v")
	k.run.do("HEXPIRE", "h", "1000", "FIELDS", "1", "2")
	table := layout()
	k.repack()
	if layout() != table {
		t.Error("it was repacked with the long value")
	}

	k.run.do("HSET", "h", "1", "v")
	k.repack()
	if layout() == table {
		t.Error("it was not repacked without the long value")
	}
}

// word returns a name of six letters that no other n has.
func word(n int) string {
	letters := make([]byte, 6)
	for i := range letters {
		letters[i], n = byte('a'+n%26), n/26
	}
	return string(letters)
}

// A hash that is built field by field keeps its own names, and so serves as the measure.
func TestNamesThatNeverRepeatCostNoMemory(t *testing.T) {
	for _, value := range []string{"text", "100", "4000"} {
		atOnce, byField := newKeyspace(t), newKeyspace(t)
		for i := range 5000 {
			hset := []string{"HSET", fmt.Sprint("{k}", i)}
			for j := range 8 {
				hset = append(hset, word(8*i+j), value)
				byField.run.do("HSET", hset[1], word(8*i+j), value)
			}
			atOnce.run(hset)
		}
		if shared, own := atOnce.Heap.Used(), byField.Heap.Used(); shared > own {
			t.Errorf("values %q take %d bytes with lists of names, and %d without", value, shared, own)
		}
	}
}

func TestOnlyMapsStopSharingTheirNames(t *testing.T) {
	k := newKeyspace(t)
	create := func(key string) {
		hset := []string{"HSET", key}
		for i := range 8 {
			hset = append(hset, word(i), "v")
		}
		k.run(hset)
	}

	create("map")
	for i := range 4 {
		k.run.do("HDEL", "map", word(i))
		k.run.do("HINCRBY", "map", word(100+i), "1")
	}
	if lists, _ := k.Names.Size(); lists != 0 {
		t.Error("a hash whose names keep changing still has a list")
	}

	for _, job := range []string{"a", "b"} {
		create(job)
		for i := range 10 {
			k.run.do("HSET", job, word(100+i), "v")
		}
		k.run.do("HDEL", job, word(0))
	}
	if lists, _ := k.Names.Size(); lists != 1 {
		t.Errorf("records that change alike leave %d lists, want 1", lists)
	}
}
