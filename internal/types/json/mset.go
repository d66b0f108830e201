package json

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/skeindb/skein/internal/command"
)

// mset checks all triplets and claims their memory, so that a refused command changes nothing. Then it applies one
// after the other. One whose path no longer fits its document, because an earlier one has changed that, is left out.
func mset(c *call) {
	if len(c.Argv)%3 != 1 {
		c.Error(command.WrongArity(c.Spec.Full))
		return
	}
	room, growth, ok := c.checkTriplets()
	if !ok || !c.claim(room, growth) {
		return
	}
	// Replicas get only the triplets that were applied, because they do not enforce the limits that refuse one.
	applied := c.Argv[:1:1]
	for i := 1; i < len(c.Argv); i += 3 {
		c.lookUp(i)
		value, ok := c.planOrSkip(i)
		if !ok {
			continue
		}
		if len(c.path.steps) == 0 {
			c.putDocument(i, value)
		} else {
			edits, _, growth := c.d.arrange(c.edits)
			c.editor.apply(c.o, &c.d, edits, c.d.size+growth)
		}
		if c.Changed(i, "json.mset"); len(applied) == i {
			applied = c.Argv[: i+3 : i+3]
		} else {
			applied = append(applied, c.Argv[i:i+3]...)
		}
	}
	if c.unclaim(room); len(applied) > 1 && len(applied) < len(c.Argv) {
		c.Propagate(applied...)
	}
	c.OK()
}

// planTriplet is plan for the triplet from argument i on, and the document c.d.
func (c *call) planTriplet(i int) (value []byte, ok bool) {
	if c.edits = c.edits[:0]; !c.parsePath(c.Arg(i + 1)) {
		return nil, false
	}
	value, depth := c.parseValue(c.Arg(i + 2))
	return value, value != nil && c.plan(value, depth, always)
}

// planOrSkip is planTriplet without an error reply.
func (c *call) planOrSkip(i int) (value []byte, ok bool) {
	start := c.Defer()
	value, ok = c.planTriplet(i)
	c.Rewind(start)
	c.Failed = false
	return value, ok
}

// checkTriplets checks the triplets key by key. It returns the memory that they take, and how much text they add.
func (c *call) checkTriplets() (room, growth int, ok bool) {
	c.triplets = c.triplets[:0]
	for i := 1; i < len(c.Argv); i += 3 {
		c.triplets = append(c.triplets, i)
	}
	slices.SortFunc(c.triplets, func(i, j int) int { return cmp.Or(bytes.Compare(c.Arg(i), c.Arg(j)), i-j) })
	for rest := c.triplets; len(rest) > 0; {
		n := 1
		for n < len(rest) && bytes.Equal(c.Arg(rest[n]), c.Arg(rest[0])) {
			n++
		}
		keyRoom, keyGrowth, ok := c.checkKey(rest[:n])
		if !ok {
			return 0, 0, false
		}
		room, growth, rest = room+keyRoom, growth+keyGrowth, rest[n:]
	}
	return room, growth, true
}

// checkKey is checkTriplets for those of one key. What the first one adds is known exactly. A later one with a static
// path adds at most a name and its value. Another path without a filter can select only what it selects now, and what
// earlier triplets add. If that does not settle whether the document fits, they are tried on a copy.
func (c *call) checkKey(triplets []int) (room, growth int, ok bool) {
	if c.d = (doc{}); !c.lookUp(triplets[0]) {
		return 0, 0, false
	}
	later, names, bounded := 0, 0, true
	newValues, repeated := 0, 0 // upper bounds; repeated is the text that goes to several places
	for n, i := range triplets {
		value, planned := c.planTriplet(i)
		if c.Failed {
			return 0, 0, false
		}
		own := 0
		if len(c.path.steps) == 0 {
			room, own = max(room, documentRoom(value)), len(value)-c.d.size
		} else if planned {
			var edits []edit
			edits, _, own = c.d.arrange(c.edits)
			room = max(room, c.d.editRoom(edits, own))
		}
		places := 1
		if !c.static() {
			places = len(c.found) + newValues
			repeated += places * len(value)
			bounded = bounded && (n == 0 || !c.valkey && !hasFilter(c.path.steps)) && repeated <= c.d.size
		} else {
			newValues++
		}
		if n+1 < len(triplets) && bounded {
			_, nested := measure(value)
			newValues += places * nested
		}
		if n > 0 {
			later += places*len(value) + len(`,"":`) + len(`\u0000`)*len(c.Arg(i+1))
			names += 1 + places*mostNames(value)
		} else if growth = own; !c.fitsGrowth(own) {
			return 0, 0, false
		}
	}
	switch {
	case len(triplets) == 1:
		return room, growth, true
	case bounded && c.d.size+growth+later <= c.sizeLimit():
		return room + c.d.growthRoom(later, names), growth + repeated, true
	}
	return c.rehearse(triplets)
}

// rehearse is checkKey by applying the triplets to a copy of the document.
func (c *call) rehearse(triplets []int) (room, growth int, ok bool) {
	size := c.d.size
	for _, i := range triplets {
		value, ok := c.planOrSkip(i)
		if !ok {
			continue
		}
		if len(c.path.steps) == 0 {
			c.replace(node{}, value)
		}
		edits, _, own := c.d.arrange(c.edits)
		if !c.fitsGrowth(own) || !c.fitsBudget(c.d.size+own-size) {
			return 0, 0, false
		}
		c.d = flatDoc(c.d.appendEdited(make([]byte, 0, c.d.size+own), 0, c.d.size, edits))
		room, growth = max(room, documentRoom(c.d.text)), max(growth, c.d.size-size)
	}
	return room, growth, true
}
