package byslot

import (
	"math/bits"
	"strconv"
	"strings"

	"github.com/skeindb/skein/internal/command/engine"
)

// Slots is a set of slots.
type Slots engine.SlotSet

// Add adds a slot to the set; Has reports whether it is in the set.
func (s *Slots) Add(slot int)      { s[slot>>6] |= 1 << (slot & 63) }
func (s *Slots) Has(slot int) bool { return s[slot>>6]&(1<<(slot&63)) != 0 }

// remove takes the slots of o out of the set.
func (s *Slots) remove(o *Slots) {
	for i := range s {
		s[i] &^= o[i]
	}
}

// Len returns the number of slots.
func (s *Slots) Len() (n int) {
	for _, w := range s {
		n += bits.OnesCount64(w)
	}
	return n
}

// first returns the lowest slot of a set that is not empty.
func (s *Slots) first() int {
	return s.Common(s)
}

// Each visits the slots in ascending order.
func (s *Slots) Each(visit func(slot int)) {
	for i, w := range s {
		for ; w != 0; w &= w - 1 {
			visit(i<<6 + bits.TrailingZeros64(w))
		}
	}
}

// All reports whether ok holds for every slot.
func (s *Slots) All(ok func(slot int) bool) bool {
	all := true
	s.Each(func(slot int) { all = all && ok(slot) })
	return all
}

// Common returns a slot that is in both sets, -1 if there is none.
func (s *Slots) Common(o *Slots) int {
	for i, w := range s {
		if both := w & o[i]; both != 0 {
			return i<<6 + bits.TrailingZeros64(both)
		}
	}
	return -1
}

// Ranges visits the runs of consecutive slots in ascending order.
func (s *Slots) Ranges(visit func(first, last int)) {
	first, end := 0, 0 // of the run so far
	s.Each(func(slot int) {
		if slot != end {
			if end > first {
				visit(first, end-1)
			}
			first = slot
		}
		end = slot + 1
	})
	if end > first {
		visit(first, end-1)
	}
}

// String returns the ranges as "a-b a-b".
func (s *Slots) String() string {
	var b strings.Builder
	s.Ranges(func(first, last int) {
		if b.Len() > 0 {
			b.WriteByte(' ')
		}
		b.WriteString(strconv.Itoa(first) + "-" + strconv.Itoa(last))
	})
	return b.String()
}

// set returns s as the engine's type.
func (s *Slots) set() *engine.SlotSet { return (*engine.SlotSet)(s) }
