package configmerge

import (
	"maps"
	"time"
)

// Part is one kind of shared things, such as users.
type Part struct {
	Name string // "user": begins what the table calls them
	// Now returns the things that exist, by name, in a new map. If ok is false, this node cannot
	// take over anything at the moment.
	Now func() (things map[string]string, ok bool)
	// Begin, if set, gets the things that the node has started with.
	Begin func(things map[string]string)
	// Take replaces a thing with what another node has made of it, and returns its text. It
	// should return ErrLater if Keeper.Pending is true when it is about to do so.
	Take func(name string, e Entry) (now string, err error)
	// Chosen is set if a thing that appears or disappears has only been selected or
	// deselected for sharing, not made or deleted. Changes of such things are found by comparing
	// results of Now, and Keeper.Changed only says when they were made.
	Chosen bool
	// Awaited is set if Keeper.Flush waits for changes of these things.
	Awaited bool

	was map[string]string // if Chosen: the result of Now as last seen or taken
}

// full returns what the table calls a thing.
func (p *Part) full(name string) string { return p.Name + " " + name }

// edit is a change made here, which has no version yet.
type edit struct {
	Entry
	part    *Part
	at      time.Time
	adopted bool
}

// adoptedCount is the count of an adopted entry. Every real change has a higher one.
const adoptedCount = 1

// Changed says that a thing has just been changed here, to the Text of e, or is Gone. The caller
// holds the lock that orders the changes of that thing. Changed returns at once.
func (k *Keeper) Changed(p *Part, name string, e Entry) {
	k.queue(p.full(name), edit{Entry: e, part: p, at: k.opt.Clock.Now()})
	if p.Awaited {
		k.awaited.Add(1)
	}
}

// Adopt says that a thing has come to this node by replication. It is shared from here if the
// table has no entry for it, because the primary may die before it has told anybody.
func (k *Keeper) Adopt(p *Part, name, text string) {
	if k.opt.On() {
		k.queue(p.full(name), edit{Entry: Entry{Text: text}, part: p, adopted: true})
	}
}

func (k *Keeper) queue(full string, c edit) {
	k.pendingMu.Lock()
	defer k.pendingMu.Unlock()
	if k.pending == nil {
		k.pending = map[string]edit{}
	}
	if old, ok := k.pending[full]; !ok || old.adopted || !c.adopted {
		k.pending[full] = c
	}
	k.kick()
}

func (k *Keeper) kick() {
	select {
	case k.wake <- struct{}{}:
	default:
	}
}

// Pending reports whether a change made here is not in the table yet. Taking an entry of the
// table could undo that change.
func (k *Keeper) Pending() bool {
	k.pendingMu.Lock()
	defer k.pendingMu.Unlock()
	return len(k.pending) > 0
}

func (k *Keeper) takePending() (changes map[string]edit) {
	k.pendingMu.Lock()
	defer k.pendingMu.Unlock()
	changes, k.pending = k.pending, nil
	return changes
}

// record enters the changes made here into the table. The caller holds mu.
func (k *Keeper) record(node string) {
	pending := k.takePending()
	changes := maps.Clone(pending)
	maps.DeleteFunc(changes, func(_ string, c edit) bool { return c.part.Chosen })
	for _, p := range k.opt.Parts {
		if !p.Chosen {
			continue
		}
		now, _ := p.Now()
		for name, text := range now {
			if old, had := p.was[name]; !had || old == text {
				continue
			}
			c, ok := pending[p.full(name)]
			if !ok { // it was reported by another name, or is about to be
				c.at = k.opt.Clock.Now()
			}
			if changes == nil {
				changes = map[string]edit{}
			}
			changes[p.full(name)] = edit{Entry: Entry{Text: text}, at: c.at}
		}
		p.was = now
	}
	if len(changes) == 0 {
		return
	}
	for full, c := range changes {
		if _, known := k.table.Entries[full]; !c.adopted {
			c.Version = k.table.next(full, node, c.at)
		} else if c.Version = (Version{adoptedCount, node}); known {
			continue
		}
		k.put(full, c.Entry)
	}
	// The change may have removed the reason for a failure.
	maps.DeleteFunc(k.tried, func(_ string, a attempt) bool { return a.failed() })
	k.table.forget()
}

// put enters something into the table that the other nodes must be told. The caller holds mu.
func (k *Keeper) put(full string, e Entry) {
	k.table.put(full, e)
	if k.news == nil {
		k.news = &Table{}
	}
	k.news.put(full, e)
}
