package mem

import (
	"testing"
	"time"
)

func TestSettleLocksOnlyShardsThatWereUsed(t *testing.T) {
	h := newHeap(t, Options{Reserve: 64 << 20, Shards: 1024})
	settle := func(after string) {
		h.Settle()
		if h.Booked() != h.Used() {
			t.Errorf("after %s, %d bytes are booked and %d used", after, h.Booked(), h.Used())
		}
	}

	var refs []Ref
	for i := range 1000 {
		refs = append(refs, h.Alloc(i, 8+8*i, Records))
	}
	settle("allocations")
	for _, r := range refs {
		h.Free(0, r, Records)
	}
	settle("frees")

	for i := range h.shards {
		h.shards[i].mu.Lock()
		defer h.shards[i].mu.Unlock()
	}
	done := make(chan struct{})
	go func() {
		h.Settle()
		close(done)
	}()
	select {
	case <-done:
	case <-time.After(time.Minute):
		t.Error("Settle waits for a shard that has no credit")
	}
}
