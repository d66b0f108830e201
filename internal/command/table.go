package command

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
)

// Table finds commands by name. It never changes after NewTable and Rename.
//
// A command has its own name, which the server uses in everything it writes, and a name by
// which clients call it. They are the same unless the configuration renames the command. A
// removed command has no name for clients.
type Table struct {
	list    []*Spec // top level, sorted by name, without those that clients cannot call
	all     []*Spec // by ID, subcommands included
	called  nameIndex
	own     nameIndex // the same as called while nothing is renamed
	renamed bool
	names   map[string]*Spec // by own full name, in lower case
	modules []*Module

	categories []string

	// described keeps the entries of COMMAND that were asked for, by Spec.ID, protocol and dialect.
	described [][2][2]atomic.Pointer[[]byte]
}

// nameIndex finds top-level commands by name in any case. It is a hash table of which at
// least half is empty.
type nameIndex struct {
	hash []tableEntry
	mask uint32
}

type tableEntry struct {
	name string
	spec *Spec
}

// NewTable checks the specs, completes them and builds the table. It panics at an error in
// a spec, which is a bug in this program.
func NewTable(groups ...[]*Spec) *Table {
	t := &Table{names: map[string]*Spec{}}
	for _, g := range groups {
		t.list = append(t.list, g...)
	}
	slices.SortFunc(t.list, func(a, b *Spec) int { return strings.Compare(a.Name, b.Name) })
	for _, s := range t.list {
		t.add(s, nil)
		for _, sub := range s.Subs {
			t.add(sub, s)
		}
	}
	names := make(map[string]*Spec, len(t.list))
	for _, s := range t.list {
		names[s.Name] = s
	}
	t.own = newIndex(names)
	t.called = t.own
	t.modules, t.described = Modules(t.all), make([][2][2]atomic.Pointer[[]byte], len(t.all))
	t.categories = categoriesOf(t.all)
	return t
}

func newIndex(names map[string]*Spec) nameIndex {
	size := uint32(1)
	for int(size) < 4*len(names) {
		size *= 2
	}
	x := nameIndex{make([]tableEntry, size), size - 1}
	for name, s := range names {
		i := nameHash([]byte(name)) & x.mask
		for x.hash[i].spec != nil {
			i = (i + 1) & x.mask
		}
		x.hash[i] = tableEntry{name, s}
	}
	return x
}

func (x *nameIndex) find(name []byte) *Spec {
	i := nameHash(name) & x.mask
	for {
		e := &x.hash[i]
		if e.spec == nil || equalFold(name, e.name) {
			return e.spec
		}
		i = (i + 1) & x.mask
	}
}

func (t *Table) add(s, parent *Spec) {
	s.Parent, s.Full = parent, s.Name
	if parent != nil {
		s.Full = parent.Name + "|" + s.Name
	}
	if s.Name != strings.ToLower(s.Name) || s.Arity == 0 || s.Run == nil && len(s.Subs) == 0 || t.names[s.Full] != nil {
		panic(fmt.Sprintf("command: bad or doubled literal %q", s.Full))
	}
	if s.Group == nil {
		s.Group = Generic
	}
	s.derive()
	s.ID = len(t.all)
	t.all = append(t.all, s)
	t.names[s.Full] = s
}

// All returns every spec, subcommands included, by ID.
func (t *Table) All() []*Spec { return t.all }

// Commands returns the top-level specs that clients can call, sorted by name.
func (t *Table) Commands() []*Spec { return t.list }

// ByName returns a spec with the given full name of its own, in any case, such as
// "config|get".
func (t *Table) ByName(full string) *Spec { return t.names[strings.ToLower(full)] }

// Lookup returns the command that a client calls with argv, or its subcommand. For a
// container with an unknown subcommand it returns the container. It allocates nothing.
func (t *Table) Lookup(argv [][]byte) *Spec { return t.called.find(argv[0]).of(argv) }

// of returns the subcommand that argv names, or s itself if there is none.
func (s *Spec) of(argv [][]byte) *Spec {
	if s != nil && len(s.Subs) != 0 && len(argv) > 1 {
		return s.sub(argv[1])
	}
	return s
}

func (s *Spec) sub(name []byte) *Spec {
	for _, sub := range s.Subs {
		if equalFold(name, sub.Name) {
			return sub
		}
	}
	return s
}

// nameHash returns a hash of a name that is the same for upper and lower case.
func nameHash(name []byte) uint32 {
	h := uint32(len(name)) * 0x9e3779b1
	for _, c := range name {
		h = (h ^ uint32(c|0x20)) * 0x01000193
	}
	return h ^ h>>15
}

// equalFold reports whether name is the given lower-case word, ignoring the case of ASCII
// letters.
func equalFold(name []byte, lower string) bool {
	if len(name) != len(lower) {
		return false
	}
	for i, c := range name {
		if 'A' <= c && c <= 'Z' {
			c |= 0x20
		}
		if c != lower[i] {
			return false
		}
	}
	return true
}
