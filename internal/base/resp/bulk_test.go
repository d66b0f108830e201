package resp

import (
	"bytes"
	"fmt"
	"testing"
)

// Every length comes out right whatever room there is, and nothing is written beyond that room.
func TestBulkOfEveryLength(t *testing.T) {
	var text []byte
	for n := range 1100 {
		want := fmt.Sprintf("x$%d\r\n%s\r\n", n, text)
		for room := n + 1; room < n+12; room++ {
			memory := bytes.Repeat([]byte("x"), room+16)
			if got := AppendBulk(memory[:1:room], text); string(got) != want || bytes.Count(memory[room:], []byte("x")) != 16 {
				t.Fatalf("%d bytes with room for %d: %q, and %q behind it", n, room, got, memory[room:])
			}
		}
		text = append(text, byte(n))
	}
}
