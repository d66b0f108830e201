package json

import (
	"math"
	"slices"

	"github.com/skeindb/skein/internal/command"
)

// condition is the NX or XX of JSON.SET.
type condition uint8

const (
	always condition = iota
	ifAbsent
	ifPresent
)

func set(c *call) {
	cond := always
	for i := 4; i < len(c.Argv); i++ {
		hasValue := i+1 < len(c.Argv) && (!c.valkey || c.replaying())
		switch arg := c.Arg(i); {
		case cond == always && command.Word(arg, "nx"):
			cond = ifAbsent
		case cond == always && command.Word(arg, "xx"):
			cond = ifPresent
		case hasValue && command.Word(arg, "format") && (command.Word(c.Arg(i+1), "json") || command.Word(c.Arg(i+1), "string")):
			i++
		case hasValue && command.Word(arg, "fpha"):
			i++
			at := slices.IndexFunc(precisions[:], func(p precision) bool { return command.Word(c.Arg(i), p.name) })
			if at < 0 {
				c.Error("ERR invalid FPHA type")
				return
			}
			c.json.floats = &precisions[at]
		case c.valkey && !c.atMost(5):
			return
		default:
			c.fail(errSyntax)
			return
		}
	}
	if !c.lookUp(1) || !c.parsePath(c.Arg(2)) {
		return
	}
	value, depth := c.parseValue(c.Arg(3))
	switch {
	case value == nil:
	case c.plan(value, depth, cond):
		if c.store(1, value, "json.set") {
			c.OK()
		}
	case !c.Failed:
		c.Null()
	}
}

// plan collects the edits that set value at c.path, unless that is the root. It reports whether there is
// something to store, and may reply with an error if not.
func (c *call) plan(value []byte, depth int, cond condition) bool {
	steps, exists := c.path.steps, c.o.Exists()
	switch {
	case !exists && cond == ifPresent:
		return false
	case len(steps) == 0:
		return !exists || cond != ifAbsent
	case !exists:
		return c.mismatch(errNotRoot)
	case !c.find(steps):
		return false
	case len(c.found) > 0 && cond == ifAbsent, len(c.found) == 0 && cond == ifPresent:
		return false
	}
	for _, n := range c.found {
		if !c.fitsDepth(n.depth, depth) {
			return false
		}
		c.replace(n, value)
	}
	if len(c.found) > 0 && (!c.valkey || c.static()) {
		return true
	}
	return c.planMembers(value, depth)
}

// static reports whether c.path can select only one value.
func (c *call) static() bool {
	return !slices.ContainsFunc(c.path.steps, func(s step) bool { return !s.single() })
}

// planMembers adds the member that c.path ends with to the objects that lack it. Redis does so only for a
// static path, and Valkey for any without a descent.
func (c *call) planMembers(value []byte, depth int) bool {
	steps, miss := c.path.steps, c.eval.miss
	last := &steps[len(steps)-1]
	switch {
	case !c.valkey && !c.static():
		c.Mismatch("ERR wrong static path")
		return false
	case !c.valkey && last.kind == stepIndexes:
		c.Mismatch("ERR array index out of range")
		return false
	case last.kind != stepNames || !last.single() || slices.ContainsFunc(steps, func(s step) bool { return s.kind == stepDescend }):
		return len(c.edits) > 0 || c.noPath()
	case !c.find(steps[:len(steps)-1]):
		return false
	}
	member := slices.Concat(last.names[0], []byte{':'}, value)
	for _, n := range c.found {
		if c.d.kind(n) != kindObject {
			miss = "ERROR Cannot insert a member into a non-object value"
		} else if _, ok := c.d.member(n, last.names[0]); !ok {
			if !c.fitsDepth(n.depth+1, depth) {
				return false
			}
			c.appendTo(n, member)
		}
	}
	c.eval.miss = miss
	return len(c.edits) > 0 || c.valkey && c.noPath()
}

// appendTo adds text at the end of an array or object, and returns how many values that had.
func (c *call) appendTo(n node, text []byte) int {
	count, closer := c.d.count(n)
	c.addEdit(edit{start: closer, end: closer, comma: count > 0, text: text})
	return count
}

// store carries out what plan has prepared for the key in argument i.
func (c *call) store(i int, value []byte, event string) bool {
	if len(c.path.steps) > 0 {
		_, ok := c.commit(i, event)
		return ok
	}
	if !c.fitsSize(len(value)) {
		return false
	}
	need := documentRoom(value)
	if !c.Claim(int64(need + spareBytes)) {
		return false
	}
	c.putDocument(i, value)
	c.unclaim(need)
	c.Changed(i, event)
	return true
}

// putDocument creates or replaces the key in argument i, which c.o is on.
func (c *call) putDocument(i int, value []byte) {
	switch {
	case c.o.Exists():
		c.editor.store(c.o, value)
	case len(value) <= maxFlat:
		copy(c.Create(i, c.o, flat, len(value)), value)
	default:
		c.Create(i, c.o, flat, 0)
		c.editor.store(c.o, value)
	}
}

func merge(c *call) {
	if !c.inDialect() {
		return
	}
	if len(c.Argv) > 4 && (len(c.Argv) != 6 || !command.Word(c.Arg(4), "format")) {
		c.fail(errSyntax)
		return
	}
	if !c.lookUp(1) || !c.parsePath(c.Arg(2)) {
		return
	}
	value, depth := c.parseValue(c.Arg(3))
	if value == nil || c.o.Exists() && !c.find(c.path.steps) {
		return
	}
	if !c.o.Exists() || len(c.found) == 0 {
		if c.plan(value, depth, always) && c.store(1, value, "json.merge") {
			c.OK()
		} else if !c.Failed {
			c.Null()
		}
		return
	}
	patch := flatDoc(value)
	slices.SortFunc(c.found, func(a, b node) int { return a.start - b.start })
	c.dropNested()
	if len(c.found) > 1 && !c.replaying() {
		// Each value gets its own copy of what it takes from the patch, and an edit for each member that it has.
		_, members := measure(value)
		if !c.fitsBudget(len(c.found)*(len(value)+2*editBytes*members)) || len(c.found)*len(value) > maxDocument && !c.fail(errSize) {
			return
		}
	}
	for _, n := range c.found {
		if !c.fitsDepth(n.depth, depth) {
			return
		}
		if kindOf(value[0]) == kindNull && n.depth > 0 && c.LoggedBefore(command.JSONAndRulesRevision) {
			c.remove(n)
		} else {
			c.mergeInto(n, &patch, node{})
		}
	}
	if _, ok := c.commit(1, "json.merge"); ok {
		c.OK()
	}
}

// mergeInto collects the edits that apply the value p of a patch to n, by RFC 7396.
func (c *call) mergeInto(n node, patch *doc, p node) {
	if patch.kind(p) != kindObject || c.d.kind(n) != kindObject {
		c.replace(n, appendWithoutNulls(nil, patch, p))
		return
	}
	var added []byte
	gone, matches := 0, c.matchMembers(n, patch, p)
	for member := range patch.children(p) {
		old := matches[string(patch.name(member))]
		if matches == nil {
			old, _ = c.d.member(n, patch.name(member))
		}
		switch {
		case old == node{}:
			added = appendPatchMember(added, patch, member)
		case patch.kind(member) == kindNull:
			c.remove(old)
			gone++
		default:
			c.mergeInto(old, patch, member)
		}
	}
	if len(added) > 0 {
		count := c.appendTo(n, added[:len(added)-1])
		c.edits[len(c.edits)-1].comma = count > gone
	}
}

// matchMembers returns the members of the object n that the object p of a patch names, if one pass over n is
// quicker than a search for each. Otherwise it returns nil.
func (c *call) matchMembers(n node, patch *doc, p node) map[string]node {
	const searchCost = 32 // in members that a pass reads in the same time
	count, _ := patch.count(p)
	if count < searchCost || count*searchCost < c.length(n) {
		return nil
	}
	matches := make(map[string]node, count)
	for member := range patch.children(p) {
		matches[string(patch.name(member))] = node{}
	}
	for old := range c.d.children(n) {
		if _, named := matches[string(c.d.name(old))]; named {
			matches[string(c.d.name(old))] = old
		}
	}
	return matches
}

// appendWithoutNulls appends what the value p of a patch makes of a value that is no object.
func appendWithoutNulls(dst []byte, patch *doc, p node) []byte {
	if patch.kind(p) != kindObject {
		return append(dst, patch.value(p)...)
	}
	dst = append(dst, '{')
	for member := range patch.children(p) {
		dst = appendPatchMember(dst, patch, member)
	}
	if dst[len(dst)-1] == ',' {
		dst = dst[:len(dst)-1]
	}
	return append(dst, '}')
}

// appendPatchMember appends a member and a comma, unless the member is null.
func appendPatchMember(dst []byte, patch *doc, member node) []byte {
	if patch.kind(member) == kindNull {
		return dst
	}
	dst = append(append(dst, patch.name(member)...), ':')
	return append(appendWithoutNulls(dst, patch, member), ',')
}

func del(c *call) {
	if !c.atMost(3) || !c.lookUp(1) || !c.parsePath(c.pathArg(2)) {
		return
	}
	if !c.o.Exists() {
		c.Int(0)
		return
	}
	if !c.find(c.path.steps) {
		return
	}
	if slices.Contains(c.found, node{}) {
		c.Delete(c.o)
		c.Changed(1, "json.del")
		c.Int(1)
		return
	}
	slices.SortFunc(c.found, func(a, b node) int { return a.start - b.start })
	count := len(slices.Compact(slices.Clone(c.found))) // Valkey also counts values inside deleted ones
	if c.dropNested(); !c.valkey {
		count = len(c.found)
	}
	for i, n := range c.found {
		if c.valkey || !c.fillWithLast(n, c.found[i+1:]) {
			c.remove(n)
		}
	}
	if _, ok := c.commit(1, "json.del"); !ok {
		return
	}
	if !c.valkey && count > 0 && openDoc(c.o).size == len("{}") {
		c.Delete(c.o)
	}
	c.Int(int64(count))
}

// dropNested drops the values from the sorted c.found that lie inside others.
func (c *call) dropNested() {
	end, kept := 0, c.found[:0]
	for _, n := range c.found {
		if n.start >= end {
			end, kept = c.d.end(n), append(kept, n)
		}
	}
	c.found = kept
}

// fillWithLast deletes a member as Redis does, by moving the last member of its object into its place. It
// declines if that is large, or if one of the later deletions is in the same object.
func (c *call) fillWithLast(n node, later []node) bool {
	d := &c.d
	if n.member == n.start || len(later) > 0 && later[0].member == d.end(n)+1 {
		return false
	}
	closer, commas := d.seek(n.start, n.depth, n.depth, math.MaxInt)
	if commas == 0 || len(later) > 0 && later[0].start < closer {
		return false
	}
	comma, _ := d.seek(n.start, n.depth, n.depth, commas)
	if closer-comma > maxFlat {
		return false
	}
	c.addEdit(edit{start: n.member, end: d.end(n), text: d.appendRange(nil, comma+1, closer)})
	c.addEdit(edit{start: comma, end: closer})
	return true
}

var emptied = [...][]byte{kindBool: []byte("false"), kindNumber: []byte("0"), kindString: []byte(`""`), kindArray: []byte("[]"), kindObject: []byte("{}")}

func clearValues(c *call) {
	if !c.atMost(3) || !c.open(c.pathArg(2)) {
		return
	}
	for _, n := range c.found {
		k := c.d.kind(n)
		text := emptied[k]
		switch {
		case k == kindNumber:
			x := parseNumber(c.d.value(n))
			if x.f == 0 {
				continue
			} else if c.valkey && !x.integer {
				text = []byte("0.0")
			}
		case k == kindNull, k < kindArray && !c.valkey, c.d.at(n.start+1) == text[1]:
			continue
		}
		c.replace(n, text)
	}
	if count, ok := c.commit(1, "json.clear"); ok {
		c.Int(int64(count))
	}
}

// update calls fn for each selected value of a kind, and applies the edits that it collects.
func (c *call) update(k kind, fn func(n node) int) (ok bool) {
	if c.each(k, fn) {
		_, ok = c.commit(1, c.Spec.Name)
	}
	return ok
}

var booleans = [2][]byte{[]byte("false"), []byte("true")}

func toggle(c *call) {
	if !c.atMost(3) || !c.open(c.pathArg(2)) {
		return
	}
	ok := c.update(kindBool, func(n node) int {
		now := command.BoolInt(c.d.at(n.start) == 'f')
		c.replace(n, booleans[now])
		return int(now)
	})
	if ok && c.path.legacy {
		c.replyEach(true, func(now int64) { c.Bulk(booleans[now]) })
	} else if ok {
		c.replyEach(true, c.Int)
	}
}

func numincrby(c *call) { c.calculate('+') }
func nummultby(c *call) { c.calculate('*') }

func numpowby(c *call) {
	if c.inDialect() {
		c.calculate('^')
	}
}

func (c *call) calculate(op byte) {
	text, _ := c.json.parse(c.Arg(3))
	if text == nil || kindOf(text[0]) != kindNumber {
		c.fail(errNumber)
		return
	}
	operand := parseNumber(text)
	// c.out has each new number followed by a comma, and a result is where its number begins.
	ok := c.open(c.Arg(2)) && c.update(kindNumber, func(n node) int {
		start, fault := len(c.out), ""
		x := parseNumber(c.d.value(n))
		if (x.large() || operand.large()) && !c.valkey && c.LoggedBefore(command.JSONAndRulesRevision) {
			x = number{f: x.f}
		}
		if c.out, fault = calculate(c.out, x, op, operand, c.valkey); fault != "" {
			c.Mismatch(fault)
		}
		c.replace(n, c.out[start:])
		c.out = append(c.out, ',')
		return start
	})
	result := func(start int64) []byte { return c.out[start : int(start)+slices.Index(c.out[start:], ',')] }
	switch {
	case !ok:
	case c.RESP3() && !c.valkey:
		c.path.legacy = false
		c.replyEach(true, func(start int64) { c.number(parseNumber(result(start))) })
	case c.path.legacy:
		c.replyEach(true, func(start int64) { c.text(result(start)) })
	default:
		list := append(c.editor.text[:0], '[')
		for i, start := range c.results {
			if i > 0 {
				list = append(list, ',')
			}
			if start == none {
				list = append(list, "null"...)
			} else {
				list = append(list, result(start)...)
			}
		}
		c.editor.text = append(list, ']')
		c.text(c.editor.text)
	}
}

func strappend(c *call) {
	path := legacyRoot
	if len(c.Argv) > 3 {
		path = c.Arg(2)
	}
	if !c.atMost(4) || !c.open(path) {
		return
	}
	value, _ := c.parseValue(c.Arg(len(c.Argv) - 1))
	if value == nil {
		return
	}
	if k := kindOf(value[0]); k != kindString {
		c.fail(fault{"WRONGTYPE wrong type of path value - expected string but found " + kindNames[k], "WRONGTYPE Value is not a string"})
		return
	}
	added := len(unquote(value))
	ok := c.update(kindString, func(n node) int {
		quote := c.d.end(n) - 1
		c.addEdit(edit{start: quote, end: quote, text: value[1 : len(value)-1]})
		return c.d.stringBytes(n) + added
	})
	if ok {
		c.replyEach(true, c.Int)
	}
}

// parseValues puts the arguments from i on into c.out, each followed by a comma, and returns their depth.
func (c *call) parseValues(i int) (depth int, ok bool) {
	for _, arg := range c.Argv[i:] {
		value, d := c.parseValue(arg)
		if value == nil {
			return 0, false
		}
		c.out, depth = append(append(c.out, value...), ','), max(depth, d)
	}
	return depth, true
}

func arrappend(c *call) {
	if !c.open(c.Arg(2)) {
		return
	}
	depth, ok := c.parseValues(3)
	if ok && c.update(kindArray, func(n node) int {
		c.fitsDepth(n.depth+1, depth)
		return c.appendTo(n, c.out[:len(c.out)-1]) + len(c.Argv) - 3
	}) {
		c.replyEach(!c.valkey, c.Int)
	}
}

func arrinsert(c *call) {
	index, ok := c.intArg(3, 0)
	if !ok || !c.open(c.Arg(2)) {
		return
	}
	depth, ok := c.parseValues(4)
	if ok && c.update(kindArray, func(n node) int {
		count, i := c.length(n), index
		if i < 0 {
			i += count
		}
		switch {
		case i < 0 || i > count:
			c.mismatch(errBounds)
		case !c.fitsDepth(n.depth+1, depth):
		case i == count:
			c.appendTo(n, c.out[:len(c.out)-1])
		default:
			before, _ := c.d.element(n, i)
			c.addEdit(edit{start: before.start, end: before.start, text: c.out})
		}
		return count + len(c.Argv) - 4
	}) {
		c.replyEach(!c.valkey, c.Int)
	}
}

func arrpop(c *call) {
	at, f, ok := 2, formatText, true
	if len(c.Argv) > 3 && command.Word(c.Arg(2), "format") && (!c.valkey || c.replaying()) {
		if f, ok = c.parseFormat(c.Arg(3)); !ok {
			return
		}
		at = 4
	}
	if !c.atMost(at + 2) {
		return
	}
	index, ok := c.intArg(at+1, -1)
	if !ok || !c.open(c.pathArg(at)) {
		return
	}
	popped := func(n node) (element node, ok bool) {
		if c.d.kind(n) != kindArray {
			return node{}, false
		}
		count, i := c.length(n), index
		if i < 0 {
			i += count
		}
		return c.d.element(n, max(min(i, count-1), 0))
	}
	factor := respFactor
	if f == formatText {
		factor = 1
	}
	poppedBytes := func(c *call, n node) int {
		if element, ok := popped(n); ok {
			return c.textBytes(element)
		}
		return 0
	}
	if !c.fitsFound(poppedBytes, factor) {
		return
	}
	ends := []int{0} // a result is the number of the element in c.out that ends there; 0 for an empty array
	ok = c.update(kindArray, func(n node) int {
		element, ok := popped(n)
		if !ok || !c.appendRange(element.start, c.d.end(element)) {
			return 0
		}
		c.remove(element)
		ends = append(ends, len(c.out))
		return len(ends) - 1
	})
	if !ok {
		return
	}
	c.replyEach(!c.valkey, func(i int64) {
		if i == 0 {
			c.Null()
		} else if d := flatDoc(c.out[ends[i-1]:ends[i]]); f == formatText {
			c.text(d.text)
		} else {
			c.expand(&d, node{}, f)
		}
	})
}

func arrtrim(c *call) {
	from, ok := c.intArg(3, 0)
	if !ok {
		return
	}
	to, ok := c.intArg(4, 0)
	if ok && c.open(c.Arg(2)) && c.update(kindArray, func(n node) int {
		count, closer := c.d.count(n)
		start, stop := from, min(to, count-1)
		if start < 0 && !c.valkey {
			start += count
		}
		if stop < 0 && count > 0 && !c.valkey {
			stop = max(stop+count, 0)
		}
		if start = max(start, 0); start > stop {
			c.addEdit(edit{start: n.start + 1, end: closer})
			return 0
		}
		first, _ := c.d.element(n, start)
		last, _ := c.d.element(n, stop)
		c.addEdit(edit{start: n.start + 1, end: first.start})
		c.addEdit(edit{start: c.d.end(last), end: closer})
		return stop - start + 1
	}) {
		c.replyEach(!c.valkey, c.Int)
	}
}
