package effects

import (
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/store"
)

// Indexer keeps search indexes equal to the keys; package indexing implements it. Its methods are called under the locks
// of what has changed, after the change has entered the log.
type Indexer interface {
	// Update indexes changed keys, all at once. It and the next three are called only after SetIndexed(true).
	Update(changes []command.Change)
	// Postpone notes the changes of a command within a transaction or a script, and Commit indexes all that
	// were noted under some locks. share may be nil.
	Postpone(changes []command.Change)
	Commit(held store.StripeSet, share Share)
	// Before is called before a command runs, so that running queries can keep the present values of its keys.
	Before(c *command.Ctx)
	// Covers reports whether Update may read the value of a key. It needs no lock.
	Covers(db *store.DB, key []byte) bool

	// Flush drops the indexes of a database, or of all if db is negative. c is the command that has emptied it, or nil.
	Flush(c *command.Ctx, db int)
	// Forget drops the definitions of a node without keys that has left its cluster. It reports whether it has logged
	// a change. The caller holds no locks.
	Forget() bool
	// Swap follows SWAPDB.
	Swap(a, b int)
	// SetLoading is called before and after keys are loaded without calls of Update.
	SetLoading(loading bool)
}

// Share calls run once for each task, on several cores, and returns when all calls have.
type Share = func(tasks int, run func(member, task int))

// SetIndexed says whether any index needs to hear of changed keys. The caller holds the global lock.
func (h *Hub) SetIndexed(on bool) { h.setInterest(interestIndex, on) }

// Indexed returns what SetIndexed has said.
func (h *Hub) Indexed() bool { return h.interest.Load()&interestIndex != 0 }

// index passes the changes of the running command to the Indexer.
func (r *Recorder) index() {
	if r.inUnit {
		r.hub.Indexer.Postpone(r.ctx.Changes)
	} else {
		r.hub.Indexer.Update(r.ctx.Changes)
	}
}

// indexTransaction commits the changes that index has postponed.
func (r *Recorder) indexTransaction() {
	locks := r.locks.Stripes()
	if r.locks.Global() {
		locks.AddAll()
	}
	r.hub.Indexer.Commit(locks, nil)
}
