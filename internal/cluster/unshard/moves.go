package unshard

import (
	"fmt"
	"slices"
	"time"

	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/engine"
)

const (
	// confirmationTime is how long a slot move waits for its target to confirm the rules. The bus
	// repeats an announcement after one second, and many clients give up after three.
	confirmationTime = 2 * time.Second
	confirmationPoll = 10 * time.Millisecond
)

// MayMove returns why slots must not move to a node now, or "". It takes no lock.
func (k *Keeper) MayMove(to *model.NodeView) (errText string) {
	if k.busy.Load() {
		return "ERR Slots cannot move while a database is being changed between sharded and unsharded"
	}
	if to == nil {
		return ""
	}

	n := k.unconfirmed(to.ID)
	if n == nil {
		return ""
	}
	errText = "ERR The cluster has unsharded databases, and node " + n.ID.String() + " has not confirmed them. "
	if n.Catalog {
		return errText + "If this lasts, run skein status"
	}
	return errText + "Redis, Valkey and older releases of Skein cannot"
}

// MayMoveKeys is MayMove for a slot that moves key by key. A script could then find half of its keys gone.
func (k *Keeper) MayMoveKeys(slot int, to *model.NodeView) (errText string) {
	for db, pin := range k.o.Engine.Store.Pins() {
		if int(pin) == slot {
			return fmt.Sprintf("ERR Slot %d holds the unsharded database %d, and cannot move key by key. Use skein cluster move", slot, db)
		}
	}
	return k.MayMove(to)
}

// AwaitTargets gives the targets of a slot move a moment to confirm a new rule. Call it before MayMove.
// It ignores arguments that are not node IDs, and does not wait for Redis or Valkey, or in a transaction.
func (k *Keeper) AwaitTargets(c *command.Ctx, ids ...[]byte) {
	awaited := func(arg []byte) bool {
		id, ok := model.ParseID(arg)
		if !ok {
			return false
		}
		n := k.unconfirmed(id)
		return n != nil && n.RunsSkein()
	}

	began := k.o.Clock.Now()
	for c.MayBlock && slices.ContainsFunc(ids, awaited) && k.o.Clock.Since(began) < confirmationTime {
		engine.SessionOf(c).Wait(engine.ForOutside, func() { <-k.o.Clock.After(confirmationPoll) })
	}
}

// firstOpen returns the first slot whose keys may be moving one by one, or -1. A slot that drains
// gets no new keys, so it counts only while it has some.
func (k *Keeper) firstOpen(v *model.View) int {
	for slot := range v.Open.All() {
		if !v.Draining(slot) || v.ImportingFrom(slot) != nil || k.o.Engine.Store.SlotKeys(uint16(slot)) > 0 {
			return slot
		}
	}
	return -1
}

// unconfirmed returns a node of a primary's shard that has not confirmed the unsharded databases, or nil.
func (k *Keeper) unconfirmed(primary model.NodeID) *model.NodeView {
	if len(k.o.Engine.Store.Pins()) == 0 {
		return nil
	}
	for _, n := range k.o.View().Nodes {
		silent := n.DatabaseRules == ""
		if n.ID == primary && (silent || n.DatabaseRules != k.Announcement()) {
			return n
		}
		if n.Primary == primary && n.Answers && silent {
			return n
		}
	}
	return nil
}
