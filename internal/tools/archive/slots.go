package archive

import (
	"fmt"
	"iter"
	"strconv"
	"strings"

	"github.com/skeindb/skein/internal/base/hashslot"
)

// Slots is a set of hash slots. Its text is like "0-5460,7000".
type Slots [hashslot.Count / 64]uint64

// AllSlots returns the set of all slots.
func AllSlots() (s Slots) {
	for i := range s {
		s[i] = ^uint64(0)
	}
	return s
}

// Add adds a slot.
func (s *Slots) Add(slot int) { s[slot/64] |= 1 << (slot % 64) }

// Remove removes the slots from first to last.
func (s *Slots) Remove(first, last int) {
	for slot := max(first, 0); slot <= min(last, hashslot.Count-1); slot++ {
		s[slot/64] &^= 1 << (slot % 64)
	}
}

// Has reports whether a slot is in the set.
func (s *Slots) Has(slot int) bool { return s[slot/64]&(1<<(slot%64)) != 0 }

// All returns the slots in ascending order.
func (s *Slots) All() iter.Seq[int] {
	return func(yield func(int) bool) {
		for slot := range hashslot.Count {
			if s.Has(slot) && !yield(slot) {
				return
			}
		}
	}
}

// Union returns the slots that are in either set.
func (s *Slots) Union(other Slots) Slots {
	for i := range other {
		other[i] |= s[i]
	}
	return other
}

// Intersect returns the slots that are in both sets.
func (s *Slots) Intersect(other Slots) Slots { return s.Without(s.Without(other)) }

// Without returns the slots that are not in other.
func (s *Slots) Without(other Slots) Slots {
	for i := range other {
		other[i] = s[i] &^ other[i]
	}
	return other
}

func (s *Slots) String() string {
	var ranges []string
	for slot := 0; slot < hashslot.Count; slot++ {
		if !s.Has(slot) {
			continue
		}
		text := strconv.Itoa(slot)
		first := slot
		for slot+1 < hashslot.Count && s.Has(slot+1) {
			slot++
		}
		if slot > first {
			text += "-" + strconv.Itoa(slot)
		}
		ranges = append(ranges, text)
	}
	return strings.Join(ranges, ",")
}

func parseSlots(text string) (s Slots, err error) {
	for word := range strings.SplitSeq(text, ",") {
		head, tail, isRange := strings.Cut(word, "-")
		if !isRange {
			tail = head
		}
		first, err1 := strconv.Atoi(head)
		last, err2 := strconv.Atoi(tail)
		if err1 != nil || err2 != nil || first > last || last >= hashslot.Count {
			return s, fmt.Errorf("cannot read the slots %q", word)
		}
		for slot := first; slot <= last; slot++ {
			s.Add(slot)
		}
	}
	return s, nil
}
