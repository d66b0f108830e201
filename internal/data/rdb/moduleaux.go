package rdb

import (
	"fmt"
	"strings"
)

// IndexesAux is the name of the AUX field in which Skein saves the definitions of search indexes.
const IndexesAux = "search-indexes"

// The module types under which RediSearch and valkey-search save data outside the keys.
const (
	redisIndexes      = "ft_index0"
	redisDictionaries = "scdtype00"
	valkeyIndexes     = "Vk-Search"
)

// IndexFormat says which server has written the definitions of search indexes.
type IndexFormat uint8

// The formats of definitions.
const (
	SkeinIndexes IndexFormat = iota + 1
	RedisIndexes
	ValkeyIndexes
)

// Indexes are the definitions of search indexes as a file has them. Package indexdefs understands them.
type Indexes struct {
	Format   IndexFormat
	Encoded  []byte // of SkeinIndexes
	Encoding int    // the version of a module's format
	Items    []any  // what the module has saved: uint64, float64 and string
}

// moduleAux is what is known of a module's data outside the keys.
type moduleAux struct {
	empty   bool // a record of RediSearch that defines nothing; some versions always write them
	indexes *Indexes
}

// readModuleAux reads the items of a record of the module type id, up to the end mark.
func (s *source) readModuleAux(id uint64) (aux moduleAux) {
	d := &Indexes{Encoding: int(id % moduleVersions)}
	switch name := moduleType(id); string(name[:]) {
	case redisIndexes:
		d.Format = RedisIndexes
	case valkeyIndexes:
		d.Format = ValkeyIndexes
	case redisDictionaries:
	default:
		s.skipModule()
		return aux
	}
	for item := s.length(); item != moduleEnd && s.err == nil; item = s.length() {
		switch item {
		case moduleSigned, moduleUnsigned:
			d.Items = append(d.Items, s.length())
		case moduleDouble:
			d.Items = append(d.Items, s.anyDouble())
		case moduleString:
			// Valkey also saves the content of its indexes, which may be gigabytes. It comes in protobuf messages whose
			// first field has bytes, and no other message of Valkey's begins like that.
			const contentTag = 1<<3 | 2
			if b := s.str(); d.Format != ValkeyIndexes || len(b) == 0 || b[0] != contentTag {
				d.Items = append(d.Items, string(b))
			}
		default:
			s.skipModuleFrom(item)
			return aux
		}
	}
	if aux.empty = len(d.Items) == 0 || len(d.Items) == 1 && d.Items[0] == uint64(0); !aux.empty && d.Format != 0 {
		aux.indexes = d
	}
	return aux
}

// Indexes returns the definitions of search indexes that came with the last event, or nil.
func (r *Reader) Indexes(last Event) *Indexes {
	if last == EventModuleAux {
		return r.moduleAux.indexes
	} else if name, value := r.Aux(); last == EventAux && string(name) == IndexesAux {
		return &Indexes{Format: SkeinIndexes, Encoded: value}
	}
	return nil
}

// Module describes the data of EventModuleAux: its module type and, for RediSearch, its indexes.
func (r *Reader) Module() string {
	name, d := moduleName(r.module), r.moduleAux.indexes
	if d == nil || d.Format != RedisIndexes || len(d.Items) < 2 {
		return name
	}
	count, _ := d.Items[0].(uint64)
	first, _ := d.Items[1].(string)
	if first = strings.TrimSuffix(first, "\x00"); count > 1 {
		return fmt.Sprintf("%s (the RediSearch index %.100q and %d more)", name, first, count-1)
	}
	return fmt.Sprintf("%s (the RediSearch index %.100q)", name, first)
}

// ModuleEmpty reports whether the record of EventModuleAux is known to hold no data.
func (r *Reader) ModuleEmpty() bool { return r.moduleAux.empty }

// takeAux handles the module data and the definitions in an EventAux or EventModuleAux. It returns what it has skipped, if anything.
func (o *LoadOptions) takeAux(r *Reader, event Event) (skipped string, err error) {
	switch d := r.Indexes(event); {
	case d != nil && o.Indexes != nil:
		if err = o.Indexes(d); err == nil {
			return "", nil
		} else if o.SkipModules {
			return err.Error(), nil
		}
		return "", unusableIndexes{err}
	case event == EventAux || r.ModuleEmpty():
		return "", nil
	case o.SkipModules:
		return r.Module(), nil
	}
	return "", moduleRefused(r.moduleAt, "auxiliary data", r.Module())
}

// unusableIndexes is a kind of ErrModuleData.
type unusableIndexes struct{ why error }

func (unusableIndexes) Unwrap() error { return ErrModuleData }

func (u unusableIndexes) Error() string {
	return fmt.Sprintf("rdb: %v. Drop the index on the server that wrote the file, or set rdb-module-data to skip, which loads the keys without it", u.why)
}
