package slots

import (
	"fmt"

	"github.com/skeindb/skein/internal/cluster/model"
)

// Check returns the first contradiction in the ownership of slots.
func (tb *Table) Check() error {
	if tb.self.IsReplica() && tb.self.SlotCount > 0 && !tb.oddSlots {
		return fmt.Errorf("cluster: self is a replica and owns %d slots", tb.self.SlotCount)
	}
	if !tb.slotsChecked {
		if err := tb.checkSlotTable(); err != nil {
			return err
		}
		tb.slotsChecked = true
	}
	return nil
}

// checkSlotTable compares the table of owners with the nodes' slot sets and counts.
// CheckInvariants runs it only after a slot changed.
func (tb *Table) checkSlotTable() error {
	counts := map[uint16]int{}
	assigned := 0
	for slot := 0; slot < model.SlotCount; {
		first, idx := slot, tb.owners[slot]
		for slot++; slot+64 <= model.SlotCount && *(*[64]uint16)(tb.owners[slot:]) == *(*[64]uint16)(tb.owners[slot-1:]); slot += 64 {
		}
		for ; slot < model.SlotCount && tb.owners[slot] == idx; slot++ {
		}
		if idx == model.NoSlotOwner {
			if s := tb.notClaimed.Next(first); s >= 0 && s < slot {
				return fmt.Errorf("cluster: slot %d has no owner but is marked as not claimed by it", s)
			}
			continue
		}
		assigned += slot - first
		n := tb.nodes.At(idx)
		if n == nil || n.Gone {
			return fmt.Errorf("cluster: slot %d belongs to a deleted node", first)
		}
		if !n.Slots.Has(first) || n.Slots.RunEnd(first, slot) < slot {
			return fmt.Errorf("cluster: slots %d-%d are of %v but not in its set", first, slot-1, n.ID)
		}
		counts[idx] += slot - first
	}
	if n := tb.notClaimed.Len(); n != tb.unclaimedSlots {
		return fmt.Errorf("cluster: %d slots are not claimed by their owners, counted %d", n, tb.unclaimedSlots)
	}
	if assigned != tb.assigned {
		return fmt.Errorf("cluster: %d slots assigned, counted %d", assigned, tb.assigned)
	}
	seats := 0
	for _, n := range tb.nodes.All {
		if n.SlotCount > 0 {
			seats++
		}
		if slots := counts[n.Idx]; n.SlotCount != slots || n.Slots.Len() != slots {
			return fmt.Errorf("cluster: node %v has count %d, set %d, table %d slots", n.ID, n.SlotCount, n.Slots.Len(), slots)
		}
	}
	if seats != tb.seats {
		return fmt.Errorf("cluster: %d nodes have slots, counted %d", seats, tb.seats)
	}
	return nil
}
