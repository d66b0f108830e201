package store

import (
	"fmt"
	"sync"
	"testing"
)

// twoWalkers is a SharedSink whose second walker takes some steps before the first takes its second.
type twoWalkers struct {
	steps  int
	helped chan struct{}

	mu      sync.Mutex
	times   map[string]int
	walkers []*countingWalker
}

type countingWalker struct {
	to      *twoWalkers
	pending []string
	records int
}

func (s *twoWalkers) Record(_ int, o *Obj) { s.note(string(o.Key())) }

func (s *twoWalkers) note(keys ...string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, k := range keys {
		s.times[k]++
	}
}

func (s *twoWalkers) NewWalkerSink() WalkerSink {
	s.walkers = append(s.walkers, &countingWalker{to: s})
	return s.walkers[len(s.walkers)-1]
}

func (s *twoWalkers) Help(_ <-chan struct{}, step func() bool) {
	defer close(s.helped)
	for more := true; more && s.steps > 0; s.steps-- {
		more = step()
	}
}

func (w *countingWalker) Record(_ int, o *Obj) { w.pending = append(w.pending, string(o.Key())) }

func (w *countingWalker) Flush() {
	w.to.note(w.pending...)
	w.records, w.pending = w.records+len(w.pending), nil
}

// Each slot takes several steps. The second walker ends within one, or finds one locked, or does all that it can.
func TestFirstWalkerFinishesWhatTheSecondLeaves(t *testing.T) {
	const slots, keys = 5, 2000
	for _, steps := range []int{1, 10, 1000} {
		st := newTest(t, 1)
		for i := range keys {
			key := fmt.Appendf(nil, "key:%d", i)
			st.Lock(uint16(i % slots))
			st.DB(0).Create(uint16(i%slots), Hash(key), key, Raw, 1, 0, 0, new(Obj))
			st.Unlock(uint16(i % slots))
		}
		sink := &twoWalkers{steps: steps, helped: make(chan struct{}), times: map[string]int{}}
		st.LockGlobal()
		snap, _ := st.BeginSnapshot(sink)
		st.UnlockGlobal()

		st.Lock(slots - 2)
		unlock := sync.OnceFunc(func() { st.Unlock(slots - 2) })
		err := snap.Walk(func() error {
			<-sink.helped
			unlock()
			return nil
		})

		done, _ := snap.Progress()
		if err != nil || len(sink.times) != keys || done != keys || sink.walkers[1].records == 0 {
			t.Errorf("%d steps: %d keys are written and %d counted, %d by the second walker: %v", steps, len(sink.times), done, sink.walkers[1].records, err)
		}
		for key, n := range sink.times {
			if n != 1 {
				t.Fatalf("%d steps: %s is written %d times", steps, key, n)
			}
		}
	}
}

// Two walkers in one slot would only wait for each other.
func TestSecondWalkerNeedsTwoSlots(t *testing.T) {
	st := newTest(t, 1)
	st.Lock(0)
	for i := range leastSharedKeys {
		key := fmt.Appendf(nil, "key:%d", i)
		st.DB(0).Create(0, Hash(key), key, Raw, 1, 0, 0, new(Obj))
	}
	st.Unlock(0)
	sink := &twoWalkers{helped: make(chan struct{}), times: map[string]int{}}
	st.LockGlobal()
	snap, _ := st.BeginSnapshot(sink)
	st.UnlockGlobal()

	err := snap.Walk(func() error { return nil })
	if err != nil || len(sink.times) != leastSharedKeys || len(sink.walkers) != 1 {
		t.Errorf("%d keys are written by %d walkers: %v", len(sink.times), len(sink.walkers), err)
	}
}
