package aside

import (
	"testing"
	"time"
)

func TestALongBurstKeepsItsFirstCopy(t *testing.T) {
	var b burst
	now := time.Unix(1e9, 0)
	for i := range 300 {
		now = now.Add(time.Second)
		if got := b.needsCopy(now, 10, 5000-10*i); got != (i == 0) {
			t.Fatalf("deletion %d: needsCopy = %v", i, got)
		}
	}
	if !b.needsCopy(now.Add(burstPause), 10, 2000) {
		t.Error("a deletion after a pause gets no copy")
	}
}
