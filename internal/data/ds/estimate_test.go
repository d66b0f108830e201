package ds

import (
	"fmt"
	"math"
	"testing"
)

// What a few nodes tell of a value is near the truth, and all nodes tell the truth.
func TestMemSampled(t *testing.T) {
	a := newArena(t)
	s := InitStream(a, make([]byte, StreamHeader))
	h := InitTTLTable(a, make([]byte, TTLTableHeader))
	g, _ := s.CreateGroup([]byte("g"), StreamID{}, 0)
	c, _ := g.CreateConsumer([]byte("c"), 0)
	check := func(name string, used int, sampled func(int) int) {
		t.Helper()
		if got := sampled(math.MaxInt); got != used {
			t.Errorf("%s: %d bytes by all nodes, want %d", name, got, used)
		}
		if got := sampled(5); math.Abs(float64(got-used)) > 0.1*float64(used) {
			t.Errorf("%s: %d bytes by 5 nodes, want about %d", name, got, used)
		}
	}
	for i := range 50_000 {
		if i&(i-1) == 0 {
			used := int(a.Used())
			if got := s.MemSampled(math.MaxInt) + h.MemSampled(math.MaxInt); got != used {
				t.Fatalf("%d elements: %d bytes, the heap says %d", i, got, used)
			}
		}
		e := fmt.Appendf(nil, "element:%06d", i)
		id := StreamID{uint64(i + 1), 0}
		s.Append(id, [][]byte{[]byte("f"), e}, StreamLimits{Bytes: 4096, Entries: 100})
		g.AddPending(id, c, 11, 1)
		h.Set(e, e, int64(1_000_000+i))
	}
	check("stream", s.MemUsed(), s.MemSampled)
	check("hash", h.MemUsed(), h.MemSampled)
}
