package store

import (
	"bytes"
	"math/rand/v2"
	"strconv"
	"testing"

	"github.com/skeindb/skein/internal/base/hashslot"
	"github.com/skeindb/skein/internal/data/ds"
)

// Touching ends at the members that will be looked up, and survives a header that is nonsense, as
// that of a record is which was freed meanwhile.
func TestTouchMembers(t *testing.T) {
	if raceEnabled {
		t.Skip("nothing is touched under the race detector")
	}
	db, key := newTest(t, 1).DB(0), []byte("set")
	put(db, "set", "", 1<<60)
	var o Obj
	db.Find(hashslot.Slot(key), Hash(key), key, &o)
	table := ds.InitTable(o.Arena(), o.Reset(testTable, ds.TableHeader))
	member := func(i int) []byte { return []byte("member" + strconv.Itoa(i)) }
	table.Reserve(1000)
	for i := range MaxTouch {
		table.Add(member(i))
	}
	touch := func() (found int) {
		var keys [MaxTouch]Touch
		for i := range keys {
			keys[i] = Touch{Hash: Hash(key), Slot: o.Slot()}
		}
		db.TouchAhead(keys[:])
		db.TouchMembers(keys[:], member)
		for i, k := range keys {
			if bytes.HasPrefix(db.st.Heap.Region()[k.line+1:], member(i)) {
				found++
			}
		}
		return found
	}
	if got := touch(); got < MaxTouch-4 { // two members may have the same place
		t.Errorf("%d of %d members are touched", got, MaxTouch)
	}
	sound, rnd := bytes.Clone(o.Bytes()), rand.New(rand.NewPCG(1, 2))
	for range 2000 {
		o.Bytes()[rnd.IntN(ds.DictSize)] = byte(rnd.Uint32())
		touch()
		copy(o.Bytes(), sound)
	}
}
