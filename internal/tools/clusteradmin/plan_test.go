package clusteradmin

import (
	"fmt"
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/tools/health"
)

// Primaries are dealt out over the hosts, and a replica is elsewhere than its primary.
func TestSeats(t *testing.T) {
	all, err := seats([]string{"a:1", "a:2", "b:1", "b:2", "c:1", "c:2"}, 1)
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, s := range all {
		got = append(got, fmt.Sprint(s.addr, ">", all[s.primary].addr, s.slots))
	}
	want := "a:1>a:1[0 5460] b:1>b:1[5461 10921] c:1>c:1[10922 16383] b:2>a:1[0 0] c:2>b:1[0 0] a:2>c:1[0 0]"
	if strings.Join(got, " ") != want {
		t.Errorf("%v\nwant %s", got, want)
	}
	if _, err := seats([]string{"a:1", "a:2", "a:3"}, 1); err == nil {
		t.Error("three nodes make no shards of two")
	}
}

// Whatever primaries have, they get even shares, and no slot moves without need.
func TestLevel(t *testing.T) {
	for _, sizes := range [][]int{{16384, 0, 0}, {5461, 5461, 5462, 0}, {1, 2, 16381}, {16384}, {0, 0, 10000, 384, 6000}, {5462, 5461, 5461}} {
		owned, owner := map[*health.Node][]int{}, map[int]*health.Node{}
		var nodes []*health.Node
		next := 0
		for i, n := range sizes {
			node := &health.Node{Addr: fmt.Sprint("n:", i)}
			nodes = append(nodes, node)
			owned[node] = nil
			for range n {
				owned[node], owner[next] = append(owned[node], next), node
				next++
			}
		}
		want := shares(nodes)
		least := 0
		for n, slots := range owned {
			least += max(len(slots)-want[n], 0)
		}
		moved := 0
		for _, m := range level(owned, want) {
			for _, s := range m.slots {
				if owner[s] != m.from {
					t.Fatalf("%v: slot %d is not %s's", sizes, s, m.from.Addr)
				}
				owner[s] = m.to
				moved++
			}
		}
		have := map[*health.Node]int{}
		for _, n := range owner {
			have[n]++
		}
		for _, n := range nodes {
			if have[n] != want[n] {
				t.Errorf("%v: %s has %d slots, want %d", sizes, n.Addr, have[n], want[n])
			}
		}
		if moved != least {
			t.Errorf("%v: %d slots move, and %d would do", sizes, moved, least)
		}
	}
}

func TestParseSlots(t *testing.T) {
	owned := []int{1, 2, 3, 7, 8}
	for text, want := range map[string]string{"2": "[7 8]", "1-3": "[1 2 3]", "7-8": "[7 8]", "6": "", "0": "", "2-7": "", "x": "", "3-1": "", "8-99999": ""} {
		got, err := parseSlots(text, owned)
		if want == "" && err == nil || want != "" && fmt.Sprint(got) != want {
			t.Errorf("%q: %v, %v; want %q", text, got, err, want)
		}
	}
}
