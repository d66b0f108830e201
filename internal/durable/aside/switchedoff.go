package aside

import (
	"errors"
	"slices"

	"github.com/skeindb/skein/internal/durable/aof"
)

// After CONFIG SET appendonly no, each save replaces the append-only file, so that a later start does not load
// outdated data. But operators also switch it off to preserve it, or to put another one in its place.

// closedLog describes an append-only file that the node has written, and no longer appends to. It is immutable.
type closedLog struct {
	parts   []*stamp
	history bool // it has the commands from before it was closed, and no copy of them was made
}

var (
	errOthersLog = errors.New("aside: the append-only file is left alone, because someone else has changed it")
	errNoShelf   = errors.New("aside: the append-only file is left alone, because an earlier copy that matters more is in the way of setting it aside")
)

// Closed implements aof.Guard.
func (k *Keeper) Closed(log aof.Files, appended bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	_, parts := k.logStamps(log)
	k.closed = &closedLog{parts: parts, history: appended}
}

// changedByOthers reports whether the append-only file is no longer as the node has closed it. The caller holds mu.
func (k *Keeper) changedByOthers(log aof.Files) bool {
	if k.closed == nil {
		return false
	}
	_, parts := k.logStamps(log)
	return !slices.EqualFunc(parts, k.closed.parts, (*stamp).sameContent)
}

// BeforeRebase implements aof.Guard.
func (k *Keeper) BeforeRebase(old aof.Files) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.closed == nil || k.o.Config.AppendOnly.Get() {
		return nil
	}

	err := k.keepSwitchedOff(old)
	if err != nil {
		k.oldLog, k.own.Unlogged = true, true
		k.writeStamp(false)
	}
	return err
}

// keepSwitchedOff returns an error if a save must not replace the append-only file. The caller holds mu.
func (k *Keeper) keepSwitchedOff(old aof.Files) error {
	if k.changedByOthers(old) {
		return errOthersLog
	}
	if !k.closed.history || !k.enabled() || len(old.Names) == 0 {
		return nil
	}

	emptied := k.o.Data.Engine.FlushAlls() > 0 || k.keys() == 0
	kept, err := k.aof.put(k.aofPlace(old), note{Reason: switchedOff, Shrunk: emptied})
	if err != nil {
		return err
	}
	if !kept {
		return errNoShelf
	}
	k.closed = &closedLog{parts: k.closed.parts}
	return nil
}
