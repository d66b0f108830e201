package definitions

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
func (c *Catalog) linesOnDisk() map[key]Lines {
	lines := map[key]Lines{}
	for _, k := range c.kinds {
		if k.Config == nil {
			continue
		}
		k.Config.Reread()
		for _, name := range k.Config.Names() {
			lines[key{k.Name, name}] = k.Config.Configured(name).Lines
		}
	}
	return lines
}

// written records that the node has replaced a name's lines. The caller holds mu.
func (c *Catalog) written(k *Kind, name string, before, after Lines) {
	changed := before.diff(after)
	for i, fingerprint := range before {
		if changed.has(i) && k.Config.GuardsAccess(name) {
			c.history.outdate(key{k.Name, name}, fingerprint)
		}
	}
	c.accept(k, name, changed, after)
}

// Loaded says that the node has replaced its definitions of a kind by those in its files.
func (c *Catalog) Loaded(kind string) {
	k := c.Kind(kind)
	c.update(func() {
		c.reread(k)
		for _, name := range union(k.Config.Names(), namesOf(k, c.history.seen), namesOf(k, c.choices)) {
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

	ch, chosen := c.choices[at]
	inFiles := chosen && k.same(ch.Value, c.onDisk(k, name).Value)
	if !chosen || (p == 0 && !inFiles) {
		return
	}
	if inFiles && ch.source != fromCluster {
		ch.source = fromFiles
	}
	ch.narrowed = ch.narrowed && !inFiles
	ch.stored = ch.stored || ch.lines.diff(lines)&p != 0
	c.choose(k, name, ch, p)
}
