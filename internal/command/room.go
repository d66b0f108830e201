package command

import (
	"math"

	"github.com/skeindb/skein/internal/data/store"
)

// ErrNoRoom is the reply to a command whose data does not fit into the address space.
const ErrNoRoom = "OOM command not allowed when the data does not fit into the address space of the server."

// ElementBytes bounds what one element of a collection takes beyond its own bytes, including
// its share of a hash table that is being resized.
const ElementBytes = 128

// Claim makes sure that the command can allocate n bytes, or replies with ErrNoRoom and
// returns false. A handler calls it before it changes anything, if it may allocate much more
// than the size of its arguments, and calls Unclaim(n) afterwards.
func (c *Ctx) Claim(n int64) bool {
	heap := c.DB.Store().Heap
	if heap.Claim(n, c.Priority()) || len(c.Keys) > 0 && heap.ClaimWithin(n, c.Priority(), c.nodeBound()) {
		return true
	}
	c.Error(ErrNoRoom)
	return false
}

// nodeBound returns the size of the largest allocation that the command may have to copy. With
// it, one collection that has no room to grow does not stop the writes to other keys.
func (c *Ctx) nodeBound() (bound int64) {
	var o store.Obj
	st := c.DB.Store()
	for _, k := range c.Keys {
		for i := range st.DBs() { // MOVE and COPY write to other databases
			if db := st.DB(i); db.SlotLen(k.Slot) > 0 {
				bound = max(bound, db.NodeBound(k.Slot, k.Hash, c.Argv[k.Arg], &o))
			}
		}
	}
	return bound
}

// FitsScratch reports whether n bytes of working memory fit into the container, and into Go's heap where
// address space is limited. If not, it has replied with an OOM error.
func (c *Ctx) FitsScratch(n int64) bool { return c.fitsGoHeap(n) && c.fitsHeadroom(n) }

func (c *Ctx) fitsHeadroom(n int64) bool {
	if !c.Env.FitsContainer(n) && c.Priority() != store.Replaying {
		c.Error(ErrOverContainer)
		return false
	}
	return true
}

func (c *Ctx) fitsGoHeap(n int64) bool {
	if most := c.Limits().MaxString; most > 0 && n > most && c.Priority() != store.Replaying {
		c.Error(ErrNoRoom)
		return false
	}
	return true
}

// ClaimString is Claim for growing the string at o, which need not exist, to n bytes. It returns
// what to pass to Unclaim. Replies and snapshots copy a string to Go's heap, so it must also fit
// there.
func (c *Ctx) ClaimString(o *store.Obj, n int) (claimed int64, ok bool) {
	if claimed = o.GrowBytes(n); claimed > 0 {
		growth := n
		if o.Exists() {
			growth -= len(o.Bytes())
		}
		if !c.fitsGoHeap(int64(n)) || !c.fitsHeadroom(int64(growth)) {
			return 0, false
		}
	}
	return claimed, c.Claim(claimed)
}

// ErrOverContainer is the reply to a command that would get the process killed before eviction could make room.
const ErrOverContainer = "OOM command not allowed when it needs more memory at once than the container has left."

// FitsContainer reports whether the process can take n more bytes at once.
func (e *Env) FitsContainer(n int64) bool {
	const small = 1 << 20
	return n <= small || e.ContainerRoom.Load() == 0 || n <= e.Headroom()
}

// HeapShard returns the shard in which to build a value for the key in argument i, so that commands on other keys need not wait.
func (c *Ctx) HeapShard(i int) int { return store.StripeOf(c.key(i).Slot) }

// Unclaim ends a claim of n bytes.
func (c *Ctx) Unclaim(n int64) { c.DB.Store().Heap.Unclaim(n) }

// Priority returns the priority of the command's claims.
func (c *Ctx) Priority() store.Priority {
	switch {
	case c.Expire == ExpireIgnore:
		return store.Replaying
	case c.Spec.Flags&DenyOOM != 0:
		return store.Growing
	}
	return store.Changing
}

// ClaimArguments makes the write commands among specs claim room for their arguments, wherever
// they run: alone, in a transaction or script, or from a primary or a log. Commands that only
// delete keys are left alone, since they are the way out of a full heap. A server whose heap has
// no limit does not call it, and pays nothing.
func ClaimArguments(specs []*Spec) {
	for _, spec := range specs {
		ClaimArguments(spec.Subs)
		run := spec.Run
		if run == nil || spec.Flags&Write == 0 || spec.Flags&OnlyDeletes != 0 {
			continue
		}
		spec.Run = func(c *Ctx) {
			n := int64(0)
			if len(c.Keys) > 1 { // any write may copy one record, for which the heap keeps a spare
				n = c.expansionBytes()
			}
			for _, arg := range c.Argv {
				n += int64(len(arg) + len(arg)/4 + ElementBytes) // with the slack of values that grow
			}
			if c.Claim(n) {
				run(c)
				c.Unclaim(n)
			}
		}
	}
}

// ErrOverMaxMemory is the reply to a command that asks for a value that maxmemory has no room for.
const ErrOverMaxMemory = "OOM command not allowed when the requested size would exceed 'maxmemory'."

// ClaimSized is Claim for a size that a client has chosen, such as the capacity of a filter. The check
// of maxmemory before a command assumes that the command stores little more than its arguments, so
// ClaimSized also refuses what would not fit under the memory limit even after eviction.
func (c *Ctx) ClaimSized(n int64) bool {
	const small = 64 << 10
	if n <= small {
		return c.Claim(n)
	}
	// Zeroed memory costs nothing until it is used, so a few commands could exhaust even a region
	// that is far larger than the machine's memory.
	heap := c.DB.Store().Heap
	if heap.Limit() == 0 && n > heap.Stats().Reserved/2-heap.Used() {
		c.Error(ErrNoRoom)
		return false
	}
	if room := c.MemoryLimit(); room > 0 && c.Priority() != store.Replaying {
		if !c.Limits().EvictsAllKeys {
			room -= heap.Used()
		}
		if n > room {
			c.Error(ErrOverMaxMemory)
			return false
		}
	}
	return c.Claim(n)
}

// MemoryLimit returns the lower of maxmemory and the room in the container, 0 if there is neither.
func (c *Ctx) MemoryLimit() int64 {
	most, room := c.Limits().MaxMemory, c.Env.ContainerRoom.Load()
	if most == 0 || room > 0 && room < most {
		return room
	}
	return most
}

// TransientShare returns how many bytes of Env.Transient fit beside data that has reached a memory limit.
func TransientShare(limit int64) int64 { return limit / 100 }

// MaxExpansion returns the most bytes that a command may build out of much less data, be that a reply or a
// value. It is the memory limit, but at least 1 MB, or else half of the address space. What a primary or a log
// has accepted is not limited.
func (c *Ctx) MaxExpansion() int64 {
	if c.Priority() == store.Replaying {
		return math.MaxInt64
	}
	if most := c.MemoryLimit(); most > 0 {
		return max(most, 1<<20)
	}
	return int64(len(c.DB.Store().Heap.Region()) / 2)
}
