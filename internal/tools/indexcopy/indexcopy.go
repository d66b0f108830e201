// Package indexcopy reads the definitions of search indexes from a running server, for the tools that copy them.
package indexcopy

import (
	"errors"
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
