package command

import "slices"

// Group is a family of commands. Each value type declares its own groups.
type Group struct {
	// Name is what COMMAND DOCS prints.
	Name string
	// Category is the ACL category of the group's commands, without '@'. "" means none.
	Category string
	// Events is the class of the commands' keyspace events, as its letter in
	// notify-keyspace-events. 0 means generic.
	Events byte
	// Member says which argument of a fast command probably names a member of the command's
	// key, so that the engine can prefetch it: its position, -1 for the last, 0 for none.
	Member int
	// Module is the module of Redis that has these commands, or nil.
	Module *Module
}

// The groups that belong to no value type.
var (
	Generic      = &Group{Name: "generic"}
	PubSub       = &Group{Name: "pubsub", Category: "pubsub"}
	Transactions = &Group{Name: "transactions", Category: "transaction"}
	Connection   = &Group{Name: "connection", Category: "connection"}
	Server       = &Group{Name: "server"}
	Scripting    = &Group{Name: "scripting", Category: "scripting"}
	Cluster      = &Group{Name: "cluster"}
	Sentinel     = &Group{Name: "sentinel"}
)

// redisCategories are the ACL categories of Redis, in the order in which it lists them.
var redisCategories = []string{"keyspace", "read", "write", "set", "sortedset", "list", "hash", "string", "bitmap", "hyperloglog", "geo",
	"stream", "pubsub", "admin", "fast", "slow", "blocking", "dangerous", "connection", "transaction", "scripting"}

// Categories returns all ACL categories: those of Redis, then those of other groups in the table.
// The caller must not change the slice.
func (t *Table) Categories() []string { return t.categories }

func categoriesOf(specs []*Spec) []string {
	all := slices.Clone(redisCategories)
	for _, s := range specs {
		if c := s.Group.Category; c != "" && !slices.Contains(all, c) {
			all = append(all, c)
		}
	}
	return all
}

// ACLCategories returns the categories of the command, without '@', in the order of
// Table.Categories.
func (s *Spec) ACLCategories() []string {
	var out []string
	add := func(ok bool, name string) {
		if ok && !slices.Contains(out, name) {
			out = append(out, name)
		}
	}
	f := s.Flags
	add(f&Write != 0, "write")
	add(f&ReadOnly != 0 && s.Group != Scripting, "read")
	add(s.Group == Generic && (len(s.Keys) > 0 || f&(Global|OwnLocks) != 0), "keyspace")
	add(s.Group.Category != "", s.Group.Category)
	add(f&Admin != 0, "admin")
	add(f&Admin != 0, "dangerous")
	add(f&PubSubFlag != 0, "pubsub")
	add(f&Fast != 0, "fast")
	add(f&Fast == 0, "slow")
	add(f&Blocking != 0, "blocking")
	for _, c := range s.Categories {
		if c[0] == '-' {
			out = slices.DeleteFunc(out, func(o string) bool { return o == c[1:] })
		} else {
			add(true, c)
		}
	}
	rank := func(name string) int {
		if i := slices.Index(redisCategories, name); i >= 0 {
			return i
		}
		return len(redisCategories)
	}
	slices.SortStableFunc(out, func(a, b string) int { return rank(a) - rank(b) })
	return out
}
