package function

import (
	"math"
	"strings"

	"github.com/skeindb/skein/internal/base/lua"
	"github.com/skeindb/skein/internal/command"
)

// A script that builds key names can run at the same time as others if it is confined to the slot of its
// declared keys (command.Program.OneSlot). Whether it is must be known before it starts. A script that was only
// expected to stay in its slot could deadlock with another after both have written, and nothing can undo writes.

// keyUse is what the text of a script proves about the keys that it uses.
type keyUse uint8

const (
	declaredKeys keyUse = iota // only those of its call
	builtKeys                  // any that it names in a command
	allKeys                    // it may call a command on all keys, such as SCAN
)

// keyUseOf inspects a script. When in doubt it must return allKeys: only such a script can always get
// further locks.
func (l *Libraries) keyUseOf(body []byte) (use keyUse) {
	src := bodyText(body)
	if strings.HasPrefix(src, "#!") {
		_, src, _ = strings.Cut(src, "\n")
	}
	sites, plain := lua.Inspect(src, []string{"redis", "server"}, []string{"KEYS"})
	if !plain || l.Table == nil {
		return allKeys
	}
	for _, s := range sites {
		use = max(use, keyUseAt(l.Table(), s))
	}
	return use
}

// keyUseAt returns declaredKeys for a call of a command by a constant name, with keys taken from KEYS.
func keyUseAt(table *command.Table, s lua.Site) keyUse {
	switch {
	case s.Function == "":
		return allKeys
	case s.Function != "call" && s.Function != "pcall", len(s.Args) == 0 && !s.Open:
		return declaredKeys
	case len(s.Args) == 0 || !s.Args[0].IsConst:
		return allKeys
	}
	argv := [][]byte{[]byte(s.Args[0].Const)}
	if len(s.Args) > 1 {
		argv = append(argv, []byte(s.Args[1].Const))
	}
	if first := table.Lookup(argv[:1]); first != nil && len(first.Subs) > 0 && len(s.Args) > 1 && !s.Args[1].IsConst {
		return allKeys // any subcommand
	}
	spec := table.Lookup(argv)
	switch {
	case spec == nil:
		return declaredKeys // such a call fails
	case spec.Flags&(command.Global|command.OwnLocks) != 0 || spec.GlobalIf != nil:
		return allKeys
	case !spec.HasKeys():
		return declaredKeys
	}
	argc := len(s.Args)
	if s.Open { // the last argument stands for any number of values, which may be keys too
		argc = math.MaxInt32
	}
	first, last, step, simple := spec.KeyRange(argc)
	if !simple || step != 1 {
		return builtKeys
	}
	for i := first; i <= last && i < len(s.Args); i++ {
		if s.Args[i].Of != "KEYS" {
			return builtKeys
		}
	}
	if s.Open && last >= len(s.Args)-1 && s.Args[len(s.Args)-1].Of != "KEYS" {
		return builtKeys
	}
	return declaredKeys
}
