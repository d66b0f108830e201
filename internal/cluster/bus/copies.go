package bus

import (
	"context"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/nodelogin"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/data/store"
)

// Copies that a move key by key leaves at its target, while writes are safe.
//
// MIGRATE may end without an answer, and this node may take over from one that was in the middle
// of it. Then some keys are at the target as well as here. Here they live on; but once one is
// deleted, ASK would lead clients to its copy. So writes to the slot wait until the target has
// deleted the copies. As long as they wait no key of which there is a copy can go.

// copies are the slots that are cleared in the background. A value says that this node has begun to
// lead its shard anew meanwhile, so that they have to be cleared once more.
type copies struct {
	mu      sync.Mutex
	slots   map[uint16]bool
	count   atomic.Uint64 // of the times that some began to be cleared
	tickets atomic.Uint32
}

const copiesEvery = 20 * time.Millisecond

// ClearCopies returns when the node to which a slot migrates has no copy of a key that is here, or
// when the slot does not migrate any more. Nobody may write to the slot meanwhile. The caller
// holds no slot locks.
func (b *Bus) ClearCopies(slot uint16) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	t := b.clock.NewTicker(copiesEvery)
	defer t.Stop()
	for first := true; ; first = false {
		v := b.view.Load()
		to := v.MigratingTo(int(slot))
		if to == nil || !v.Safe.Leads || v.Safe.Given(int(slot)) { // what is there counts by now
			return
		}
		err := b.clearCopies(ctx, to, slot)
		if err == nil {
			return
		}
		if first {
			b.opt.Log.Warn("Writes to a migrating slot wait until its target has deleted copies of keys", "slot", slot, "node", to.ID, "err", err)
		}
		select {
		case <-b.quit:
			return
		case <-t.C:
		}
	}
}

func (b *Bus) clearCopies(ctx context.Context, at *model.NodeView, slot uint16) error {
	st := b.opt.Engine.Store
	return b.withClient(ctx, at, nodelogin.Needed, func(c *client.Conn) error {
		if _, err := c.Call("CLUSTER", "REFUSECOPIES", strconv.Itoa(int(slot)), strconv.FormatInt(b.Ticket(), 10)); err != nil {
			return err
		}
		for i := range st.DBs() {
			if i > 0 {
				if _, err := c.Call("SELECT", strconv.Itoa(i)); err != nil {
					return err
				}
			}
			count, err := c.Call("CLUSTER", "COUNTKEYSINSLOT", strconv.Itoa(int(slot)))
			if err != nil {
				return err
			}
			keys, err := c.Call("CLUSTER", "GETKEYSINSLOT", strconv.Itoa(int(slot)), count.Text())
			if err != nil {
				return err
			}
			for _, k := range keys.Elems {
				if !has(st, i, k.Str) {
					continue
				}
				if _, err := c.Call("ASKING"); err != nil {
					return err
				}
				if _, err := c.Call("DEL", k.Text()); err != nil {
					return err
				}
			}
		}
		return nil
	})
}

func has(st *store.Store, db int, name []byte) bool {
	k := command.MakeKey(0, name)
	st.Lock(k.Slot)
	defer st.Unlock(k.Slot)
	var o store.Obj
	return st.DB(db).Find(k.Slot, k.Hash, name, &o)
}

// clearOpen is called when this node begins to lead its shard by v, before it serves: only then what it
// has is what counts. It may be the successor of a primary that was moving slots, or was restarted.
func (b *Bus) clearOpen(v *model.View) {
	c := &b.copies
	c.mu.Lock()
	defer c.mu.Unlock()
	migrating, _ := v.Markers()
	c.count.Add(1)
	for _, m := range migrating {
		if v.Safe.Given(int(m.Slot)) {
			continue
		}
		if _, going := c.slots[m.Slot]; going {
			c.slots[m.Slot] = true
			continue
		}
		if c.slots == nil {
			c.slots = map[uint16]bool{}
		}
		c.slots[m.Slot] = false
		b.opt.Engine.HoldSlots(oneSlot(m.Slot))
		b.wg.Add(1)
		go b.clearHeld(m.Slot)
	}
}

// clearHeld clears a slot to which writes are held back, and lets them go on.
func (b *Bus) clearHeld(slot uint16) {
	defer b.wg.Done()
	c := &b.copies
	for again := true; again; {
		b.ClearCopies(slot)
		c.mu.Lock()
		if again = c.slots[slot]; again {
			c.slots[slot] = false
		} else {
			delete(c.slots, slot)
			b.opt.Engine.ThawSlots(oneSlot(slot))
		}
		c.mu.Unlock()
	}
}

func oneSlot(slot uint16) *engine.SlotSet {
	s := new(engine.SlotSet)
	s[slot>>6] = 1 << (slot & 63)
	return s
}

// Cleared counts how often slots have begun to be cleared in the background. After that nobody knows
// whether the target still has what an earlier MIGRATE has sent it.
func (b *Bus) Cleared() uint64 { return b.copies.count.Load() }

// Ticket returns a greater number each time, also after earlier owners of a slot have returned some:
// who takes a slot over, from another shard or in its own, has a greater configEpoch than they had.
func (b *Bus) Ticket() int64 {
	return int64(b.view.Load().Myself().ConfigEpoch<<32 | uint64(b.copies.tickets.Add(1)))
}

// MovesTo returns the id of the node to which a slot migrates key by key while writes are safe, ""
// if it does not.
func (b *Bus) MovesTo(slot uint16) string {
	v := b.view.Load()
	to := v.MigratingTo(int(slot))
	select {
	case <-b.quit: // a MIGRATE that waits must end with this node
		return ""
	default:
	}
	if to == nil || !v.Safe.On || v.Myself().Flags.Has(model.FlagReplica) {
		return ""
	}
	return to.ID.String()
}
