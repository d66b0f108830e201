package configmerge

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"
)

func change(count uint64, node, text string) Entry {
	return Entry{Version: Version{count, node}, Text: text}
}

// Which of two changes stays, whichever table is merged into the other.
func TestMergeRule(t *testing.T) {
	gone := Entry{Version: Version{3, "a"}, Gone: true}
	for name, tt := range map[string]struct{ one, other, want Entry }{
		"the higher count wins":                              {change(2, "z", "old"), change(3, "a", "new"), change(3, "a", "new")},
		"of equal counts the higher node wins":               {change(3, "a", "one"), change(3, "b", "other"), change(3, "b", "other")},
		"a deletion stays deleted":                           {change(2, "z", "old"), gone, gone},
		"what is made anew after a deletion is there":        {gone, change(4, "a", "new"), change(4, "a", "new")},
		"a version given twice, by a node put back, is none": {change(3, "a", "one"), change(3, "a", "other"), change(3, "a", "other")},
	} {
		for _, order := range [][2]Entry{{tt.one, tt.other}, {tt.other, tt.one}} {
			table := &Table{Entries: map[string]Entry{"user u": order[0]}}
			table.Merge(&Table{Entries: map[string]Entry{"user u": order[1]}})
			if got := table.Entries["user u"]; got != tt.want {
				t.Errorf("%s: %v merged with %v is %v, want %v", name, order[0], order[1], got, tt.want)
			}
		}
	}
	table := &Table{}
	table.put("user a", change(7, "x", ""))
	table.put("user b", gone)
	for ms, want := range map[int64]uint64{0: 8, 5: 8, 100: 100} {
		if got := table.next("user a", "n", time.UnixMilli(ms)); got != (Version{want, "n"}) {
			t.Errorf("at %d the next version is %v, want %d of n", ms, got, want)
		}
	}
}

// Nodes that change things at random and merge in any order end with one table.
func TestMergeConverges(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 2))
	for range 200 {
		nodes := make([]*Table, 4)
		for i := range nodes {
			nodes[i] = &Table{Cluster: 5}
		}
		for range 60 {
			i := rnd.IntN(len(nodes))
			if rnd.IntN(3) == 0 {
				nodes[i].Merge(nodes[rnd.IntN(len(nodes))])
				continue
			}
			name := fmt.Sprint("user ", rnd.IntN(3))
			e := Entry{Version: nodes[i].next(name, fmt.Sprint("node", i), time.UnixMilli(rnd.Int64N(30))), Gone: rnd.IntN(4) == 0}
			if !e.Gone {
				e.Text = fmt.Sprint(rnd.IntN(1000))
			}
			nodes[i].put(name, e)
		}
		for range 2 { // there and back
			for i := range nodes {
				nodes[(i+1)%len(nodes)].Merge(nodes[i])
			}
		}
		for _, n := range nodes {
			if n.String() != nodes[0].String() {
				t.Fatalf("two nodes end with\n%sand\n%s", n, nodes[0])
			}
		}
	}
}

// Only so many deletions are remembered, the latest ones; what is there is never forgotten.
func TestDeletionsAreBounded(t *testing.T) {
	table := &Table{Entries: map[string]Entry{"user stays": change(1, "a", "on")}}
	for i := range maxGone + 10 {
		table.put(fmt.Sprint("user ", i), Entry{Version: Version{uint64(i + 2), "a"}, Gone: true})
	}
	table.forget()
	_, first := table.Entries["user 9"]
	_, later := table.Entries["user 10"]
	if len(table.Entries) != maxGone+1 || first || !later || table.Entries["user stays"].Text != "on" {
		t.Errorf("%d entries, the 10th deletion %v, the 11th %v", len(table.Entries), first, later)
	}
}

func FuzzParse(f *testing.F) {
	table := &Table{Cluster: 12, Entries: map[string]Entry{"user a": change(1, "n", "on >\"x\"\n\x00"), "function f": {Version: Version{2, "n"}, Gone: true}}}
	f.Add(table.String())
	f.Add("cluster 0\n")
	f.Add("cluster 1\n1 n \"user a\" \"on\"\n2 n \"user a\"\n")
	f.Add("cluster 1\n1 n user\n\n")
	f.Fuzz(func(t *testing.T, text string) {
		table, err := Parse(text)
		if err != nil {
			return
		}
		again, err := Parse(table.String())
		if err != nil || again.String() != table.String() {
			t.Errorf("%q is read as\n%s, and that as\n%s, %v", text, table, again, err)
		}
	})
}

func TestParseRefuses(t *testing.T) {
	for _, text := range []string{"cluster", "cluster x\n", "users 1\n", "cluster 1\n\n", "cluster 1\nx n a b\n", "cluster 1\n9000000000000000000 n a b\n", "cluster 1\n1 n\n", "cluster 1\n1 n a b c\n",
		"cluster 1\n1 n a b\n1 n a c\n", "cluster 1\n1 \"\" a b\n", "cluster 1\n1 n \"a b\n"} {
		if table, err := Parse(text); err == nil {
			t.Errorf("%q is read as %q", text, strings.TrimSpace(table.String()))
		}
	}
}
