package definitions

import "fmt"

// Release 0.5.0 has no choices. It records in two ways that a node's files override an entry.
const (
	takenKind  = "taken"  // only in the file: the Count of an entry, and a checksum of what the files said when the node took it
	editedKind = "edited" // shared: named by the checksum of an entry and of the text that overrides it
)

// overriddenIn050 reports whether release 0.5.0 would prefer the files to e. The caller holds mu.
func (c *Catalog) overriddenIn050(at key, e Entry, files Configured) bool {
	if _, chosen := c.choices[at]; chosen {
		return false
	}
	if note, noted := c.taken[at.String()]; noted {
		return note.Count == e.Count && note.Text != Sum(files.Text)
	}
	_, edited := c.entries.get(key{editedKind, Sum(fmt.Sprintln(at, e.Count, files.Text))})
	return edited
}
