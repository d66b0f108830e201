package definitions

import (
	"fmt"
	"slices"
	"sync"
)

// Settings and users come from three places: the node's files, commands at its ordinary port, and entries. On each node
// the last action wins. The node keeps one choice for each name that has an entry, and every action overwrites it:
//
//	take         an entry has arrived; this happens once for each entry
//	changeHere   a command has changed the name on this node alone
//	resume       the node starts, and its files may have been edited
//
// A choice records the lines that were on disk at that moment, which is how resume tells an edit (edit.go). Where the
// order of an edit and a command cannot be known, the node keeps the narrower access, and reports that.
// The caller of these functions holds Catalog.mu.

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
	source   source
	atMs     uint64
	entry    string   // the id of the last entry that the node has taken
	versions versions // the latest that it has taken
	stored   bool     // Value overrides the files, also after a restart

	lines      Lines  // on disk when the choice was made
	unreadable bool   // the files could not be read then, so lines may be older
	narrowed   bool   // the order of two values was unknown
	lines060   string // Configured.Lines060, for a downgrade
	from060    bool   // it has only lines060

	unread   passwordEdit // an edit from before the command, which takes effect at the next start
	overrode bool         // the command has overridden such an edit
}

// Release 0.6.0 has the first four fields and 0.7.0 the first nine. Both ignore the others.
const (
	choiceFormat = "%s %t %q %q %q %d %t %t %d %q %q %t"
	fieldsIn060  = 4
	leastFields  = 8 // of any later choice
)

func (ch choice) row() Entry {
	fields := fmt.Sprintf(choiceFormat, ch.source, ch.stored, ch.entry, ch.lines060, ch.lines,
		ch.versions.rules, ch.unreadable, ch.narrowed, ch.versions.passwords, ch.unread.removed, ch.unread.added, ch.overrode)
	return Entry{Count: ch.atMs, Node: fields, Text: ch.Text, Gone: ch.Gone}
}

func parseChoice(row Entry) (choice, bool) {
	ch, lines := choice{Value: row.Value(), atMs: row.Count}, ""
	n, _ := fmt.Sscanf(row.Node, choiceFormat, &ch.source, &ch.stored, &ch.entry, &ch.lines060, &lines,
		&ch.versions.rules, &ch.unreadable, &ch.narrowed, &ch.versions.passwords, &ch.unread.removed, &ch.unread.added, &ch.overrode)
	ch.lines = parseLines(lines)
	ch.from060 = n == fieldsIn060
	return ch, n >= leastFields || ch.from060
}

// reread looks at a kind's files, once in each update, and reports whether they could be read.
func (c *Catalog) reread(k *Kind) bool {
	state := c.readings[k]
	if state.update != c.updates {
		err := k.Config.Reread()
		if err != nil && !state.failed {
			c.o.Log.Warn("Cannot read this node's files as its next start would. Check them before a restart", "kind", k.Name, "err", err)
		}
		state = reading{c.updates, err != nil}
		c.readings[k] = state
	}
	return !state.failed
}

// reading is the last call of a kind's Config.Reread.
type reading struct {
	update uint64
	failed bool
}

// onDisk returns what the files say about a name now or, if they cannot be read, what they last said.
func (c *Catalog) onDisk(k *Kind, name string) Configured {
	c.reread(k)
	return k.Config.Configured(name)
}

// choose records a choice that supersedes some parts of the files. It is stored only as long as they say something else.
func (c *Catalog) choose(k *Kind, name string, ch choice, superseded parts) {
	at, files := key{k.Name, name}, c.onDisk(k, name)
	ch.unreadable = !c.reread(k)
	if k.same(ch.Value, files.Value) && !ch.unreadable {
		ch.stored, superseded = false, allParts
	}
	ch.lines = ch.lines.with(superseded, files.Lines)
	ch.lines060, ch.from060 = files.Lines060, false

	setMember(&c.narrowed, at, ch.narrowed)
	setMember(&c.overrode, at, ch.overrode)
	if ch.unread == (passwordEdit{}) {
		c.atNextStart.Delete(at)
	} else {
		c.atNextStart.Store(at, k.withEdit(ch.Value, ch.unread, files))
	}

	if c.choices[at] != ch {
		c.choices[at] = ch
		c.unwritten.Put(choiceKind, at.String(), ch.row())
	}
}

func setMember(set *sync.Map, at key, member bool) {
	if member {
		set.Store(at, true)
	} else {
		set.Delete(at)
	}
}

// commanded is choose for the result of a command. One that concerns only the rules of a Split name does not
// supersede an edit of its passwords, and the other way round.
func (c *Catalog) commanded(k *Kind, name string, ch choice, superseded parts, cmd mention) {
	at := key{k.Name, name}
	last, chosen := c.choices[at]
	if !chosen {
		last.lines = c.history.of(at).lines
	}
	ch.lines = last.lines

	if k.Split != nil {
		var overrides bool
		ch.unread, overrides = c.afterCommand(k, name, ch.Value, superseded, cmd)
		files := c.onDisk(k, name)
		lasts := ch.stored && !k.same(k.withEdit(ch.Value, ch.unread, files), files.Value)
		setsWholeUser := superseded == allParts && !cmd.limited
		ch.overrode = lasts && (overrides || (last.overrode && !setsWholeUser))
		if lasts && overrides {
			c.warnOfOverride(k, name)
		}
	}
	c.choose(k, name, ch, superseded)
}

// notePassword remembers a password that a command has set. The environment may be given it too, and the node
// would find that only at its next start, when the password may have been revoked.
func (c *Catalog) notePassword(k *Kind, name string, v Value) {
	for _, fingerprint := range k.Config.ProcessLines(name, v) {
		c.history.outdate(key{k.Name, name}, untilStart+fingerprint)
	}
}

// take makes an entry the node's choice, or what the votes say has replaced it.
func (c *Catalog) take(k *Kind, name string, e Entry, votes Votes) {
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
	if ch, ok := c.outlives(k, name, e); ok {
		c.choose(k, name, ch, 0)
		return
	}

	files := c.onDisk(k, name)
	inForce, _ := k.tally(e, votes.on(at, e))
	ch := choice{Value: inForce, source: fromCluster, atMs: e.Count, entry: e.id(), versions: last.versions.merge(e.versions()), stored: true}
	if !k.same(inForce, e.Value()) {
		ch.source, ch.atMs = fromOthers, c.nowMs()
	}

	taken := allParts
	if k.splits(name) && e.changedParts() != allParts {
		ch.Value, taken = c.takeParts(k, e, inForce)
	}
	if taken&passwordParts == 0 && (last.source == fromNode || last.source == fromOthers) {
		ch.source = last.source // that is still where its passwords come from
	}

	cmd := e.mentionSince(last.versions)
	if k.Split != nil && taken&passwordParts != 0 {
		ch.Value = c.withReadEdit(k, name, ch.Value, cmd)
		ch.Value = c.withEditOfOthers(k, name, e, ch.Value, cmd, votes)
	}

	v, narrowed := c.againstOwnLines(k, name, e, ch.Value, votes)
	if !k.same(v, ch.Value) || (e.isReset() && v == files.Value) {
		ch.Value, ch.source = v, fromFiles
	}
	if narrowed {
		ch.narrowed = true
		c.warnOfUnknownOrder(k, name, v)
	}

	c.commanded(k, name, ch, taken, cmd)
	c.notePassword(k, name, ch.Value)
	c.unapplied[at] = attempt{}
}

// againstOwnLines returns the node's value, given that v is in force for e. That is v, unless the node has missed e and its
// own lines may be newer. narrowed reports that the order is unknown, and matters.
func (c *Catalog) againstOwnLines(k *Kind, name string, e Entry, v Value, votes Votes) (_ Value, narrowed bool) {
	at, files := key{k.Name, name}, c.onDisk(k, name)
	overrides, undated := c.editIn050(k, name, e, files)
	switch upgrading := c.taken != nil; {
	case overrides && undated != 0:
		return k.afterEdit(name, v, files, files.given(), undated)
	case e.isReset(), overrides && len(votes.on(at, e)) == 0:
		if !upgrading && k.unprotects(name, v, files.Value) {
			return v, false
		}
		return files.Value, false
	}

	seen := c.history.of(at)
	if seen.lines == files.Lines && (seen.atMs <= e.Count || c.madeSinceStart(e)) {
		return v, false // nobody has touched them since
	}

	// A node that took e knows that its edit is newer. So the same edit here is newer too.
	guards := k.Config.GuardsAccess(name)
	for _, edit := range votes.edits(at, e, seen.lines == files.Lines) {
		switch {
		case !k.givenBy(name, files, v, edit) && !(seen.lines == files.Lines && k.passwordsGivenBy(files, v, edit)):
		case guards && !seen.edited: // a new node may have an old template, which one node has gone back to
			v = k.Config.Narrower(name, edit, v)
			return v, !k.same(v, edit)
		default:
			return edit, false
		}
	}

	_, withdrawn := k.tally(e, votes.on(at, e))
	switch {
	case guards && seen.edited && seen.lines == files.Lines:
		own := k.edited(name, v, files, files.given())
		return k.Config.Narrower(name, v, own), !k.same(v, own)
	case !guards && withdrawn && files.Lines.present() != 0:
		return files.Value, false
	}
	return v, false
}

func (c *Catalog) warnOfUnknownOrder(k *Kind, name string, v Value) {
	c.o.Log.Warn("Cannot tell whether this node's files or a command have the later value, so access is not widened. See skein cluster settings",
		"kind", k.Name, "name", name, "value", k.show(name, v), "files", k.show(name, k.Config.Configured(name).Value))
}

// changeHere records a change that is for this node alone. It replaces a stored value, and a password that was set
// for the cluster. Otherwise it lasts until the node restarts, as in Redis.
func (c *Catalog) changeHere(cmd edit) {
	k, name, e, changed := cmd.kind, cmd.name, cmd.Entry, allParts
	if k.splits(name) {
		changed = cmd.parts
	}
	at := key{k.Name, name}
	c.notePassword(k, name, e.Value())

	ch, chosen := c.choices[at]
	twin, hasTwin := k.Config.Twin(name)
	switch {
	case hasTwin && (c.choices[key{twin.Kind, twin.Name}].stored || (chosen && c.Shares(k.Name, name))):
		ch.stored = true
	case !chosen:
		if _, listed := c.users[at]; listed && cmd.parts&passwordParts != 0 && c.keepsHistory() {
			c.afterCommand(k, name, e.Value(), passwordParts, cmd.mention) // a later entry may store this value
		}
		return
	}
	ch.Value, ch.source, ch.atMs = e.Value(), fromNode, e.Count
	ch.narrowed = false
	c.commanded(k, name, ch, changed, cmd.mention)
	delete(c.unapplied, at)
}

// resume continues with a choice of the last process.
func (c *Catalog) resume(k *Kind, name string, ch choice) {
	at, files := key{k.Name, name}, c.onDisk(k, name)
	e, known := c.entries.get(at)
	if known && !e.ForAll() && !e.isReset() && !c.o.Syncs() && ch.source == fromCluster { // cluster-acl-sync was switched off
		delete(c.choices, at)
		c.needsSnapshot = true
		return
	}
	if ch.from060 {
		ch.versions = e.versions()
	}

	v, edited, withheld := c.afterOwnEdit(k, name, ch)
	lineMissing := files.Lines.present() == 0
	joinedSince := e.changedParts() != allParts && c.history.sinceMs > e.Count
	switch {
	case !ch.stored && e.isReset(), lineMissing && c.removedAtTwin(k, name):
		v, withheld = files.Value, false
	case !edited && !ch.stored && !(lineMissing && k.unprotects(name, v, files.Value)):
		v = files.Value
	case ch.source == fromNode, ch.source == fromOthers, ch.source == fromCluster && joinedSince:
		v = k.endOverlap(name, v, files)
	}

	if !k.same(v, ch.Value) || (edited && ch.stored && !withheld) {
		if ch.stored {
			c.o.Log.Warn("This node's files were edited, which replaces the stored value", "kind", k.Name, "name", name)
		}
		ch.Value, ch.source, ch.atMs = v, fromFiles, c.nowMs()
	}
	ch.stored = !k.same(v, files.Value)
	ch.narrowed = withheld || (ch.narrowed && ch.stored && !edited)
	if ch.narrowed {
		c.warnOfUnknownOrder(k, name, v)
	}
	ch.unread, ch.overrode = passwordEdit{}, ch.overrode && ch.stored
	if ch.overrode {
		c.warnOfOverride(k, name)
	}
	c.choose(k, name, ch, allParts)
	if _, hasTwin := k.Config.Twin(name); ch.stored || hasTwin { // a stored twin may have changed it
		c.unapplied[at] = attempt{}
	}
}

// afterOwnEdit returns what the edits since a choice make of it. See Kind.afterEdit for withheld.
func (c *Catalog) afterOwnEdit(k *Kind, name string, ch choice) (v Value, edited, withheld bool) {
	files := c.onDisk(k, name)
	changed, undated := ch.lines.diff(files.Lines), c.history.outdatedParts(key{k.Name, name}, files.Lines)
	if c.backToSavedRules(k, name, ch.Value, files) {
		undated &^= mainPart
	}
	switch {
	case ch.from060:
		changed, undated = k.editIn060(name, ch, files)
	case ch.unreadable:
		undated |= allParts &^ k.processParts(name, files)
	}
	v, withheld = k.afterEdit(name, k.withEdit(ch.Value, ch.unread, files), files, changed, undated)
	return v, changed != 0, withheld
}

// removedAtTwin reports whether a password has been removed under its other name.
func (c *Catalog) removedAtTwin(k *Kind, name string) bool {
	twin, _ := k.Config.Twin(name)
	ch, chosen := c.choices[key{twin.Kind, twin.Name}]
	return twin.Follow != nil && chosen && !c.Kind(twin.Kind).Config.Protects(twin.Name, ch.Value)
}

// startKind applies the stored values of a kind, and logs them.
func (c *Catalog) startKind(k *Kind) {
	c.readings[k] = reading{update: c.updates} // the node has just read its files
	for _, name := range union(k.Config.Names(), namesOf(k, c.history.seen), namesOf(k, c.choices)) {
		at := key{k.Name, name}
		found := sighting{lines: c.onDisk(k, name).Lines, atMs: c.nowMs(), edited: c.hadHistory}
		ch, chosen := c.choices[at]
		if chosen {
			if _, edited, _ := c.afterOwnEdit(k, name, ch); !edited {
				found.atMs, found.edited = ch.atMs, false
			}
			c.resume(k, name, ch)
		}
		if k.Split != nil {
			c.startUser(k, name, ch)
		}
		c.history.started(at, found)
		if ch := c.choices[at]; ch.stored {
			c.notePassword(k, name, ch.Value)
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

// union returns the names in any of the lists, sorted.
func union(lists ...[]string) []string {
	names := slices.Concat(lists...)
	slices.Sort(names)
	return slices.Compact(names)
}
