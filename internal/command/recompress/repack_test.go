package recompress

import (
	"testing"

	"github.com/skeindb/skein/internal/data/mem"
	"github.com/skeindb/skein/internal/testkit/labtest"
)

// A sample can make its keys a little larger or smaller. That must not ask for the next one.
func TestSamplingEndsOnAnIdleNode(t *testing.T) {
	node := labtest.New(t, labtest.NewDisk(), 64<<20)
	node.Serve()
	e := node.E
	r, heap := NewRepacker(e, nil, nil), e.Store.Heap
	// samples allocates so many bytes at each tick, and counts the ticks that ask for a sample.
	samples := func(ticks, bytes int) (n int) {
		for range ticks {
			e.Store.Lock(0)
			heap.Alloc(0, bytes, mem.Records)
			e.Store.Unlock(0)
			r.Tick()
			select {
			case <-r.tick:
				n++
			default:
			}
		}
		return n
	}

	samples(1, 2*minHeapBytes)
	if n := samples(3*sampledTicks, 64); n >= sampledTicks {
		t.Errorf("%d samples after the last change, want fewer than %d", n, sampledTicks)
	}
	if samples(1, minHeapBytes) != 1 {
		t.Error("no sample after the data has grown without a command, as in a full sync")
	}
}
