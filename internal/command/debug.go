package command

import (
	"math"
	"strings"
)

// DebugSubcommand declares a subcommand of DEBUG. Each package declares those that act on it, and
// package admin dispatches them and generates DEBUG HELP. They are not Specs, because COMMAND
// and the ACL rules know only DEBUG as a whole.
type DebugSubcommand struct {
	Name string // one or two words, in capitals
	// Syntax describes the arguments after the name, and so defines the arity. Each word is one
	// argument, those from the first "[" on are optional, and "..." allows any number more.
	Syntax string
	Help   string // may have several lines
	// Run holds no locks, unless it is called in a transaction or script.
	Run func(c *Ctx)
}

// Matches reports whether argv, which begins with DEBUG, calls this subcommand with an allowed
// number of arguments.
func (d *DebugSubcommand) Matches(argv [][]byte) bool {
	args := argv[1:]
	for word := range strings.FieldsSeq(d.Name) {
		if len(args) == 0 || !Word(args[0], strings.ToLower(word)) {
			return false
		}
		args = args[1:]
	}
	required, _, _ := strings.Cut(d.Syntax, "[")
	most := len(strings.Fields(d.Syntax))
	if strings.Contains(d.Syntax, "...") {
		most = math.MaxInt
	}
	return len(args) >= len(strings.Fields(required)) && len(args) <= most
}

// DebugSwitch declares a subcommand that turns something on or off. As in Redis, an argument
// that is not an integer means off.
func DebugSwitch(name, help string, set func(on bool)) DebugSubcommand {
	return DebugSubcommand{Name: name, Syntax: "<0|1>", Help: help, Run: func(c *Ctx) {
		n, _ := ParseInt(c.Arg(len(c.Argv) - 1))
		set(n != 0)
		c.OK()
	}}
}
