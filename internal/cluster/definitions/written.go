package definitions

import "slices"

// What the node itself writes to its files, or has loaded from them, is not an edit at its next start.

// WriteFiles calls write, which changes the node's files. The caller may hold any lock, and calls done when it holds none.
func (c *Catalog) WriteFiles(write func() error) (done func(), err error) {
	before := c.linesOnDisk()
	err = write()
	after := c.linesOnDisk()

	return func() {
		c.update(func() {
			for _, k := range c.kinds {
				if k.Config == nil {
					continue
				}
				for _, name := range union(namesOf(k, before), namesOf(k, after), namesOf(k, c.choices)) {
					at := key{k.Name, name}
					c.written(k, name, before[at], after[at])
				}
			}
		})
	}, err
}

// linesOnDisk returns the lines of all names. Files that cannot be read count as they were last seen.
func (c *Catalog) linesOnDisk() map[key]Configured {
	lines := map[key]Configured{}
	for _, k := range c.kinds {
		if k.Config == nil {
			continue
		}
		k.Config.Reread()
		for _, name := range k.Config.Names() {
			lines[key{k.Name, name}] = k.Config.Configured(name)
		}
	}
	return lines
}

// written records that the node has replaced a name's lines. The caller holds mu.
func (c *Catalog) written(k *Kind, name string, before, after Configured) {
	at, changed := key{k.Name, name}, before.Lines.diff(after.Lines)
	overrides := false
	if k.Split != nil && changed != 0 {
		unread := c.unreadParts(k, name, before) != 0 || c.users[at].unread != passwordEdit{}
		overrides = unread && !k.same(before.Value, after.Value)
		if changed.has(MainLines) {
			c.history.noteSaved(at, after.Lines[MainLines])
		}
	}

	for i, fingerprint := range before.Lines {
		if changed.has(i) && k.Config.GuardsAccess(name) {
			c.history.outdate(at, fingerprint)
		}
	}
	c.accept(k, name, changed, after.Lines)

	if overrides { // the edit is gone from the disk, so this is reported only until the next start or change
		c.overrode.Store(at, true)
		c.warnOfOverride(k, name)
	}
}

// backToSavedRules reports whether the files give the user v rules that the node has once written itself, and no other
// passwords. No template had that line, so somebody has edited the saved file.
func (c *Catalog) backToSavedRules(k *Kind, name string, v Value, files Configured) bool {
	if k.Split == nil || v.Gone || !slices.Contains(c.history.saved[key{k.Name, name}], files.Lines[MainLines]) {
		return false
	}
	return k.splits(name) || k.passwordsOf(v).sameAs(k.passwordsOf(files.Value))
}

// Loaded says that the node has replaced its definitions of a kind by those in its files.
func (c *Catalog) Loaded(kind string) {
	k := c.Kind(kind)
	c.update(func() {
		c.reread(k)
		for _, name := range union(k.Config.Names(), namesOf(k, c.history.seen), namesOf(k, c.choices)) {
			if read, listed := c.history.passwords[key{k.Name, name}]; listed && k.same(k.Config.Current(name), c.onDisk(k, name).Value) {
				c.noteRead(k, name, read.inFiles, k.Config.Current(name))
			}
			c.accept(k, name, k.ownParts(name), k.Config.Configured(name).Lines)
		}
	})
}

// accept records that some parts of a name's lines are no edit. The caller holds mu.
func (c *Catalog) accept(k *Kind, name string, p parts, lines Lines) {
	at := key{k.Name, name}
	if seen := c.history.of(at); seen.lines.diff(lines)&p != 0 {
		seen.lines = seen.lines.with(p, lines)
		c.history.see(at, seen)
	}

	if k.Split != nil && p != 0 {
		c.noteLines(k, name, p, k.Config.Current(name))
		c.overrode.Delete(at)
	}

	ch, chosen := c.choices[at]
	inFiles := chosen && k.same(ch.Value, c.onDisk(k, name).Value)
	if !chosen || (p == 0 && !inFiles) {
		return
	}
	if inFiles && ch.source != fromCluster {
		ch.source = fromFiles
	}
	ch.narrowed = ch.narrowed && !inFiles
	ch.unread, ch.overrode = c.users[at].unread, ch.overrode && !inFiles
	ch.stored = ch.stored || ch.lines.diff(lines)&p != 0
	c.choose(k, name, ch, p)
}
