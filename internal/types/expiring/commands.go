package expiring

import (
	"strconv"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/store"
)

// The reply of these commands for each element.
const (
	absent  = -2
	forever = -1
	refused = 0
	changed = 1
	deleted = 2
)

// Specs returns the commands that set, tell and remove the times of elements: HEXPIRE or SEXPIRE, and their relatives.
func (t *Type) Specs() []*command.Spec {
	of := t.keyword + " of a " + t.Group.Name
	list := t.upper + " {" + t.keyword + ": num" + t.keyword + " " + t.Noun + "...}"
	spec := func(name string, arity int, summary, syntax string, run func(*command.Ctx)) *command.Spec {
		return &command.Spec{Name: t.Prefix + name, Group: t.Group, Since: t.Since, Arity: arity, Summary: summary, Syntax: "key " + syntax + list,
			Complexity: "O(N), N being the number of " + t.keyword + " given.",
			Flags:      command.Write | command.Fast, Keys: command.OneKey(command.RW | command.Update), Run: run}
	}
	sets := func(name, what, syntax string, u Unit) *command.Spec {
		return spec(name, -6, "Sets when "+of+" expire, "+what+".", syntax+" [condition: NX | XX | GT | LT] ", func(c *command.Ctx) { t.expire(c, u) })
	}
	tells := func(name, what string, u Unit) *command.Spec {
		s := spec(name, -5, "Returns "+what+".", "", func(c *command.Ctx) { t.tell(c, u) })
		s.Flags, s.Keys = command.ReadOnly|command.Fast, command.OneKey(command.RO|command.Access)
		if !u.absolute {
			s.Tips = []string{"nondeterministic_output"}
		}
		return s
	}

	return []*command.Spec{
		sets("expire", "in seconds from now", "seconds", Unit{1000, false}),
		sets("pexpire", "in milliseconds from now", "milliseconds", Unit{1, false}),
		sets("expireat", "as Unix time in seconds", "unix-time-seconds", Unit{1000, true}),
		sets("pexpireat", "as Unix time in milliseconds", "unix-time-milliseconds", Unit{1, true}),
		tells("ttl", "the seconds until "+of+" expire", Unit{1000, false}),
		tells("pttl", "the milliseconds until "+of+" expire", Unit{1, false}),
		tells("expiretime", "when "+of+" expire, as Unix time in seconds", Unit{1000, true}),
		tells("pexpiretime", "when "+of+" expire, as Unix time in milliseconds", Unit{1, true}),
		spec("persist", -5, "Removes the expiry of "+of+".", "", t.persist),
	}
}

// FindWrite is command.Ctx.FindWrite for the key in argument 1. It returns false, having replied, if the key holds another type.
// It deletes expired elements, among them all that the arguments name.
func (t *Type) FindWrite(c *command.Ctx, o *store.Obj) bool {
	c.FindWrite(1, o)
	if !c.Typed(o, t.ID) {
		return false
	}
	c.ReapFields(o, c.Argv[2:]) // these are not only names, which does no harm
	return true
}

func (t *Type) expire(c *command.Ctx, u Unit) {
	o := c.Obj(0)
	if t.LacksList(c) || !t.FindWrite(c, o) {
		return
	}
	a := c.ArgsFrom(3)
	opt := t.readExpireOptions(c, a)
	if text := opt.conflict(); text != "" && t.combinesConditions(c) {
		c.Error(text)
		return
	}
	at, ok := t.readTime(c, 2, u)
	if !ok || !a.Done() {
		return
	}

	var set, gone [][]byte
	c.Array(len(opt.names))
	for _, name := range opt.names {
		was, ok := t.timeIfAny(c, o, name)
		switch {
		case !ok:
			c.Int(absent)
		case !opt.allows(was, at):
			c.Int(refused)
		case c.AlreadyExpired(at):
			t.Delete(o, name)
			gone = append(gone, name)
			c.Int(deleted)
		default:
			t.SetTime(c, o, name, max(at, 1))
			set = append(set, name)
			c.Int(changed)
		}
	}

	if len(set) > 0 {
		t.TimesSet(c, set, at, opt.onlyCondition())
	}
	if len(gone) > 0 {
		t.Passed(c, gone, 1)
	}
	if o.Exists() {
		t.Finish(c, o)
	}
}

func (t *Type) timeIfAny(c *command.Ctx, o *store.Obj, name []byte) (at int64, ok bool) {
	if !o.Exists() {
		return 0, false
	}
	return t.Time(c, o, name)
}

// tell runs HTTL and its relatives. They leave expired elements where they are, as in Redis and Valkey.
func (t *Type) tell(c *command.Ctx, u Unit) {
	o := c.Obj(0)
	c.Find(1, o)
	if !c.Typed(o, t.ID) {
		return
	}
	names, ok := t.ReadList(c)
	if !ok {
		return
	}

	c.Array(len(names))
	for _, name := range names {
		at, ok := t.timeIfAny(c, o, name)
		switch {
		case !ok:
			c.Int(absent)
		case at == 0:
			c.Int(forever)
		default:
			if !u.absolute {
				at = c.TTLLeft(at)
			}
			c.Int((at + u.ms - 1) / u.ms)
		}
	}
}

func (t *Type) persist(c *command.Ctx) {
	o := c.Obj(0)
	if !t.FindWrite(c, o) {
		return
	}
	names, ok := t.ReadList(c)
	if !ok {
		return
	}

	var persisted [][]byte
	c.Array(len(names))
	for _, name := range names {
		switch at, ok := t.timeIfAny(c, o, name); {
		case !ok:
			c.Int(absent)
		case at == 0:
			c.Int(forever)
		default:
			t.SetTime(c, o, name, 0)
			persisted = append(persisted, name)
			c.Int(changed)
		}
	}
	if len(persisted) > 0 {
		t.Settle(o)
		c.Changed(1, t.persistEvent)
		c.NameFields(persisted, 1)
	}
}

// TimesSet reports and propagates that elements of the key in argument 1 have got a time. condition may be nil.
func (t *Type) TimesSet(c *command.Ctx, names [][]byte, at int64, condition []byte) {
	c.Changed(1, t.setEvent)
	c.NameFields(names, 1)
	head := [][]byte{[]byte(t.setCommand), c.Argv[1], strconv.AppendInt(nil, max(at, 1), 10)}
	if condition != nil {
		head = append(head, condition)
	}
	t.Propagate(c, names, head...)
}

// Propagate logs a command that ends with a list of elements.
func (t *Type) Propagate(c *command.Ctx, names [][]byte, head ...[]byte) {
	c.PropagateWith(names, append(head, []byte(t.upper), strconv.AppendInt(nil, int64(len(names)), 10))...)
}

// Passed reports and propagates that the elements args[0], args[step] and so on were deleted for a time in the past.
// For Valkey they have expired.
func (t *Type) Passed(c *command.Ctx, args [][]byte, step int) {
	if t.valkey(c) {
		c.ExpiredFields += int64(len(args) / step)
	}
	c.Changed(1, t.say(c, t.removeEvent, t.reapedEvent))
	c.NameFields(args, step)
	for i := 0; i < len(args); i += step {
		c.Propagate([]byte(t.Remover), c.Argv[1], args[i])
	}
}

// Admits reports whether the conditions of a command on its elements hold.
func (t *Type) Admits(c *command.Ctx, o *store.Obj, f *Form, e *Options) bool {
	if (e.NX && o.Exists()) || (e.XX && !o.Exists()) {
		return false
	}
	for i := 0; (e.IfNone || e.IfAll) && i < len(e.Elements); i += f.Width {
		if _, there := t.timeIfAny(c, o, e.Elements[i]); there == e.IfNone {
			return false
		}
	}
	return true
}

// Finish ends a command that may have removed elements or times from the key in argument 1. It deletes an empty value.
func (t *Type) Finish(c *command.Ctx, o *store.Obj) {
	if o.Len() > 0 {
		t.Settle(o)
		return
	}
	c.Delete(o)
	c.Notify(1, "del")
}

// Command returns the command that gives one element its time.
func (t *Type) Command(key, name []byte, at int64) [][]byte {
	return [][]byte{[]byte(t.setCommand), key, strconv.AppendInt(nil, at, 10), []byte(t.upper), []byte("1"), name}
}
