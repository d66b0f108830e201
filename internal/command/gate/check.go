package gate

import (
	"cmp"
	"slices"

	"github.com/skeindb/skein/internal/command"
)

// Access says what a command may do.
type Access uint16

const (
	UsesData     Access = 1 << iota // it needs the data set, and so the node's definitions
	Writes                          // it may change keys
	Publishes                       // it logs a message and changes no key, as PUBLISH
	UpdatesCache                    // it is a read that may log, as PFCOUNT
	AnyKey                          // it may use keys that it does not name
	PausesSlots                     // it begins a KeyMigration
	BeginsWatch                     // it is a connection's first WATCH
	Exempt                          // it runs while all commands are paused
	Blocked                         // it is a blocked command whose turn has come, and which only Table.OnResume can wake

	logs = Writes | Publishes | UpdatesCache
)

// AccessOf returns what follows from the flags of a call alone.
func AccessOf(f command.Flags) (a Access) {
	replicates := f&(command.Write|command.MayReplicate) != 0
	switch {
	case replicates && f&command.PubSubFlag != 0:
		a = Publishes
	case replicates && f&command.Global != 0:
		a = Writes | AnyKey
	case replicates:
		a = Writes
	case f&command.WritesCache != 0:
		a = UpdatesCache
	}

	if f&command.Freezes != 0 {
		a |= PausesSlots
	}
	if f&command.AllowPaused != 0 {
		a |= Exempt
	}
	return a
}

// Stops reports whether a pause of the whole server makes a command wait.
func (g Set) Stops(a Access) bool {
	return (g&allPaused != 0 && a&Exempt == 0) ||
		(g&writesPaused != 0 && a&logs != 0) ||
		(g&watchesPaused != 0 && a&BeginsWatch != 0) ||
		(g&dataPaused != 0 && a&UsesData != 0)
}

// Request describes a command, or a whole transaction. It is needed only if Set.AnyPause is true.
type Request struct {
	Access Access
	DBs    []int // in which it runs
	Keys   []command.Key
	Own    Reason // for which the command itself has paused its slots, or 0
}

// Wait says how a command waits.
type Wait struct {
	Changed <-chan struct{} // closed when it is worth asking again; nil: ask again at once
	Reason  Reason          // the first, if there are several; may be 0
	Link    LinkAction
	Drops   bool // drop the command if its client leaves
	Blocked bool // count it in blocked_clients
}

// add makes w follow the rule of one more reason.
func (w *Wait) add(r Reason) {
	w.Reason = cmp.Or(w.Reason, r)
	w.Link = max(w.Link, rules[r].link)
	w.Drops = w.Drops || rules[r].drops
	w.Blocked = w.Blocked || rules[r].blocked
}

// Check reports whether a command must wait, and how. The caller holds the locks of its keys.
//
// g is the reading with which the command is admitted. A pause of the server that began later does not
// stop it. One that has ended since does, because the role that was read with g may be outdated too.
//
// Check changes the table: it remembers an AnyKey or Blocked command that waits for slots.
func (t *Table) Check(g Set, q *Request) (w Wait, waits bool) {
	byServer := g.Stops(q.Access)
	inDatabase := g&databasePaused != 0 && q.Access&logs != 0
	if !byServer && !inDatabase && !g.SlotsPaused() {
		return Wait{}, false
	}

	t.mu.Lock()
	defer t.mu.Unlock()
	w = t.waitForPauses(func(p Pause) bool {
		if p.gates()&databasePaused != 0 {
			return inDatabase && slices.Contains(q.DBs, int(p.ID))
		}
		return byServer && p.gates().Stops(q.Access)
	})
	if !byServer && w.Changed == nil && g.SlotsPaused() {
		w = t.slots.check(q)
	}
	return t.withServerRules(w), byServer || w.Changed != nil
}

// WaitForRole returns the wait of a command for which Set.PostponesReadOnly is true.
func (t *Table) WaitForRole() Wait {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.withServerRules(t.waitForPauses(func(p Pause) bool { return p.gates().RoleUndecided() }))
}

// WaitForStart returns the wait of a command for which Set.PostponesLoading is true.
func (t *Table) WaitForStart() Wait {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.waitForPauses(func(p Pause) bool { return p.gates().PostponesLoading() })
}

// waitForPauses returns the wait for the pauses that match. The caller holds mu.
func (t *Table) waitForPauses(matches func(Pause) bool) (w Wait) {
	for _, p := range t.pauses {
		if matches(p) {
			w.add(p.Reason)
			w.Changed = t.changed.next()
		}
	}
	return w
}

// withServerRules applies the rules of the pauses of the change log to a command that waits for any reason. For
// example, a read that waits for a failover must leave its link if the node is also shutting down. The caller holds mu.
func (t *Table) withServerRules(w Wait) Wait {
	for _, p := range t.pauses {
		if w.Changed != nil && p.gates().LogPaused() {
			w.add(p.Reason)
		}
	}
	return w
}
