package bus

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/cluster/model"
)

// A primary that is told to stop may first let a replica take over (SHUTDOWN FAILOVER). Its
// writes are paused and the replicas have received all of them, so that none is lost.
// Clients then wait for one election, not for a node timeout and an election. Valkey 9 puts
// the order to take over into the replication stream. A replica that would not understand
// that gets the order as from a client.

// handOverPatience is how long a successor may take.
const handOverPatience = 3 * time.Second

// orderPeriod is how often this node checks whether it has been succeeded.
const orderPeriod = 2 * time.Millisecond

var errNoSuccessor = errors.New("no replica that has all the data took over")

// Leads reports whether clients write to slots of this node.
func (b *Bus) Leads() bool {
	me := b.InForce().Myself()
	return me.Flags.Has(model.FlagPrimary) && !me.Slots.Empty()
}

// HasAnsweringReplica reports whether a replica of this node answers on the bus. It may be elected in
// this node's place, even without a replication link.
func (b *Bus) HasAnsweringReplica() bool {
	v := b.view.Load()
	for _, n := range v.Nodes {
		if n.Answers && isLiveReplica(n, v.Myself().ID) {
			return true
		}
	}
	return false
}

// IsFit reports whether nothing is known against a replica as this node's successor.
func (b *Bus) IsFit(nodeID string) bool {
	id, _ := model.ParseID(nodeID)
	n := b.view.Load().Node(id)
	return n == nil || (!n.Flags.Has(model.FlagNoFailover) && !n.Health.Any(model.HealthCannotServe|model.HealthConfUnsaved))
}

// HandOver returns when a replica has taken over from this node, or at once if this is not a primary
// with slots. If by names a replica, HandOver calls order to put the failover command into the
// replication stream. Otherwise it connects to a replica that has reached offset in the stream with
// the given replication ID.
func (b *Bus) HandOver(ctx context.Context, by string, order func(cmd []byte), id string, offset int64) error {
	ctx, cancel := context.WithTimeout(ctx, handOverPatience)
	defer cancel()
	if !b.Leads() {
		return nil
	}
	if by != "" {
		b.opt.Log.Info("Perform auto failover to replica " + by + " on shutdown.")
		order(resp.AppendCommandStrings(nil, "CLUSTER", "FAILOVER", "FORCE", "REPLICAID", by))
	} else {
		best := b.replicaWith(ctx, id, uint64(offset))
		if best == nil {
			b.opt.Log.Info("Unable to find a replica to perform the auto failover on shutdown.")
			return errNoSuccessor
		}
		b.opt.Log.Info("Perform auto failover to replica " + best.ID.String() + " on shutdown.")
		if err := b.orderFailover(ctx, best, func(v *model.View) bool { return !v.Mine.Empty() }); err != nil {
			return err
		}
	}
	again := time.NewTicker(orderPeriod)
	defer again.Stop()
	for b.Leads() {
		select {
		case <-ctx.Done():
			return errNoSuccessor
		case <-again.C:
		}
	}
	return nil
}

// replicaWith returns a replica that has the stream id up to offset and can be elected, or nil.
func (b *Bus) replicaWith(ctx context.Context, id string, offset uint64) *model.NodeView {
	v := b.view.Load()
	answers := make(chan *model.NodeView, len(v.Nodes))
	asked := 0
	for _, n := range v.Nodes {
		if n.Primary != v.Myself().ID || n.Flags.Has(model.FlagFail) || n.Addr.IP == "" {
			continue
		}
		if v.Safe.Holds() && !slices.ContainsFunc(v.Safe.Must, func(m model.Member) bool { return m.ID == n.ID }) {
			continue // nobody would vote for it
		}
		asked++
		go func() {
			if found, err := b.statusOf(ctx, n); err != nil || found.Status.ID != id || found.Status.Offset < offset {
				n = nil
			}
			answers <- n
		}()
	}
	for range asked {
		found := <-answers
		if found != nil {
			return found // the other questions end with ctx
		}
	}
	return nil
}
