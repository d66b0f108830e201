package bus

import (
	"context"
	"errors"
	"strings"
	"sync"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/nodelogin"
	"github.com/skeindb/skein/internal/command/gate"
)

// The driver's part in the recovery of a restarted primary (package recovery): it keeps
// clients and replicas out, and speaks as a client to replicas that do not answer over the bus.

// recovery is the driver's state during that recovery.
type recovery struct {
	answers, usable, over milestone
	begun                 bool // for the goroutine that shows views

	mu   sync.Mutex
	busy map[model.Task]bool // the tasks that are running
}

// milestone is closed when the recovery has come so far.
type milestone chan struct{}

func (rc *recovery) init() {
	rc.answers, rc.usable, rc.over = make(milestone), make(milestone), make(milestone)
	rc.busy = map[model.Task]bool{}
}

// reachIf is called only by the goroutine that shows views.
func (s milestone) reachIf(reached bool) {
	select {
	case <-s:
	default:
		if reached {
			close(s)
		}
	}
}

// Answers returns a channel that is closed, after Start, when the node answers PING.
func (b *Bus) Answers() <-chan struct{} { return b.recovery.answers }

// DataUsable returns a channel that is closed when commands may use the loaded data.
// Until then they get LOADING, and nothing else may change or save the data.
func (b *Bus) DataUsable() <-chan struct{} { return b.recovery.usable }

// Recovered returns a channel that is closed when the node serves or follows another.
func (b *Bus) Recovered() <-chan struct{} { return b.recovery.over }

// endRecovery lets replicas synchronize with a primary whose recovery is over. A node that has
// become a replica goes on refusing them until it follows its primary (carryOut).
func (b *Bus) endRecovery(v *model.View) {
	if b.recovery.begun && !v.Recovery.Active && v.Myself().Flags.Has(model.FlagPrimary) {
		b.opt.Repl.EndRecovery()
	}
}

// openData lets commands use the data if the view that they go by allows it.
func (b *Bus) openData(v *model.View) {
	rc, shown := &b.recovery, v.Recovery
	if !rc.begun {
		return
	}

	answers := shown.Waiting || !shown.Loading
	if gates := &b.opt.Engine.Gates; shown.Active {
		gates.Set(gate.Waiting, answers)
		gates.Set(gate.Recovery, shown.Loading)
	} else {
		gates.Set(gate.Recovery|gate.Waiting, false)
	}
	rc.over.reachIf(!shown.Active) // first, so that whoever sees an earlier milestone sees this one too
	rc.usable.reachIf(!shown.Loading)
	rc.answers.reachIf(answers)
}

// askReplica carries out a ProbeReplica or PromoteReplica in the background, unless the same task
// is still running.
func (b *Bus) askReplica(task model.Task, id model.NodeID, ask func(*model.NodeView) model.Input) {
	rc, n := &b.recovery, b.view.Load().Node(id)
	rc.mu.Lock()
	defer rc.mu.Unlock()
	if n == nil || rc.busy[task] {
		return
	}
	rc.busy[task] = true
	b.wg.Go(func() {
		if in := ask(n); in != nil {
			b.post(in)
		}
		rc.mu.Lock()
		defer rc.mu.Unlock()
		delete(rc.busy, task)
	})
}

// probe returns the result of a ProbeReplica, or nil if the replica cannot be reached.
func (b *Bus) probe(n *model.NodeView) model.Input {
	switch found, err := b.statusOf(context.Background(), n); {
	case err == nil:
		return found
	case client.HasCode(err, "LOADING"), nodelogin.Unauthorized(err) && b.handshakeHangs(n.ID):
		return model.Probed{Node: n.ID, Status: model.ReplicaStatus{Loading: true}}
	case nodelogin.Unauthorized(err):
		return model.Probed{Node: n.ID, Denied: true}
	}
	return nil
}

// promote carries out a PromoteReplica. It returns PromoteDenied if the replica refuses, else nil.
func (b *Bus) promote(n *model.NodeView) model.Input {
	err := b.orderFailover(context.Background(), n, func(v *model.View) bool { return v.Recovery.Active })
	if err != nil && !errors.Is(err, errNotReplica) {
		b.opt.Log.Warn("The replica with newer data could not be told to take over", "replica", n.ID, "err", err)
	}
	if nodelogin.Unauthorized(err) && err != nodelogin.ErrSilent {
		return model.PromoteDenied{Node: n.ID}
	}
	return nil
}

// setOrigin makes the data files record a shard and its primary, as two IDs with a space between.
func (b *Bus) setOrigin(o model.Origin) {
	b.opt.Repl.SetOrigin(o.Shard.String() + " " + o.Primary.String())
}

// judgeData decides whether the data that a replica has loaded counts as its shard's.
func (b *Bus) judgeData() {
	var from model.Origin
	shard, primary, _ := strings.Cut(b.opt.Repl.Origin(), " ")
	if id, ok := model.ParseID(shard); ok {
		from.Shard = id
		from.Primary, _ = model.ParseID(primary)
	}
	switch b.m.JudgeData(from) {
	case model.DataForeign:
		b.opt.Log.Warn("The loaded data does not belong to this replica's shard", "origin", shard)
		b.opt.Repl.Distrust()
	case model.DataDoubtful:
		b.opt.Log.Warn("The data files do not name their shard, and most of their keys are in slots of other shards. " +
			"Until it has synchronized, this replica counts as one that has missed writes")
		b.opt.Repl.Doubt()
	}
}

// beforeDelete calls Options.BeforeDelete for slots whose keys are about to be deleted without having
// been migrated.
func (b *Bus) beforeDelete(slots *model.SlotSet) {
	if b.opt.BeforeDelete == nil {
		return
	}
	keys := 0
	for slot := range slots.All() {
		keys += b.opt.Engine.Store.SlotKeys(uint16(slot))
	}
	if keys > 0 {
		b.opt.Log.Warn("Deleting the keys of slots that another node owns, although this node has not migrated them", "keys", keys)
	}
	b.opt.BeforeDelete(keys)
}
