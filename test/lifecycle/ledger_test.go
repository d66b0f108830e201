package lifecycle

import (
	"fmt"
	"strconv"
	"sync"
)

// An outcome is what a client knows about the effect of its request.
type outcome string

const (
	acknowledged outcome = "acknowledged" // it took effect once
	refused      outcome = "refused"      // it had no effect
	uncertain    outcome = "uncertain"    // it got no reply, or a failure was allowed to undo it
)

// A ledger numbers requests and records their outcomes.
type ledger struct {
	mu       sync.Mutex
	outcomes []outcome
}

// record calls send with a new ID.
func (l *ledger) record(send func(id string) result) result {
	l.mu.Lock()
	id := len(l.outcomes)
	l.outcomes = append(l.outcomes, uncertain)
	l.mu.Unlock()
	r := send(strconv.Itoa(id))
	l.mu.Lock()
	defer l.mu.Unlock()
	l.outcomes[id] = r.outcome
	return r
}

// check compares the outcomes with how often each request has taken effect.
func (l *ledger) check(effects map[string]int) error {
	for id, o := range l.outcomes {
		if n := effects[strconv.Itoa(id)]; n > 1 || o == acknowledged && n != 1 || o == refused && n != 0 {
			return fmt.Errorf("request %d of %d was %s, and took effect %d times", id, len(l.outcomes), o, n)
		}
	}
	return nil
}
