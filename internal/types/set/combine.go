package set

import (
	"cmp"
	"slices"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/types/collection"
)

func setOpSpecs() []*command.Spec {
	const (
		inter = "O(N*M), N being the number of members of the smallest set, M the number of sets."
		all   = "O(N), N being the number of members of all sets."
		diff  = "O(N*M), N being the number of members of the first set, M the number of sets."
	)
	anyOrder := []string{"nondeterministic_output_order"}
	read := func() []command.KeySpec { return command.KeyRange(1, -1, 1, command.RO|command.Access) }
	stored := func(dst command.KeyFlags) []command.KeySpec {
		return slices.Concat([]command.KeySpec{command.KeyAt(1, dst)}, command.KeyRange(2, -1, 1, command.RO|command.Access))
	}
	return []*command.Spec{
		{Name: "sinter", Group: setGroup, Since: "1.0.0", Arity: -2, Complexity: inter,
			Summary: "Returns the intersection of sets.", Syntax: "key...",
			Flags: command.ReadOnly, Keys: read(), Tips: anyOrder, Run: func(c *command.Ctx) { setOp(c, interOp, false) }},
		{Name: "sintercard", Group: setGroup, Since: "7.0.0", Arity: -3, Complexity: inter,
			Summary: "Returns the size of the intersection of sets.", Syntax: "numkeys key... [LIMIT limit]",
			Flags: command.ReadOnly, Keys: []command.KeySpec{command.KeyCount(1, command.RO|command.Access)}, Run: interOp.count},
		{Name: "sunioncard", Group: setGroup, Since: "8.10.0", Arity: -3, Complexity: all,
			Summary: "Returns the size of the union of sets.", Syntax: "numkeys key... [APPROX] [LIMIT limit]",
			Flags: command.ReadOnly, Keys: []command.KeySpec{command.KeyCount(1, command.RO|command.Access)}, Run: unionOp.count},
		{Name: "sdiffcard", Group: setGroup, Since: "8.10.0", Arity: -3, Complexity: diff,
			Summary: "Returns how many members of the first set none of the others has.", Syntax: "numkeys key... [LIMIT limit]",
			Flags: command.ReadOnly, Keys: []command.KeySpec{command.KeyCount(1, command.RO|command.Access)}, Run: diffOp.count},
		{Name: "sinterstore", Group: setGroup, Since: "1.0.0", Arity: -3, Complexity: inter,
			Summary: "Stores the intersection of sets.", Syntax: "destination key...",
			Flags: command.Write | command.DenyOOM, Keys: stored(command.OW | command.Update),
			Run: func(c *command.Ctx) { setOp(c, interOp, true) }},
		{Name: "sunion", Group: setGroup, Since: "1.0.0", Arity: -2, Complexity: all,
			Summary: "Returns the union of sets.", Syntax: "key...",
			Flags: command.ReadOnly, Keys: read(), Tips: anyOrder, Run: func(c *command.Ctx) { setOp(c, unionOp, false) }},
		{Name: "sunionstore", Group: setGroup, Since: "1.0.0", Arity: -3, Complexity: all,
			Summary: "Stores the union of sets.", Syntax: "destination key...",
			Flags: command.Write | command.DenyOOM, Keys: stored(command.OW | command.Update),
			Run: func(c *command.Ctx) { setOp(c, unionOp, true) }},
		{Name: "sdiff", Group: setGroup, Since: "1.0.0", Arity: -2, Complexity: diff,
			Summary: "Returns the members of the first set that none of the others has.", Syntax: "key...",
			Flags: command.ReadOnly, Keys: read(), Tips: anyOrder, Run: func(c *command.Ctx) { setOp(c, diffOp, false) }},
		{Name: "sdiffstore", Group: setGroup, Since: "1.0.0", Arity: -3, Complexity: diff,
			Summary: "Stores the members of the first set that none of the others has.", Syntax: "destination key...",
			Flags: command.Write | command.DenyOOM, Keys: stored(command.OW | command.Update),
			Run: func(c *command.Ctx) { setOp(c, diffOp, true) }},
	}
}

// setOperation is what a command does with several sets.
type setOperation uint8

const (
	interOp setOperation = iota
	unionOp
	diffOp
)

// visit visits each member of the result once, until yield returns false.
func (op setOperation) visit(c *command.Ctx, sets []store.Obj, yield func(e ds.Elem) bool) {
	if anyTimed(sets) {
		op.visitTimed(c, sets, func(e ds.Elem, _ int64) bool { return yield(e) })
		return
	}

	switch op {
	case interOp:
		interSets(sets, yield)
	case unionOp:
		uniteSets(sets, yield)
	case diffOp:
		diffSets(sets, yield)
	}
}

// needsTable reports whether visit keeps a table of the result.
func (op setOperation) needsTable(sets []store.Obj) bool {
	return op == unionOp && (len(sets) > uniteFew || anyTimed(sets))
}

// resultBytes bounds the memory of a table with the members of the result.
func (op setOperation) resultBytes(sets []store.Obj) int64 {
	n := tableBytes(&sets[0])
	for i := 1; i < len(sets) && op != diffOp; i++ {
		if op == interOp {
			n = min(n, tableBytes(&sets[i]))
		} else {
			n += tableBytes(&sets[i])
		}
	}
	if anyTimed(sets) {
		return 3 * n // any member may get a time, and a place in their tree
	}
	return n
}

// tableBytes bounds the memory of a table with the members of a set, while it grows.
func tableBytes(set *store.Obj) int64 {
	if !set.Exists() {
		return 0
	}
	perMember := command.ElementBytes
	if set.Layout() == hashtable {
		perMember = 16 // the old table during a resize
	}
	return int64(set.SizeSampled(1) + setLen(set)*perMember)
}

// findSets finds the n sets in the arguments from position from on. A set without a key
// does not exist. It returns false, having replied, if a key holds another type.
func findSets(c *command.Ctx, from, n int) ([]store.Obj, bool) {
	sets := c.Objs()
	if n > len(sets) {
		sets = make([]store.Obj, n)
	}
	sets = sets[:n]
	for i := range sets {
		c.Find(from+i, &sets[i])
		if !c.Typed(&sets[i], TypeID) {
			return nil, false
		}
		// Only a write reaps. It leaves nothing for a second argument with the same key, which would move the record.
		if isTimed(&sets[i]) && c.Spec.Flags&command.Write != 0 && !c.ReapAllFields(&sets[i]) {
			return nil, false
		}
	}
	return sets, true
}

// setOp runs the commands of an operation. If the result is stored, the event is the
// command's name.
func setOp(c *command.Ctx, op setOperation, stores bool) {
	from := 1
	if stores {
		from = 2
	}
	sets, ok := findSets(c, from, len(c.Argv)-from)
	if !ok {
		return
	}
	if stores || op.needsTable(sets) {
		need := op.resultBytes(sets)
		if !c.Claim(need) {
			return
		}
		defer c.Unclaim(need)
	}
	switch {
	case stores && anyTimed(sets):
		op.storeTimed(c, sets)
		return
	case stores && op == unionOp:
		storeUnion(c, sets)
		return
	case stores:
		var r setResult
		op.visit(c, sets, r.gather(sets))
		r.store(c, 1)
		return
	}
	start, n := c.Defer(), 0
	op.visit(c, sets, func(e ds.Elem) bool {
		collection.ReplyElem(c, e)
		n++
		return true
	})
	c.EndSet(start, n)
}

func interSets(sets []store.Obj, visit func(e ds.Elem) bool) {
	slices.SortFunc(sets, func(a, b store.Obj) int { return cmp.Compare(setLen(&a), setLen(&b)) })
	if !sets[0].Exists() {
		return
	}
	var room setFinders
	others := room.of(sets[1:], setLen(&sets[0]), &sets[0])
	Each(&sets[0], func(e ds.Elem) bool {
		for i := range others {
			if !others[i].Has(e) {
				return true
			}
		}
		return visit(e)
	})
	freeFinders(others)
}

func diffSets(sets []store.Obj, visit func(e ds.Elem) bool) {
	first, others := &sets[0], sets[1:]
	if !first.Exists() {
		return
	}
	// Sort the largest first: they are the most likely to have a member.
	slices.SortFunc(others, func(a, b store.Obj) int { return cmp.Compare(setLen(&b), setLen(&a)) })
	for len(others) > 0 && !others[len(others)-1].Exists() {
		others = others[:len(others)-1]
	}
	var room setFinders
	without := room.of(others, setLen(first), first)
	Each(first, func(e ds.Elem) bool {
		if anyHas(without, e) {
			return true
		}
		return visit(e)
	})
	freeFinders(without)
}

// uniteFew is the number of sets up to which a union looks for a member in those before,
// instead of keeping a table of all that it has seen.
const uniteFew = len(setFinders{})

func uniteSets(sets []store.Obj, visit func(e ds.Elem) bool) {
	sets = slices.DeleteFunc(sets, func(o store.Obj) bool { return !o.Exists() })
	if len(sets) == 0 {
		return
	}
	if len(sets) > uniteFew {
		// The table of seen members is kept off the Go heap, as the sets are.
		var header [ds.TableHeader]byte
		seen := ds.InitTable(sets[0].Arena(), header[:])
		defer seen.Free()
		more := true
		unite(sets, seen, func(e ds.Elem, _ []byte) { more = more && visit(e) })
		return
	}
	largestFirst(sets)
	others := 0
	for i := range sets[1:] {
		others += setLen(&sets[1+i])
	}
	var room setFinders
	finders := room.of(sets[:len(sets)-1], others, nil)
	more := true
	for i := 0; i < len(sets) && more; i++ {
		seen := finders[:i]
		for j := range seen {
			seen[j].restart(&sets[i])
		}
		Each(&sets[i], func(e ds.Elem) bool {
			more = anyHas(seen, e) || visit(e)
			return more
		})
	}
	freeFinders(finders)
}

func largestFirst(sets []store.Obj) {
	slices.SortFunc(sets, func(a, b store.Obj) int { return cmp.Compare(setLen(&b), setLen(&a)) })
}

// unite adds the members of all sets, of which there is at least one, to the table, and
// visits each member when it is new.
func unite(sets []store.Obj, all ds.Table, visit func(e ds.Elem, text []byte)) {
	// The members of the largest set need no search, because the table is still empty.
	largestFirst(sets)
	all.Reserve(setLen(&sets[0]))
	var tmp [20]byte
	Each(&sets[0], func(e ds.Elem) bool {
		text := e.Text(tmp[:])
		all.Put(text, nil)
		visit(e, text)
		return true
	})
	for i := range sets[1:] {
		Each(&sets[1+i], func(e ds.Elem) bool {
			if text := e.Text(tmp[:]); all.Add(text) {
				visit(e, text)
			}
			return true
		})
	}
}

// storeUnion uses the result itself to find members that it already has.
func storeUnion(c *command.Ctx, sets []store.Obj) {
	var r setResult
	sets = slices.DeleteFunc(sets, func(o store.Obj) bool { return !o.Exists() })
	if len(sets) <= uniteFew && !slices.ContainsFunc(sets, func(o store.Obj) bool { return o.Layout() == hashtable }) {
		uniteSets(sets, r.gather(sets))
	} else if len(sets) == 1 {
		Each(&sets[0], r.gather(sets))
	} else {
		r.header = make([]byte, ds.TableHeader)
		r.table = ds.InitTable(sets[0].Arena(), r.header)
		unite(sets, r.table, r.count)
	}
	r.store(c, 1)
}

// count replies with the size of the result. It is exact even with APPROX.
func (op setOperation) count(c *command.Ctx) {
	keys, ok := command.ParseInt(c.Argv[1])
	if !ok || keys < 1 {
		c.Error("ERR numkeys should be greater than 0")
		return
	}
	if keys > int64(len(c.Argv)-2) {
		c.Error("ERR Number of keys can't be greater than number of args")
		return
	}
	limit := int64(0)
	a := c.ArgsFrom(2 + int(keys))
	for a.More() {
		if op == unionOp && a.Is("approx") {
			continue
		}
		if a.Left() < 2 || !a.Is("limit") {
			a.Syntax()
			break
		}
		if limit = a.IntOr("ERR LIMIT can't be negative"); limit < 0 {
			a.Fail("ERR LIMIT can't be negative")
		}
	}
	if !a.Done() {
		return
	}
	sets, ok := findSets(c, 2, int(keys))
	if !ok {
		return
	}
	if op.needsTable(sets) {
		need := op.resultBytes(sets)
		if !c.Claim(need) {
			return
		}
		defer c.Unclaim(need)
	}
	n := int64(0)
	op.visit(c, sets, func(ds.Elem) bool {
		n++
		return n != limit
	})
	c.Int(n)
}

// setResult collects the members of an operation before the destination, which may be one
// of the sets, is replaced. The zero value is an empty result.
//
// It starts as a listpack in Go memory, and becomes a table off the heap above a size at
// which most limits require a table anyway. So a large result costs no more than the set
// that it becomes.
type setResult struct {
	small   ds.SliceBuf
	n       int // members
	longest int // bytes of the longest
	notInts int // members that are not integers
	header  []byte
	table   ds.Table // valid if header is set
}

// smallResult is the number of members up to which a result is a listpack.
const smallResult = 128

// gather returns the function that adds members to the result. It must get each member only
// once; they come from sets.
func (r *setResult) gather(sets []store.Obj) func(e ds.Elem) bool {
	ds.LPInit(&r.small)
	var arena ds.Arena
	for i := range sets {
		if sets[i].Exists() {
			arena = sets[i].Arena()
		}
	}
	var tmp [20]byte
	return func(e ds.Elem) bool {
		text := e.Text(tmp[:])
		r.count(e, text)
		if r.header == nil && (r.n > smallResult || r.longest > 1<<10) {
			r.header = make([]byte, ds.TableHeader)
			r.table = ds.InitTable(arena, r.header)
			var tmp [20]byte
			for it := ds.LP(r.small.B).Iter(); it.Next(); {
				r.table.Put(it.Elem().Text(tmp[:]), nil)
			}
		}
		if r.header != nil {
			r.table.Put(text, nil)
		} else {
			ds.LPAppend(&r.small, text)
		}
		return true
	}
}

// count records what decides on the encoding.
func (r *setResult) count(e ds.Elem, text []byte) {
	r.n++
	r.longest = max(r.longest, len(text))
	if _, ok := e.AsInt(); !ok {
		r.notInts++
	}
}

// each visits the members.
func (r *setResult) each(visit func(e ds.Elem)) {
	if r.header == nil {
		for it := ds.LP(r.small.B).Iter(); it.Next(); {
			visit(it.Elem())
		}
		return
	}
	r.table.Each(func(m, _ []byte) bool {
		visit(ds.Elem{Str: m})
		return true
	})
}

// store makes the result the value of the key in argument i, or deletes the key if the
// result is empty, and replies with the number of members. r must not be used afterwards.
func (r *setResult) store(c *command.Ctx, i int) {
	o := c.Obj(0)
	exists := c.FindWrite(i, o)
	if r.n == 0 {
		if exists {
			c.Delete(o)
			c.Changed(i, "del")
		}
		if r.header != nil {
			r.table.Free()
		}
		c.Int(0)
		return
	}
	put := func(e store.LayoutID, v []byte) { replace(c, i, o, e, v) }
	var tmp [20]byte
	l := c.Limits()
	var b ds.SliceBuf
	switch {
	case r.notInts == 0 && r.n <= l.SetIntset:
		ints := make([]int64, 0, r.n)
		r.each(func(e ds.Elem) {
			n, _ := e.AsInt()
			ints = append(ints, n)
		})
		slices.Sort(ints) // so that each is added at the end
		ds.IntsetInit(&b)
		for _, n := range ints {
			ds.IntsetAdd(&b, n)
		}
		put(intset, b.B)
	case r.n <= l.SetEntries && r.longest <= l.SetValue:
		ds.LPInit(&b)
		r.each(func(e ds.Elem) { ds.LPAppend(&b, e.Text(tmp[:])) })
		put(listpack, b.B)
	case r.header != nil:
		put(hashtable, r.header) // and all that it owns
		r.header = nil
	default:
		var header [ds.TableHeader]byte
		put(hashtable, header[:])
		t := ds.InitTable(o.Arena(), o.Bytes())
		t.Reserve(r.n)
		r.each(func(e ds.Elem) { t.Put(e.Text(tmp[:]), nil) })
	}
	if r.header != nil {
		r.table.Free()
	}
	c.Changed(i, c.Spec.Name)
	c.Int(int64(r.n))
}

// replace gives the key in argument i, which need not exist, a new inline value and no expiry.
func replace(c *command.Ctx, i int, o *store.Obj, id store.LayoutID, v []byte) {
	if !o.Exists() {
		copy(c.Create(i, o, id, len(v)), v)
		return
	}
	c.Overwriting(i, o, TypeID)
	copy(o.ResetExpire(id, len(v), 0), v)
}
