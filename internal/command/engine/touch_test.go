package engine_test

import (
	"bytes"
	"testing"
)

// TouchLonely sees bytes before anyone has checked them, or who sent them: it takes any, and changes none.
func FuzzTouchLonely(f *testing.F) {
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
		if e.TouchLonely(many); !bytes.Equal(in, was) {
			t.Errorf("%q has become %q", was, in)
		}
	})
}

func TestTouchLonelyDoesNotAllocate(t *testing.T) {
	e, _ := benchEngine(t, 100)
	get := []byte("*2\r\n$3\r\nGET\r\n$16\r\nkey:000000000007\r\n")
	received := [][]byte{get, get, bytes.Repeat(get, 3), []byte("*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$1\r\nv\r\n")}
	if n := testing.AllocsPerRun(100, func() { e.TouchLonely(received) }); n != 0 {
		t.Errorf("%v allocations", n)
	}
}
