package slots

import (
	"maps"

	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/protocol/step"
)

// Table.owners, the nodes' slot sets and their counts always agree, because only bindRun and unbindRun
// change them. Both take the slots from first to end-1. Node.SameSlots may replace a set by an equal
// one.

// Table records who owns which slot.
type Table struct {
	*deps
	owners         *[model.SlotCount]uint16 // idx of the owner, or NoSlotOwner
	notClaimed     model.SlotSet            // the owner no longer claims the slot
	unclaimedSlots int                      // size of notClaimed
	assigned       int                      // slots with an owner
	seats          int                      // nodes with slots
	leftSeats      int                      // former primaries among them, which do not count (leftover.go)
	size           int
	slotsGen       uint64 // counts changes of self's slots and epoch
	oddSlots       bool   // ADDSLOTS was used on a replica, which is allowed
	dirtyOwners    bool   // owners changed since the view was built
	slotsChecked   bool   // by CheckInvariants, since the last change
}

// Seats returns the number of nodes that own slots.
func (tb *Table) Seats() int { return tb.seats }

// Size returns the number of shards with slots, as of the last CountSeats.
func (tb *Table) Size() int { return tb.size }

// Generation returns a number that changes with self's slots and its configEpoch.
func (tb *Table) Generation() uint64 { return tb.slotsGen }

// bindSlot makes n the owner of an unowned slot.
func (tb *Table) bindSlot(slot int, n *node) { tb.bindRun(slot, slot+1, n) }

// bindRun makes n the owner of unowned slots.
func (tb *Table) bindRun(first, end int, n *node) {
	if tb.owners[first] != model.NoSlotOwner || tb.owners[end-1] != model.NoSlotOwner {
		panic("cluster: slot already has an owner")
	}
	fill(tb.owners[first:end], n.Idx)
	tb.assigned += end - first
	if n == tb.self {
		tb.out.ClaimNow = true
	}
	tb.guard.newOwner(first, end, n)
	forgetRun(tb.guard.deleted, first, end)
	n.OwnSlots().SetRange(first, end, true)
	if n.SlotCount += end - first; n.SlotCount == end-first {
		tb.gotSeat(n)
	}
	tb.slotsChanged(n)
}

// BindFree makes n the owner of all slots in set that have none, as nodes.conf says. set is
// immutable.
func (tb *Table) BindFree(set *model.SlotSet, n *node) {
	saved := tb.out.ClaimNow
	for r := range tb.Runs(set) {
		if r.Owner == nil {
			tb.bindRun(r.First, r.end, n)
		}
	}
	tb.out.ClaimNow = saved
	n.SameSlots(set)
}

// Rebind makes n the owner of the slots of set; nil: nobody. set may be that of their owner.
func (tb *Table) Rebind(set *model.SlotSet, n *node) {
	for r := range tb.Runs(set) {
		tb.unbindRun(r.First, r.end)
		if n != nil {
			tb.bindRun(r.First, r.end, n)
		}
	}
}

// gotSeat notes that n owns its first slot.
func (tb *Table) gotSeat(n *node) {
	tb.seats++
	if tb.nodes.AnyReplica() {
		n.Flags |= model.FlagMigrateTo // other primaries' replicas may migrate to it
	}
}

// unbind removes the owner of a slot.
func (tb *Table) unbind(slot int) { tb.unbindRun(slot, slot+1) }

// unbindRun removes the owner of a range of slots, all of which must have the same owner.
func (tb *Table) unbindRun(first, end int) {
	n := tb.Owner(first)
	if n == nil {
		return
	}
	fill(tb.owners[first:end], model.NoSlotOwner)
	tb.assigned -= end - first
	tb.setUnclaimed(first, end, false)
	if n == tb.self {
		if tb.guard.blind != nil {
			tb.guard.blind.SetRange(first, end, false)
		}
		forgetRun(tb.guard.withheld, first, end)
		forgetRun(tb.guard.movedIn, first, end)
		forgetRun(tb.guard.revoked, first, end)
	}
	if n.OwnSlots().SetRange(first, end, false) != end-first {
		panic("cluster: a run of slots has several owners")
	}
	if n.SlotCount -= end - first; n.SlotCount == 0 {
		n.Slots, n.Shared = nil, false
		tb.seats--
		tb.nodes.VoteLost()
	}
	tb.slotsChanged(n)
}

func (tb *Table) slotsChanged(n *node) {
	tb.dirtyOwners = true
	switch {
	case n == tb.self:
		tb.slotsGen++
	case n == tb.self.Primary && tb.env.Cfg.SafeWrites:
		tb.out.Todo |= step.TodoTellPrimary
	}
	tb.slotsChecked = false
	tb.nodes.Outdate(n)
	tb.out.ViewChanged = true
}

// Owner returns the owner of a slot, or nil.
func (tb *Table) Owner(slot int) *node {
	if i := tb.owners[slot]; i != model.NoSlotOwner {
		return tb.nodes.At(i)
	}
	return nil
}

// Unclaimed reports whether a slot goes to any node that claims it.
func (tb *Table) Unclaimed(slot int) bool {
	return tb.owners[slot] == model.NoSlotOwner || tb.notClaimed.Has(slot)
}

// setUnclaimed notes whether the owner of slots no longer claims them.
func (tb *Table) setUnclaimed(first, end int, yes bool) {
	if yes {
		tb.unclaimedSlots += tb.notClaimed.SetRange(first, end, true)
	} else if tb.unclaimedSlots > 0 {
		tb.unclaimedSlots -= tb.notClaimed.SetRange(first, end, false)
	}
}

// Run is a range of slots with one owner, who claims either all of them or none.
type Run struct {
	First, end int
	Owner      *node // nil: nobody
}

// Runs iterates over the slots of set in ascending order. The loop may give the current run another
// owner.
func (tb *Table) Runs(set *model.SlotSet) func(yield func(Run) bool) {
	return func(yield func(Run) bool) {
		for first, last := range set.Ranges() {
			for first <= last {
				r := tb.runAt(first, last+1)
				if !yield(r) {
					return
				}
				first = r.end
			}
		}
	}
}

// runAt returns the longest run that begins at first and ends at limit or before.
func (tb *Table) runAt(first, limit int) Run {
	o, end := tb.Owner(first), first+1
	if o == nil {
		for end < limit && tb.owners[end] == model.NoSlotOwner {
			end++
		}
	} else if end = o.Slots.RunEnd(first, limit); tb.unclaimedSlots > 0 {
		end = tb.notClaimed.RunEnd(first, end)
	}
	return Run{first, end, o}
}

// fill sets all elements of a list, which must not be empty.
func fill(list []uint16, v uint16) {
	list[0] = v
	for n := 1; n < len(list); n *= 2 {
		copy(list[n:], list[:n])
	}
}

// forgetRun deletes what a table has about a run of slots.
func forgetRun[T any](t map[uint16]T, first, end int) {
	if len(t) < end-first {
		maps.DeleteFunc(t, func(slot uint16, _ T) bool { return first <= int(slot) && int(slot) < end })
		return
	}
	for slot := first; slot < end; slot++ {
		delete(t, uint16(slot))
	}
}

// addKeys puts the slots that a table has into s.
func addKeys[T any](s *model.SlotSet, t map[uint16]T) {
	for slot := range t {
		s.Add(int(slot))
	}
}

// AllAssigned reports whether every slot has an owner.
func (tb *Table) AllAssigned() bool { return tb.assigned == model.SlotCount }

// CountSeats updates the size of the cluster. A replica that still holds slots counts
// until a primary claims them. If it did not, the quorum would drop for a moment, and two
// candidates could both find a majority in the same epoch.
func (tb *Table) CountSeats() {
	if tb.leftSeats > 0 {
		tb.countLeftSeats()
	}
	if size := tb.seats - tb.leftSeats; tb.size != size {
		tb.size = size
		tb.out.ViewChanged = true
	}
}

// countLeftSeats counts, with safe writes, the former primaries that still own slots although their
// successor owns some too. They must not count as voters: if the shard had two votes, the target of
// those slots might find no majority to claim them.
func (tb *Table) countLeftSeats() {
	tb.leftSeats = 0
	for _, n := range tb.nodes.All {
		if tb.env.Cfg.SafeWrites && n.SlotCount > 0 && n.IsReplica() && n.Primary != nil && n.Primary.ServesSlots() && tb.claims.leftSlots(n, n.Primary) {
			tb.leftSeats++
		}
	}
}

// UnbindAll takes all slots from n.
func (tb *Table) UnbindAll(n *node) {
	if n.SlotCount == 0 {
		return
	}
	lost := *n.Slots
	tb.Rebind(&lost, nil)
	if n == tb.self {
		tb.out.Task(model.SlotsLost{Slots: &lost})
	}
}
