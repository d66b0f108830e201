package array

import (
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/store"
)

// The commands that change an array. All reach replicas as they came.

func arset(c *command.Ctx) {
	if !validIndexes(c, c.Argv[2:3], 1) {
		return
	}
	first, values := indexAt(c, 2), c.Argv[3:]
	if uint64(len(values)-1) > maxIndex-first {
		c.Error("ERR array index overflow")
		return
	}
	o, ok := findWrite(c)
	if !ok {
		return
	}
	a, added := orCreate(c, o), int64(0)
	for i, value := range values {
		added += command.BoolInt(a.set(first+uint64(i), value))
	}
	changed(c, len(values))
	c.Int(added)
}

// changed reports n changes, with the command's name as the event.
func changed(c *command.Ctx, n int) {
	c.Changed(1, c.Spec.Name)
	c.Dirty += int64(n - 1)
}

func armset(c *command.Ctx) {
	if !inPairs(c) || !validIndexes(c, c.Argv[2:], 2) {
		return
	}
	o, ok := findWrite(c)
	if !ok {
		return
	}
	a, added := orCreate(c, o), int64(0)
	for i := 2; i < len(c.Argv); i += 2 {
		added += command.BoolInt(a.set(indexAt(c, i), c.Argv[i+1]))
	}
	changed(c, len(c.Argv)/2-1)
	c.Int(added)
}

func arinsert(c *command.Ctx) {
	o, ok := findWrite(c)
	if !ok {
		return
	}
	a, values := orCreate(c, o), c.Argv[2:]
	if uint64(len(values)) > exhausted-a.next() {
		c.Mismatch("ERR insert index overflow")
		return
	}
	for _, value := range values {
		a.set(a.next(), value)
		a.setNext(a.next() + 1)
	}
	changed(c, len(values))
	replyIndex(c, a.next()-1)
}

func arring(c *command.Ctx) {
	n, ok := command.ParseInt(c.Argv[2])
	if !ok {
		c.Error("ERR invalid size")
		return
	}
	if n <= 0 {
		c.Error("ERR size must be positive")
		return
	}
	o, ok := findWrite(c)
	if !ok {
		return
	}
	a, size := orCreate(c, o), uint64(n)
	if length := a.length(); size < length || size > length && a.next() != 0 && a.next() < length {
		a.unwind(size)
	}
	for _, value := range c.Argv[3:] {
		index := a.next() % size
		a.set(index, value)
		a.setNext(index + 1)
	}
	changed(c, len(c.Argv)-3)
	replyIndex(c, a.next()-1)
}

// newest returns the index that was inserted last, or the highest one if the cursor is at the start.
func (a *array) newest() uint64 {
	if a.next() == 0 {
		return a.length() - 1
	}
	return a.next() - 1
}

// older returns the index before index in a ring of the given length.
func older(index, length uint64) uint64 {
	if index == 0 {
		return length - 1
	}
	return index - 1
}

// unwind prepares a ring for another size. It keeps up to size of the newest elements, as far back as
// there is no gap, and moves them to the indexes from 0 on.
func (a *array) unwind(size uint64) {
	length := a.length()
	var kept []cell // newest first
	for index := a.newest() % length; uint64(len(kept)) < min(size, a.count()); index = older(index, length) {
		c, ok := a.get(index)
		if !ok {
			break
		}
		kept = append(kept, c)
		if c.kind() == cellText { // take the text out of its slice, so that it is not freed
			it := a.tree().Ceiling(index >> sliceBits)
			a.reading.changing(a, it.Key(), it.Ref())
			n, _ := a.slice(it.Ref()).rank(index)
			a.slice(it.Ref()).setCell(n, cellInt)
		}
	}
	a.remove(0, maxIndex)
	for i := range kept {
		a.setCell(uint64(i), kept[len(kept)-1-i])
	}
	a.setNext(uint64(len(kept)))
}

func arseek(c *command.Ctx) {
	next, ok := parseUint(c.Argv[2])
	if !ok {
		c.Error(errIndex)
		return
	}
	o, ok := findWrite(c)
	if !ok {
		return
	}
	if o.Exists() {
		a := arrayAt(o)
		a.setNext(next)
		changed(c, 1)
	}
	c.Int(command.BoolInt(o.Exists()))
}

func ardel(c *command.Ctx) { removeRanges(c, 1) }

func ardelrange(c *command.Ctx) {
	if inPairs(c) {
		removeRanges(c, 2)
	}
}

// removeRanges removes the ranges that the arguments name, each with its two ends or with one index.
func removeRanges(c *command.Ctx, width int) {
	if !validIndexes(c, c.Argv[2:], 1) {
		return
	}
	o, ok := findWrite(c)
	if !ok {
		return
	}
	removed := 0
	if o.Exists() {
		a := arrayAt(o)
		for i := 2; i < len(c.Argv); i += width {
			start, end := indexAt(c, i), indexAt(c, i+width-1)
			removed += a.remove(min(start, end), max(start, end))
		}
	}
	if removed > 0 {
		changed(c, removed)
		deleteIfEmpty(c, o)
	}
	c.Int(int64(removed))
}

func deleteIfEmpty(c *command.Ctx, o *store.Obj) {
	if o.Len() == 0 {
		c.Delete(o)
		c.Notify(1, "del")
	}
}
