package definitions

import (
	"fmt"
	"math/rand/v2"
	"testing"
)

func TestMergeRule(t *testing.T) {
	gone := Entry{3, "a", true, ""}
	for name, tt := range map[string]struct{ loser, winner Entry }{
		"the higher count":              {Entry{2, "z", false, "old"}, Entry{3, "a", false, "new"}},
		"the higher node":               {Entry{3, "a", false, "z"}, Entry{3, "b", false, "a"}},
		"a deletion of that version":    {Entry{3, "a", false, "old"}, gone},
		"a change after a deletion":     {gone, Entry{4, "a", false, "new"}},
		"a version that was used twice": {Entry{3, "a", false, "one"}, Entry{3, "a", false, "other"}},
	} {
		loser, winner := Table{"user": {"u": tt.loser}}, Table{"user": {"u": tt.winner}}
		if a, b := loser.Merge(winner), winner.Merge(loser); a["user"]["u"] != tt.winner || b["user"]["u"] != tt.winner || loser["user"]["u"] != tt.loser {
			t.Errorf("%s: merging %v and %v gives %v or %v", name, loser, winner, a, b)
		}
	}
}

func TestMergeIsCommutativeAssociativeAndIdempotent(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 2))
	word := func() string { return fmt.Sprint(rnd.IntN(2)) }
	random := func() Table {
		table := Table{}
		for range rnd.IntN(6) {
			table.Put(word(), word(), Entry{rnd.Uint64N(3), word(), rnd.IntN(3) == 0, word()})
		}
		return table
	}
	for range 1000 {
		a, b, c := random(), random(), random()
		if one, other := a.Merge(b).Merge(c), c.Merge(a).Merge(b.Merge(a)); one.String() != other.String() || len(one.Lacks(b)) > 0 {
			t.Fatalf("two orders give\n%sand\n%s", one, other)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add(Table{"user": {"a": {1, "n", false, "on >\"x\"\n\x00"}}, "function": {"f": {2, "n", true, ""}, "g": {}}}.String())
	f.Add(Message{from: "n", only: map[string]*bucketSet{"user": {1}}, buckets: map[string]*bucketSums{"user": {2}},
		Entries: Table{"user": {"a": {3, "n~1,ab@1^2+", false, "on"}}}}.encodeRows())
	f.Fuzz(func(t *testing.T, text string) {
		new(Message).decodeRows(text)
		table, _ := Parse(text)
		for _, e := range table.all() {
			e.mentionSince(versions{})
		}
		if again, err := Parse(table.String()); err != nil || again.String() != table.String() {
			t.Errorf("%q is read as\n%s, and that as\n%s, %v", text, table, again, err)
		}
	})
}

func TestParseRefuses(t *testing.T) {
	for _, text := range []string{"\n", "x n 'k a' b\n", "9900000000000000000 n 'k a' b\n", "1 n\n", "1 n a b\n", "1 n 'k a' b c\n", "1 n 'k a' b\n1 n 'k a' c\n", "1 n \"a b\n", "1 n 'k a'"} {
		if table, err := Parse(text); err == nil {
			t.Errorf("%q is read as %q", text, table)
		}
	}
}

func TestStoreAgreesWithMergeInAnyOrder(t *testing.T) {
	table := Table{}
	for i := range maxGone + 100 {
		table.Put("user", fmt.Sprint(i), Entry{Count: uint64(i/3 + 1), Gone: i%500 != 0})
	}
	one, other := store{}, store{retires: true} // retired tombstones do not count, as in older releases
	other.put(key{"user", "5000"}, Entry{Gone: true})
	for _, s := range []*store{&one, &other} {
		for at, e := range table.all() {
			s.put(at, e)
		}
	}
	sum, _ := one.sum("user")
	otherSum, _ := other.sum("user")
	table["user"].forget()
	if sum != otherSum || one.table().String() != table.String() {
		t.Error("the same entries give different stores")
	}
}
