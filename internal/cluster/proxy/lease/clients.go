package lease

import (
	"sync"
	"sync/atomic"
)

// Clients is a set of client IDs that is usually empty, and is then read without a lock.
type Clients struct {
	count atomic.Int32
	ids   sync.Map
}

// Add puts a client into the set.
func (c *Clients) Add(id int64) {
	_, had := c.ids.Swap(id, nil)
	if !had {
		c.count.Add(1)
	}
}

// Remove takes a client out of the set.
func (c *Clients) Remove(id int64) {
	_, had := c.ids.LoadAndDelete(id)
	if had {
		c.count.Add(-1)
	}
}

// Has reports whether a client is in the set.
func (c *Clients) Has(id int64) bool {
	if c.count.Load() == 0 {
		return false
	}
	_, has := c.ids.Load(id)
	return has
}
