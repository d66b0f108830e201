package command

import "math/rand/v2"

// A standalone server can count the commands that a cluster would refuse, which tells whether a
// program is ready for one: those whose keys are in several slots, and those that need
// several databases. cluster-compatibility-sample-ratio says how many of them are looked
// at, and INFO stats shows their number.

// CountCrossSlot counts a command that only a server outside a cluster carries out.
func (c *Ctx) CountCrossSlot() {
	if n := c.Limits().CrossSlotPercent; n > 0 && c.Expire != ExpireIgnore && rand.IntN(100) < n {
		c.Env.CrossSlot.Add(1)
	}
}

// InSeveralSlots reports whether keys are in several slots.
func InSeveralSlots(keys []Key) bool {
	for i := range keys {
		if keys[i].Slot != keys[0].Slot {
			return true
		}
	}
	return false
}
