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
		d.note(droppedReplica{name: fmt.Sprint(i / 2), failure: new(local.Failure)}, time.Time{})
	}
	d.note(droppedReplica{name: "49"}, time.Time{})
	if len(d) != maxDropped-1 || d[0].name != "34" || d[len(d)-1].name != "48" {
		t.Errorf("the list is %v", d)
	}
}

// Each row has the pauses before the attempts of a replica. An attempt takes ten minutes, and ends before the replica is in sync.
func TestAReplicaCountsAsFailingWhileItTries(t *testing.T) {
	const m = time.Minute
	for _, tt := range []struct {
		name    string
		pauses  []time.Duration
		lacks   int
		failing bool
	}{
		{"one sync was aborted", []time.Duration{0}, 0, false},
		{"two were, an hour apart", []time.Duration{0, time.Hour}, 0, false},
		{"it has tried again", []time.Duration{0, time.Second}, 0, true},
		{"its pauses double", []time.Duration{0, m, 2 * m, 4 * m, 8 * m, 16 * m, 32 * m, 60 * m, 60 * m}, 0, true},
		{"it is too old", []time.Duration{0}, 17, true},
	} {
		var d droppedReplicas
		now := time.Unix(1e9, 0)
		for _, pause := range tt.pauses {
			began := now.Add(pause)
			now = began.Add(10 * m)
			d.note(droppedReplica{name: "a:1", attempts: 1, lacks: tt.lacks, ended: now}, began)
		}
		if d[0].failing(now) != tt.failing || d[0].failing(now.Add(2*m)) != tt.failing || d[0].failing(now.Add(3*m)) {
			t.Errorf("%s: %+v, want failing %v for between two and three minutes", tt.name, d[0], tt.failing)
		}
	}
}

func TestARefusedReplicaKeepsItsErrorAndCountsAsFailing(t *testing.T) {
	var d droppedReplicas
	now := time.Unix(1e9, 0)
	d.note(droppedReplica{name: "a:1", attempts: 1, failure: new(local.Failure), ended: now}, now)
	now = now.Add(refuseMost)
	d.refused("a:1", now)
	if !d[0].failing(now) || d[0].failure == nil {
		t.Errorf("the replica is %+v", d[0])
	}
}
