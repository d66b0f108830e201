package safewrites

import (
	"testing"

	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/protocol/parttest"
	"github.com/skeindb/skein/internal/cluster/protocol/recovery"
)

// notRecovering stands for a node that has not just restarted.
type notRecovering struct{ Recovery }

func (notRecovering) Active() bool                 { return false }
func (notRecovering) Progress() *recovery.Progress { return nil }

// The first set of a successor lacks the former primary. If that has handed over, its clients wait for the claim.
func TestPrimaryThatHasHandedOverRefusesNobody(t *testing.T) {
	l := newVoterLab(nil)
	self, successor := l.Node('a'), parttest.ID('q')
	self.SlotCount = 1
	l.Replicate('q', 'a')
	l.Leader.ReleaseLead()
	l.Shard.keep(&model.InSync{Shard: self.Shard, Term: 2, Leader: successor, Number: 1, Members: []model.Member{{ID: successor}}})

	l.Status.noteWaiting()
	if v := l.Shard.View(); !v.Starting || !v.Refusal.IsZero() {
		t.Errorf("clients wait: %v, and are refused with %q", v.Starting, v.Refusal.Text)
	}

	l.Leader.TakeLeadBack()
	l.Status.noteWaiting()
	if v := l.Shard.View(); !v.Stuck {
		t.Error("it gives no reason after the failover has timed out")
	}
}
