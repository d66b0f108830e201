package admin

import (
	"encoding/hex"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/store"
)

// digest replies with the digest of the whole data set.
func (a *admin) digest(c *command.Ctx) {
	st := a.Engine.Store
	if !c.Global {
		st.LockGlobal()
		defer st.UnlockGlobal()
	}
	var all store.Digest
	for i := range st.DBs() {
		db := st.DB(i)
		if db.Empty() {
			continue
		}
		all.MixUint32(uint32(i))
		db.EachKey(func(o *store.Obj) bool {
			var d store.Digest
			d.Mix(o.Key())
			d.Value(o)
			all.Add(d[:])
			return true
		})
	}
	c.Simple(hex.EncodeToString(all[:]))
}

// digestValue replies with the digests of single values; they are zero for keys that do not
// exist.
func (a *admin) digestValue(c *command.Ctx) {
	st := a.Engine.Store
	o := c.Obj(0)
	c.Array(len(c.Argv) - 2)
	for i := 2; i < len(c.Argv); i++ {
		var d store.Digest
		k := command.MakeKey(i, c.Arg(i))
		if !c.Global {
			st.Lock(k.Slot)
		}
		if c.DB.Find(k.Slot, k.Hash, c.Arg(i), o) && !o.Expired(c.Now) {
			d.Value(o)
		}
		if !c.Global {
			st.Unlock(k.Slot)
		}
		c.Simple(hex.EncodeToString(d[:]))
	}
}
