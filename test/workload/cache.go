package workload

import (
	"context"
	"math/rand/v2"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/skeindb/skein/test/proc"
)

// Sizes are the least and the greatest length of some values.
type Sizes [2]int

// ShiftingSizes is a sequence in which no values fit into the holes that the ones before leave.
var ShiftingSizes = []Sizes{{100, 400}, {1000, 1000}, {3000, 6000}, {500, 700}, {20_000, 60_000}}

// CacheFill is what FillCache has seen of the bytes of a node's data.
type CacheFill struct {
	Peak     int64
	Lowest   int64 // since the first eviction; 0 if there was none
	Resident int64 // the most anonymous memory that the process had
}

// FillCache writes new keys from several clients, as fast as n takes them: about bytesEach bytes with values
// of each of the sizes in turn. The values cannot be compressed. A write that fails ends the test.
func FillCache(t testing.TB, n *proc.Node, bytesEach int64, sizes []Sizes) (fill CacheFill) {
	t.Helper()
	noise := make([]byte, 1<<20)
	rand.NewChaCha8([32]byte{}).Read(noise)
	evictedBefore := n.InfoInt("stats", "evicted_keys")
	for _, size := range sizes {
		var written atomic.Int64
		var writers sync.WaitGroup
		for range 4 {
			writers.Go(func() {
				for written.Load() < bytesEach && !t.Failed() {
					pipe, bytes := n.Client().Pipeline(), 0
					for bytes < 64<<10 {
						value := noise[rand.IntN(len(noise)/2):][:size[0]+rand.IntN(size[1]-size[0]+1)]
						pipe.Set(context.Background(), strconv.FormatUint(rand.Uint64(), 36), value, 0)
						bytes += len(value)
					}
					if _, err := pipe.Exec(context.Background()); err != nil {
						t.Errorf("SET of %d to %d bytes: %v", size[0], size[1], err)
					}
					written.Add(int64(bytes))
				}
			})
		}
		func() {
			defer writers.Wait()
			for ; written.Load() < bytesEach && !t.Failed(); time.Sleep(20 * time.Millisecond) {
				info := n.Info("memory", "stats")
				number := func(field string) int64 { v, _ := strconv.ParseInt(info[field], 10, 64); return v }
				data := number("allocator_allocated")
				fill.Peak, fill.Resident = max(fill.Peak, data), max(fill.Resident, n.Anonymous())
				if number("evicted_keys") > evictedBefore && (fill.Lowest == 0 || data < fill.Lowest) {
					fill.Lowest = data
				}
			}
		}()
		if t.Failed() {
			t.FailNow()
		}
		info := n.Info("memory")
		t.Logf("values of %d to %d bytes: data between %d and %d MB so far, at most %d MB resident; writes have waited for %s ms; mem_room_withheld %s",
			size[0], size[1], fill.Lowest>>20, fill.Peak>>20, fill.Resident>>20, info["mem_defrag_wait_time"], info["mem_room_withheld"])
	}
	return fill
}

// StayedFull fails the test unless keys were evicted, and the data never fell below 90% of its peak.
func (f CacheFill) StayedFull(t testing.TB) {
	t.Helper()
	if f.Lowest < f.Peak/10*9 {
		t.Errorf("the data fell from %d MB to %d MB (0: nothing was evicted)", f.Peak>>20, f.Lowest>>20)
	}
}
