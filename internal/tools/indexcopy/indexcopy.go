// Package indexcopy reads the definitions of search indexes from a running server and creates them on another, for
// skein import and skein restore.
package indexcopy

import (
	"errors"
	"fmt"
	"slices"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/search/indexdefs"
)

// Ask runs a command in some database of a server. An error reply is returned as an error.
type Ask func(args ...string) (resp.Reply, error)

// Dump returns the definitions in all databases of a Skein server.
func Dump(ask Ask) (indexdefs.Set, error) {
	reply, err := ask("FT._DUMP")
	if err != nil {
		return nil, err
	} else if len(reply.Elems) == 0 {
		return nil, errors.New("the reply to FT._DUMP is malformed")
	}
	all, err := indexdefs.Decode(reply.Elems[0].Str)
	return all.Visible(), err
}

// Same reports whether two indexes have the same definition, aliases and synonyms.
func Same(a, b *indexdefs.Record) bool {
	return a != nil && b != nil && slices.EqualFunc(a.Commands(), b.Commands(), slices.Equal)
}

// ErrOther says that the target has an index of the same name that is not known to have the same definition.
var ErrOther = errors.New("the target has its own search index of that name")

// Create creates an index with its aliases and synonyms in the database of ask, whose number is db. It never replaces an index.
func Create(ask Ask, db int, r *indexdefs.Record) error {
	names, err := ask("FT._LIST")
	commands := r.Commands()
	if slices.ContainsFunc(names.Elems, func(name resp.Reply) bool { return name.Text() == r.Def.Name }) {
		present, _ := Dump(ask) // if that fails, the definition is not known
		if own := present.Find(db, r.Def.Name); own == nil || !slices.Equal(own.Def.Args(), r.Def.Args()) {
			err = ErrOther
		}
		commands = commands[1:]
	}
	for ; err == nil && len(commands) > 0; commands = commands[1:] {
		_, err = ask(commands[0]...)
	}
	if err != nil {
		return fmt.Errorf("search index %q: %w", r.Def.Name, err)
	}
	return nil
}
