package index

import (
	"sync/atomic"

	"github.com/skeindb/skein/internal/search/query"
)

// ErrTooLarge ends a query that does not fit into the budget.
const ErrTooLarge = query.Error("OOM The query needs too much memory. Ask for fewer documents or fields")

// An Account counts the memory of one query against a budget that all queries share. It is safe for concurrent
// use. Without Shared it has no limit.
type Account struct {
	Shared *atomic.Int64
	Limit  int64 // for Shared
	held   atomic.Int64
}

// accountUnit is how much a query may take before it counts, so that a large query makes no small one fail.
const accountUnit = 1 << 20

// Add counts bytes, or gives them back if n is negative. It reports whether the query may go on. a may be nil.
func (a *Account) Add(n int64) bool {
	if a == nil || a.Shared == nil {
		return true
	}
	held := a.held.Add(n)
	units := held/accountUnit - (held-n)/accountUnit
	return units == 0 || a.Shared.Add(units*accountUnit) <= a.Limit || units < 0
}

// Take is Add for code that fails by query.Fail.
func (a *Account) Take(n int64) {
	if !a.Add(n) {
		panic(ErrTooLarge)
	}
}

// Close gives everything back.
func (a *Account) Close() { a.Add(-a.held.Load()) }
