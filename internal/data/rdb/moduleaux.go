package rdb

import (
	"bytes"
	"fmt"
)

// The types under which RediSearch saves data outside the keys. Each record begins with a count, which
// for indexes is followed by the name of the first.
const (
	searchIndexes      = "ft_index0"
	searchDictionaries = "scdtype00"
)

// moduleAux is what is known of a module's data outside the keys.
type moduleAux struct {
	empty   bool // a record of RediSearch that defines nothing; some versions always write them
	indexes uint64
	first   string // the name of the first index
}

// readModuleAux reads the items of a record of the module type id, up to the end mark.
func (s *source) readModuleAux(id uint64) (aux moduleAux) {
	name := moduleType(id)
	if string(name[:]) != searchIndexes && string(name[:]) != searchDictionaries {
		s.skipModule()
		return aux
	}
	var count uint64
	item := s.length()
	if item == moduleUnsigned {
		count, item = s.length(), s.length()
	}
	if aux.empty = count == 0 && item == moduleEnd; item == moduleString && string(name[:]) == searchIndexes {
		aux.indexes, aux.first = count, string(clip(bytes.TrimSuffix(s.str(), []byte{0})))
		item = s.length()
	}
	s.skipModuleFrom(item)
	return aux
}

// Module describes the data that EventModuleAux skipped: its module type and, for RediSearch, its indexes.
func (r *Reader) Module() string {
	switch name, aux := moduleName(r.module), &r.moduleAux; {
	case aux.indexes == 1:
		return fmt.Sprintf("%s (the RediSearch index %q)", name, aux.first)
	case aux.indexes > 1:
		return fmt.Sprintf("%s (the RediSearch index %q and %d more)", name, aux.first, aux.indexes-1)
	default:
		return name
	}
}

// ModuleEmpty reports whether the record that EventModuleAux skipped is known to hold no data.
func (r *Reader) ModuleEmpty() bool { return r.moduleAux.empty }

func (r *Reader) auxRefused() error { return moduleRefused(r.moduleAt, "auxiliary data", r.Module()) }
