package admin

import (
	"encoding/hex"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/store"
)

// digest replies with the digest of the whole data set.
func (a *admin) digest(c *command.Ctx) {
	st := a.Engine.Store
	if !c.LockAll() {
		c.Error(c.Env.BusyError())
		return
	}
	defer c.Unlock()
	var all store.Digest
	for i := range st.DBs() {
		db := st.DB(i)
		if db.Empty() {
			continue
		}
		all.MixUint32(uint32(i))
		db.EachValue(func(o *store.Obj) {
			var d store.Digest
			d.Mix(o.Key())
			d.Value(o)
			all.Add(d[:])
		})
	}
	c.Simple(hex.EncodeToString(all[:]))
}

// digestValue replies with the digests of single values; they are zero for keys that do not
// exist.
func (a *admin) digestValue(c *command.Ctx) {
	o, start := c.Obj(0), c.Defer()
	for i := 2; i < len(c.Argv); i++ {
		var d store.Digest
		k := command.KeyIn(c.DB, i, c.Arg(i))
		if !c.LockSlot(k.Slot) {
			c.Rewind(start)
			c.Error(c.Env.BusyError())
			return
		}
		if c.DB.Find(k.Slot, k.Hash, c.Arg(i), o) && !o.Expired(c.Now) {
			d.Value(o)
		}
		c.Unlock()
		c.Simple(hex.EncodeToString(d[:]))
	}
	c.EndArray(start, len(c.Argv)-2)
}
