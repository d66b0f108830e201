package link

import (
	"bufio"
	"bytes"
	"testing"
)

// Whatever appendReply accepts is a prefix of its input, and can be taken apart.
func FuzzReply(f *testing.F) {
	for _, seed := range []string{"+OK\r\n", "$-1\r\n", "$0\r\n\r\n", "*2\r\n$1\r\n\n\r\n%1\r\n:1\r\n_\r\n+next\r\n", "|1\r\n+a\r\n+b\r\n:1\r\n", "?ASK\r\n", "$99999999999\r\n"} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, in []byte) {
		r, err := AppendReply(nil, bufio.NewReaderSize(bytes.NewReader(in), 16))
		if err != nil {
			return
		}
		size := len(r.line())
		for _, e := range r.Elems() {
			e.Text()
			size += len(e)
		}
		if !bytes.HasPrefix(in, r) || (r.Elems() != nil && size != len(r)) {
			t.Errorf("read %q with the elements %q from %q", r, r.Elems(), in)
		}
	})
}

func TestShortString(t *testing.T) {
	for text, want := range map[string]int{"$0\r\n\r\n": 6, "$2\r\nab\r\n:1": 8, "$2\r\nab\r": 0, "$-1\r\n:1\r\n": 0, "$10000\r\n": 0, "*1\r\n:1\r\n": 0} {
		if got := shortString([]byte(text)); got != want {
			t.Errorf("shortString(%q) = %d, want %d", text, got, want)
		}
	}
}
