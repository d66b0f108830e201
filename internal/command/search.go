package command

import (
	"bytes"
	"slices"

	"github.com/skeindb/skein/internal/data/store"
)

// Some commands name no keys, but find them by their content, as TS.MGET does. In a cluster they answer for
// all shards. Such a command has the flag OwnLocks and a Spec.Search, which runs on each node that has a
// part of the answer. Its handler checks the arguments, calls SearchAll and builds the reply.

// Found is a key that a search has found, with what the command needs to know about it.
type Found struct{ Key, Data []byte }

// Shards runs searches in a cluster; package fanout implements it.
type Shards interface {
	// Search runs the search of c's command for every slot. It returns each key once, or an error.
	Search(c *Ctx) (found []Found, errText string)
}

// Search is one run of a Spec.Search. It begins under the global lock, so that it sees one moment.
type Search struct {
	Argv  [][]byte
	DB    *store.DB
	Found []Found // for the Spec.Search to fill

	c      *Ctx
	wanted func(slot uint16) bool
}

// Exists reports whether the key that o is on has not expired.
func (s *Search) Exists(o *store.Obj) bool { return !o.Expired(s.c.Now) }

// Wants reports whether the key that o is on can be part of the answer. It is called before Keep.
func (s *Search) Wants(o *store.Obj) bool { return s.Exists(o) && s.wanted(o.Slot()) }

// MaxExpansion is Ctx.MaxExpansion.
func (s *Search) MaxExpansion() int64 { return s.c.MaxExpansion() }

// Keep releases all locks but some, so that other commands can run while the keys are read.
func (s *Search) Keep(set *store.StripeSet) { s.c.unlockExcept(set) }

// SearchHere runs the search of a command on this node. choose is called under the global lock, and
// returns which slots to search.
func (c *Ctx) SearchHere(spec *Spec, argv [][]byte, db int, choose func() func(slot uint16) bool) (found []Found, errText string) {
	st, s := c.DB.Store(), &Search{Argv: argv, c: c}
	if !c.LockAll() {
		return nil, ErrBusy
	}
	defer c.Unlock()
	if st.Incomplete() {
		return nil, "LOADING Redis is loading the dataset in memory"
	}
	s.DB, s.wanted = st.DB(db), choose()
	errText = spec.Search(s)
	return s.Found, errText
}

// SearchAll runs the command's search on all shards, and returns the keys in order. If ok is false, it has
// replied with an error.
func (c *Ctx) SearchAll() (found []Found, ok bool) {
	var errText string
	if c.Env.Shards != nil {
		found, errText = c.Env.Shards.Search(c)
	} else {
		db := 0
		if c.Client != nil {
			db = c.Client.DBIndex()
		}
		found, errText = c.SearchHere(c.Spec, c.Argv, db, func() func(uint16) bool {
			return func(slot uint16) bool { return !c.DB.Store().SlotHidden(slot) }
		})
	}
	if errText != "" {
		c.Error(errText)
		return nil, false
	}
	slices.SortFunc(found, func(a, b Found) int { return bytes.Compare(a.Key, b.Key) })
	return found, true
}
