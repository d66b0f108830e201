package model

import (
	"encoding/binary"
	"math/bits"
)

// SlotSet is a set of slots in the byte order of the wire: slot s is bit s%8, least
// significant first, of byte s/8. Methods that only read treat a nil *SlotSet as the empty
// set. Sets inside a Message, a View or a NodesConf are immutable, so that they can be
// shared.
type SlotSet [SlotCount / 8]byte

// Has reports whether slot is in the set.
func (s *SlotSet) Has(slot int) bool {
	return s != nil && s[slot>>3]&(1<<(slot&7)) != 0
}

// SlotWords is the number of words of a set.
const SlotWords = SlotCount / 64

// Word returns slots 64*i to 64*i+63, the lowest as bit 0.
func (s *SlotSet) Word(i int) uint64 {
	if s == nil {
		return 0
	}
	return binary.LittleEndian.Uint64(s[8*i:])
}

// SetWord replaces the 64 slots that Word returns.
func (s *SlotSet) SetWord(i int, w uint64) { binary.LittleEndian.PutUint64(s[8*i:], w) }

// Add puts slot into the set.
func (s *SlotSet) Add(slot int) { s[slot>>3] |= 1 << (slot & 7) }

// Remove takes slot out of the set.
func (s *SlotSet) Remove(slot int) { s[slot>>3] &^= 1 << (slot & 7) }

// SetRange adds or removes the slots from first to end-1. It returns how many of them changed.
func (s *SlotSet) SetRange(first, end int, in bool) (changed int) {
	for ; first < end; first = first&^63 + 64 {
		mask := ^uint64(0) << (first & 63)
		if end < first&^63+64 {
			mask &= 1<<(end&63) - 1
		}
		old := s.Word(first >> 6)
		w := old &^ mask
		if in {
			w |= mask
		}
		s.SetWord(first>>6, w)
		changed += bits.OnesCount64(w ^ old)
	}
	return changed
}

// AddAll puts the slots of o into the set.
func (s *SlotSet) AddAll(o *SlotSet) {
	for i := range SlotWords {
		s.SetWord(i, s.Word(i)|o.Word(i))
	}
}

// Without returns a new set of the slots that are in s and not in o.
func (s *SlotSet) Without(o *SlotSet) *SlotSet {
	rest := new(SlotSet)
	for i := range SlotWords {
		rest.SetWord(i, s.Word(i)&^o.Word(i))
	}
	return rest
}

// Len returns the number of slots in the set.
func (s *SlotSet) Len() int {
	if s == nil {
		return 0
	}
	n := 0
	for i := range SlotWords {
		n += bits.OnesCount64(s.Word(i))
	}
	return n
}

// Empty reports whether the set has no slot.
func (s *SlotSet) Empty() bool { return s == nil || *s == NoSlots }

// Equal compares two sets; nil equals an empty set.
func (s *SlotSet) Equal(o *SlotSet) bool {
	switch {
	case s == o:
		return true
	case s == nil:
		return o.Empty()
	case o == nil:
		return s.Empty()
	}
	return *s == *o
}

// Contains reports whether all slots of o are in s.
func (s *SlotSet) Contains(o *SlotSet) bool { return o.FirstOutside(s) < 0 }

// FirstOutside returns the first slot of s that is not in o, or -1.
func (s *SlotSet) FirstOutside(o *SlotSet) int {
	for i := range SlotWords {
		if w := s.Word(i) &^ o.Word(i); w != 0 {
			return i<<6 + bits.TrailingZeros64(w)
		}
	}
	return -1
}

// Overlaps reports whether any slot is in both sets.
func (s *SlotSet) Overlaps(o *SlotSet) bool { return s.FirstCommon(o) >= 0 }

// FirstCommon returns the first slot that is in both sets, or -1.
func (s *SlotSet) FirstCommon(o *SlotSet) int {
	if s == nil || o == nil {
		return -1
	}
	for i := range SlotWords {
		if w := s.Word(i) & o.Word(i); w != 0 {
			return i<<6 + bits.TrailingZeros64(w)
		}
	}
	return -1
}

// Next returns the first slot >= from in the set, or -1.
func (s *SlotSet) Next(from int) int {
	if from < SlotCount && !s.Has(from) {
		from = s.RunEnd(from, SlotCount)
	}
	if from >= SlotCount {
		return -1
	}
	return from
}

// RunEnd returns the first slot after from that is in the set if from is not, or the other way
// round; limit if there is none before that.
func (s *SlotSet) RunEnd(from, limit int) int {
	if s == nil {
		return limit
	}
	i := from >> 6
	same := -(s.Word(i) >> (from & 63) & 1)
	w := (s.Word(i) ^ same) &^ (1<<(from&63) - 1)
	for w == 0 {
		if i++; i<<6 >= limit {
			return limit
		}
		w = s.Word(i) ^ same
	}
	return min(i<<6+bits.TrailingZeros64(w), limit)
}

// All iterates over the slots in ascending order. The loop may remove the current slot.
func (s *SlotSet) All() func(yield func(int) bool) {
	return func(yield func(int) bool) {
		for i := 0; s != nil && i < SlotWords; i++ {
			for w := s.Word(i); w != 0; w &= w - 1 {
				if !yield(i<<6 + bits.TrailingZeros64(w)) {
					return
				}
			}
		}
	}
}

// Ranges iterates over the runs of consecutive slots, each as long as possible, with both
// ends included.
func (s *SlotSet) Ranges() func(yield func(first, last int) bool) {
	return func(yield func(first, last int) bool) {
		for slot := s.Next(0); slot >= 0; {
			last := s.RunEnd(slot, SlotCount) - 1
			if !yield(slot, last) {
				return
			}
			slot = s.Next(last + 1)
		}
	}
}

// NoSlots is the empty set. It must never be modified.
var NoSlots SlotSet

// AddSlot adds a slot to a set, which it allocates if it is nil.
func AddSlot(s **SlotSet, slot int) {
	if *s == nil {
		*s = new(SlotSet)
	}
	(*s).Add(slot)
}
