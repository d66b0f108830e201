package engine

import (
	"math"
	"time"

	"github.com/skeindb/skein/internal/data/store"
)

// HasClaims reports whether some batch keeps later writes of its keys waiting.
func (e *Engine) HasClaims() bool { return e.order.Any() }

// Claimed reports whether a waiting batch has a claim on a key.
func (e *Engine) Claimed(key string) bool {
	return e.order.Ahead(math.MaxInt64, store.Hash([]byte(key))) != nil
}

// Billed returns the cost that Engine.Brake has yet to charge.
func (s *Session) Billed() time.Duration { return time.Duration(s.meter.owed) }

// WaitKinds is the number of kinds of wait.
const WaitKinds = endOfWaits

// WatchesForHangups reports whether some claim comes into force as soon as its client closes.
func (e *Engine) WatchesForHangups() bool { return e.order.Watching() }
