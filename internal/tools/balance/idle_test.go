package balance

import (
	"testing"

	"github.com/skeindb/skein/internal/tools/health"
)

// A move takes half of the source's small keys, and compression would save a quarter of them.
func TestIdleKeysChangeTheirSizeOnlyIfTheNodesDiffer(t *testing.T) {
	node := func(enabled, saved string) *health.Node {
		return health.NodeOf("", map[string]string{"idle_compression_enabled": enabled, "idle_compression_saved_bytes": saved})
	}
	on, off, switchedOff := node("1", "600"), node("0", "0"), node("0", "600")
	u := &idleUsage{recordShare: 0.25}
	u.records[7] = 1000

	for _, tt := range []struct {
		name     string
		from, to *health.Node
		want     float64
	}{
		{"both compress", on, on, 0},
		{"neither compresses", off, off, 0},
		{"only the source compresses", on, off, 300},
		{"only the target compresses", off, on, -250},
		{"leftovers go to a node that compresses", switchedOff, on, 0},
		{"leftovers go to a node that does not", switchedOff, off, 300},
	} {
		if got := u.growth(tt.from, tt.to, Move{Slots: []int{7}}, 2000); got != tt.want {
			t.Errorf("%s: the keys grow by %v bytes, want %v", tt.name, got, tt.want)
		}
	}
}
