package store

import (
	"errors"
	"fmt"
	"testing"
)

// However many snapshots have left records unvisited, and in whichever way, the next one has
// every key. Keys are written along the way, so that records with many epochs exist when the
// epoch wraps around.
func TestSnapshotAfterEpochWraps(t *testing.T) {
	next := func() error { return nil }
	for name, unfinished := range map[string]func(*testing.T, *Store){
		"dropped": func(t *testing.T, st *Store) { cut(t, st, discard{}).Drop() },
		"failed": func(t *testing.T, st *Store) {
			cut(t, st, discard{}).Walk(func() error { return errors.New("disk full") })
		},
		"aborted": func(t *testing.T, st *Store) {
			s := cut(t, st, discard{})
			st.AbortSnapshot("test")
			s.Walk(next)
		},
		"other slots": func(t *testing.T, st *Store) {
			s, err := st.BeginSlotSnapshot(discard{}, new([Slots / 64]uint64))
			if err != nil {
				t.Fatal(err)
			}
			s.Walk(next)
		},
	} {
		t.Run(name, func(t *testing.T) {
			st := newTest(t, 2)
			const keys = 100
			for i := range epochMask + keys/2 {
				if i < keys {
					put(st.DB(i%2), fmt.Sprint("key", i), "v", 0)
				}
				unfinished(t, st)
			}
			r := &recorder{keys: map[string]string{}}
			if err := cut(t, st, r).Walk(next); err != nil || len(r.keys) != keys {
				t.Errorf("the snapshot has %d of %d keys, error %v", len(r.keys), keys, err)
			}
		})
	}
}
