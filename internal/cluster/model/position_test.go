package model

import (
	"bytes"
	"strings"
	"testing"
)

func TestPositionAhead(t *testing.T) {
	at := func(id string, generation, offset uint64) Position {
		return Position{ID: id, Generation: generation, Offset: offset, Changed: offset, HasKeys: true}
	}
	after := func(p Position, prev string, fork uint64) Position { p.PrevID, p.Fork = prev, fork; return p }
	changed := func(p Position, offset uint64) Position { p.Changed = offset; return p }
	empty := func(p Position) Position { p.HasKeys = false; return p }
	for _, tt := range []struct {
		name         string
		replica, own Position
		want         bool
	}{
		{"same history, further", at("a", 1, 11), at("a", 1, 10), true},
		{"same history, as far", at("a", 1, 10), at("a", 1, 10), false},
		{"same history, only PINGs since", changed(at("a", 1, 99), 10), at("a", 1, 10), false},
		{"same history, everything deleted since", empty(at("a", 1, 11)), at("a", 1, 10), true},
		{"an empty data set is not lost data", at("a", 1, 9), empty(at("a", 1, 10)), false},
		{"files written during an earlier recovery", at("a", 1, 11), at("b", 1, 10), true},
		{"the next history, with writes", after(at("b", 2, 11), "a", 10), at("a", 1, 10), true},
		{"the next history, without writes", after(at("b", 2, 10), "a", 10), at("a", 1, 10), false},
		{"the next history, forked earlier, with writes", after(at("b", 2, 8), "a", 5), at("a", 1, 10), true},
		{"the previous history, beyond a fork without writes", at("a", 1, 11), after(at("b", 2, 10), "a", 10), true},
		{"the previous history, beyond a fork with writes", at("a", 1, 99), after(at("b", 2, 11), "a", 10), false},
		{"several histories later, with a smaller offset", at("c", 3, 5), at("a", 1, 10), true},
		{"an earlier history with a greater offset", at("a", 1, 99), at("c", 3, 10), false},
		{"an earlier history, and everything deleted since", at("a", 1, 99), empty(at("c", 3, 10)), false},
		{"an empty replica and a file from elsewhere", empty(at("c", 3, 1)), at("a", 1, 10), false},
		{"several histories later, and everything deleted since", empty(at("c", 3, 99)), at("a", 1, 10), true},
		{"a deposed primary that began a history later", at("c", 3<<44|900, 99), at("b", 7<<44|500, 10), false},
		{"a snapshot from after the last replica", at("b", 7<<44|500, 99), at("", 900, 0), false},
		{"a snapshot from before the first replica", at("b", 2, 1), at("", 1, 0), true},
		{"histories of Redis, further", at("c", 0, 11), at("a", 0, 10), true},
		{"histories of Redis, behind", at("c", 0, 9), at("a", 0, 10), false},
		{"no files", at("b", 0, 0), Position{}, true},
		{"nothing anywhere", empty(at("b", 2, 99)), Position{}, false},
		{"data of unknown age", at("b", 2, 99), at("", 0, 0), false},
	} {
		if got := tt.replica.Ahead(&tt.own); got != tt.want {
			t.Errorf("%s: ahead = %v, want %v", tt.name, got, tt.want)
		}
	}
}

// Whatever parses as a status encodes to the same status again.
func FuzzReplicaStatus(f *testing.F) {
	s := ReplicaStatus{Position: Position{ID: strings.Repeat("a", 40), Offset: 4, Changed: 3, Generation: 2, PrevID: "b", Fork: 1, HasKeys: true}, Unsynced: true}
	b := AppendStatus(nil, 7, s)
	if at, got, ok := ParseStatus(b); !ok || at != 7 || got != s {
		f.Fatalf("parseStatus = %d, %+v, %v, want 7, %+v", at, got, ok, s)
	}
	f.Add(b)
	f.Add(b[:statusLen-1])
	f.Add(bytes.Repeat([]byte{0xff}, statusLen+1))
	f.Fuzz(func(t *testing.T, b []byte) {
		at, s, ok := ParseStatus(b)
		if at2, s2, ok2 := ParseStatus(AppendStatus(nil, at, s)); ok && (!ok2 || at2 != at || s2 != s) {
			t.Errorf("%d, %+v comes back as %d, %+v", at, s, at2, s2)
		}
	})
}
