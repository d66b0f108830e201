package recompress

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/testkit/labtest"
)

func never() bool  { return false }
func always() bool { return true }

// Every record gets a smaller size, so none of the old pages can take a new record.
func TestAWalkReusesThePagesThatItEmpties(t *testing.T) {
	node := labtest.New(t, labtest.NewDisk(), 256<<20)
	node.Serve()
	c, heap := node.Client(), node.E.Store.Heap
	for i := range 30_000 {
		c.Do(fmt.Sprint("SET key", i, " ", strings.Repeat("v", 1000)))
	}

	before, peak := heap.Taken(), int64(0)
	w := walker{engine: node.E, holey: never}
	w.visitAll(t.Context(), node.E.Store.DB(0), job{wanted: always, urgent: always, visit: func(o *store.Obj) int {
		o.Resize(700)
		peak = max(peak, heap.Taken())
		return 700
	}})
	if peak > before+before/6 || heap.Taken() > before*4/5 {
		t.Errorf("pages took %d bytes before the walk, %d at most, and %d after it", before, peak, heap.Taken())
	}
}

// A load that is short of memory asks before each write.
func TestSamplesThatFindNothingTakeLittleTime(t *testing.T) {
	const sampleTime, writeTime = 100 * time.Microsecond, 10 * time.Microsecond
	node := labtest.New(t, labtest.NewDisk(), 64<<20)
	node.Serve()
	r := NewRepacker(node.E, func() Memory { return Memory{} }, never)

	var now time.Time
	var sampling time.Duration
	for range 10_000 {
		readings := 0
		r.worthWalking(func() time.Time {
			readings++
			if readings == 2 {
				now, sampling = now.Add(sampleTime), sampling+sampleTime
			}
			return now
		})
		now = now.Add(writeTime)
	}
	if all := now.Sub(time.Time{}); sampling == 0 || sampling > all/20 {
		t.Errorf("samples took %v of %v", sampling, all)
	}
}
