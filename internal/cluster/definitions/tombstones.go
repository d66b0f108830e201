package definitions

import (
	"maps"
	"slices"
)

// A deletion leaves a tombstone. The latest maxGone of each kind count in its checksum, in all releases. An older one
// is retired: it leaves the checksum, but is still saved, is sent with its bucket, and beats older entries. So each node can
// forget it in its own time. It does that once every member has agreed with it since, unless a node's files have the name.
// A forgotten tombstone can come back from a file or from another node. It must not delete what was defined since.

const maxGone = 10000

// agreement is the last exchange after which another node had all of this node's entries of a kind, and had saved them.
type agreement struct {
	retired uint64  // store.retirements before that exchange
	listed  Entries // the deleted names that are in that node's files
}

// unagreed returns store.retirements for the kinds in which a node has yet to agree. The caller holds contacts.mu.
func (c *Catalog) unagreed(with *contact) map[*Kind]uint64 {
	kinds := map[*Kind]uint64{}
	for _, k := range c.kinds {
		if retired := c.entries.retirements(k.Name); retired > with.agreed[k].retired {
			kinds[k] = retired
		}
	}
	return kinds
}

// agree records a successful comparison, which began after unagreed had returned kinds. The caller holds contacts.mu.
func (with *contact) agree(kinds map[*Kind]uint64, answer Message) {
	for k, retired := range kinds {
		leftOut := k.Right != nil && (answer.untrusted || answer.Refusal != "")
		if !leftOut && !answer.unsaved {
			with.agreed[k] = agreement{retired, answer.listed[k.Name]}
		}
	}
}

// listedTombstones returns the tombstones whose names are in this node's files or, for a Replicated kind, in its data or its RDB file.
func (c *Catalog) listedTombstones(k *Kind) Entries {
	var names []string
	switch {
	case k.Config != nil:
		names = k.Config.Names()
	case k.Replicated:
		names = k.presentNames()
		if dumped := c.dumped.Load(); dumped != nil {
			names = append(names, (*dumped)[k]...)
		}
	}

	listed := Entries{}
	for _, name := range names {
		if e, _ := c.entries.get(key{k.Name, name}); e.Gone {
			listed[name] = e
		}
	}
	return listed
}

func (k *Kind) presentNames() []string {
	texts, _ := k.Present()
	return slices.Collect(maps.Keys(texts))
}

// DumpCut is called when the node's data is that of an RDB file, and inPlace once a restart would load that file.
// The caller may hold the global lock.
func (c *Catalog) DumpCut() (inPlace func()) {
	names := map[*Kind][]string{}
	for _, k := range c.kinds {
		if k.Replicated {
			names[k] = k.presentNames()
		}
	}
	return func() { c.dumped.Store(&names) }
}

// outlives returns the choice for a name that was defined here after its tombstone e had been forgotten. The caller holds mu.
func (c *Catalog) outlives(k *Kind, name string, e Entry) (_ choice, ok bool) {
	at := key{k.Name, name}
	if _, chosen := c.choices[at]; chosen || !e.Gone || e.Count > c.horizons[k.Name].Count {
		return choice{}, false
	}

	seen := c.history.of(at)
	ch := choice{Value: k.Config.Current(name), source: fromFiles, atMs: seen.atMs, entry: e.id(), versions: e.versions(), lines: seen.lines}
	if local, changed := c.local.get(at); changed {
		ch.source, ch.atMs = fromNode, local.Count
	}
	return ch, ch.atMs > e.Count || seen.lines != c.onDisk(k, name).Lines
}

// forgetTombstones drops the retired tombstones that no node needs. The next snapshot leaves them out.
func (c *Catalog) forgetTombstones() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, k := range c.kinds {
		if c.entries.retirements(k.Name) == c.forgotten[k] {
			continue
		}
		if all := c.agreedByAll(k); all.retired > c.forgotten[k] {
			maps.Copy(all.listed, c.listedTombstones(k))
			latest := c.entries.forget(k.Name, all.retired, all.listed)
			c.horizons[k.Name] = Entry{Count: max(latest, c.horizons[k.Name].Count)}
			c.forgotten[k] = all.retired
		}
	}
}

func (c *Catalog) agreedByAll(k *Kind) agreement {
	v, all := c.o.View(), agreement{c.entries.retirements(k.Name), Entries{}}
	c.contacts.mu.Lock()
	defer c.contacts.mu.Unlock()
	for _, n := range v.Nodes {
		if n == v.Myself() || (n.Answers && !n.Catalog) { // a node that is down may have a catalog
			continue
		}
		agreed := c.contact(n).agreed[k]
		all.retired = min(all.retired, agreed.retired)
		maps.Copy(all.listed, agreed.listed)
	}
	return all
}

// KeepTombstone enters a deletion that every node learns by itself, so it is not sent as news. The caller may hold any lock.
func (c *Catalog) KeepTombstone(kind, name string, atMs uint64) {
	c.edits.mu.Lock()
	if c.edits.tombstones == nil {
		c.edits.tombstones = Table{}
	}
	c.edits.tombstones.Put(kind, name, Entry{Count: atMs, Node: forAll, Gone: true})
	c.edits.mu.Unlock()
	c.Wake()
}
