package command

// A log holds commands, so a correction of what a write does would change the data that an older log stands for.
// Each such correction therefore gets a revision, and its handler keeps the old effect for logs of earlier revisions.

// Revision is a version of what write commands do. Files store these numbers.
type Revision uint8

const (
	// FirstRevision is that of the releases up to 0.3.0.
	FirstRevision Revision = 1
	// JSONAndRulesRevision corrects JSONPath filters, JSON.MERGE with null, JSON integers from 2^63 on, and
	// compaction rules after TS.DEL.
	JSONAndRulesRevision Revision = 2

	// LatestRevision applies to clients and primaries, and to the logs of other servers.
	LatestRevision = JSONAndRulesRevision
)

// LoggedBefore reports whether the command comes from a log of a revision before r, and so must have the effect that
// it had then. A handler asks only where the effects can differ, because asking makes the log record the revision.
func (c *Ctx) LoggedBefore(r Revision) bool {
	if c.Revision != 0 {
		return c.Revision < r
	}
	if !c.Env.RevisionMatters.Load() {
		c.Env.RevisionMatters.Store(true)
	}
	return false
}
