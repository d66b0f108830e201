// Package provenance says where the data that a node has loaded at its start comes from.
//
// Package aside gathers the Evidence, and Find turns it into an Origin, once for each start. Package recovery
// goes by that to decide whose data a shard serves, and package aside to decide which files to keep.
// The package has no state and opens nothing.
package provenance

// Origin is where a node's loaded data comes from.
type Origin uint8

const (
	// Unverified files look like the node's own. They may lack its last writes, as after a crash, or be a
	// backup that came with its stamps.
	Unverified Origin = iota
	// Complete files are those that a primary has left at a clean shutdown, with all its writes.
	Complete
	// Replicated files are a replica's copy of its primary's data.
	Replicated
	// Unstamped files are those of a cluster's primary that has no record of its files. They may be a backup.
	Unstamped
	// Restored files were put in the place of the node's own.
	Restored
)

func (o Origin) String() string {
	return [...]string{"unverified", "complete", "replicated", "unstamped", "restored"}[o]
}

// MayBeBackup reports whether the node has a reason to take its files for a backup.
func (o Origin) MayBeBackup() bool { return o == Restored || o == Unstamped }

// Files says how the loaded files compare with the stamps that the node has made of its own.
type Files uint8

const (
	NoStamps   Files = iota // the node has no record of its files
	NotRefuted              // nothing shows that they are another's
	AsLeft                  // they are exactly as a primary has left them with all its writes
	Replaced
)

// Evidence is what a node knows about the files that it has loaded.
type Evidence struct {
	Files   Files
	Cluster bool // the node is in cluster mode, where it always keeps stamps
	Replica bool // it starts as a replica
}

// Find returns the origin of the loaded data.
func Find(e Evidence) Origin {
	switch {
	case e.Files == Replaced:
		return Restored
	case e.Files == AsLeft:
		return Complete
	case e.Replica:
		return Replicated
	case e.Files == NoStamps && e.Cluster:
		return Unstamped
	}
	return Unverified
}
