// Package expiring is the mechanism by which the elements of a value expire: the fields of a hash, and the members of a set.
// It has their two forms in memory, their deletion when they are due, and the commands that set and tell their times.
//
// A value has one of those forms only while at least one element expires: a listpack of name, value and time (package ttlpack),
// or a ds.TTLTable. Times are Unix milliseconds, and 0 is never. A member of a set has an empty value.
//
// Only a primary deletes elements by its clock (command.Ctx.ReapFields). So a read must pass over those that are Hidden, and a
// write must reap all that it depends on. Propagated commands have absolute times, and name only the elements that have changed.
//
// Read expiring.go, commands.go, options.go. The caller holds the lock of the key's slot.
package expiring

import (
	"strings"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/types/collection"
	"github.com/skeindb/skein/internal/types/expiring/ttlpack"
)

// Type is what differs between the value types. Its functions get a key that exists, in any layout.
type Type struct {
	ID    store.TypeID
	Group *command.Group
	Since string
	// Prefix begins the names of the commands and events, Noun is "field" or "member", and Remover deletes elements.
	Prefix, Noun, Remover string
	// InValkey says that Valkey has these commands too, with other rules and errors. The dialect then decides.
	InValkey bool

	// Time returns when an element expires. ok is false if it is missing or Hidden.
	Time func(c *command.Ctx, o *store.Obj, name []byte) (at int64, ok bool)
	// SetTime changes that for an element that exists.
	SetTime func(c *command.Ctx, o *store.Obj, name []byte, at int64)
	// Delete removes an element. name is no view of the value.
	Delete func(o *store.Obj, name []byte) bool
	// Settle follows Delete and SetTime, unless the value is empty. It restores the plain layout if nothing expires any more.
	Settle func(o *store.Obj)

	names
}

// names are derived by Define.
type names struct {
	keyword, upper                      string // "fields", "FIELDS"
	setEvent, persistEvent, reapedEvent string
	removeEvent, setCommand             string
}

// Define completes t.
func Define(t Type) *Type {
	t.keyword, t.upper = t.Noun+"s", strings.ToUpper(t.Noun)+"S"
	t.setEvent, t.persistEvent, t.reapedEvent = t.Prefix+"expire", t.Prefix+"persist", t.Prefix+"expired"
	t.removeEvent, t.setCommand = strings.ToLower(t.Remover), strings.ToUpper(t.Prefix)+"PEXPIREAT"
	return &t
}

func (t *Type) valkey(c *command.Ctx) bool { return t.InValkey && c.Env.Valkey }

func (t *Type) say(c *command.Ctx, redis, valkey string) string {
	if t.valkey(c) {
		return valkey
	}
	return redis
}

// Hidden reports whether an element with this time counts as missing for a command.
func Hidden(c *command.Ctx, at int64) bool {
	return at != 0 && at <= c.Now && c.Expire != command.ExpireIgnore
}

func isTable(o *store.Obj) bool { return o.Impl().Info().StartsWithDict }

// OpenTable returns the table of a large value whose elements expire.
func OpenTable(o *store.Obj) ds.TTLTable { return ds.OpenTTLTable(o.Arena(), o.Bytes()) }

// TimeOf returns the time of an element, even if that has passed. Some element of the value expires.
func TimeOf(o *store.Obj, name []byte) (at int64, ok bool) {
	if isTable(o) {
		_, at, ok = OpenTable(o).Get(name)
		return at, ok
	}
	p := ds.LP(o.Bytes())
	if _, _, time := ttlpack.Find(p, name); time >= 0 {
		return p.Get(time).Int, true
	}
	return 0, false
}

// appendFirst appends the name of the element that expires next.
func appendFirst(dst []byte, o *store.Obj) []byte {
	if isTable(o) {
		return append(dst, OpenTable(o).First()...)
	}
	p := ds.LP(o.Bytes())
	return p.Get(p.First()).Append(dst)
}

// ReapNames and Reap implement store.ExpiringLayout for a layout that calls them.
func (t *Type) ReapNames() (command, event string) { return t.Remover, t.reapedEvent }

// Reap is described at store.ExpiringLayout.
func (t *Type) Reap(o *store.Obj, now int64, limit int, named [][]byte, fn func(name []byte)) (n int, empty bool) {
	due := func(at int64) bool { return at != 0 && at <= now }
	var first []byte
	for ; n < limit && due(o.FieldTime()); n++ {
		first = appendFirst(first[:0], o)
		fn(first)
		t.Delete(o, first)
	}
	for i := 0; i < len(named) && due(o.FieldTime()); i++ {
		if at, _ := TimeOf(o, named[i]); due(at) {
			fn(named[i])
			t.Delete(o, named[i])
			n++
		}
	}

	empty = o.Len() == 0
	if n > 0 && !empty {
		t.Settle(o)
	}
	return n, empty
}

// Triplets has the methods that all layouts share whose inline value is a listpack of package ttlpack.
type Triplets struct{ store.Inline }

// Len implements store.Layout.
func (Triplets) Len(_ ds.Arena, v []byte) int { return ds.LP(v).Count() / 3 }

// NextExpiry implements store.ExpiringLayout.
func (Triplets) NextExpiry(_ ds.Arena, v []byte) int64 { return ttlpack.FirstTime(v) }

// Table has the methods that all layouts share whose inline value is the header of a ds.TTLTable.
type Table struct{ collection.Table }

// MemUsage implements store.Layout.
func (Table) MemUsage(a ds.Arena, v []byte, samples int) int {
	return ds.OpenTTLTable(a, v).MemSampled(samples)
}

// Free implements store.Layout.
func (Table) Free(a ds.Arena, v []byte) { ds.OpenTTLTable(a, v).Free() }

// Copy implements store.Layout.
func (Table) Copy(to ds.Arena, dst []byte, a ds.Arena, v []byte, _ *store.Limits) {
	old, t := ds.OpenTTLTable(a, v), ds.InitTTLTable(to, dst)
	t.Reserve(old.Len())
	old.Each(func(name, value []byte, at int64) bool {
		t.Set(name, value, at)
		return true
	})
}

// Relocate implements store.Layout.
func (Table) Relocate(a ds.Arena, v []byte, m *ds.Mover) bool {
	return ds.OpenTTLTable(a, v).Relocate(m)
}

// NextExpiry implements store.ExpiringLayout.
func (Table) NextExpiry(a ds.Arena, v []byte) int64 { return ds.OpenTTLTable(a, v).FirstTime() }
