package indexing

import (
	"bytes"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/data/store"
)

// DeleteDocuments deletes the documents of x among some thousand keys, for FT.DROPINDEX DD. It begins at a cursor and
// returns the next, which is 0 at the end. It locks one slot at a time.
func (cat *Catalog) DeleteDocuments(c *command.Ctx, x *Index, cursor uint64) (next uint64, deleted int, err error) {
	const keys = 4096
	s, selected := engine.SessionOf(c), c.DB
	c.DB = x.db // of the effects; another node's connection has selected none
	defer func() { c.DB = selected }()
	c.NoPropagate()
	lock := func(slot uint16) bool {
		if err = x.lock(c, slot); err == nil {
			if err = cat.BeginWrite(c); err != nil {
				c.Unlock()
			}
		}
		return err == nil
	}
	unlock := func(uint16) {
		if !s.InTransaction() && len(c.Changes) > 0 {
			s.Commit()
		}
		c.Unlock()
	}
	next, _ = x.db.ScanLocking(cursor, keys, lock, unlock, func(o *store.Obj) {
		if !x.extractor.Fits(o) || !x.def.Covers(o.Key()) {
			return
		}
		if !x.Complete() {
			x.put([]changedKey{{x.db, o.Slot(), o.Key()}}, c.Now, true)
		}
		if key := bytes.Clone(o.Key()); x.Has(key) {
			c.Delete(o)
			c.ChangedKey(x.db, key, "del")
			c.Propagate(c.DelName(), key)
			deleted++
		}
	})
	return next, deleted, err
}
