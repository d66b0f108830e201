package definitions

import (
	"errors"
	"fmt"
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

// apply changes the node's definitions to what they should be. The caller holds mu.
func (c *Catalog) apply() {
	recheck := c.recheck.Swap(false)
	for _, k := range c.kinds {
		switch {
		case k.Replicated && recheck:
			c.applyReplicated(k)
		case k.Config != nil:
			if recheck {
				c.takeUnfollowed(k)
			}
			c.applyChoices(k)
		}
	}
}

// takeUnfollowed takes the entries that cluster-acl-sync has come to cover.
func (c *Catalog) takeUnfollowed(k *Kind) {
	for _, name := range namesOf(k, c.unfollowed) {
		at := key{k.Name, name}
		if e, known := c.entries.get(at); known {
			c.take(k, name, e, nil)
		} else {
			delete(c.unfollowed, at)
		}
	}
}

// follows reports whether an entry is meant for this node.
func (c *Catalog) follows(k *Kind, name string, e Entry) bool {
	scope := k.Scope(name)
	return (e.ForAll() || e.isReset()) && scope&Shared != 0 || c.o.Syncs() && scope&Synced != 0
}

// failure returns the attempt after last, which has ended with err. It logs the first failure of each entry.
func (c *Catalog) failure(at key, e Entry, last attempt, err error) attempt {
	if errors.Is(err, ErrLater) {
		return attempt{entry: e, err: ErrLater}
	}
	if last.entry != e || last.err == nil || last.err == ErrLater {
		c.o.Log.Warn("Cannot apply a definition of the cluster", "kind", at.kind, "name", at.name, "node", e.madeBy(), "err", err)
	}
	return attempt{entry: e, err: err, retry: last.retry.after(c.o.Clock.Now(), round)}
}

// refusal returns why this node could not apply one of the entries, or "".
func (c *Catalog) refusal(t Table) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	for at, e := range t.all() {
		for _, a := range []attempt{c.tried[at], c.unapplied[at]} {
			if a.err != nil && a.entry == e {
				return fmt.Sprintf("%s: %v", at, a.err)
			}
		}
	}
	return ""
}
