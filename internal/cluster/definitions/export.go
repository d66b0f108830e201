package definitions

import (
	"context"
	"maps"
)

// Export returns the definitions that may go to another cluster, with the values that are in force. A backup calls it
// every second, so it looks only at those tombstones that some node has replaced.
func (c *Catalog) Export(ctx context.Context) Table {
	shared := Table{}
	add := func(at key, e Entry) (added bool) {
		_, had := shared[at.kind][at.name]
		added = !had && c.exports(at, e)
		if added {
			shared.Put(at.kind, at.name, e)
		}
		return added
	}
	for _, k := range c.kinds {
		entries := c.replacedTombstones(k)
		maps.Copy(entries, c.entries.about(k.Name, nil))
		for name, e := range entries {
			add(key{k.Name, name}, e)
		}
	}

	sums := c.sums(func(k *Kind, _ int) bool {
		return k.Config != nil && (len(shared[k.Name]) > 0 || c.entries.hasTombstones(k.Name))
	})
	mine, answers := c.askVoters(ctx, Message{Sums: sums}, shared, nil)
	votes, more := collectVotes(shared, mine, answers), false
	for _, a := range answers {
		for at := range a.Votes {
			if e, _ := c.entries.get(at); e.Gone && add(at, e) {
				more = true
			}
		}
	}
	if more {
		votes = c.survey(ctx, shared, nil, Message{})
	}

	exported := Table{}
	for at, e := range shared.all() {
		if v, _ := c.Kind(at.kind).tally(e, votes[at]); !v.Gone {
			exported.Put(at.kind, at.name, v.entry())
		}
	}
	return exported
}

func (c *Catalog) exports(at key, e Entry) bool {
	k := c.Kind(at.kind)
	if k == nil || k.Scope == nil || k.Released(e) || e.isReset() {
		return false
	}
	return k.Scope(at.name)&(Shared|NotExported) == Shared && (e.ForAll() || c.o.Syncs())
}

// replacedTombstones returns the tombstones of the names that this node has defined again for itself.
func (c *Catalog) replacedTombstones(k *Kind) Entries {
	c.mu.Lock()
	defer c.mu.Unlock()

	replaced := Entries{}
	for at, ch := range c.choices {
		if at.kind != k.Name || ch.Gone {
			continue
		}
		if e, _ := c.entries.get(at); e.Gone {
			replaced[at.name] = e
		}
	}
	return replaced
}
