package ds

import (
	"math/bits"

	"github.com/skeindb/skein/internal/data/mem"
)

// A client's scan divides the places of a table into equal steps, and stops only between two of them. Its cursor
// therefore needs few bits. A page cursor is a cursor of Dict.Scan that points at the middle of the next step, so its
// lowest 1 bit tells the length of the steps:
//
//	| 1 | tag | number of the step | 1 | 0 ... |
//
// Each node, and each table that is built again, has its own order, in which a scan starts again. That doubles the step,
// so a scan comes to an end even if it keeps meeting other tables.
const (
	// MostStepBits is the greatest length of the number of a step.
	MostStepBits = 16

	// longestStep is how many entries a step may come to have by doubling.
	longestStep = 1 << 16
	// oneStep is the place in the cursor of a scan that is stuck, since its steps would grow beyond that.
	oneStep = 1 << (PlaceBits - 1)
)

// StepBits returns the length of the number of the step in a page cursor other than 0. It is 0 if the scan is stuck.
func StepBits(cursor uint64) int { return PlaceBits - 1 - bits.TrailingZeros64(cursor) }

// Stuck reports whether a page cursor belongs to a scan that was restarted too often.
func Stuck(cursor uint64) bool { return cursor%(1<<PlaceBits) == oneStep }

// SplitPageCursor returns so many bits of a page cursor's tag, and the number of its step.
func SplitPageCursor(cursor uint64, tagBits int) (tag, step uint64) {
	tag, place := SplitCursor(cursor, tagBits)
	return tag, place >> (PlaceBits - StepBits(cursor))
}

// PageCursorOf is the inverse of SplitPageCursor.
func PageCursorOf(tag uint64, tagBits int, step uint64, stepBits int) uint64 {
	return CursorOf(tag, tagBits, (2*step+1)<<(PlaceBits-1-stepBits))
}

// Page is one call of a client's scan.
type Page struct {
	Cursor       uint64 // a page cursor, or 0 at the start
	Count        int    // about how many entries to visit
	Size         int    // of the table
	MostStepBits int    // with 0, a scan that starts here visits the whole table
}

// Walk visits the page and returns the next page cursor, or 0 at the end. scan must do what Dict.ScanToRound does,
// and also return how many entries it has visited.
func (p Page) Walk(scan func(at uint64, roundBits int) (next uint64, visited int)) uint64 {
	const bucketsPerEntry = 10 // that are looked at in a sparse table
	if p.Cursor >= CursorEnd {
		return 0
	}
	at, stepBits := p.Cursor&(p.Cursor-1), p.firstStepBits()
	if p.Cursor != 0 {
		stepBits = max(StepBits(p.Cursor), 0)
	}

	seen, enough := 0, false
	for buckets := 1; ; buckets++ {
		roundBits := PlaceBits
		if enough {
			roundBits -= stepBits
		}
		next, visited := scan(at, roundBits)
		if next == 0 {
			return 0
		}

		if at != 0 && !SameOrder(at, next) {
			switch entries := p.Size >> stepBits; {
			case entries > longestStep: // no doubling has led here, so the cursor is of an older release
				stepBits = p.firstStepBits()
			case entries > longestStep/2:
				return next>>PlaceBits<<PlaceBits | oneStep
			default:
				stepBits = min(max(stepBits-1, 0), p.firstStepBits())
			}
		}

		at, seen = next, seen+visited
		enough = stepBits > 0 && (seen >= p.Count || buckets/bucketsPerEntry >= p.Count)
		if step := uint64(1) << (PlaceBits - stepBits); enough && at%step == 0 {
			return at | step/2
		}
	}
}

// firstStepBits chooses steps of about a quarter of the count. Fewer steps leave more bits for the tag.
func (p Page) firstStepBits() int {
	const shortest, longest = 8, 1024
	return min(bits.Len(uint(p.Size/min(max(p.Count/4, shortest), longest))), p.MostStepBits)
}

// Page is Scan for a client: it visits about count entries, and takes and returns page cursors.
func (d *Dict) Page(h *mem.Heap, cursor uint64, count int, fn func(ref mem.Ref, flag bool)) (next uint64) {
	page := Page{Cursor: cursor, Count: count, Size: d.Len(), MostStepBits: MostStepBits}
	return page.Walk(func(at uint64, roundBits int) (next uint64, visited int) {
		next = d.ScanToRound(h, at, roundBits, func(ref mem.Ref, flag bool) {
			visited++
			fn(ref, flag)
		})
		return next, visited
	})
}
