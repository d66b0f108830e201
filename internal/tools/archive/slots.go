package archive

import (
	"fmt"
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
