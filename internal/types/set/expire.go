package set

import (
	"bytes"
	"math/rand/v2"
	"strconv"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/types/expiring"
	"github.com/skeindb/skein/internal/types/expiring/ttlpack"
)

// Members that expire, as in Redis 8.12. Package expiring has the mechanism, and all commands but SADDEX.

var timedMembers = expiring.Define(expiring.Type{ID: TypeID, Group: setGroup, Since: "8.12.0", Prefix: "s", Noun: "member", Remover: "SREM",
	Time:    memberTime,
	SetTime: func(c *command.Ctx, o *store.Obj, member []byte, at int64) { addTimed(c, 1, o, member, at) },
	Delete:  setRemove,
	Settle:  settle,
})

var saddexForm = expiring.Form{Width: 1, Keep: "keepttl", IfNone: "mnx", IfAll: "mxx"}

func expireSpecs() []*command.Spec {
	return append(timedMembers.Specs(), &command.Spec{Name: "saddex", Group: setGroup, Since: "8.12.0", Arity: -5,
		Complexity: "O(N), N being the number of members given.", Summary: "Adds members to a set, and sets when they expire.",
		Syntax: "key [condition: MNX | MXX] [expiration: EX seconds | PX milliseconds | EXAT unix-time-seconds | PXAT unix-time-milliseconds | KEEPTTL] MEMBERS {members: nummembers member...}",
		Flags:  command.Write | command.DenyOOM | command.Fast, Keys: command.OneKey(command.RW | command.Update), Run: saddex})
}

func isTimed(o *store.Obj) bool { return o.Exists() && o.Layout() >= listpackTTL }

// memberTime returns when a member expires, 0 for never. ok is false if there is no key, or the member is missing or has expired.
func memberTime(c *command.Ctx, o *store.Obj, m []byte) (at int64, ok bool) {
	if !isTimed(o) {
		return 0, setHas(o, m)
	}
	at, ok = expiring.TimeOf(o, m)
	return at, ok && !expiring.Hidden(c, at)
}

func isMember(c *command.Ctx, o *store.Obj, m []byte) bool {
	_, ok := memberTime(c, o, m)
	return ok
}

// eachTimed visits the members that have not expired, with their times, until visit returns false.
func eachTimed(c *command.Ctx, o *store.Obj, visit func(e ds.Elem, at int64) bool) {
	switch o.Layout() {
	case hashtableTTL:
		expiring.OpenTable(o).Each(func(m, _ []byte, at int64) bool { return expiring.Hidden(c, at) || visit(ds.Elem{Str: m}, at) })
	case listpackTTL:
		for it := ds.LP(o.Bytes()).Iter(); it.Next(); {
			m := it.Elem()
			it.Next()
			it.Next()
			if at := it.Elem().Int; !expiring.Hidden(c, at) && !visit(m, at) {
				return
			}
		}
	default:
		Each(o, func(e ds.Elem) bool { return visit(e, 0) })
	}
}

// EachAlive is Each for any set. It leaves out the members that have expired.
func EachAlive(c *command.Ctx, o *store.Obj, visit func(e ds.Elem) bool) {
	if isTimed(o) {
		eachTimed(c, o, func(e ds.Elem, _ int64) bool { return visit(e) })
	} else {
		Each(o, visit)
	}
}

// aliveLen returns the number of members that have not expired, 0 if there is no key.
func aliveLen(c *command.Ctx, o *store.Obj) (n int) {
	switch {
	case !isTimed(o) || !expiring.Hidden(c, o.FieldTime()):
		return setLen(o)
	case o.Layout() == hashtableTTL:
		return setLen(o) - expiring.OpenTable(o).Due(c.Now)
	}
	EachAlive(c, o, func(ds.Elem) bool {
		n++
		return true
	})
	return n
}

// randomAlive is setRandom for any set that has a member which has not expired.
func randomAlive(c *command.Ctx, o *store.Obj) ds.Elem {
	if !isTimed(o) {
		return setRandom(o)
	}

	var text [20]byte
	for {
		var m ds.Elem
		if o.Layout() == hashtableTTL {
			m = setRandom(o)
		} else {
			p := ds.LP(o.Bytes())
			m = p.Get(p.Seek(3 * rand.IntN(p.Count()/3)))
		}
		if !expiring.Hidden(c, o.FieldTime()) || isMember(c, o, m.Text(text[:])) {
			return m
		}
	}
}

// addTimed adds a member to the set in argument i or replaces its time, and reports whether it is new. settle must
// follow if at is 0. m must not be a view of the set.
func addTimed(c *command.Ctx, i int, o *store.Obj, m []byte, at int64) (added bool) {
	if !isTimed(o) {
		if at == 0 {
			return setAdd(c, o, m)
		}
		makeTimed(c, o)
	}

	if o.Layout() == listpackTTL {
		const overhead = 3 * 10 // of the member, its empty value and its time
		l, p := c.Limits(), ds.LP(o.Bytes())
		full := setLen(o) >= l.SetEntries || len(m) > l.SetValue || !ds.LPSafeToAdd(p, len(m)+overhead)
		if off, _, _ := ttlpack.Find(p, m); off < 0 && full {
			timedToTable(o)
		}
	}
	if o.Layout() == listpackTTL {
		added = ttlpack.Set(o, m, nil, at)
	} else {
		added = expiring.OpenTable(o).Set(m, nil, at)
	}

	if at != 0 {
		c.Env.NewerWrites.Raise()
		o.NoteFieldTime()
		c.CountTTL(i)
	}
	return added
}

// makeTimed gives a set a layout in which members may expire.
func makeTimed(c *command.Ctx, o *store.Obj) {
	if l := c.Limits(); o.Layout() == intset && (setLen(o) > l.SetEntries || longestInt(o.Bytes()) > l.SetValue) {
		setToTable(o, setLen(o))
	}
	if o.Layout() == hashtable {
		clear(o.Resize(ds.TTLTableHeader)[ds.TableHeader:])
		o.SetLayout(hashtableTTL)
		return
	}

	var b ds.SliceBuf
	var text [20]byte
	ds.LPInit(&b)
	Each(o, func(e ds.Elem) bool {
		ttlpack.Append(&b, e.Text(text[:]), nil, 0)
		return true
	})
	copy(o.Recode(listpackTTL, len(b.B)), b.B)
}

func timedToTable(o *store.Obj) {
	old := bytes.Clone(o.Bytes()) // the record's bytes will be overwritten
	t := ds.InitTTLTable(o.Arena(), o.Recode(hashtableTTL, ds.TTLTableHeader))
	ttlpack.Each(old, func(m, _ []byte, at int64) { t.Set(m, nil, at) })
}

// settle gives a set whose members no longer expire a plain layout. A small set with times gives back its spare room,
// because it shrinks by itself, and may never be written to again.
func settle(o *store.Obj) {
	switch {
	case !isTimed(o):
	case o.Layout() == hashtableTTL:
		if o.FieldTime() == 0 {
			o.SetLayout(hashtable)
			o.Resize(ds.TableHeader) // the tree of times is empty and has no memory
		}
	case o.FieldTime() == 0:
		plain := withoutTimes(o.Bytes())
		copy(o.Recode(listpack, len(plain)), plain)
	default:
		o.Shrink()
	}
}

// withoutTimes returns a new listpack with only the members.
func withoutTimes(triplets ds.LP) ds.LP {
	var b ds.SliceBuf
	ds.LPInit(&b)
	ttlpack.Each(triplets, func(m, _ []byte, _ int64) { ds.LPAppend(&b, m) })
	return b.B
}

func saddex(c *command.Ctx) {
	o := c.Obj(0)
	e, ok := timedMembers.ReadOptions(c, &saddexForm)
	if !ok || !timedMembers.FindWrite(c, o) {
		return
	}

	c.NoPropagate()
	switch {
	case !timedMembers.Admits(c, o, &saddexForm, &e):
		c.Int(0)
	case e.Set && c.AlreadyExpired(e.At):
		c.Int(command.BoolInt(removePassed(c, o, e.Elements)))
	default:
		c.Int(command.BoolInt(addWithOptions(c, o, &e)))
	}
}

// removePassed is SADDEX with a time in the past. It reports whether it has changed anything, as addWithOptions does.
func removePassed(c *command.Ctx, o *store.Obj, members [][]byte) bool {
	var gone [][]byte
	for _, m := range members {
		if o.Exists() && setRemove(o, m) {
			gone = append(gone, m)
		}
	}
	if len(gone) == 0 {
		return false
	}
	timedMembers.Passed(c, gone, 1)
	timedMembers.Finish(c, o)
	return true
}

func addWithOptions(c *command.Ctx, o *store.Obj, e *expiring.Options) bool {
	if !o.Exists() {
		createSet(c, 1, o, e.Elements[0], len(e.Elements))
	}
	at, plain := int64(0), !e.Set && !isTimed(o)
	if e.Set {
		at = max(e.At, 1)
	}

	var added, changed [][]byte
	for _, m := range e.Elements {
		was, there := memberTime(c, o, m)
		if there && (was == at || e.Keep) {
			continue
		}
		addTimed(c, 1, o, m, at)
		changed = append(changed, m)
		if !there {
			added = append(added, m)
		}
	}
	if len(changed) == 0 {
		return false
	}

	settle(o)
	if len(added) > 0 {
		c.Changed(1, "sadd")
		c.NameFields(added, 1)
	}
	switch {
	case e.Set:
		c.Changed(1, "sexpire")
		c.NameFields(changed, 1)
	case len(changed) > len(added):
		c.Changed(1, "spersist")
		c.NameFields(changed, 1)
	}

	switch name := []byte("SADDEX"); {
	case e.Set:
		timedMembers.Propagate(c, changed, name, c.Argv[1], []byte("PXAT"), strconv.AppendInt(nil, at, 10))
	case plain || e.Keep: // older replicas know this
		c.PropagateWith(changed, []byte("SADD"), c.Argv[1])
	default:
		timedMembers.Propagate(c, changed, name, c.Argv[1])
	}
	return true
}
