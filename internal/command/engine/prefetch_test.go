package engine_test

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
)

// PrefetchSingle sees bytes before anyone has checked them, or who sent them: it takes any, and changes none.
func FuzzPrefetchSingle(f *testing.F) {
	for _, in := range []string{
		"*2\r\n$3\r\nGET\r\n$1\r\nk\r\n", "*2\r\n$6\r\nOBJECT\r\n$8\r\nENCODING\r\n", "*2\r\n$2\r\nno\r\n$0\r\n\r\n",
		"*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$999999999\r\n", "*8\r\n$-1\r\n", "*2\r", "GET k\r\n", "",
	} {
		f.Add([]byte(in))
	}
	e, _ := benchEngine(f, 100)
	f.Fuzz(func(t *testing.T, in []byte) {
		was := bytes.Clone(in)
		many := make([][]byte, 40)
		for i := range many {
			many[i] = in
		}
		if e.PrefetchSingle(many); !bytes.Equal(in, was) {
			t.Errorf("%q has become %q", was, in)
		}
	})
}

func TestPrefetchSingleDoesNotAllocate(t *testing.T) {
	e, _ := benchEngine(t, 100)
	get := []byte("*2\r\n$3\r\nGET\r\n$16\r\nkey:000000000007\r\n")
	received := [][]byte{get, get, bytes.Repeat(get, 3), []byte("*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$1\r\nv\r\n")}
	if n := testing.AllocsPerRun(100, func() { e.PrefetchSingle(received) }); n != 0 {
		t.Errorf("%v allocations", n)
	}
}

// The further keys of a batch are planned ahead as far as there is room, the rest when their commands run.
func TestBatchOfCommandsWithManyKeys(t *testing.T) {
	c := newLab(t).dial()
	var lines, want []string
	for i, keys := range []int{1, 2, 100, 3, 200, 2, 300, 50, 1, 9} {
		mset, mget := "MSET", "MGET"
		want = append(want, "+OK", fmt.Sprint("*", keys))
		for k := range keys {
			mset += fmt.Sprintf(" %d:%d %d%03d", i, k, i, k)
			mget += fmt.Sprintf(" %d:%d", i, k)
			want = append(want, fmt.Sprintf("$4 %d%03d", i, k))
		}
		lines = append(lines, mset, mget)
	}
	c.send(append(lines, "MSET a 1 b", "DEL 2:0 2:99 2:100")...)
	c.want(strings.Join(want, " "))
	if got := c.reply(); !strings.Contains(got, "wrong number") {
		t.Errorf("MSET without its last value: %q", got)
	}
	c.want(":2")
}
