package engine

import (
	"math"
	"time"
)

// HasClaims reports whether some batch keeps later writes of its keys waiting.
func (e *Engine) HasClaims() bool { return e.order.Any() }

// HasUnreadClaims reports whether a client has given up with unread input.
func (e *Engine) HasUnreadClaims() bool { return e.order.AheadUnread(math.MaxInt64) != nil }

// Billed returns the cost that Engine.Brake has yet to charge.
func (s *Session) Billed() time.Duration { return time.Duration(s.bill.cost) }
