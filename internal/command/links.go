package command

import (
	"github.com/skeindb/skein/internal/data/store"
)

// A value may name other keys that commands on it also use, as a time series names the targets of its
// compaction rules (store.IndexedLayout). Outside a cluster these are often under other slot locks.
// Before a command with the flag Linked runs, or a transaction or a script, the engine adds the locks
// that AddLinks reports for its keys. The handler still calls ReachLinks, because a transaction or a script
// can come to keys whose links were not known when it began.

// Linker is a DataType whose values name other keys.
type Linker interface {
	// Renamed updates the keys that named the value of o by its old key. Their locks are held.
	Renamed(c *Ctx, o *store.Obj, old []byte)
}

const (
	errLinksBusy   = "TRYAGAIN A key that this key is linked to cannot be locked now"
	errLinksMoving = "TRYAGAIN A key that this key is linked to is on another node during rehashing of slot"
)

// MayLink reports whether AddLinks can find a lock other than a key's own.
func (e *Env) MayLink(st *store.Store) bool {
	return st.FarLinks() || e.Limits().LinksByPolicy()
}

// LinksByPolicy reports whether a new value may get links that no command has asked for.
func (l *Limits) LinksByPolicy() bool { return len(l.Modules.SeriesCompactions) > 0 }

// AddLinks adds to set the locks of the keys that a key's value names, or will name if a command creates
// it. The caller holds the key's lock.
func (c *Ctx) AddLinks(db *store.DB, k Key, name []byte, set *store.StripeSet) {
	o := c.Obj(0)
	found := db.Find(k.Slot, k.Hash, name, o)
	if found {
		o.AddLinks(set)
	}
	if !found || o.Expired(c.Now) {
		c.addCompactions(db, name, set)
	}
}

func (c *Ctx) addCompactions(db *store.DB, name []byte, set *store.StripeSet) {
	var room [128]byte
	for _, rule := range c.Env.Limits().Modules.SeriesCompactions { // the command is not admitted yet
		set.Add(db.SlotOf(append(append(room[:0], name...), rule.Suffix...)))
	}
}

// ReachLinks makes sure that the command can use the keys that o's value names. If not, it has replied
// with an error.
func (c *Ctx) ReachLinks(o *store.Obj) bool {
	if c.DB.Store().FarLinks() {
		var set store.StripeSet
		if o.AddLinks(&set); !c.Reach(set) {
			return false
		}
	}
	if c.Client == nil || c.Expire == ExpireIgnore || !c.Limits().ClusterMode || c.Client.Owns(o.Slot()) {
		return true
	}
	// Like a command with several keys, this one waits until all are on one node. A replica owns no slot, but serves reads.
	if (c.Spec.Flags&Write != 0 || c.moving(o.Slot())) && c.lacksLink(c.DB, o) {
		c.ClusterError(errLinksMoving)
		return false
	}
	return true
}

func (c *Ctx) moving(slot uint16) bool { return c.Env.Shards != nil && c.Env.Shards.Moving(c, slot) }

// lacksLink reports whether o's value names a key of its own slot that is not on this node.
func (c *Ctx) lacksLink(db *store.DB, o *store.Obj) bool {
	layout, other := o.Impl().(store.IndexedLayout), c.Obj(3)
	for i := 0; ; i++ {
		name, ok := layout.Link(o.Bytes(), i)
		if !ok {
			return false
		}
		if k := KeyIn(db, 0, name); k.Slot == o.Slot() && !db.Find(k.Slot, k.Hash, name, other) {
			return true
		}
	}
}

// Reach makes sure that the command holds some slot locks. If not, it has replied with an error.
func (c *Ctx) Reach(set store.StripeSet) bool {
	if c.Client == nil || c.Client.LockMore(set) {
		return true
	}
	c.ClusterError(errLinksBusy)
	return false
}
