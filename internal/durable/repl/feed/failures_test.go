package feed

import (
	"fmt"
	"testing"

	"github.com/skeindb/skein/internal/durable/repl/local"
)

func TestOnlyTheLastDroppedReplicasAreKept(t *testing.T) {
	var d droppedReplicas
	for i := range 100 {
		d.note(droppedReplica{name: fmt.Sprint(i / 2), failure: new(local.Failure)})
	}
	d.note(droppedReplica{name: "49"})
	if len(d) != maxDropped-1 || d[0].name != "34" || d[len(d)-1].name != "48" {
		t.Errorf("the list is %v", d)
	}
}
