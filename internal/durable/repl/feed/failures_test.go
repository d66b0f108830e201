package feed

import (
	"fmt"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/durable/repl/local"
)

func TestOnlyTheLastDroppedReplicasAreKept(t *testing.T) {
	var d droppedReplicas
	for i := range 100 {
		d.note(fmt.Sprint(i/2), new(local.Failure))
	}
	d.note("49", nil)
	if len(d) != maxDropped-1 || d[0].name != "34" || d[len(d)-1].name != "48" {
		t.Errorf("the list is %v", d)
	}
}

func TestAFailingReplicaIsAwaitedForItsNextAttempt(t *testing.T) {
	var f failingReplicas
	now := time.Unix(1e9, 0)
	for pause := time.Minute; pause <= refuseMost; pause *= 2 {
		f.note("a:1", false, now)
		now = now.Add(pause)
		if !f[0].awaited(now) || f[0].awaited(now.Add(pause)) {
			t.Errorf("before a pause of %v: %+v", pause, f)
		}
	}
	f.note("a:1", true, now)
	if len(f) != 0 {
		t.Errorf("after a sync the list is %v", f)
	}
}
