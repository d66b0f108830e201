package snapshot

import "github.com/skeindb/skein/internal/data/rdb"

// Section is state other than keys that a snapshot carries. T is its form in package rdb. The
// owner of the state implements Section, so the code that saves, loads and replicates needs to
// know neither scripts nor the cluster.
type Section[T any] interface {
	// Save returns the current state. It may be called under the global lock, and must be quick.
	Save() T
	// Load takes what a snapshot contains.
	Load(T) error
}

// Sections are all the extra sections of a snapshot. None of them is nil.
type Sections struct {
	// Functions are the sources of the function libraries, which every snapshot has. Load adds
	// libraries, and Clear removes all of them.
	Functions interface {
		Section[[][]byte]
		Clear()
	}
	// Indexes are the definitions of the search indexes, which every snapshot has. Emptying the databases removes them.
	Indexes interface {
		Save() []byte
		Load(*rdb.Indexes) error
		// Check returns the error that Load would.
		Check(*rdb.Indexes) error
	}
	// SlotStates are the slots that are marked as migrating or importing. Only a full sync
	// carries them. Load replaces them.
	SlotStates Section[string]
	// SlotDivisions are the slots that have keys in two shards. They are carried like SlotStates.
	SlotDivisions Section[string]
	// SlotImports are the atomic slot migrations into this shard. Only a full sync to a replica
	// that reads Valkey 9's format carries them. Load replaces them.
	SlotImports Section[[]rdb.SlotImport]
	// SlotTask is the import into this shard by CLUSTER MIGRATION, in Redis's text form, or "".
	// Only a full sync carries it. Load replaces it.
	SlotTask Section[string]
}

// Importing reports whether slots are being migrated into this shard.
func (s *Sections) Importing() bool { return len(s.SlotImports.Save()) > 0 || s.SlotTask.Save() != "" }

// LoadFunction adds one function library. It serves as rdb.LoadOptions.Function.
func (s *Sections) LoadFunction(source []byte) error { return s.Functions.Load([][]byte{source}) }

// empty is the section of a node that has no such state.
type empty[T any] struct{}

func (empty[T]) Save() (none T) { return none }
func (empty[T]) Load(T) error   { return nil }
func (empty[T]) Clear()         {}

// noIndexes is the section of a node without search.
type noIndexes struct{}

func (noIndexes) Save() []byte             { return nil }
func (noIndexes) Load(*rdb.Indexes) error  { return rdb.ErrModuleData }
func (noIndexes) Check(*rdb.Indexes) error { return rdb.ErrModuleData }
