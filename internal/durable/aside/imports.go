package aside

import (
	"context"
	"time"

	"github.com/skeindb/skein/internal/data/store"
)

// The keys of an import that broke off are the last copy only if the source has lost its own, which is
// rare. They have their own file, so that they neither replace nor keep out a copy that stands for a loss.

// importCopy describes the latest such copy that this process has made.
type importCopy struct {
	at   time.Time
	keys []int        // by slot; nil: there is no copy
	gone map[int]bool // the slots whose keys have been deleted since
}

// discard records that the keys of some slots are deleted, and returns how many keys only the copy has now.
func (c *importCopy) discard(eachSlot func(visit func(slot int))) (lost int) {
	eachSlot(func(slot int) { c.gone[slot] = true })
	for slot := range c.gone {
		lost += c.keys[slot]
	}
	return lost
}

func (k *Keeper) importPlace() place {
	path := k.rdbPath() + ".import" + suffix
	return filePlace(path, path+".new")
}

// BeforeDiscardImport is called before the node deletes the keys of the slots that eachSlot visits, whose
// import has broken off here or been interrupted at the target. It keeps the whole data set. The caller holds no slot locks.
func (k *Keeper) BeforeDiscardImport(ctx context.Context, eachSlot func(visit func(slot int))) {
	if !k.enabled() || !k.Persistent() {
		return
	}
	called := k.o.Clock.Now()
	k.deleting.Lock()
	defer k.deleting.Unlock()
	old := k.imports.present()

	keys := make([]int, store.Slots)
	for slot := range keys {
		keys[slot] = k.o.Data.Engine.Store.SlotKeys(uint16(slot))
	}
	// Imports that break together, and repeated attempts at one import, share a copy.
	recent := old != nil && k.lastImport.keys != nil && called.Sub(k.lastImport.at) < burstPause
	deleted, shared := 0, 0
	eachSlot(func(slot int) {
		if deleted += keys[slot]; recent {
			shared += min(keys[slot], k.lastImport.keys[slot])
		}
	})
	if shared > 0 {
		old = k.imports.raiseLost(k.lastImport.discard(eachSlot))
	}
	n := note{Reason: importBroke, Keys: k.keys(), Lost: deleted}
	switch {
	case deleted == shared:
	case old != nil && farMore(old.Lost, deleted-shared):
		k.imports.logOutranked(old.at, &n)
	default:
		if err := k.keepImport(ctx, n); err != nil {
			k.o.Log.Warn("The keys of an interrupted slot migration are deleted without a copy", "keys", deleted, "err", err)
			return
		}
		k.lastImport = importCopy{at: k.o.Clock.Now(), keys: keys, gone: map[int]bool{}}
		k.lastImport.discard(eachSlot)
	}
}

func (k *Keeper) keepImport(ctx context.Context, n note) error {
	at := k.importPlace()
	defer k.o.FS.Remove(at.from[0])
	if err := k.writeSnapshot(ctx, at.from[0]); err != nil {
		return err
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	_, err := k.put(&k.imports, at, n)
	return err
}
