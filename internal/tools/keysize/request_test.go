package keysize

import (
	"testing"

	"github.com/skeindb/skein/internal/base/resp"
)

// Goal: a peer needs more memory than Skein for each element, and not for the bytes of long ones.
func TestGuessAtAPeer(t *testing.T) {
	const memory = 100e6
	for _, tt := range []struct {
		kind  string
		count int64
		want  Size
	}{
		{"string", 0, Size{memory, memory, 0, memory}},
		{"stream", 1e6, Worst(memory)},
		{"list", 3, Worst(memory)},
		{"hash", 1e6, Size{48e6, 36e6, 36e6, 288}},
	} {
		got := Guess("k", memory, true, func(...string) resp.Reply { return resp.Reply{Kind: resp.Bulk, Str: []byte(tt.kind), Int: tt.count} })
		if got != tt.want {
			t.Errorf("%s: got %+v, want %+v", tt.kind, got, tt.want)
		}
	}
}
