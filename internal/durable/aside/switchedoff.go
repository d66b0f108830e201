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

var errOthersLog = errors.New("aside: the append-only file is left alone, because someone else has changed it")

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

	if k.changedByOthers(old) {
		k.oldLog, k.own.Unlogged = true, true
		k.writeStamp(false)
		return errOthersLog
	}
	k.keepSwitchedOff(old)
	return nil
}

// keepSwitchedOff sets the append-only file aside if it is as it was switched off. The caller holds mu.
func (k *Keeper) keepSwitchedOff(old aof.Files) {
	if k.closed == nil || !k.closed.history || !k.enabled() || len(old.Names) == 0 {
		return
	}

	k.keepLog(k.aofPlace(old), note{Reason: switchedOff, Shrunk: k.flushed() || k.keys() == 0})
	k.closed = &closedLog{parts: k.closed.parts}
}
