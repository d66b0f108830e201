package shutdown

import "strings"

// reportUnreplicated logs how much of a primary's stream no replica has confirmed, and where those writes remain.
// saved are the paths to which this shutdown has written all data.
func (c *Coordinator) reportUnreplicated(saved []string) {
	nearest, lacks := c.o.Repl.Feed.Unreplicated()
	if !lacks || c.o.Repl.IsReplica() {
		return
	}

	facts := []any{"nearest_replica", nearest.Name, "state", nearest.State, "bytes", nearest.Bytes}
	if nearest.Age > 0 {
		facts = append(facts, "oldest_write_age_ms", nearest.Age.Milliseconds())
	}

	const what = "Stopping with writes that no replica has confirmed. "
	if len(saved) == 0 {
		c.o.Log.Warn(what+"This shutdown has saved no file, so those that a replica does not apply are lost", facts...)
		return
	}
	c.o.Log.Warn(what+"They remain in this node's files. If a replica takes over, copy the files before you start this node again",
		append(facts, "files", strings.Join(saved, ","))...)
}
