// Package transfer plans what "skein restore" and "skein import" do to a target besides writing keys, and
// carries that out: databases and their rules, search indexes, function libraries and cluster-wide definitions.
// It also checks that the data fits. Making a plan changes nothing.
//
// Read plan.go and target.go, then the file of each subject. One goroutine uses a Plan.
package transfer

import (
	"errors"
	"fmt"
	"maps"

	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/base/hashslot"
	"github.com/skeindb/skein/internal/search/indexdefs"
	"github.com/skeindb/skein/internal/tools/terminal"
)

// Contents is what a source has. Its databases have the numbers that they get at the target.
type Contents struct {
	Cluster     bool // the source is one
	Databases   map[int]*Database
	Indexes     indexdefs.Set
	Functions   map[string]string // sources, by the name of the library
	Definitions []Definition
	Policies    config.DatabasePolicies // of single databases
}

// Options say what may happen to the target's own data.
type Options struct {
	// With Flush, the caller first empties the databases in Contents, and with FlushAll, the whole target.
	Flush, FlushAll bool
	// Replaces reports whether a function library of the target may be replaced.
	Replaces func(library string) bool
	// Overwrites reports whether a key of the target is deleted or replaced without Flush. If it is nil, all keys
	// of the databases in Contents are.
	Overwrites func(db int, key []byte) bool
	InPlace    int64 // the memory of the largest new value that arrives while such a key is still there
	// Leftover reports whether an interrupted transfer has left a key, which this one deletes. May be nil.
	Leftover func(db int, key []byte) bool
	// Keeps reports whether the target must not make room by evicting its own keys of a database. May be nil.
	Keeps func(db int) bool
	// KeepPolicies leaves the eviction policies of the target as they are.
	KeepPolicies bool
	// InUse says that the target keeps keys of its own. It then gets only the definitions that Users asks for,
	// because another one, such as a setting, could evict or expire those keys.
	InUse bool
	// LendRoom says that the caller uses Plan.LendRoom, so that the data of a full server fits into its like.
	LendRoom bool
	// AssumeRoom turns a lack of room, which is only estimated, into a warning.
	AssumeRoom bool
	// Loans is Plan.Loans of an interrupted transfer to the same target.
	Loans string
	// MayShard lets a database arrive sharded, with a warning, if the user has no right to unshard it.
	MayShard bool
	Users    UserRule
}

// UserRule says what happens to users and other secret definitions.
type UserRule int

// The rules for users.
const (
	SkipUsers      UserRule = iota
	AddUsers                // that the target lacks
	OverwriteUsers          // the caller also sets them on each node
)

// Plan is what will happen to a target. Its texts are sentences without a full stop.
type Plan struct {
	Steps, Warnings []string
	// Conflicts are indexes, aliases and functions that the target has in another form. It keeps those.
	Conflicts []string
	// NewIndexes are the search indexes that Define creates.
	NewIndexes indexdefs.Set
	// Pins are the unsharded databases of the target after Prepare.
	Pins hashslot.Pins

	t                *Target
	from             Contents
	o                Options
	unshard          []int
	databases        int                     // the value to which cluster-databases is raised, or 0
	tight            bool                    // a primary gets close to its memory limit
	needsCompression bool                    // a primary would get close to it without compression
	needsLoan        bool                    // a primary that is flushed could not take the data without LendRoom
	victims          map[int]bool            // see Victims
	policies         config.DatabasePolicies // all that the target will have; nil: as before
	early            []Definition            // for SetPolicies
	lent             []loan
	indexCommands    []indexCommand
	libraries        []library
	shared           []string     // the libraries that the cluster is to give to later nodes
	definitions      []Definition // to be set
}

// Plan compares a source with the target. The error lists everything that makes the transfer impossible.
func (t *Target) Plan(from Contents, o Options) (*Plan, error) {
	p := &Plan{t: t, from: from, o: o, Pins: maps.Clone(t.Pins), victims: map[int]bool{}}
	var err error
	for _, step := range []func() error{p.planRules, p.planDefinitions, p.planPolicies, p.planMemory, p.planIndexes, p.planDatabases, p.planFunctions} {
		err = errors.Join(err, step())
	}
	return p, err
}

func note(list *[]string, format string, args ...any) {
	*list = append(*list, fmt.Sprintf(format, args...))
}

// Print shows the plan.
func (p *Plan) Print(out *terminal.Progress) {
	for _, text := range p.Steps {
		out.Linef("%s.", text)
	}
	for _, text := range p.Warnings {
		out.Linef("Warning: %s.", text)
	}
	for _, text := range p.Conflicts {
		out.Linef("Conflict: %s.", text)
	}
}
