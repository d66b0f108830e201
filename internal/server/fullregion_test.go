package server

import (
	"log/slog"
	"testing"

	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/command/gate"
	"github.com/skeindb/skein/internal/data/mem"
)

// Method: fill the region with allocations that are never touched.
func TestWritesAreRefusedWhileTheDefaultRegionIsFull(t *testing.T) {
	s, err := NewIn(Env{Guest: true}, config.New(), slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	defer s.abandon()
	if s.heap.Limit() > 0 {
		t.Skip("the address space is limited")
	}

	s.engine.Gates.Set(gate.Loading, false)
	check := func(state string, want bool) {
		s.memory.Tick()
		s.evict.Tick()
		if checked, refused := s.engine.Gates.Closed(gate.CheckOOM), s.engine.Gates.Closed(gate.OOM); checked != want || refused != want {
			t.Errorf("%s: writes are checked: %v, and refused: %v; want %v", state, checked, refused, want)
		}
	}

	var refs []mem.Ref
	for range 485 {
		refs = append(refs, s.heap.Alloc(0, len(s.heap.Region())/512, mem.Records))
	}
	check("full", true)

	for _, r := range refs {
		s.heap.Free(0, r, mem.Records)
	}
	s.heap.Trim()
	check("empty again", false)
}
