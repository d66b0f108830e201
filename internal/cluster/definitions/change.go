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
	mu         sync.Mutex    // a leaf
	pending    []edit        // not in the table yet
	byCommand  map[any][]key // what each running command at the proxy port has changed
	tombstones Table         // from KeepTombstone, and not in the table yet

	unflushed atomic.Uint64 // counts changes of Replicated kinds
	flushed   atomic.Uint64
}

type edit struct {
	Entry
	kind    *Kind
	name    string
	origin  Origin
	parts   parts
	mention mention
}

// adoptedCount is the count of an entry that a replica has made. Every real change has a higher one.
const adoptedCount = 1

// Changed says that a definition has just been changed here, to the Text of e, or is Gone. The caller may hold any lock.
func (c *Catalog) Changed(kind, name string, e Entry, origin Origin) {
	c.changed(kind, name, e, origin, mention{})
}

func (c *Catalog) changed(kind, name string, e Entry, origin Origin, named mention) {
	k := c.changedKind(kind)
	e.Count = c.nowMs()
	c.edits.mu.Lock()
	c.edits.pending = append(c.edits.pending, edit{e, k, name, origin, k.partsOf(kind), named})
	c.edits.mu.Unlock()
	if k.Replicated && origin != Replication {
		c.MarkUnflushed()
	}
	if origin != ProxyPort { // that command spreads the change itself
		c.Wake()
	}
}

// changedKind is Kind, but also knows the kinds of a Split.
func (c *Catalog) changedKind(name string) *Kind {
	for _, k := range c.kinds {
		if k.partsOf(name) != 0 {
			return k
		}
	}
	return nil
}

func (c *Catalog) nowMs() uint64 { return uint64(max(c.o.Clock.Now().UnixMilli(), 0)) }

// collect calls run, and returns what noteFor was given for that command meanwhile.
func (es *edits) collect(command any, run func()) []key {
	es.mu.Lock()
	es.byCommand[command] = nil
	es.mu.Unlock()
	run()
	es.mu.Lock()
	defer es.mu.Unlock()
	changed := es.byCommand[command]
	delete(es.byCommand, command)
	return changed
}

func (es *edits) noteFor(command any, at key) {
	es.mu.Lock()
	defer es.mu.Unlock()
	if changed, collecting := es.byCommand[command]; collecting {
		es.byCommand[command] = append(changed, at)
	}
}

// newsOf returns the entries of names that have just been changed here.
func (c *Catalog) newsOf(changed []key) Table {
	c.settle()
	news := Table{}
	for _, at := range changed {
		if e, known := c.entries.get(at); known {
			news.Put(at.kind, at.name, e)
		}
	}
	return news
}

// Pending reports whether a change is not in the table yet, so that Kind.Apply could undo it. The caller may hold any lock.
func (c *Catalog) Pending() bool {
	c.edits.mu.Lock()
	defer c.edits.mu.Unlock()
	return len(c.edits.pending) > 0
}

// record enters the changes made here in their order. The caller holds mu.
func (c *Catalog) record() {
	c.edits.mu.Lock()
	pending, tombstones := c.edits.pending, c.edits.tombstones
	c.edits.pending, c.edits.tombstones = nil, nil
	c.edits.mu.Unlock()
	c.enter(tombstones, nil)
	if syncs := c.o.Syncs(); syncs != c.synced {
		c.synced = syncs
		c.recheck.Store(true)
		c.publish(c.Table().Lacks(c.unshared.table()))
		c.unshared.drop()
	}
	if len(pending) == 0 {
		return
	}
	news := Table{}
	for _, ch := range pending {
		e, forOthers := c.recordOne(ch)
		if forOthers {
			c.enter(Table{ch.kind.Name: {ch.name: e}}, nil)
			news.Put(ch.kind.Name, ch.name, e)
		}
		if ch.kind.Replicated { // a change may have removed the reason for a failure
			maps.DeleteFunc(c.tried, func(_ key, a attempt) bool { return a.err != nil })
			c.recheck.Store(true)
		}
	}
	c.publish(news)
	for at, a := range c.unapplied { // likewise
		a.retry = backoff{}
		c.unapplied[at] = a
	}
}

// recordOne returns the entry for a change, if it concerns other nodes. Otherwise it records the change for this node.
func (c *Catalog) recordOne(ch edit) (e Entry, forOthers bool) {
	k, scope := ch.kind, ch.kind.Scope(ch.name)
	at := key{k.Name, ch.name}
	old, known := c.entries.get(at)
	proxied := ch.origin == ProxyPort && scope&Shared != 0
	e = ch.Entry
	e.Count = c.nextCount(at, e.Count)
	if e.Gone {
		e.Count = c.entries.countForTombstone(k.Name, max(e.Count, c.horizons[k.Name].Count+1))
	}
	e.Node = c.o.View().Myself().ID.String()
	if proxied || c.synced {
		sent := c.partsToSend(ch)
		e.Node += ch.mentionMarkAfter(old, sent) + old.versions().marks(sent)
	}
	if proxied || old.ForAll() {
		e.Node += forAll
	}
	switch {
	case ch.origin == Replication: // the primary may die before it has told anybody
		e.Count = adoptedCount
		return e, c.synced && !known && !e.Gone
	case proxied, c.synced && scope&Synced != 0:
		return e, true
	case scope&Synced != 0:
		c.unshared.put(at, e)
	}
	if k.Config != nil {
		c.local.put(at, Entry{Count: ch.Count, Gone: ch.Gone})
		c.changeHere(ch)
		return e, false
	}
	undoesWrite := old.ForAll() && !k.Released(old) && e.Text != old.Text
	mayUndoForgotten := !known && !e.Gone && c.size(k) >= maxGone // see tombstones.go
	return Entry{Count: e.Count, Node: e.Node}, undoesWrite || mayUndoForgotten
}

// nextCount returns the Count for a change made at atMs. The caller holds mu.
func (c *Catalog) nextCount(at key, atMs uint64) uint64 {
	old, _ := c.entries.get(at)
	unshared, _ := c.unshared.get(at)
	return max(atMs, old.Count+1, unshared.Count+1, adoptedCount+1)
}

// publish enters entries that all other nodes must be told. The caller holds mu.
func (c *Catalog) publish(news Table) {
	if len(news) > 0 {
		c.enter(news, nil)
		c.contacts.owe(news)
	}
}

// ShareAll makes all of this node's definitions count as changed now.
func (c *Catalog) ShareAll() {
	c.eachPresent(func(k *Kind, name, text string, ready bool) {
		if ready {
			c.Changed(k.Name, name, Entry{Text: text}, OrdinaryPort)
		}
	})
	c.settle()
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
