package configmerge

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"
)

// ErrLater is returned by Part.Take if the change cannot be made now. It is tried again
// within a second.
var ErrLater = errors.New("shared: the change has to wait")

// ConflictError is returned by Part.Take if the thing cannot exist beside the thing Name of the
// same part, as two libraries with a function of the same name.
type ConflictError struct {
	Name string
	Err  error
}

func (e *ConflictError) Error() string { return e.Err.Error() }

// attempt is an attempt to take an entry.
type attempt struct {
	entry Entry
	text  string        // that the thing had afterwards, which may be another spelling
	pause time.Duration // after a failure; 0: it has succeeded
	next  time.Time     // when to try again
}

func (a attempt) failed() bool { return a.pause > 0 }

// longestPause limits the pause between attempts, which begins with askEvery and doubles.
const longestPause = 16 * time.Second

// take changes things here to what the table says. The caller holds mu.
func (k *Keeper) take() {
	maps.DeleteFunc(k.tried, func(full string, a attempt) bool { return k.table.Entries[full] != a.entry })
	for _, p := range k.opt.Parts {
		things, ok := p.Now()
		for again := ok; again; {
			again = false
			for _, name := range k.outdated(p, things) {
				again = k.takeOne(p, name, things) || again
			}
		}
	}
}

// outdated returns the things that should be taken now: deletions first, then the newest first.
func (k *Keeper) outdated(p *Part, things map[string]string) (names []string) {
	now := k.opt.Clock.Now()
	for full, e := range k.table.Entries {
		name, mine := strings.CutPrefix(full, p.full(""))
		text, has := things[name]
		if !mine || has != e.Gone && text == e.Text || p.Chosen && !has {
			continue
		}
		if a := k.tried[full]; a.entry == e && (a.failed() && now.Before(a.next) || !a.failed() && has && !e.Gone && text == a.text) {
			continue
		}
		names = append(names, name)
	}
	slices.SortFunc(names, func(a, b string) int {
		x, y := k.table.Entries[p.full(a)], k.table.Entries[p.full(b)]
		return cmp.Or(cmp.Compare(y.goneRank(), x.goneRank()), y.compare(x), cmp.Compare(a, b))
	})
	return names
}

// takeOne takes one entry, and updates things. It reports whether it has removed an obstacle
// instead, so that another round is needed.
func (k *Keeper) takeOne(p *Part, name string, things map[string]string) (again bool) {
	full := p.full(name)
	e := k.table.Entries[full]
	if p.Chosen && p.was[name] != current(p, name) {
		return false // it has just been changed here
	}
	text, err := p.Take(name, e)
	if conflict := (*ConflictError)(nil); errors.As(err, &conflict) {
		if again, err = k.resolve(p, name, conflict, things); again {
			return true
		}
	}
	switch last := k.tried[full]; {
	case errors.Is(err, ErrLater):
	case err != nil:
		if last.entry != e || !last.failed() {
			last.pause = 0
			k.opt.Log.Warn("Cannot apply another node's change to a shared user, function library or setting", "what", full, "node", e.Node, "err", err)
		}
		pause := min(max(2*last.pause, askEvery), longestPause)
		k.tried[full] = attempt{entry: e, pause: pause, next: k.opt.Clock.Now().Add(pause)}
	case e.Gone:
		delete(things, name)
		delete(k.tried, full)
	default:
		things[name], k.tried[full] = text, attempt{entry: e, text: text}
		if p.Chosen {
			p.was[name] = text
		}
	}
	return false
}

func current(p *Part, name string) string {
	things, _ := p.Now()
	return things[name]
}

// resolve removes the obstacle to taking a thing, and reports whether it could. A thing that
// was never shared is not deleted for another node's sake.
func (k *Keeper) resolve(p *Part, name string, conflict *ConflictError, things map[string]string) (resolved bool, err error) {
	other, shared := k.table.Entries[p.full(conflict.Name)]
	text, has := things[conflict.Name]
	if !has { // it has just been made here
		return false, ErrLater
	}
	if !shared {
		return false, conflict
	}
	if other.Gone || other.Text != text { // its own change is still to be taken
		if _, err := p.Take(conflict.Name, Entry{Gone: true}); err != nil {
			return false, err
		}
		delete(things, conflict.Name)
		return true, nil
	}
	// Both were made without knowledge of the other, and the older one is deleted. A deletion wins
	// over the entry of the same version, and every node that sees the conflict writes the same one.
	winner, loser := name, conflict.Name
	if k.table.Entries[p.full(name)].compare(other) < 0 {
		winner, loser = loser, winner
	}
	k.put(p.full(loser), Entry{Version: k.table.Entries[p.full(loser)].Version, Gone: true})
	k.opt.Log.Warn("Changes made on two nodes conflict. The older change is deleted on all nodes", "deleted", p.full(loser), "kept", p.full(winner), "err", conflict)
	return true, nil
}
