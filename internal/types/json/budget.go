package json

import (
	"slices"

	"github.com/skeindb/skein/internal/command"
)

// A short command can ask for far more than its document holds: a path can select a value many times, and
// indentation has any length. So each command has a budget of working memory, and measures what it is about
// to build. The evaluator keeps to the same budget (eval.go).

// What a command needs for each value that its path selects. Lists that grow by doubling count twice.
const (
	readValueBytes  = 64  // its node and its result
	writeValueBytes = 192 // also its edit, and the text of a new number
	editBytes       = 56
)

// respFactor bounds how much longer a value is in the types of RESP than as text. The worst case is 1e20
// in the Valkey dialect, which has all its digits.
const respFactor = 6

// uncheckedBytes is the size of a reply that fits into every budget.
const uncheckedBytes = 1 << 20

// budget returns how many bytes of working memory the command may use.
func (c *call) budget() int {
	most := c.MaxExpansion()
	if scratch := c.Limits().MaxString; scratch > 0 && !c.replaying() {
		most = min(most, scratch)
	}
	return int(most)
}

// fitsBudget checks n bytes of working memory.
func (c *call) fitsBudget(n int) bool {
	switch {
	case int64(n) <= c.MaxExpansion():
		return c.FitsScratch(int64(n))
	case c.MemoryLimit() > 0:
		c.Error(command.ErrOverMaxMemory)
	default:
		c.Error(command.ErrNoRoom)
	}
	return false
}

// growText makes room for n more bytes in c.out. It ignores the client's output buffer limit, which must not
// change what a write does.
func (c *call) growText(n int) bool {
	if total := len(c.out) + n; total > cap(c.out) {
		if total > maxDocument {
			return c.fail(errSize)
		} else if !c.FitsScratch(int64(total)) {
			return false
		}
		c.out = slices.Grow(c.out, n)
	}
	return true
}

// measureFound returns the sum of size over c.found.
func (c *call) measureFound(size func(*call, node) int) (sum int) {
	for _, n := range c.found {
		sum += size(c, n)
	}
	return sum
}

// textBytes returns the length of a value with a comma.
func (c *call) textBytes(n node) int { return c.d.end(n) - n.start + 1 }

// fitsFound checks a reply that takes factor times size for each of c.found. One document is always allowed.
func (c *call) fitsFound(size func(*call, node) int, factor int) bool {
	return len(c.found) < 2 || c.fitsBudget(factor*(c.measureFound(size)-c.d.size))
}

// replySelections builds a reply out of several selections, which takes factor times their text. find sets c.d and
// c.found to selection i, and reply gets the length of its text. Once the reply is no longer small, the remaining
// selections are measured before it grows further, so find may be called twice for each. After an error, what has
// been written since position start of the reply is dropped.
func (c *call) replySelections(start, count, factor int, find func(i int) bool, reply func(i, size int) bool) bool {
	total, checked := 0, false
	fitsRest := func(i int) bool {
		checked = true
		for next, largest := i+1, c.d.size; c.fitsBudget(factor * (total - largest)); next++ {
			if next == count {
				return i == count-1 || find(i)
			} else if !find(next) {
				return false
			}
			total, largest = total+c.measureFound((*call).textBytes), max(largest, c.d.size)
		}
		return false
	}
	for i := range count {
		before, ok := c.Len(), find(i)
		if ok {
			size := c.measureFound((*call).textBytes)
			total += size
			ok = (checked || factor*total <= uncheckedBytes || fitsRest(i)) && reply(i, size)
		}
		if !ok {
			c.Buf = slices.Delete(c.Buf, start, before)
			return false
		}
	}
	return true
}
