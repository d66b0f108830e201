package expiring

import (
	"math"
	"slices"
	"strings"

	"github.com/skeindb/skein/internal/command"
)

// Redis takes options before and after the list of elements. Valkey takes them only before it, and so does its dialect,
// except from a primary.

const (
	// maxTime is the latest time that a client may set, in Unix milliseconds. Files may have later ones. Source: Redis 8.0.
	maxTime = 1<<46 - 1
	// latestTime is the latest time that the encodings can hold.
	latestTime = 1<<48 - 1

	errCountValkey = "ERR numfields should be greater than 0 and match the provided number of fields"
)

// Unit says what the number in an argument counts.
type Unit struct {
	ms       int64 // 0: no time was given
	absolute bool  // from the epoch, not from now
}

// readUnit consumes EX, PX, EXAT or PXAT.
func readUnit(a *command.Args) Unit {
	switch {
	case a.Is("ex"):
		return Unit{1000, false}
	case a.Is("px"):
		return Unit{1, false}
	case a.Is("exat"):
		return Unit{1000, true}
	case a.Is("pxat"):
		return Unit{1, true}
	}
	return Unit{}
}

// readTime converts argument i to the time at which an element expires. If ok is false, it has replied with an error.
func (t *Type) readTime(c *command.Ctx, i int, u Unit) (at int64, ok bool) {
	n, ok := command.ParseInt(c.Argv[i])
	switch {
	case !ok:
		c.Error(command.ErrNotInteger)
		return 0, false
	case n < 0:
		c.Error(t.say(c, "ERR invalid expire time, must be >= 0", command.InvalidExpire(c.Spec.Full)))
		return 0, false
	}

	start, most := int64(0), int64(maxTime)
	if !u.absolute {
		start = c.TTLStart(n)
	}
	if t.valkey(c) {
		most = math.MaxInt64
	}
	// A command from a primary or a log was checked against the sender's limits.
	if n > (most-start)/u.ms && c.Expire != command.ExpireIgnore {
		c.Error(command.InvalidExpire(c.Spec.Full))
		return 0, false
	}
	if n > (latestTime-start)/u.ms {
		return latestTime, true
	}
	return start + n*u.ms, true
}

// ReadList reads "FIELDS numfields field..." or its counterpart from argument 2 to the end. If ok is false, it has replied with an error.
func (t *Type) ReadList(c *command.Ctx) (names [][]byte, ok bool) {
	miscounted := errCountValkey // in Valkey's words
	if c.Spec.Flags&command.Write == 0 {
		miscounted = command.ErrSyntax
	}
	notPositive := func() string { return "ERR Number of " + t.keyword + " must be a positive integer" }

	names = c.Argv[4:]
	switch n, isNumber := command.ParseInt(c.Argv[3]); {
	case !command.Word(c.Argv[2], t.keyword):
		c.Error(t.say(c, "ERR Mandatory argument "+t.upper+" is missing or not at the right position", command.ErrSyntax))
	case !isNumber:
		c.Error(t.say(c, notPositive(), command.ErrNotInteger))
	case n < 1 || n > math.MaxInt32:
		c.Error(t.say(c, notPositive(), miscounted))
	case int(n) != len(names):
		c.Error(t.say(c, "ERR The `num"+t.keyword+"` parameter must match the number of arguments", miscounted))
	default:
		return names, true
	}
	return nil, false
}

// LacksList reports whether Valkey refuses the command, before it looks at any option, for having no FIELDS with a
// number behind it. Then it has replied.
func (t *Type) LacksList(c *command.Ctx) bool {
	if !t.valkey(c) || slices.ContainsFunc(c.Argv[2:len(c.Argv)-1], func(w []byte) bool { return command.Word(w, t.keyword) }) {
		return false
	}
	c.Error(errCountValkey)
	return true
}

// readCounted reads what follows the keyword: a count, and width arguments for each element. errCount gives Redis's error for a bad count.
func (t *Type) readCounted(c *command.Ctx, a *command.Args, width int, errCount func() string) [][]byte {
	n, isNumber := command.ParseInt(a.Next())
	left, endsCommand := int64(a.Left()), t.valkey(c) && c.Expire != command.ExpireIgnore
	switch {
	case !isNumber:
		a.Fail(t.say(c, errCount(), command.ErrNotInteger))
	case n < 1 || n > math.MaxInt32:
		a.Fail(t.say(c, errCount(), errCountValkey))
	case n*int64(width) > left, n*int64(width) < left && endsCommand:
		a.Fail(t.say(c, "ERR wrong number of arguments", errCountValkey))
	default:
		from := a.Pos()
		a.Skip(int(n) * width)
		return c.Argv[from:a.Pos()]
	}
	return nil
}

func (t *Type) unknownOption(c *command.Ctx, a *command.Args) {
	a.Fail(t.say(c, "ERR unknown argument: "+command.Clean(a.Next(), 128), command.ErrSyntax))
}

func (t *Type) errListTwice() string { return "ERR " + t.upper + " keyword specified multiple times" }
func (t *Type) errNoList() string    { return "ERR missing " + t.upper + " argument" }

// expireOptions are the arguments of HEXPIRE or SEXPIRE after the time.
type expireOptions struct {
	names          [][]byte
	nx, xx, gt, lt bool
	conditions     int    // how many different ones
	condition      []byte // the last one
}

// readExpireOptions leaves any error in a.
func (t *Type) readExpireOptions(c *command.Ctx, a *command.Args) (e expireOptions) {
	for a.More() {
		var flag *bool
		switch {
		case a.Is("nx"):
			flag = &e.nx
		case a.Is("xx"):
			flag = &e.xx
		case a.Is("gt"):
			flag = &e.gt
		case a.Is("lt"):
			flag = &e.lt
		case !a.Is(t.keyword):
			t.unknownOption(c, a)
		case e.names != nil:
			a.Fail(t.errListTwice())
		case a.Left() < 2 && !t.valkey(c):
			a.Fail("ERR " + t.upper + " requires at least num" + t.keyword + " and one " + t.Noun + " argument")
		default:
			e.names = t.readCounted(c, a, 1, func() string {
				return "ERR Parameter `num" + t.upper[:1] + t.keyword[1:] + "` should be greater than 0"
			})
		}
		if flag != nil && !*flag {
			*flag, e.condition = true, c.Argv[a.Pos()-1]
			e.conditions++
		}
	}

	if e.names == nil {
		a.Fail(t.errNoList())
	}
	if e.conditions > 1 && !t.combinesConditions(c) {
		a.Fail("ERR Multiple condition flags specified")
	}
	return e
}

// combinesConditions reports whether a command may have several conditions, as in Valkey. A primary may be Valkey.
func (t *Type) combinesConditions(c *command.Ctx) bool {
	return t.valkey(c) || c.Expire == command.ExpireIgnore
}

// conflict returns the error for conditions that Valkey does not combine, or "".
func (e *expireOptions) conflict() string {
	switch {
	case e.nx && e.conditions > 1:
		return command.ErrExpireNX
	case e.gt && e.lt:
		return command.ErrExpireGTLT
	}
	return ""
}

// allows reports whether the conditions let a time replace an element's present one. Never is later than any time.
func (e *expireOptions) allows(was, at int64) bool {
	if was == 0 {
		return !e.xx && !e.gt
	}
	tooEarly, tooLate := e.gt && at <= was, e.lt && at >= was
	return !e.nx && !tooEarly && !tooLate
}

func (e *expireOptions) onlyCondition() []byte {
	if e.conditions != 1 {
		return nil
	}
	return e.condition
}

// Form describes a command that reads or writes elements and sets their times on the way, such as HSETEX.
type Form struct {
	Width         int    // arguments for each element
	Keep          string // the option that takes the place of a time: "keepttl" or "persist"
	IfNone, IfAll string // the conditions on the elements; "" if it has none
	OnKey         bool   // it has NX and XX
}

// Options are the arguments of such a command after the key.
type Options struct {
	Elements [][]byte
	Set      bool // At is given
	At       int64
	Keep     bool // see Form

	NX, XX, IfNone, IfAll bool
}

// ReadOptions returns false if it has replied with an error.
func (t *Type) ReadOptions(c *command.Ctx, f *Form) (e Options, ok bool) {
	a := c.ArgsFrom(2)
	for a.More() {
		switch u := readUnit(a); {
		case u.ms != 0 || a.Is(f.Keep):
			valid := t.readExpiry(c, a, f, u, &e)
			if !valid {
				return e, false
			}
		case f.OnKey && a.Is("nx"):
			e.NX = true
		case f.OnKey && a.Is("xx"):
			e.XX = true
		case f.IfNone != "" && (a.Is(f.IfNone) || a.Is(f.IfAll)):
			if e.IfNone || e.IfAll {
				a.Fail(t.say(c, "ERR Only one of "+strings.ToUpper(f.IfAll)+" or "+strings.ToUpper(f.IfNone)+" arguments can be specified", command.ErrSyntax))
			}
			e.IfNone = command.Word(c.Argv[a.Pos()-1], f.IfNone)
			e.IfAll = !e.IfNone
		case !a.Is(t.keyword):
			t.unknownOption(c, a)
		case e.Elements != nil:
			a.Fail(t.errListTwice())
		case a.Left() == 0:
			a.Fail(command.WrongArity(c.Spec.Full))
		default:
			e.Elements = t.readCounted(c, a, f.Width, func() string { return "ERR invalid number of " + t.keyword })
		}
	}

	if e.Elements == nil {
		a.Fail(t.errNoList())
	}
	if e.NX && e.XX {
		a.Syntax()
	}
	return e, a.Done()
}

// readExpiry reads the rest of an option with a time, or of Form.Keep. If it returns false, it has replied with an error.
func (t *Type) readExpiry(c *command.Ctx, a *command.Args, f *Form, u Unit, e *Options) bool {
	switch {
	case (e.Set || e.Keep) && c.Expire != command.ExpireIgnore: // where a client gave two, Valkey's stream has EX and PXAT
		a.Fail(t.say(c, "ERR Only one of EX, PX, EXAT, PXAT or "+strings.ToUpper(f.Keep)+" arguments can be specified", command.ErrSyntax))
	case u.ms == 0:
		e.Keep = true
	case a.Left() == 0:
		a.Fail(t.say(c, "ERR missing expire time", command.ErrSyntax))
	default:
		e.At, e.Set = t.readTime(c, a.Pos(), u)
		a.Skip(1)
		return e.Set
	}
	return true
}
