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
	// Replicated says that the definitions are also in the data files and the replication stream.
	Replicated bool
	// Config is set instead if they come from the node's configuration.
	Config Config
	// Split may be set beside Config.
	Split *Split

	Data Data
}

// Value is the state of a definition on one node.
type Value struct {
	Text string
	Gone bool // it does not exist
}

func (v Value) entry() Entry { return Entry{Text: v.Text, Gone: v.Gone} }

// Configured is what a node's files say about a name.
type Configured struct {
	Value  // what the node would start with
	Lines  Lines
	ByTwin Value // for a Split name: what the lines of its twin give by themselves
	// FromProcess says that the name, or the twin of a Split name, is set by the environment or the command line.
	FromProcess bool
	Lines060    string // what release 0.6.0 has in place of Lines
}

// Split describes a kind whose values have passwords and rules. For one name, these are two values.
type Split struct {
	Name          string
	PasswordsKind string // stands for the kind in a change that concerns only the passwords
	RulesKind     string // likewise, for everything else

	AnyPassword string // the word that admits every password

	Passwords          func(Value) []string // a word for each; a Text of such words is enough for WithPasswords
	WithPasswords      func(v, from Value) Value
	WithNewestPassword func(Value) Value
}

func (k *Kind) splits(name string) bool { return k.Split != nil && k.Split.Name == name }

// Config connects a kind to the node's files. These include its command line and environment.
type Config interface {
	// Current returns the value that is in force on this node.
	Current(name string) Value
	// Reread updates Configured and Names from the disk. These three may be called under any lock.
	Reread() error
	Configured(name string) Configured
	// Names returns the names that have lines, and perhaps others.
	Names() []string
	// ProcessLines returns the fingerprints that the name would have if the environment gave it a password of v.
	// It returns none unless Configured.FromProcess is set.
	ProcessLines(name string, v Value) []string
	// GuardsAccess reports whether the name decides who gets in, or what they may do.
	GuardsAccess(name string) bool
	// Narrower returns kept, restricted by other as far as the two can be compared. The name guards access.
	Narrower(name string, kept, other Value) Value
	// Canonical returns the same text for all spellings of a value.
	Canonical(text string) string
	// Protects reports whether v is a password that the node must not lose by accident.
	Protects(name string, v Value) bool
	// Show returns a text without its secrets.
	Show(name, text string) string
	Twin(name string) (Twin, bool)
}

// Twin is another name for the same thing.
type Twin struct {
	Kind, Name string
	Follow     func(text string) string // if set, returns the twin's text after the first name has been set to text
}

func (k *Kind) current(name string) Value {
	if k.Config != nil {
		return k.Config.Current(name)
	}
	texts, _ := k.Present()
	text, has := texts[name]
	return Value{text, !has}
}

func (k *Kind) same(a, b Value) bool {
	return a == b || a.Gone == b.Gone && k.Config.Canonical(a.Text) == k.Config.Canonical(b.Text)
}

// unprotects reports whether a change would remove a password.
func (k *Kind) unprotects(name string, from, to Value) bool {
	return k.Config.Protects(name, from) && !k.Config.Protects(name, to)
}

func (k *Kind) show(name string, v Value) string {
	if v.Gone {
		return "(none)"
	}
	return k.Config.Show(name, v.Text)
}

// Scope is a set of flags.
type Scope uint16

const (
	Shared   Scope = 1 << iota // a change at the proxy port is for all nodes
	Synced                     // so is any other, with cluster-acl-sync
	Compared                   // skein status reports nodes that differ in it
	Unset                      // it has its default on this node, and no line in the files
	PerNode                    // it is not Shared, but a client may change it

	// Backup, restore and import carry each Shared definition that is in the catalog, with these exceptions.

	Secret      // only with --users
	NotExported // it would not suit another cluster, or is copied with the data
)

// Data is a kind whose entries have a place in the order of the writes. They are stored and replicated with the data,
// versions included, so the catalog's file does not have them, and only primaries exchange them.
type Data interface {
	// Entries returns the entries, which nobody changes, and their Entries.Sum.
	Entries() (_ Entries, sum string)
	// Replaying reports whether the entries may be an old state from the node's files, which other nodes must not take.
	Replaying() bool
	Merge(news Entries) error
	// Join takes the entries of a cluster, and keeps those of the node's own that do not conflict with them.
	Join(cluster Entries) error
}

func (k *Kind) dataEntries() Entries {
	entries, _ := k.Data.Entries()
	return entries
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
