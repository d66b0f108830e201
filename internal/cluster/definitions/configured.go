package definitions

import (
	"fmt"
	"slices"
)

// Settings and users come from three places: the node's files, commands at its ordinary port, and entries. On each node
// the last action wins. The node keeps one choice for each name that has an entry, and every action overwrites it:
//
//	take         an entry has arrived; this happens once for each entry
//	changeHere   a command has changed the name on this node alone
//	resume       the node starts, and its files may have been edited
//	Rewritten    the node has written or reloaded its files
//
// No clock takes part. The caller of these functions holds Catalog.mu, unless they are exported.

// source is the action that a value comes from. It is stored, and shown to operators.
type source string

const (
	fromFiles   source = "files"
	fromCluster source = "cluster"
	fromNode    source = "node"
	fromOthers  source = "other-nodes" // they had replaced the entry before it reached this node
)

// choice is the result of the last action on a name.
type choice struct {
	Value
	source source
	atMs   uint64
	entry  string // the id of the last entry that the node has taken
	lines  string // Configured.Lines when the files were last read or written
	stored bool   // Value overrides the files, also after a restart
}

const choiceFormat = "%s %t %q %q"

func (ch choice) row() Entry {
	return Entry{Count: ch.atMs, Node: fmt.Sprintf(choiceFormat, ch.source, ch.stored, ch.entry, ch.lines), Text: ch.Text, Gone: ch.Gone}
}

func parseChoice(row Entry) (choice, bool) {
	ch := choice{Value: row.Value(), atMs: row.Count}
	_, err := fmt.Sscanf(row.Node, choiceFormat, &ch.source, &ch.stored, &ch.entry, &ch.lines)
	return ch, err == nil
}

// choose records a choice. It is stored only as long as the files say something else.
func (c *Catalog) choose(k *Kind, name string, ch choice) {
	at, files := key{k.Name, name}, k.Config.Configured(name)
	ch.lines = files.Lines
	ch.stored = ch.stored && !k.same(ch.Value, files.Value)
	if c.choices[at] != ch {
		c.choices[at] = ch
		c.unwritten.Put(choiceKind, at.String(), ch.row())
	}
}

// take makes an entry the node's choice, unless the votes say that it is no longer in force.
func (c *Catalog) take(k *Kind, name string, e Entry, votes []Entry) {
	at := key{k.Name, name}
	if !c.follows(k, name, e) {
		c.unfollowed[at] = true
		return
	}
	delete(c.unfollowed, at)
	last := c.choices[at]
	if last.entry == e.id() {
		return
	}
	inForce, inTheirFiles := k.tally(e, votes)
	k.Config.NoteIfInFiles(name, inForce)
	files := k.Config.Configured(name)
	ch := choice{Value: inForce, source: fromCluster, atMs: e.Count, entry: e.id(), stored: true}
	if !k.same(inForce, e.Value()) {
		ch.source, ch.atMs = fromOthers, c.nowMs()
	}
	ownLineCounts := files.Lines != "" && !last.stored && (inTheirFiles || k.editedTo(files.Value, votes))
	keepsFiles := e.isReset() || ownLineCounts || len(votes) == 0 && c.overriddenIn050(at, e, files)
	upgrading := c.taken != nil // an upgrade changes no value
	if keepsFiles && (upgrading || !k.unprotects(name, inForce, files.Value)) {
		ch.Value, ch.source = files.Value, fromFiles
	}
	c.choose(k, name, ch)
	c.unapplied[at] = attempt{}
}

// changeHere records a change that is for this node alone. It replaces a stored value. Otherwise it lasts until
// the node restarts, as in Redis.
func (c *Catalog) changeHere(k *Kind, name string, e Entry) {
	at := key{k.Name, name}
	ch, chosen := c.choices[at]
	if twin, ok := k.Config.Twin(name); ok && c.choices[key{twin.Kind, twin.Name}].stored {
		ch.stored = true
	} else if !chosen {
		return
	}
	ch.Value, ch.source, ch.atMs = e.Value(), fromNode, e.Count
	c.choose(k, name, ch)
	delete(c.unapplied, at)
}

// resume continues with a choice of the last process.
func (c *Catalog) resume(k *Kind, name string, ch choice) {
	at, files := key{k.Name, name}, k.Config.Configured(name)
	e, known := c.entries.get(at)
	edited := files.Lines != ch.lines
	switch {
	case known && !e.ForAll() && !e.isReset() && !c.o.Syncs() && ch.source == fromCluster: // cluster-acl-sync was switched off
		delete(c.choices, at)
		c.needsSnapshot = true
		return
	case files.Lines == "" && k.unprotects(name, ch.Value, files.Value) && (ch.stored || !e.isReset()) && !c.removedAtTwin(k, name):
		ch.stored = true // a missing line never removes a password
	case edited && ch.stored:
		ch.Value, ch.source, ch.atMs = k.Config.AfterEdit(name, ch.Value, ch.lines), fromFiles, c.nowMs()
		c.o.Log.Warn("This node's files were edited, which replaces the stored value", "kind", k.Name, "name", name)
	case !ch.stored && !k.same(ch.Value, files.Value):
		ch.Value, ch.source, ch.atMs = files.Value, fromFiles, c.nowMs()
	}
	c.choose(k, name, ch)
	if ch.stored {
		c.unapplied[at] = attempt{}
	}
}

// removedAtTwin reports whether a password has been removed under its other name.
func (c *Catalog) removedAtTwin(k *Kind, name string) bool {
	twin, _ := k.Config.Twin(name)
	ch, chosen := c.choices[key{twin.Kind, twin.Name}]
	return twin.Follow != nil && chosen && !c.Kind(twin.Kind).Config.Protects(twin.Name, ch.Value)
}

// startKind applies the stored values of a kind, and logs them.
func (c *Catalog) startKind(k *Kind) {
	for at, ch := range c.choices {
		if at.kind == k.Name {
			c.resume(k, at.name, ch)
		}
	}
	for at, e := range c.Table(k.Name).all() {
		c.take(k, at.name, e, nil)
	}
	for _, name := range namesOf(k, c.choices) { // first, because one of them may be the log level
		if ch := c.choices[key{k.Name, name}]; ch.stored {
			c.o.Log.Warn("A stored value overrides this node's files. See skein cluster settings", "kind", k.Name, "name", name,
				"value", k.show(name, ch.Value), "files", k.show(name, k.Config.Configured(name).Value), "source", string(ch.source))
		}
	}
	c.applyChoices(k)
}

// Rewritten says that the node has written its present definitions of a kind to its files, or has read them from there.
func (c *Catalog) Rewritten(kind string) {
	c.update(func() {
		for at, ch := range c.choices { // of all kinds, because a line may stand for a twin as well
			k := c.Kind(at.kind)
			if k == nil || k.Config == nil {
				continue
			}
			files := k.Config.Configured(at.name)
			if at.kind == kind && ch.source != fromCluster && k.same(ch.Value, files.Value) {
				ch.source = fromFiles
			}
			ch.stored = ch.stored || files.Lines != ch.lines
			c.choose(k, at.name, ch)
		}
	})
}

// applyChoices gives the node the values that it has chosen and does not have yet.
func (c *Catalog) applyChoices(k *Kind) {
	names := slices.DeleteFunc(namesOf(k, c.unapplied), func(name string) bool {
		return c.o.Clock.Now().Before(c.unapplied[key{k.Name, name}].retry.until)
	})
	for before := -1; len(names) != before; { // one value may need another
		before = len(names)
		var failed []string
		for _, name := range names {
			at := key{k.Name, name}
			var err error
			if want := c.choices[at].Value; k.Config.Current(name) != want {
				_, err = k.Apply(name, want.entry())
			}
			if err == nil {
				delete(c.unapplied, at)
				continue
			}
			e, _ := c.entries.get(at)
			c.unapplied[at] = c.failure(at, e, c.unapplied[at], err)
			failed = append(failed, name)
		}
		names = failed
	}
}

// namesOf returns the names of one kind among the keys of m, sorted.
func namesOf[T any](k *Kind, m map[key]T) (names []string) {
	for at := range m {
		if at.kind == k.Name {
			names = append(names, at.name)
		}
	}
	slices.Sort(names)
	return names
}
