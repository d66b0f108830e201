package timeseries

import (
	"fmt"
	"testing"

	"github.com/skeindb/skein/internal/base/hashslot"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/types/module/moduletest"
)

// lockRecorder is a client that notes which locks a search waits for. It has no global lock.
type lockRecorder struct {
	command.Client
	awaited store.StripeSet
}

func (*lockRecorder) DBIndex() int              { return 0 }
func (*lockRecorder) TryBorrowSlot(uint16) bool { return false }
func (*lockRecorder) GiveBack(*store.StripeSet) {}
func (*lockRecorder) BorrowAll() bool           { return false }

func (r *lockRecorder) BorrowSlot(slot uint16) bool {
	r.awaited.Add(slot)
	return true
}

func (r *lockRecorder) BorrowSet(set store.StripeSet) bool {
	r.awaited.Union(&set)
	return true
}

// A search locks its keys, and waits for the commands that have taken keys out of the index.
func TestSearchTakesFewLocks(t *testing.T) {
	k, client := moduletest.New(t, Type{}), new(lockRecorder)
	for i := range 20 {
		k.Line(fmt.Sprintf("TS.CREATE k%d LABELS id %d all 1", i, i))
	}
	k.Line("DEL k2")
	k.Client = client
	play(t, k, "TS.QUERYINDEX all=1 id=1 => [k1]")
	if locks := &client.awaited; locks.Len() > 3 || !locks.Has(hashslot.Slot([]byte("k1"))) || !locks.Has(hashslot.Slot([]byte("k2"))) {
		t.Errorf("the search took %d locks, want those of k1 and k2 and any one more", locks.Len())
	}
}
