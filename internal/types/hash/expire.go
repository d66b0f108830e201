package hash

import (
	"math"
	"slices"
	"strconv"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/types/collection"
)

// Hash fields that expire, as in Redis 8, with the options of Valkey 9. Where the
// two disagree, as about error texts, the dialect decides. Propagated commands have
// absolute times and name only the fields that were changed. A time in the past deletes the
// field.

func hashExpireSpecs() []*command.Spec {
	const (
		fields = "O(N), N being the number of fields given."
		fast   = command.Write | command.Fast
		read   = command.ReadOnly | command.Fast
	)
	update := command.OneKey(command.RW | command.Update)
	access := command.OneKey(command.RO | command.Access)
	varies := []string{"nondeterministic_output"}
	sets := func(name, what, syntax string, unit int64, absolute bool) *command.Spec {
		return &command.Spec{Name: name, Group: hashGroup, Since: "7.4.0", Arity: -6, Complexity: fields,
			Summary: "Sets when fields of a hash expire, " + what + ".", Syntax: "key " + syntax + " [condition: NX | XX | GT | LT] FIELDS {fields: numfields field...}",
			Flags: fast, Keys: update, Run: func(c *command.Ctx) { hexpire(c, unit, absolute) }}
	}
	tells := func(name, what string, tips []string, unit int64, absolute bool) *command.Spec {
		return &command.Spec{Name: name, Group: hashGroup, Since: "7.4.0", Arity: -5, Complexity: fields,
			Summary: "Returns " + what + ".", Syntax: "key FIELDS {fields: numfields field...}", Tips: tips,
			Flags: read, Keys: access, Run: func(c *command.Ctx) { httl(c, unit, absolute) }}
	}
	return []*command.Spec{
		sets("hexpire", "in seconds from now", "seconds", 1000, false),
		sets("hpexpire", "in milliseconds from now", "milliseconds", 1, false),
		sets("hexpireat", "as Unix time in seconds", "unix-time-seconds", 1000, true),
		sets("hpexpireat", "as Unix time in milliseconds", "unix-time-milliseconds", 1, true),
		tells("httl", "the seconds until fields of a hash expire", varies, 1000, false),
		tells("hpttl", "the milliseconds until fields of a hash expire", varies, 1, false),
		tells("hexpiretime", "when fields of a hash expire, as Unix time in seconds", nil, 1000, true),
		tells("hpexpiretime", "when fields of a hash expire, as Unix time in milliseconds", nil, 1, true),
		{Name: "hpersist", Group: hashGroup, Since: "7.4.0", Arity: -5, Complexity: fields,
			Summary: "Removes the expiry of fields of a hash.", Syntax: "key FIELDS {fields: numfields field...}",
			Flags: fast, Keys: update, Run: hpersist},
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
	}
}

// maxFieldTime is the latest time that a client may set, in Unix milliseconds. Files may
// have later ones. Source: Redis 8.0.
const maxFieldTime = 1<<46 - 1

// Errors of these commands.
const (
	errFieldsWord    = "ERR Mandatory argument FIELDS is missing or not at the right position"
	errFieldsCount   = "ERR The `numfields` parameter must match the number of arguments"
	errFieldsInt     = "ERR Number of fields must be a positive integer"
	errFieldsZero    = "ERR Parameter `numFields` should be greater than 0"
	errFieldsValkey  = "ERR numfields should be greater than 0 and match the provided number of fields"
	errFieldTimeNeg  = "ERR invalid expire time, must be >= 0"
	errFieldCondsTwo = "ERR Only one of FXX or FNX arguments can be specified"
)

// The reply of these commands for each field.
const (
	fieldAbsent  = -2
	fieldForever = -1
	fieldRefused = 0
	fieldSet     = 1
	fieldDeleted = 2
)

// fieldList reads FIELDS numfields field ... from argument i to the end.
func fieldList(c *command.Ctx, i int, errCount string) (fields [][]byte, ok bool) {
	valkeys := errFieldsValkey // for a wrong number
	if c.Spec.Flags&command.Write == 0 {
		valkeys = command.ErrSyntax
	}
	switch {
	case i >= len(c.Argv) || !command.Word(c.Argv[i], "fields"):
		c.Error(c.Env.Say(errFieldsWord, command.ErrSyntax))
		return nil, false
	case i+2 > len(c.Argv):
		c.Error(c.Env.Say(errFieldsCount, valkeys))
		return nil, false
	}
	n, ok := command.ParseInt(c.Argv[i+1])
	switch {
	case !ok:
		c.Error(c.Env.Say(errCount, command.ErrNotInteger))
		return nil, false
	case n < 1 || n > math.MaxInt32:
		c.Error(c.Env.Say(errCount, valkeys))
		return nil, false
	case int(n) != len(c.Argv)-i-2:
		c.Error(c.Env.Say(errFieldsCount, valkeys))
		return nil, false
	}
	return c.Argv[i+2:], true
}

// sentFieldTime is fieldTime for commands from a primary or a log. These were only checked
// against the sender's limits, and Valkey has none. A time later than a hash can store
// becomes the latest one that it can.
func sentFieldTime(c *command.Ctx, i int, unit int64, absolute bool) (at int64, ok bool) {
	n, ok := command.ParseInt(c.Argv[i])
	if !ok || n < 0 {
		return 0, false
	}
	if n > latestFieldTime/unit {
		return latestFieldTime, true
	}
	if n *= unit; !absolute {
		n += c.TTLStart(n)
	}
	return min(n, latestFieldTime), true
}

// latestFieldTime is the latest time that the encodings can hold.
const latestFieldTime = 1<<48 - 1

// fieldTime converts argument i, in units of unit milliseconds counted from now or, if
// absolute is set, from the epoch, to a time at which a field may expire.
func fieldTime(c *command.Ctx, i int, unit int64, absolute bool) (at int64, ok bool) {
	if c.Expire == command.ExpireIgnore {
		if at, ok = sentFieldTime(c, i, unit, absolute); ok {
			return at, true
		}
	}
	n, ok := command.ParseInt(c.Argv[i])
	switch {
	case !ok:
		c.Error(command.ErrNotInteger)
		return 0, false
	case n < 0:
		c.Error(c.Env.Say(errFieldTimeNeg, command.InvalidExpire(c.Spec.Full)))
		return 0, false
	case c.Env.Valkey && n <= math.MaxInt64/unit && (absolute || n*unit <= math.MaxInt64-c.TTLStart(n)):
		return sentFieldTime(c, i, unit, absolute)
	case n > maxFieldTime/unit:
		c.Error(command.InvalidExpire(c.Spec.Full))
		return 0, false
	}
	n *= unit
	if !absolute {
		if n > maxFieldTime-c.TTLStart(n) {
			c.Error(command.InvalidExpire(c.Spec.Full))
			return 0, false
		}
		n += c.TTLStart(n)
	}
	return n, true
}

// pastField reports whether a field that gets the expiry at is deleted at once.
func pastField(c *command.Ctx, at int64) bool { return c.AlreadyExpired(at) }

// fieldsPast records that the fields args[0], args[step] and so on were deleted for a time in the
// past. For Valkey they have expired.
func fieldsPast(c *command.Ctx, args [][]byte, step int) {
	if c.Env.Valkey {
		c.ExpiredFields += int64(len(args) / step)
	}
	c.Changed(1, c.Env.Say("hdel", "hexpired"))
	c.NameFields(args, step)
}

// settleHash must be called after fields may have been removed from the hash that o is on.
// It deletes the hash if no fields are left.
func settleHash(c *command.Ctx, o *store.Obj) {
	if hashLen(o) == 0 {
		c.Delete(o)
		c.Notify(1, "del")
		return
	}
	settleFields(o)
	fitFields(o)
}

// setFieldTime changes when an existing field expires; 0 for never.
func setFieldTime(c *command.Ctx, o *store.Obj, field []byte, at int64) {
	v, _, _ := hashGetTimed(c, o, field)
	value := v.Append(nil) // a copy, as the record is about to change
	hashSetTimed(c, o, field, value, at)
}

// propagateHdel writes a deletion of each field to the log.
func propagateHdel(c *command.Ctx, fields [][]byte) {
	for _, f := range fields {
		c.Propagate([]byte("HDEL"), c.Argv[1], f)
	}
}

// propagateFields writes a command on several fields to the log.
func propagateFields(c *command.Ctx, head [][]byte, fields [][]byte) {
	if len(fields) == 0 {
		return
	}
	head = append(head, []byte("FIELDS"), strconv.AppendInt(nil, int64(len(fields)), 10))
	c.Propagate(append(head, fields...)...)
}

func replyEach(c *command.Ctx, n int, code int64) {
	c.Array(n)
	for range n {
		c.Int(code)
	}
}

// hexpire runs HEXPIRE and the related commands.
func hexpire(c *command.Ctx, unit int64, absolute bool) {
	o := c.Obj(0)
	if lacksFields(c) || !writeHash(c, o) {
		return
	}
	var opt expireOptions
	a := c.ArgsFrom(3)
	opt.read(c, a)
	nx, xx, gt, lt, fields := opt.nx, opt.xx, opt.gt, opt.lt, opt.fields
	switch {
	case !combinesConditions(c):
	case nx && (xx || gt || lt):
		c.Error(command.ErrExpireNX)
		return
	case gt && lt:
		c.Error(command.ErrExpireGTLT)
		return
	}
	at, ok := fieldTime(c, 2, unit, absolute)
	if !ok || !a.Done() {
		return
	}
	if !o.Exists() {
		replyEach(c, len(fields), fieldAbsent)
		return
	}
	var changed, deleted [][]byte
	c.Array(len(fields))
	for _, f := range fields {
		_, was, ok := hashGetTimed(c, o, f)
		switch {
		case !ok:
			c.Int(fieldAbsent)
		case nx && was != 0, xx && was == 0, gt && (was == 0 || at <= was), lt && was != 0 && at >= was:
			c.Int(fieldRefused)
		case pastField(c, at):
			hashDelete(o, f)
			deleted = append(deleted, f)
			c.Int(fieldDeleted)
		default:
			setFieldTime(c, o, f, max(at, 1))
			changed = append(changed, f)
			c.Int(fieldSet)
		}
	}
	if len(changed) > 0 {
		c.Changed(1, "hexpire")
		c.NameFields(changed, 1)
		head := [][]byte{[]byte("HPEXPIREAT"), c.Argv[1], strconv.AppendInt(nil, max(at, 1), 10)}
		if opt.conditions == 1 {
			head = append(head, opt.condition)
		}
		propagateFields(c, head, changed)
	}
	if len(deleted) > 0 {
		fieldsPast(c, deleted, 1)
		propagateHdel(c, deleted)
	}
	settleHash(c, o)
}

// httl runs HTTL, HPTTL, HEXPIRETIME and HPEXPIRETIME.
func httl(c *command.Ctx, unit int64, absolute bool) {
	o := c.Obj(0)
	if !peekHash(c, o) {
		return
	}
	fields, ok := fieldList(c, 2, errFieldsInt)
	if !ok {
		return
	}
	c.Array(len(fields))
	for _, f := range fields {
		at, ok := int64(0), false
		if o.Exists() {
			_, at, ok = hashGetTimed(c, o, f)
		}
		switch {
		case !ok:
			c.Int(fieldAbsent)
		case at == 0:
			c.Int(fieldForever)
		default:
			if !absolute {
				at = c.TTLLeft(at)
			}
			c.Int((at + unit - 1) / unit)
		}
	}
}

func hpersist(c *command.Ctx) {
	o := c.Obj(0)
	if !writeHash(c, o) {
		return
	}
	fields, ok := fieldList(c, 2, errFieldsInt)
	if !ok {
		return
	}
	if !o.Exists() {
		replyEach(c, len(fields), fieldAbsent)
		return
	}
	c.Array(len(fields))
	changed := false
	var persisted [][]byte
	for _, f := range fields {
		switch _, at, ok := hashGetTimed(c, o, f); {
		case !ok:
			c.Int(fieldAbsent)
		case at == 0:
			c.Int(fieldForever)
		default:
			setFieldTime(c, o, f, 0)
			c.Int(fieldSet)
			changed, persisted = true, forEvent(c, persisted, f)
		}
	}
	if changed {
		settleFields(o)
		c.Changed(1, "hpersist")
		c.NameFields(persisted, 1)
	}
}

// lacksFields reports whether Valkey refuses the command, before it looks at any option, for
// having no FIELDS with a number behind it. Then it has replied.
func lacksFields(c *command.Ctx) bool {
	if !c.Env.Valkey || slices.ContainsFunc(c.Argv[2:len(c.Argv)-1], func(w []byte) bool { return command.Word(w, "fields") }) {
		return false
	}
	c.Error(errFieldsValkey)
	return true
}

func hgetex(c *command.Ctx) {
	o := c.Obj(0)
	if lacksFields(c) || !writeHash(c, o) {
		return
	}
	var e valueOptions
	if !e.read(c, false) {
		return
	}
	fields := e.fields
	c.NoPropagate()
	c.Array(len(fields))
	if !o.Exists() {
		for range fields {
			c.Null()
		}
		return
	}
	var changed [][]byte
	past := e.set && pastField(c, e.at)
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
		case e.set:
			setFieldTime(c, o, f, max(e.at, 1))
		case e.keep && at != 0:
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
		fieldsPast(c, changed, 1)
		propagateHdel(c, changed)
	case e.set:
		c.Changed(1, "hexpire")
		c.NameFields(changed, 1)
		propagateFields(c, [][]byte{[]byte("HPEXPIREAT"), c.Argv[1], strconv.AppendInt(nil, max(e.at, 1), 10)}, changed)
	default:
		c.Changed(1, "hpersist")
		c.NameFields(changed, 1)
		propagateFields(c, [][]byte{[]byte("HPERSIST"), c.Argv[1]}, changed)
	}
	settleHash(c, o)
}

func hsetex(c *command.Ctx) {
	o := c.Obj(0)
	var e valueOptions
	// Valkey checks the type first, and Redis the options.
	if lacksFields(c) || c.Env.Valkey && !writeHash(c, o) || !e.read(c, true) || !c.Env.Valkey && !writeHash(c, o) {
		return
	}
	pairs, fnx, fxx := e.fields, e.fnx, e.fxx
	if e.nx && o.Exists() || e.xx && !o.Exists() {
		c.NoPropagate()
		c.Int(0)
		return
	}
	for k := 0; (fnx || fxx) && k < len(pairs); k += 2 {
		there := false
		if o.Exists() {
			_, there = Get(c, o, pairs[k])
		}
		if there == fnx {
			c.NoPropagate()
			c.Int(0)
			return
		}
	}
	// A hash whose last field had expired is filled again, and so was never gone.
	if last := len(c.Changes) - 1; !o.Exists() && last >= 0 && c.Changes[last].Event == "del" {
		c.Changes = c.Changes[:last]
	}
	if e.set && pastField(c, e.at) {
		hsetPast(c, o, pairs)
		return
	}
	if !o.Exists() {
		createHash(c, o)
	}
	for k := 0; k < len(pairs); k += 2 {
		at := int64(0)
		if e.set {
			at = max(e.at, 1)
		} else if e.keep {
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
	case e.set:
		c.Notify(1, "hexpire")
		c.NameFields(pairs, 2)
		c.PropagateWith(pairs, name, key, []byte("PXAT"), strconv.AppendInt(at[:0], max(e.at, 1), 10), []byte("FIELDS"), n)
	case e.keep:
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
	fieldsPast(c, pairs, 2)
	c.Dirty += int64(len(pairs)/2 - 1)
	for k := 0; k < len(pairs); k += 2 {
		if o.Exists() && hashLen(o) > 0 {
			hashDelete(o, pairs[k])
		}
		c.Propagate([]byte("HDEL"), c.Argv[1], pairs[k])
	}
	if o.Exists() {
		settleHash(c, o)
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
	fields, ok := fieldList(c, 2, errFieldsInt)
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
		settleHash(c, o)
	}
}
