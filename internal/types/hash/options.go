package hash

import (
	"math"

	"github.com/skeindb/skein/internal/command"
)

// The options of HEXPIRE, HGETEX and HSETEX. Redis takes them before and after the list of
// fields. Valkey takes them only before it, and so does its dialect, except from a primary.

const errFieldsTwice = "ERR FIELDS keyword specified multiple times"

// readFields reads what follows the word FIELDS: a count, and width arguments for each field.
// errCount is Redis's error for a bad count.
func readFields(c *command.Ctx, a *command.Args, width int, errCount string) [][]byte {
	n := a.IntOr(c.Env.Say(errCount, command.ErrNotInteger))
	left := int64(a.Left())
	switch {
	case n < 1 || n > math.MaxInt32:
		a.Fail(c.Env.Say(errCount, errFieldsValkey))
	case n*int64(width) > left, n*int64(width) < left && c.Env.Valkey && c.Expire != command.ExpireIgnore:
		a.Fail(c.Env.Say("ERR wrong number of arguments", errFieldsValkey))
	default:
		from := a.Pos()
		a.Skip(int(n) * width)
		return c.Argv[from:a.Pos()]
	}
	return nil
}

func unknownOption(c *command.Ctx, a *command.Args) {
	a.Fail(c.Env.Say("ERR unknown argument: "+command.Clean(a.Next(), 128), command.ErrSyntax))
}

// expireOptions are the arguments of HEXPIRE after the time.
type expireOptions struct {
	fields         [][]byte
	nx, xx, gt, lt bool
	conditions     int    // how many different ones
	condition      []byte // the last one
}

// read reads the arguments, and leaves any error in a.
func (e *expireOptions) read(c *command.Ctx, a *command.Args) {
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
		case !a.Is("fields"):
			unknownOption(c, a)
		case e.fields != nil:
			a.Fail(errFieldsTwice)
		case a.Left() < 2 && !c.Env.Valkey:
			a.Fail("ERR FIELDS requires at least numfields and one field argument")
		default:
			e.fields = readFields(c, a, 1, errFieldsZero)
		}
		if flag != nil && !*flag {
			*flag, e.condition = true, c.Argv[a.Pos()-1]
			e.conditions++
		}
	}
	if e.fields == nil {
		a.Fail("ERR missing FIELDS argument")
	}
	if e.conditions > 1 && !combinesConditions(c) {
		a.Fail("ERR Multiple condition flags specified")
	}
}

// combinesConditions reports whether HEXPIRE may have several conditions, as in Valkey. A primary may be Valkey.
func combinesConditions(c *command.Ctx) bool { return c.Env.Valkey || c.Expire == command.ExpireIgnore }

// valueOptions are the arguments of HGETEX and HSETEX after the key.
type valueOptions struct {
	fields [][]byte // for HSETEX, each with its value
	set    bool     // at is given
	at     int64
	keep   bool // KEEPTTL, or PERSIST

	nx, xx, fnx, fxx bool // HSETEX only
}

// read reads the arguments of HSETEX if sets is true, and otherwise those of HGETEX. If it returns
// false, it has replied with an error.
func (e *valueOptions) read(c *command.Ctx, sets bool) bool {
	width, keep := 1, "persist"
	if sets {
		width, keep = 2, "keepttl"
	}
	a := c.ArgsFrom(2)
	for a.More() {
		unit, absolute := readUnit(a)
		switch {
		case unit != 0 || a.Is(keep):
			if !e.readExpiry(c, a, sets, unit, absolute) {
				return false
			}
		case sets && a.Is("nx"):
			e.nx = true
		case sets && a.Is("xx"):
			e.xx = true
		case sets && (a.Is("fnx") || a.Is("fxx")):
			if e.fnx || e.fxx {
				a.Fail(c.Env.Say(errFieldCondsTwo, command.ErrSyntax))
			}
			e.fnx = command.Word(c.Argv[a.Pos()-1], "fnx")
			e.fxx = !e.fnx
		case !a.Is("fields"):
			unknownOption(c, a)
		case e.fields != nil:
			a.Fail(errFieldsTwice)
		case a.Left() == 0:
			a.Fail(command.WrongArity(c.Spec.Full))
		default:
			e.fields = readFields(c, a, width, "ERR invalid number of fields")
		}
	}
	if e.fields == nil {
		a.Fail("ERR missing FIELDS argument")
	}
	if e.nx && e.xx {
		a.Syntax()
	}
	return a.Done()
}

// readUnit consumes EX, PX, EXAT or PXAT and returns the milliseconds in its unit, or 0 if there is none.
func readUnit(a *command.Args) (unit int64, absolute bool) {
	switch {
	case a.Is("ex"):
		return 1000, false
	case a.Is("px"):
		return 1, false
	case a.Is("exat"):
		return 1000, true
	case a.Is("pxat"):
		return 1, true
	}
	return 0, false
}

// readExpiry reads the rest of an expiry option; unit is 0 for KEEPTTL and PERSIST. If it returns
// false, it has replied with an error.
func (e *valueOptions) readExpiry(c *command.Ctx, a *command.Args, sets bool, unit int64, absolute bool) bool {
	switch {
	case (e.set || e.keep) && c.Expire != command.ExpireIgnore: // where a client gave two, Valkey's stream has EX and PXAT
		last := "PERSIST"
		if sets {
			last = "KEEPTTL"
		}
		a.Fail(c.Env.Say("ERR Only one of EX, PX, EXAT, PXAT or "+last+" arguments can be specified", command.ErrSyntax))
	case unit == 0:
		e.keep = true
	case a.Left() == 0:
		a.Fail(c.Env.Say("ERR missing expire time", command.ErrSyntax))
	default:
		e.at, e.set = fieldTime(c, a.Pos(), unit, absolute)
		a.Skip(1)
		return e.set
	}
	return true
}
