package hash

import (
	"strconv"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/types/collection"
	"github.com/skeindb/skein/internal/types/expiring"
)

// The commands on fields that expire, as in Redis 8, with the options of Valkey 9. Package expiring has those that sets have too.

var timedFields = expiring.Define(expiring.Type{ID: TypeID, Group: hashGroup, Since: "7.4.0", Prefix: "h", Noun: "field", Remover: "HDEL", InValkey: true,
	Time: func(c *command.Ctx, o *store.Obj, field []byte) (int64, bool) {
		_, at, ok := hashGetTimed(c, o, field)
		return at, ok
	},
	SetTime: setFieldTime,
	Delete:  hashDelete,
	Settle: func(o *store.Obj) {
		settleFields(o)
		fitFields(o)
	},
})

var (
	hgetexForm = expiring.Form{Width: 1, Keep: "persist"}
	hsetexForm = expiring.Form{Width: 2, Keep: "keepttl", IfNone: "fnx", IfAll: "fxx", OnKey: true}
)

func hashExpireSpecs() []*command.Spec {
	const (
		fields = "O(N), N being the number of fields given."
		fast   = command.Write | command.Fast
	)
	update := command.OneKey(command.RW | command.Update)
	return append(timedFields.Specs(), []*command.Spec{
		{Name: "hgetex", Group: hashGroup, Since: "8.0.0", Arity: -5, Complexity: fields,
			Summary: "Returns the values of fields and sets when they expire.",
			Syntax:  "key [expiration: EX seconds | PX milliseconds | EXAT unix-time-seconds | PXAT unix-time-milliseconds | PERSIST] FIELDS {fields: numfields field...}",
			Flags:   fast, Keys: command.OneKey(command.RW | command.Access | command.Update), Run: hgetex},
		{Name: "hsetex", Group: hashGroup, Since: "8.0.0", Arity: -6, Complexity: fields,
			Summary: "Sets fields of a hash to values, and when they expire.",
			Syntax:  "key [key-condition: NX | XX] [fields-condition: FNX | FXX] [expiration: EX seconds | PX milliseconds | EXAT unix-time-seconds | PXAT unix-time-milliseconds | KEEPTTL] FIELDS {fields: numfields {data: field value}...}",
			Flags:   fast | command.DenyOOM, Keys: update, Run: hsetex},
		{Name: "hgetdel", Group: hashGroup, Since: "8.0.0", Arity: -5, Complexity: fields,
			Summary: "Returns the values of fields and removes them.", Syntax: "key FIELDS {fields: numfields field...}",
			Flags: fast, Keys: command.OneKey(command.RW | command.Access | command.Delete), Run: hgetdel},
	}...)
}

// setFieldTime changes when an existing field expires; 0 for never.
func setFieldTime(c *command.Ctx, o *store.Obj, field []byte, at int64) {
	v, _, _ := hashGetTimed(c, o, field)
	value := v.Append(nil) // a copy, as the record is about to change
	hashSetTimed(c, o, field, value, at)
}

func hgetex(c *command.Ctx) {
	o := c.Obj(0)
	if timedFields.LacksList(c) || !writeHash(c, o) {
		return
	}
	e, ok := timedFields.ReadOptions(c, &hgetexForm)
	if !ok {
		return
	}
	fields := e.Elements
	c.NoPropagate()
	c.Array(len(fields))
	if !o.Exists() {
		for range fields {
			c.Null()
		}
		return
	}
	var changed [][]byte
	past := e.Set && c.AlreadyExpired(e.At)
	for _, f := range fields {
		v, at, ok := hashGetTimed(c, o, f)
		if !ok {
			c.Null()
			continue
		}
		collection.ReplyElem(c, v)
		switch {
		case past:
			hashDelete(o, f)
		case e.Set:
			setFieldTime(c, o, f, max(e.At, 1))
		case e.Keep && at != 0:
			setFieldTime(c, o, f, 0)
		default:
			continue
		}
		changed = append(changed, f)
	}
	if len(changed) == 0 {
		return
	}
	switch {
	case past:
		timedFields.Passed(c, changed, 1)
	case e.Set:
		timedFields.TimesSet(c, changed, e.At, nil)
	default:
		c.Changed(1, "hpersist")
		c.NameFields(changed, 1)
		timedFields.Propagate(c, changed, []byte("HPERSIST"), c.Argv[1])
	}
	timedFields.Finish(c, o)
}

func hsetex(c *command.Ctx) {
	o := c.Obj(0)
	// Valkey checks the type first, and Redis the options.
	if timedFields.LacksList(c) || (c.Env.Valkey && !writeHash(c, o)) {
		return
	}
	e, ok := timedFields.ReadOptions(c, &hsetexForm)
	if !ok || (!c.Env.Valkey && !writeHash(c, o)) {
		return
	}
	if !timedFields.Admits(c, o, &hsetexForm, &e) {
		c.NoPropagate()
		c.Int(0)
		return
	}

	pairs := e.Elements
	// A hash whose last field had expired is filled again, and so was never gone.
	if last := len(c.Changes) - 1; !o.Exists() && last >= 0 && c.Changes[last].Event == "del" {
		c.Changes = c.Changes[:last]
	}
	if e.Set && c.AlreadyExpired(e.At) {
		hsetPast(c, o, pairs)
		return
	}
	if !o.Exists() {
		createHash(c, o)
	}
	for k := 0; k < len(pairs); k += 2 {
		at := int64(0)
		if e.Set {
			at = max(e.At, 1)
		} else if e.Keep {
			_, at, _ = hashGetTimed(c, o, pairs[k])
		}
		hashSetTimed(c, o, pairs[k], pairs[k+1], at)
	}
	settleFields(o)
	c.Changed(1, "hset")
	c.NameFields(pairs, 2)
	c.Dirty += int64(len(pairs)/2 - 1)
	// The conditions have held, so they are left out. Redis 8.0 and Valkey need the fields last.
	var at, count [20]byte
	name, key, n := []byte("HSETEX"), c.Argv[1], strconv.AppendInt(count[:0], int64(len(pairs)/2), 10)
	switch {
	case e.Set:
		c.Notify(1, "hexpire")
		c.NameFields(pairs, 2)
		c.PropagateWith(pairs, name, key, []byte("PXAT"), strconv.AppendInt(at[:0], max(e.At, 1), 10), []byte("FIELDS"), n)
	case e.Keep:
		c.PropagateWith(pairs, name, key, []byte("KEEPTTL"), []byte("FIELDS"), n)
	default:
		c.PropagateWith(pairs, name, key, []byte("FIELDS"), n)
	}
	c.Int(1)
}

// hsetPast ends an HSETEX whose time is in the past: the fields are set and expire at once,
// so any old ones are removed. Watchers, events and the log hear of each field, whether
// there was an old one or not.
func hsetPast(c *command.Ctx, o *store.Obj, pairs [][]byte) {
	if !o.Exists() && !c.Env.Valkey {
		c.Appeared(c.DB, c.Keys[0].Slot, c.Argv[1])
	}
	c.Notify(1, "hset")
	c.NameFields(pairs, 2)
	if c.Env.Valkey {
		c.Notify(1, "hexpire")
		c.NameFields(pairs, 2)
	}
	timedFields.Passed(c, pairs, 2)
	c.Dirty += int64(len(pairs)/2 - 1)
	for k := 0; k < len(pairs); k += 2 {
		if o.Exists() && hashLen(o) > 0 {
			hashDelete(o, pairs[k])
		}
	}
	if o.Exists() {
		timedFields.Finish(c, o)
	} else {
		c.Notify(1, "del")
	}
	c.Int(1)
}

func hgetdel(c *command.Ctx) {
	o := c.Obj(0)
	if !writeHash(c, o) {
		return
	}
	fields, ok := timedFields.ReadList(c)
	if !ok {
		return
	}
	c.NoPropagate()
	c.Array(len(fields))
	deleted := int64(0)
	var gone [][]byte
	for _, f := range fields {
		var v ds.Elem
		ok := false
		if o.Exists() {
			v, ok = Get(c, o, f)
		}
		if !ok {
			c.Null()
			continue
		}
		collection.ReplyElem(c, v)
		hashDelete(o, f)
		deleted++
		gone = forEvent(c, gone, f)
	}
	if deleted > 0 {
		c.Changed(1, "hdel")
		c.NameFields(gone, 1)
		c.Dirty += deleted - 1
		c.Propagate(append([][]byte{[]byte("HDEL"), c.Argv[1]}, fields...)...)
		timedFields.Finish(c, o)
	}
}
