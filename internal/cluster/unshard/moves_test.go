package unshard

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/command"
)

// The time is virtual, so the waits are exact.
func TestSlotMoveWaitsAMomentForTheConfirmation(t *testing.T) {
	const soon, never = time.Second, time.Hour
	current, older, redis := model.NodeView{Skein: true, Catalog: true}, model.NodeView{Skein: true}, model.NodeView{}
	for _, tt := range []struct {
		name                   string
		node                   model.NodeView
		replica, inTransaction bool
		confirmsAfter, waits   time.Duration
		want                   string
	}{
		{name: "the target has confirmed", node: current, want: "+OK"},
		{name: "it confirms soon", node: current, confirmsAfter: soon, waits: soon, want: "+OK"},
		{name: "its replica confirms soon", node: current, replica: true, confirmsAfter: soon, waits: soon, want: "+OK"},
		{name: "it never confirms", node: current, confirmsAfter: never, waits: confirmationTime, want: "run skein status"},
		{name: "an older release", node: older, confirmsAfter: never, waits: confirmationTime, want: "older releases"},
		{name: "a Redis", node: redis, confirmsAfter: never, want: "Redis, Valkey"},
		{name: "a transaction", node: current, inTransaction: true, confirmsAfter: soon, want: "run skein status"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				id, _ := model.ParseID(strings.Repeat("a", model.IDLen))
				var k *Keeper
				k, c := newKeeper(t, &command.Spec{Name: "moveto", Arity: 2, Run: func(c *command.Ctx) {
					k.AwaitTargets(c, c.Argv...)
					if errText := k.MayMove(&model.NodeView{ID: id}); errText != "" {
						c.Error(errText)
					} else {
						c.OK()
					}
				}})
				k.take(1, rule{2, 7})
				k.apply()

				late, v, began := tt.node, k.o.View(), time.Now()
				late.ID, late.Answers, v.Nodes = id, true, []*model.NodeView{&late}
				if tt.replica {
					late.ID, late.Primary = model.NodeID{2}, id
					v.Nodes = append(v.Nodes, &model.NodeView{ID: id, DatabaseRules: k.Announcement()})
				}
				k.o.View = func() *model.View {
					if time.Since(began) >= tt.confirmsAfter {
						late.DatabaseRules = k.Announcement()
					}
					return v
				}

				if tt.inTransaction {
					c.Send("MULTI", "MOVETO "+id.String(), "EXEC")
				} else {
					c.Send("MOVETO " + id.String())
				}
				wantReply(t, string(c.Take()), tt.want)
				if waited := time.Since(began); waited != tt.waits {
					t.Errorf("the move has waited for %v, want %v", waited, tt.waits)
				}
			})
		})
	}
}
