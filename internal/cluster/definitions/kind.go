package definitions

import "errors"

// Kind is one kind of definitions. It has Present and Apply, or Data, or neither if its user reads Catalog.Table.
type Kind struct {
	Name string
	// Right is a command that a client must be allowed in order to read or set these definitions in the catalog.
	// If there is one, only nodes that fully trust each other exchange them.
	Right []string

	// Present returns the texts of the node's definitions, in a new map. ready is false while Apply cannot work.
	Present func() (texts map[string]string, ready bool)
	// Apply changes or deletes one, and returns its text as Present will.
	Apply func(name string, e Entry) (text string, err error)
	// Scope says what may be done with a definition.
	Scope func(name string) Scope
	// Replicated says that the definitions are also in the data files and the replication stream. Others come from
	// the node's configuration.
	Replicated bool

	Data Data
}

// Scope is a set of flags.
type Scope uint8

const (
	Shared   Scope = 1 << iota // a change at the proxy port is for all nodes
	Synced                     // so is any other, with cluster-acl-sync
	Compared                   // skein status reports nodes that differ in it
	Unset                      // it has its default on this node

	// Backup, restore and import carry each Shared definition that is in the catalog, with these exceptions.

	Secret      // only with --users
	NotExported // it would not suit another cluster, or is copied with the data
)

// Data is a kind whose entries have a place in the order of the writes. They are stored and replicated with the data,
// versions included, so the catalog's file does not have them, and only primaries exchange them.
type Data interface {
	Entries() Entries
	Merge(news Entries) error
	// Join takes the entries of a cluster, and keeps those of the node's own that do not conflict with them.
	Join(cluster Entries) error
}

// ErrLater is returned by Kind.Apply if the change cannot be made now. It is tried again within a second.
var ErrLater = errors.New("the node is paused or busy, and applies it later")

// ConflictError is returned by Kind.Apply if a definition cannot exist beside the one called Name.
type ConflictError struct {
	Name string
	Err  error
}

func (e *ConflictError) Error() string { return e.Err.Error() }

// Released reports whether an entry of a Replicated kind says that each node keeps what it has.
func (k *Kind) Released(e Entry) bool { return k.Replicated && !e.Gone && e.Text == "" }
