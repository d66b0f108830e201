package definitions

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"
)

// attempt is the last attempt to apply an entry.
type attempt struct {
	entry Entry
	text  string // that the definition had afterwards, which may be another spelling
	err   error
	retry backoff
}

// backoff is the pause before the next attempt, which doubles with each failure.
type backoff struct {
	pause time.Duration
	until time.Time
}

const longestPause = 16 * time.Second

func (b backoff) after(now time.Time, first time.Duration) backoff {
	pause := min(max(2*b.pause, first), longestPause)
	return backoff{pause, now.Add(pause)}
}

// apply changes the node's definitions to what the table says. An entry is applied once, so that a later change at the
// ordinary port stays. But a Replicated kind is always compared, since a failover or a reload may bring older data.
// The caller holds mu.
func (c *Catalog) apply() {
	maps.DeleteFunc(c.tried, func(at key, a attempt) bool { return c.Table()[at.kind][at.name] != a.entry })
	for _, k := range c.kinds {
		if names := c.due(k); len(names) > 0 {
			texts, ready := k.Present()
			if !ready { // a primary that has put an entry off during a failover now gets it by replication
				maps.DeleteFunc(c.tried, func(at key, a attempt) bool { return at.kind == k.Name && a.err == ErrLater })
			}
			for progress := ready; progress; { // one entry may need another
				progress = false
				for _, name := range names {
					progress = c.applyOne(k, name, texts) || progress
				}
			}
		}
	}
}

// due returns the definitions that may have to change now: deletions first, then the newest first.
func (c *Catalog) due(k *Kind) (names []string) {
	entries, now := c.Table()[k.Name], c.o.Clock.Now()
	for name, e := range entries {
		a, tried := c.tried[key{k.Name, name}]
		if k.Apply == nil || k.Released(e) || tried && a.err == nil && !k.Replicated || now.Before(a.retry.until) {
			continue
		}
		if scope := k.Scope(name); e.ForAll() && scope&Shared != 0 || c.o.Syncs() && scope&Synced != 0 {
			names = append(names, name)
		}
	}
	slices.SortFunc(names, func(a, b string) int {
		return cmp.Or(cmp.Compare(entries[b].goneRank(), entries[a].goneRank()), entries[b].compare(entries[a]), cmp.Compare(a, b))
	})
	return names
}

// applyOne applies one entry, updates texts, and reports whether it has changed anything.
func (c *Catalog) applyOne(k *Kind, name string, texts map[string]string) (changed bool) {
	at, e := key{k.Name, name}, c.Table()[k.Name][name]
	last := c.tried[at]
	text, has := texts[name]
	if last.entry == e && last.err == nil && text == last.text {
		return false
	}
	var err error
	want := c.choose(k, name, e)
	if changed = has == want.Gone || text != want.Text; changed {
		text, err = k.Apply(name, want)
	}
	if conflict, ok := errors.AsType[*ConflictError](err); ok {
		if err = c.resolve(k, name, conflict, texts); err == nil {
			return true
		}
	}
	switch {
	case errors.Is(err, ErrLater):
		c.tried[at] = attempt{entry: e, err: ErrLater}
	case err != nil:
		if last.entry != e || last.err == nil || last.err == ErrLater {
			c.o.Log.Warn("Cannot apply a definition of the cluster", "kind", k.Name, "name", name, "node", e.Node, "err", err)
		}
		c.tried[at] = attempt{entry: e, err: err, retry: last.retry.after(c.o.Clock.Now(), round)}
	default:
		if texts[name], c.tried[at] = text, (attempt{entry: e, text: text}); want.Gone {
			delete(texts, name)
		}
	}
	return changed && err == nil
}

// resolve removes the obstacle to applying an entry. A definition that was never shared is not deleted for another node's sake.
func (c *Catalog) resolve(k *Kind, name string, conflict *ConflictError, texts map[string]string) error {
	entries := c.Table()[k.Name]
	other, shared := entries[conflict.Name]
	switch text, has := texts[conflict.Name]; {
	case !has: // it has just been made here
		return ErrLater
	case !shared || k.Released(other):
		return conflict
	case other.Text != text: // its own change is still to be applied
		_, err := k.Apply(conflict.Name, Entry{Gone: true})
		if err == nil {
			delete(texts, conflict.Name)
		}
		return err
	}
	// Both were made without knowledge of the other, and the older one is deleted. A deletion wins
	// over the entry of the same version, and every node that sees the conflict writes the same one.
	winner, loser := name, conflict.Name
	if entries[name].compare(other) < 0 {
		winner, loser = loser, winner
	}
	// The clocks may be wrong about which is older, so nothing is deleted without a copy.
	suffix := fmt.Sprintf("%s.%.12s", deletedSuffix, Sum(entries[loser].Text))
	if err := c.o.Files.Write(suffix, entries[loser].Text); err != nil {
		return fmt.Errorf("%w, and %s cannot be set aside: %w", conflict, loser, err)
	}
	c.publish(Table{k.Name: {loser: {Count: entries[loser].Count, Node: entries[loser].Node, Gone: true}}})
	c.o.Log.Warn("Changes made on two nodes conflict. The older change is deleted on all nodes, and set aside beside nodes.conf",
		"kind", k.Name, "deleted", loser, "kept", winner, "err", conflict, "suffix", suffix)
	return nil
}

// refusal returns why this node could not apply one of the entries, or "".
func (c *Catalog) refusal(t Table) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	for at, a := range c.tried {
		if a.err != nil && t[at.kind][at.name] == a.entry {
			return fmt.Sprintf("%s %s: %v", at.kind, at.name, a.err)
		}
	}
	return ""
}
