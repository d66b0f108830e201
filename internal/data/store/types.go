package store

import (
	"fmt"
	"strings"
)

// TypeID is the number of a value type, from 1 to 31. Each type chooses its own; it is used only
// in memory.
type TypeID uint8

// String is the TypeID of strings.
const String TypeID = 1

// MaxTypes is one more than the highest TypeID.
const MaxTypes = 256 / LayoutsPerType

// Type is the part of a value type that the store needs. The whole is command.DataType.
type Type interface {
	// Info describes the type. It always returns the same.
	Info() TypeInfo
}

// TypeInfo holds the constant facts about a type.
type TypeInfo struct {
	ID TypeID
	// Name is the reply of TYPE.
	Name    string
	Layouts []Layout
	// RDBTypes are the values of rdb.Type that the type decodes.
	RDBTypes []uint8
	// ModuleEncodings is for a type that Redis has as a module, under the same Name: the versions of its
	// encoding that the type decodes.
	ModuleEncodings []int
	// NoCopy says that COPY refuses the type in the Redis dialect, as Redis does.
	NoCopy bool
	// DigestID stands for the type in DEBUG DIGEST. It is Redis's number for the type.
	DigestID uint32
	// SizeLabel names the type's line in INFO keysizes, such as "lists_items". "" means no line.
	SizeLabel string
}

// Types is the table of value types. It never changes after NewTypes.
type Types struct {
	traits  [256]traits
	layouts [256]Layout
	infos   [MaxTypes]TypeInfo
	byRDB   [256]Type
	byID    [MaxTypes]Type
}

// traits are the facts about a layout that the hot path needs, without a call.
type traits uint8

const (
	ownsMemory traits = 1 << iota
	startsWithDict
	elementsExpire
	needsRDBVersion
	indexed
	oneBlock
)

// NewTypes builds the table. It panics if two types claim the same number or name, which is a
// bug in this program.
func NewTypes[T Type](all ...T) *Types {
	ts := new(Types)
	for _, t := range all {
		info := t.Info()
		if info.ID == 0 || info.ID >= MaxTypes || ts.infos[info.ID].ID != 0 || ts.Has(info.Name) {
			panic(fmt.Sprintf("store: type %q: its name is taken, or its ID %d is taken or not within 1 to %d", info.Name, info.ID, MaxTypes-1))
		}
		ts.infos[info.ID], ts.byID[info.ID] = info, t
		for _, b := range info.RDBTypes {
			if other := ts.byRDB[b]; other != nil {
				panic(fmt.Sprintf("store: types %q and %q both decode RDB type %d", other.Info().Name, info.Name, b))
			}
			ts.byRDB[b] = t
		}
		for _, l := range info.Layouts {
			ts.addLayout(&info, l)
		}
	}
	return ts
}

func (ts *Types) addLayout(t *TypeInfo, l Layout) {
	info := l.Info()
	if info.ID.Type() != t.ID || ts.layouts[info.ID] != nil {
		panic(fmt.Sprintf("store: type %q: the ID %d of layout %q is taken or belongs to another type", t.Name, info.ID, info.Encoding))
	}
	ts.layouts[info.ID] = l
	if info.OwnsMemory {
		ts.traits[info.ID] |= ownsMemory
	}
	if info.OneBlock {
		ts.traits[info.ID] |= oneBlock
	}
	if info.RDBVersion != 0 {
		ts.traits[info.ID] |= needsRDBVersion
	}
	if info.StartsWithDict {
		ts.traits[info.ID] |= startsWithDict
	}
	if _, ok := l.(ExpiringLayout); ok {
		ts.traits[info.ID] |= elementsExpire
	}
	if _, ok := l.(IndexedLayout); ok {
		ts.traits[info.ID] |= indexed
	}
}

// boundTo returns a copy of the table for one store.
func (ts *Types) boundTo(st *Store) *Types {
	bound := *ts
	for id, l := range &ts.layouts {
		if l, ok := l.(BoundLayout); ok {
			bound.layouts[id] = l.Bind(st)
		}
	}
	return &bound
}

// Layout returns the layout with an ID.
func (ts *Types) Layout(id LayoutID) Layout { return ts.layouts[id] }

// Info returns the facts about a type. The caller must not change them.
func (ts *Types) Info(id TypeID) *TypeInfo { return &ts.infos[id] }

// Type returns the type with an ID.
func (ts *Types) Type(id TypeID) Type { return ts.byID[id] }

// All yields the facts about each type, in the order of their IDs.
func (ts *Types) All(yield func(*TypeInfo) bool) {
	for i := range ts.infos {
		if ts.infos[i].ID != 0 && !yield(&ts.infos[i]) {
			return
		}
	}
}

// Has reports whether there is a type with this name, in any case.
func (ts *Types) Has(name string) bool {
	for t := range ts.All {
		if strings.EqualFold(t.Name, name) {
			return true
		}
	}
	return false
}

// Decoding returns the type that decodes an rdb.Type, or nil.
func (ts *Types) Decoding(rdbType uint8) Type { return ts.byRDB[rdbType] }
