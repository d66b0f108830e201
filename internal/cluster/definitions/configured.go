package definitions

import (
	"fmt"
	"maps"
	"strings"
)

// Between the catalog and a node's configuration, the later change wins. A node notes what its configuration said when
// it took an entry. If it starts with something else, an operator has edited that, and it keeps its own until the next
// entry. It also records that in the catalog, for new nodes with the same configuration, which have no notes.

const (
	takenKind  = "taken"  // only in the file: the notes
	editedKind = "edited" // named by the checksum of an entry and of a configuration that overrides it
)

// configured is what the node knows about its own configuration.
type configured struct {
	texts map[string]map[string]string // by kind and name: what the node would start with
	taken Entries                      // by kind and name: the Count of an entry, and a checksum of the text at that time
}

// choose returns e, or what the configuration says in its place. The caller holds mu.
func (c *Catalog) choose(k *Kind, name string, e Entry) Entry {
	if k.Replicated {
		return e
	}
	full := k.Name + " " + name
	text, has := c.own.texts[k.Name][name]
	note, noted := c.own.taken[full]
	switch _, edited := c.Table()[editedKind][editName(full, e, text)]; {
	case has != e.Gone && text == e.Text:
	case note.Count == e.Count && note.Text != Sum(text), !noted && edited:
		c.publishEdit(full, e, text)
		c.o.Log.Warn("This node's configuration was edited after the cluster's definition was made, and overrides it", "kind", k.Name, "name", name)
		return Entry{Text: text, Gone: !has}
	}
	if now := (Entry{Count: e.Count, Text: Sum(text)}); now != note {
		if c.own.taken[full], c.dirty = now, true; e.Gone && !has && len(c.own.taken) > 2*maxGone {
			maps.DeleteFunc(c.own.taken, func(full string, _ Entry) bool {
				kind, name, _ := strings.Cut(full, " ")
				return c.Table()[kind][name].Count == 0
			})
		}
	}
	return e
}

func editName(full string, e Entry, text string) string {
	return Sum(fmt.Sprintln(full, e.Count, text))
}

// publishEdit tells new nodes that a configuration with this text overrides e. The caller holds mu.
func (c *Catalog) publishEdit(full string, e Entry, text string) {
	c.publish(c.Table().Lacks(Table{editedKind: {editName(full, e, text): {Count: e.Count, Gone: true}}})) // as a deletion, it is forgotten in time
}

// Rewritten says that the node has written its present definitions of a kind to its configuration, or has read them from it.
func (c *Catalog) Rewritten(kind string) {
	defer c.Wake()
	c.update(func() {
		texts, _ := c.Kind(kind).Present()
		c.own.texts[kind] = texts
		for name, e := range c.Table()[kind] {
			if a, ok := c.tried[key{kind, name}]; ok && a.err == nil && texts[name] != e.Text {
				c.own.taken[kind+" "+name], c.dirty = Entry{Count: e.Count}, true // whatever the file says overrides e
				c.publishEdit(kind+" "+name, e, texts[name])
			} else if ok && a.err == nil {
				c.own.taken[kind+" "+name], c.dirty = Entry{Count: e.Count, Text: Sum(e.Text)}, true
			}
		}
	})
}
