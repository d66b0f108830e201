package proxy

import (
	"bufio"
	"bytes"
	"strings"
	"testing"
)

// Whatever appendReply accepts is a prefix of its input, and can be taken apart.
func FuzzReply(f *testing.F) {
	for _, seed := range []string{"+OK\r\n", "$-1\r\n", "$0\r\n\r\n", "*2\r\n$1\r\n\n\r\n%1\r\n:1\r\n_\r\n+next\r\n", "|1\r\n+a\r\n+b\r\n:1\r\n", "?ASK\r\n", "$99999999999\r\n"} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, in []byte) {
		r, err := appendReply(nil, bufio.NewReaderSize(bytes.NewReader(in), 16))
		if err != nil {
			return
		}
		size := len(r.line())
		for _, e := range r.elems() {
			e.text()
			size += len(e)
		}
		if !bytes.HasPrefix(in, r) || r.elems() != nil && size != len(r) {
			t.Errorf("read %q with the elements %q from %q", r, r.elems(), in)
		}
	})
}

func TestUndoRestoresTheOrder(t *testing.T) {
	for _, tt := range []struct {
		pop                  pop
		command, reply, want string
	}{
		{pop{push: "rpush"}, "brpop k 0", "*2 +k +a ", "rpush k a"},
		{pop{counted: true}, "blmpop 0 1 k LEFT COUNT 2", "*2 +k *2 +a +b ", "lpush k b a"},
		{pop{counted: true}, "blmpop 0 1 k RIGHT COUNT 2", "*2 +k *2 +a +b ", "rpush k b a"},
		{pop{push: "zadd"}, "bzpopmin k 0", "*3 +k +a ,1.5 ", "zadd k NX 1.5 a"},
		{pop{counted: true, push: "zadd"}, "bzmpop 0 1 k MIN", "*2 +k *2 *2 +a ,1 *2 +b ,2 ", "zadd k NX 2 b 1 a"},
	} {
		got := tt.pop.undo(words(strings.Fields(tt.command)...), reply(strings.ReplaceAll(tt.reply, " ", "\r\n")).elems())
		if strings.Join(got, " ") != tt.want {
			t.Errorf("%s is undone by %q, want %s", tt.command, got, tt.want)
		}
	}
}

func TestShortString(t *testing.T) {
	for text, want := range map[string]int{"$0\r\n\r\n": 6, "$2\r\nab\r\n:1": 8, "$2\r\nab\r": 0, "$-1\r\n:1\r\n": 0, "$10000\r\n": 0, "*1\r\n:1\r\n": 0} {
		if got := shortString([]byte(text)); got != want {
			t.Errorf("shortString(%q) = %d, want %d", text, got, want)
		}
	}
}
