package definitions

import (
	"maps"
	"sync"
	"sync/atomic"
)

// Origin says how a change has come to this node.
type Origin uint8

const (
	OrdinaryPort Origin = iota
	ProxyPort
	Replication
)

// edits are the changes made here.
type edits struct {
	mu      sync.Mutex // a leaf
	pending []edit     // not in the table yet

	news      atomic.Pointer[Table] // the last ones that have entered the table
	unflushed atomic.Uint64         // counts changes of Replicated kinds
	flushed   atomic.Uint64
}

type edit struct {
	Entry
	kind   *Kind
	name   string
	origin Origin
}

// adoptedCount is the count of an entry that a replica has made. Every real change has a higher one.
const adoptedCount = 1

// Changed says that a definition has just been changed here, to the Text of e, or is Gone. The caller may hold any lock.
func (c *Catalog) Changed(kind, name string, e Entry, origin Origin) {
	k := c.Kind(kind)
	e.Count = uint64(max(c.o.Clock.Now().UnixMilli(), 0))
	c.edits.mu.Lock()
	c.edits.pending = append(c.edits.pending, edit{e, k, name, origin})
	c.edits.mu.Unlock()
	if k.Replicated && origin != Replication {
		c.MarkUnflushed()
	}
	if origin != ProxyPort { // that command spreads the change itself
		c.Wake()
	}
}

// Pending reports whether a change is not in the table yet, so that Kind.Apply could undo it. The caller may hold any lock.
func (c *Catalog) Pending() bool {
	c.edits.mu.Lock()
	defer c.edits.mu.Unlock()
	return len(c.edits.pending) > 0
}

// record enters the changes made here that concern other nodes. The caller holds mu.
func (c *Catalog) record() {
	c.edits.mu.Lock()
	pending := c.edits.pending
	c.edits.pending = nil
	c.edits.mu.Unlock()
	news, syncs := Table{}, c.o.Syncs()
	if syncs {
		news, c.unshared = c.Table().Lacks(c.unshared), nil
	}
	for _, ch := range pending {
		k, e, scope := ch.kind, ch.Entry, ch.kind.Scope(ch.name)
		old, known := news[k.Name][ch.name]
		if !known {
			old, known = c.Table()[k.Name][ch.name]
		}
		e.Count, e.Node = max(e.Count, old.Count+1, c.unshared[k.Name][ch.name].Count+1, adoptedCount+1), c.o.View().Myself().ID.String()
		if old.ForAll() || ch.origin == ProxyPort && scope&Shared != 0 {
			e.Node += forAll
		}
		switch {
		case ch.origin == Replication:
			if e.Count = adoptedCount; syncs && !known { // the primary may die before it has told anybody
				news.Put(k.Name, ch.name, e)
			}
		case ch.origin == ProxyPort && scope&Shared != 0, syncs && scope&Synced != 0:
			news.Put(k.Name, ch.name, e)
		case scope&Synced != 0:
			if k.Replicated && old.ForAll() && !k.Released(old) && e.Text != old.Text { // the catalog would undo a write
				news.Put(k.Name, ch.name, Entry{Count: e.Count, Node: e.Node})
			}
			c.unshared = c.unshared.Merge(Table{k.Name: {ch.name: e}})
		}
	}
	if c.publish(news); len(pending) > 0 { // a change may have removed the reason for a failure
		maps.DeleteFunc(c.tried, func(_ key, a attempt) bool { return a.err != nil })
	}
}

// publish enters entries that all other nodes must be told. The caller holds mu.
func (c *Catalog) publish(news Table) {
	if len(news) > 0 {
		c.enter(news)
		c.edits.news.Store(&news)
	}
}

// ShareAll makes all of this node's definitions count as changed now.
func (c *Catalog) ShareAll() {
	c.eachPresent(func(k *Kind, name, text string, ready bool) {
		if ready {
			c.Changed(k.Name, name, Entry{Text: text}, OrdinaryPort)
		}
	})
	c.Merge(nil)
}

func (c *Catalog) eachPresent(visit func(k *Kind, name, text string, ready bool)) {
	for _, k := range c.kinds {
		if k.Present != nil {
			texts, ready := k.Present()
			for name, text := range texts {
				visit(k, name, text, ready)
			}
		}
	}
}
