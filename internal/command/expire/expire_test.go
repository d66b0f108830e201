package expire

import (
	"fmt"
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/mem"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/testkit/labtest"
)

// Deleting a field expands its hash, which may then find no room to be compressed again.
func TestFieldsOfCompressedHashesWaitForRoom(t *testing.T) {
	const keys = 1000
	node := labtest.New(t, labtest.NewDisk(), 32<<20)
	defer node.Close()
	node.Serve()
	c, st := node.Client(), node.E.Store
	st.SetIdleAfter(1)
	for i := range keys {
		c.Do(fmt.Sprint("HSET hash", i, " code 1 text ", strings.Repeat("text", 800)))
		c.Do(fmt.Sprint("HEXPIRE hash", i, " 3600 FIELDS 1 code"))
		c.Do(fmt.Sprint("SET string", i, " x EX 3600"))
	}
	st.DB(0).Scan(0, 4*keys, false, func(o *store.Obj) {
		o.Repack(&node.E.Env.Limits().Limits)
		o.CompressIdle()
	})

	var filler []mem.Ref
	for st.Heap.Claim(0, mem.Replaying) {
		filler = append(filler, st.Heap.Alloc(0, 64<<10, mem.Records))
	}
	x, later := New(node.E), node.E.Now()+7200_000
	sweep := func() {
		for slot := range uint16(store.Slots) {
			steps := 0
			if !x.expireSlot(&command.Ctx{Env: node.E.Env}, st.DB(0), slot, later, func() bool { steps++; return steps > 100 }) {
				t.Fatalf("the sweep does not get past slot %d", slot)
			}
		}
	}

	sweep()
	if left, compressed := st.DB(0).Keys(), st.IdleStats().Values; left != keys || compressed != keys {
		t.Errorf("%d keys are left in a full heap, and %d are compressed; want the %d hashes", left, compressed, keys)
	}

	for _, ref := range filler {
		st.Heap.Free(0, ref, mem.Records)
	}
	st.Heap.Trim()
	later += 1000
	sweep()
	if got := node.E.Stats.ExpiredFields.Load(); got != keys {
		t.Errorf("%d of %d fields have expired since there is room", got, keys)
	}
}
