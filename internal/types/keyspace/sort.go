package keyspace

import (
	"bytes"
	"math"
	"slices"
	"unsafe"

	"github.com/skeindb/skein/internal/base/hashslot"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/types/hash"
	"github.com/skeindb/skein/internal/types/list"
	"github.com/skeindb/skein/internal/types/set"
	"github.com/skeindb/skein/internal/types/zset"
)

func sortSpecs() []*command.Spec {
	cats := []string{"-keyspace", "set", "sortedset", "list", "dangerous"}
	const complexity = "O(N+M*log(M)), N being the number of elements, M the number of elements returned; O(N) without sorting."
	return []*command.Spec{
		{Name: "sort", Group: command.Generic, Since: "1.0.0", Arity: -2, Complexity: complexity,
			Summary: "Sorts the elements of a list, set or sorted set, and optionally stores the result.",
			Syntax:  "key [BY by-pattern/pattern#1] [LIMIT {limit: offset count}] [GET get-pattern/pattern#1+...] [order: ASC | DESC] [sorting=ALPHA] [STORE destination#2]",
			Flags:   command.Write | command.DenyOOM, Categories: cats,
			Keys: []command.KeySpec{{Flags: command.RO | command.Access, Index: 1, Step: 1},
				{Flags: command.RO | command.Access, Unknown: true}, {Flags: command.OW | command.Update, Unknown: true}},
			ExtraKeys: sortStoreKey, GlobalIf: sortNeedsGlobal, Run: sort},
		{Name: "sort_ro", Group: command.Generic, Since: "7.0.0", Arity: -2, Complexity: complexity,
			Summary: "Sorts the elements of a list, set or sorted set.",
			Syntax:  "key [BY by-pattern/pattern#1] [LIMIT {limit: offset count}] [GET get-pattern/pattern#1+...] [order: ASC | DESC] [sorting=ALPHA]",
			Flags:   command.ReadOnly, Categories: cats,
			Keys: []command.KeySpec{{Flags: command.RO | command.Access, Index: 1, Step: 1},
				{Flags: command.RO | command.Access, Unknown: true}},
			GlobalIf: sortNeedsGlobal, Run: sort},
	}
}

// sortOptions are the arguments of SORT after the key.
type sortOptions struct {
	by       []byte // pattern, nil without BY
	noSort   bool   // the pattern has no star, so all elements weigh the same
	gets     [][]byte
	desc     bool
	alpha    bool
	offset   int64
	count    int64
	storeArg int // position of the destination, 0: none
}

// sortArgs calls visit for each option of SORT, with the position of the arguments after
// the word. It returns false at a syntax error.
func sortArgs(argv [][]byte, visit func(word string, at int)) bool {
	for i := 2; i < len(argv); {
		left := len(argv) - i - 1
		word, n := "", 0
		switch arg := argv[i]; {
		case command.Word(arg, "asc"):
			word = "asc"
		case command.Word(arg, "desc"):
			word = "desc"
		case command.Word(arg, "alpha"):
			word = "alpha"
		case command.Word(arg, "limit"):
			word, n = "limit", 2
		case command.Word(arg, "store"):
			word, n = "store", 1
		case command.Word(arg, "by"):
			word, n = "by", 1
		case command.Word(arg, "get"):
			word, n = "get", 1
		}
		if word == "" || left < n {
			return false
		}
		visit(word, i+1)
		i += 1 + n
	}
	return true
}

// sortStoreKey visits the destination of SORT. If there are several, the last one counts.
func sortStoreKey(argv [][]byte, visit func(arg int, f command.KeyFlags)) {
	at := 0
	sortArgs(argv, func(word string, i int) {
		if word == "store" {
			at = i
		}
	})
	if at != 0 {
		visit(at, command.OW|command.Update)
	}
}

// sortNeedsGlobal reports whether the arguments make SORT read keys whose names come from
// the elements and may be in another slot than its key.
func sortNeedsGlobal(argv [][]byte) bool {
	needs := false
	sortArgs(argv, func(word string, i int) {
		if word == "by" || word == "get" {
			needs = needs || bytes.IndexByte(argv[i], '*') >= 0 && sortLeaves(argv[1], argv[i])
		}
	})
	return needs
}

func sortable(o *store.Obj) bool {
	return o.Type() == list.TypeID || o.Type() == set.TypeID || o.Type() == zset.TypeID
}

// sortConfined reports whether patterns must stay in the slot of the key.
func sortConfined(c *command.Ctx) bool {
	if !c.Limits().ClusterMode || c.DB.Pin() != store.NoPin {
		return false
	}
	return c.Client == nil || !c.Client.OneShard()
}

// sortLeaves reports whether a pattern of BY or GET may name keys of another slot than that
// of key. The star stands for any element, so only a hash tag before it tells the slot.
func sortLeaves(key, pattern []byte) bool {
	return string(pattern) != "#" && hashslot.PatternSlot(pattern) != int(hashslot.Slot(key))
}

func sort(c *command.Ctx) {
	opt := sortOptions{count: -1}
	fault := ""
	// mayReadAll reports whether the client may read the keys whose names come from
	// elements.
	mayReadAll := func() bool { return c.Client == nil || c.Client.ReadsAll() }
	fail := func(text string) {
		if fault == "" {
			fault = text
		}
	}
	ok := sortArgs(c.Argv, func(word string, i int) {
		switch word {
		case "asc":
			opt.desc = false
		case "desc":
			opt.desc = true
		case "alpha":
			opt.alpha = true
		case "limit":
			var ok1, ok2 bool
			opt.offset, ok1 = command.ParseInt(c.Argv[i])
			opt.count, ok2 = command.ParseInt(c.Argv[i+1])
			if !ok1 || !ok2 {
				fail(command.ErrNotInteger)
			}
		case "store":
			if c.Spec.Name == "sort_ro" {
				fail(command.ErrSyntax)
			}
			opt.storeArg = i
		case "by":
			opt.by = c.Argv[i]
			opt.noSort = bytes.IndexByte(opt.by, '*') < 0
			if !opt.noSort && sortConfined(c) && sortLeaves(c.Argv[1], opt.by) {
				fail("ERR BY option of SORT denied in Cluster mode when keys formed by the pattern may be in different slots.")
			}
			if !opt.noSort && !mayReadAll() {
				fail("ERR BY option of SORT denied due to insufficient ACL permissions.")
			}
		case "get":
			opt.gets = append(opt.gets, c.Argv[i])
			if sortConfined(c) && sortLeaves(c.Argv[1], c.Argv[i]) {
				fail("ERR GET option of SORT denied in Cluster mode when keys formed by the pattern may be in different slots.")
			}
			if !mayReadAll() {
				fail("ERR GET option of SORT denied due to insufficient ACL permissions.")
			}
		}
	})
	if !ok {
		fail(command.ErrSyntax)
	}
	collates := opt.alpha && !opt.noSort && opt.storeArg == 0 // with STORE, Redis compares bytes too
	if collates && c.Limits().NeedsCollation {
		fail("ERR SORT ALPHA can only compare bytes, but locale-collate asks for another order. Set locale-collate to C to accept that")
	}
	if fault != "" {
		c.Error(fault)
		return
	}
	elsewhere := func(pattern []byte) bool { return sortLeaves(c.Argv[1], pattern) }
	leaves := (opt.by != nil && !opt.noSort && elsewhere(opt.by)) || slices.ContainsFunc(opt.gets, elsewhere)
	if leaves {
		c.CountCrossSlot()
		if c.Client != nil {
			c.Client.CountNeedsOneShard()
		}
	}

	o := c.Obj(0)
	if c.Find(1, o) && !sortable(o) {
		c.Mismatch(command.ErrWrongType)
		return
	}
	if opt.storeArg != 0 && !c.ReapAllFields(o) { // replicas sort the members that they have
		return
	}
	if o.Exists() && o.Type() == set.TypeID && opt.noSort && (opt.storeArg != 0 || c.Scripted) {
		// Replicas and scripts must not depend on the arbitrary order of a set, so sort it.
		opt.noSort, opt.alpha, opt.by = false, true, nil
	}
	var room [64]sortItem
	items := room[:0]
	if o.Exists() {
		count := o.Len()
		if !c.FitsScratch(int64(count) * int64(unsafe.Sizeof(sortItem{}))) {
			return
		}
		if count > len(room) {
			items = make([]sortItem, 0, count)
		}
		// Elements that are not sorted come in their own order, or in reverse.
		backward := opt.noSort && opt.desc && o.Type() != set.TypeID
		eachElement(c, o, backward, func(e []byte) { items = append(items, sortItem{elem: e}) })
	}
	if !opt.noSort {
		if opt.alpha && opt.by != nil && o.Exists() && o.Type() == set.TypeID {
			// Equal weights keep the order they had, and a set's own order differs between a
			// primary, its replicas and a server that replays the log.
			slices.SortFunc(items, func(a, b sortItem) int { return bytes.Compare(a.elem, b.elem) })
		}
		if !weigh(c, items, &opt) {
			c.Mismatch("ERR One or more scores can't be converted into double")
			return
		}
		compare := func(a, b sortItem) int { return a.compare(&b, &opt) }
		if opt.alpha && opt.by != nil {
			slices.SortStableFunc(items, compare)
		} else { // only equal elements compare equal
			slices.SortFunc(items, compare)
		}
	}

	n := int64(len(items))
	first := max(opt.offset, 0)
	last := n - 1
	if opt.count >= 0 && first < n && opt.count < n-first {
		last = first + opt.count - 1
	}
	if first >= n || last < first {
		items = nil
	} else {
		items = items[first : last+1]
	}
	if opt.storeArg != 0 {
		sortStore(c, items, &opt)
		if c.Limits().ClusterMode && c.DB.Pin() == store.NoPin && leaves {
			propagateStored(c, opt.storeArg)
		}
		return
	}
	sortReply(c, items, &opt)
}

// sortItem is an element with the value that it is sorted by. Slices are views of records,
// or Go memory.
type sortItem struct {
	elem   []byte
	score  float64
	weight []byte // with ALPHA and BY; nil: there is no such key
}

func (a *sortItem) compare(b *sortItem, opt *sortOptions) int {
	cmp := 0
	switch {
	case !opt.alpha:
		switch {
		case a.score < b.score:
			cmp = -1
		case a.score > b.score:
			cmp = 1
		default:
			cmp = bytes.Compare(a.elem, b.elem)
		}
	case opt.by == nil:
		cmp = bytes.Compare(a.elem, b.elem)
	case a.weight == nil || b.weight == nil:
		cmp = int(command.BoolInt(a.weight != nil) - command.BoolInt(b.weight != nil))
	default:
		cmp = bytes.Compare(a.weight, b.weight)
	}
	if opt.desc {
		return -cmp
	}
	return cmp
}

// weigh finds the values that the items are sorted by. It returns false if a number is
// needed and something else was found.
func weigh(c *command.Ctx, items []sortItem, opt *sortOptions) bool {
	for i := range items {
		it := &items[i]
		w := it.elem
		if opt.by != nil {
			if w = lookupPattern(c, opt.by, it.elem); w == nil {
				continue
			}
		}
		if opt.alpha {
			if opt.by != nil {
				it.weight = w
			}
			continue
		}
		var ok bool
		if it.score, ok = sortNumber(w); !ok {
			return false
		}
	}
	return true
}

// sortNumber reads a number as strtod does; an empty text is 0.
func sortNumber(b []byte) (float64, bool) {
	if len(b) == 0 {
		return 0, true
	}
	if b[0] <= ' ' {
		b = bytes.TrimLeft(b, " \t\n\v\f\r")
	}
	f, ok := command.ParseFloat(b)
	return f, ok && !math.IsNaN(f)
}

// eachElement calls visit for the elements of a list, set or sorted set. The slices are
// views, or Go memory, and valid until the key is changed. backward has no effect on sets,
// which have no order.
func eachElement(c *command.Ctx, o *store.Obj, backward bool, visit func(e []byte)) {
	var digits []byte // a block that the texts of integers share
	elem := func(e ds.Elem) {
		if e.IsInt && cap(digits) < len("-9223372036854775808") {
			digits = make([]byte, 512)
		}
		text := e.Text(digits)
		if e.IsInt {
			digits = digits[len(text):]
		}
		visit(text)
	}
	switch o.Type() {
	case list.TypeID:
		list.Each(o, backward, elem)
	case zset.TypeID:
		zset.EachMember(o, backward, elem)
	default:
		set.EachAlive(c, o, func(e ds.Elem) bool {
			elem(e)
			return true
		})
	}
}

// lookupPattern returns the value that a pattern of BY or GET stands for, given an element.
// The pattern's first star is replaced by elem, which gives the name of a key. The value is
// the string there or, if "->" follows, a field of the hash there. "#" is elem itself. nil
// means that there is no such value.
func lookupPattern(c *command.Ctx, pattern, elem []byte) []byte {
	if len(pattern) == 1 && pattern[0] == '#' {
		return elem
	}
	var name [keyRoom]byte
	key, field, ok := patternKey(name[:0], pattern, elem)
	if !ok {
		return nil
	}
	o := c.Obj(2)
	if !c.FindKey(key, o) {
		return nil
	}
	if field == nil {
		if o.Type() != store.String {
			return nil
		}
		text, b := o.Text()
		if b != nil {
			text = bytes.Clone(text) // the caller keeps it
			b.Release()
		}
		return notNil(text)
	}
	if o.Type() != hash.TypeID {
		return nil
	}
	if o.FieldsExpire() {
		if c.ReapFields(o, [][]byte{field}); !o.Exists() {
			return nil
		}
	}
	v, ok := hash.Get(c, o, field)
	if !ok {
		return nil
	}
	return notNil(v.Text(nil))
}

// keyRoom is the length up to which the name of a pattern's key is built without an allocation.
const keyRoom = 64

// patternKey appends to dst the name of the key that a pattern stands for, and returns the field that follows
// "->", or nil. It returns false if the pattern has no star.
func patternKey(dst, pattern, elem []byte) (key, field []byte, ok bool) {
	star := bytes.IndexByte(pattern, '*')
	if star < 0 {
		return nil, nil, false
	}
	tail := pattern[star+1:]
	if arrow := bytes.Index(tail, []byte("->")); arrow >= 0 && arrow+2 < len(tail) {
		tail, field = tail[:arrow], tail[arrow+2:]
	}
	return append(append(append(dst, pattern[:star]...), elem...), tail...), field, true
}

func notNil(b []byte) []byte {
	if b == nil {
		return []byte{}
	}
	return b
}

func sortReply(c *command.Ctx, items []sortItem, opt *sortOptions) {
	c.Array(len(items) * max(len(opt.gets), 1))
	for i := range items {
		if len(opt.gets) == 0 {
			c.Bulk(items[i].elem)
		}
		for _, g := range opt.gets {
			if v := lookupPattern(c, g, items[i].elem); v != nil {
				c.Bulk(v)
			} else {
				c.Null()
			}
		}
	}
}

// sortStore stores the result as a list at the destination. Values that GET does not find
// become empty elements.
func sortStore(c *command.Ctx, items []sortItem, opt *sortOptions) {
	list.Store(c, opt.storeArg, "sortstore", func(yield func([]byte) bool) {
		for i := range items {
			if len(opt.gets) == 0 && !yield(items[i].elem) {
				return
			}
			for _, g := range opt.gets {
				if !yield(lookupPattern(c, g, items[i].elem)) {
					return
				}
			}
		}
	})
}

// propagateStored logs the stored list instead of the command, whose patterns a replica in a cluster would refuse.
func propagateStored(c *command.Ctx, arg int) {
	if c.Dirty == 0 || !c.LogOn {
		return
	}
	c.Propagate([]byte("DEL"), c.Arg(arg))

	o := c.Obj(0)
	if !c.Find(arg, o) {
		return
	}
	var elems [][]byte
	eachElement(c, o, false, func(e []byte) { elems = append(elems, bytes.Clone(e)) })
	for some := range slices.Chunk(elems, 1024) {
		c.PropagateWith(some, []byte("RPUSH"), c.Arg(arg))
	}
	c.PropagateNoEvict(o)
}
