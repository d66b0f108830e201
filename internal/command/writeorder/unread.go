package writeorder

import (
	"slices"
	"time"
)

// A client may have sent more than the batch that waits, and nobody knows the keys of that. If such a client gives up, its
// claim therefore covers all keys, and lasts until its connection has ended.

// longestRest limits how long that claim outlasts its batch. The rest of the input may thus wait for anything.
const longestRest = time.Second

// Client is the connection of a batch. Any goroutine may call it.
type Client interface {
	// GaveUp reports whether the client has timed out and closed. Once true, it stays so.
	GaveUp() bool
}

// AheadUnread is Ahead for any key, and for the unread input of clients that have given up.
func (t *Table) AheadUnread(since int64) <-chan struct{} {
	for _, c := range t.withUnread() {
		if c.since < since && c.client.GaveUp() {
			return c.ended
		}
	}
	return nil
}

// Rank returns the rank of a client's batch that has begun at some time. The rest of its given-up input keeps the earlier rank.
func (t *Table) Rank(client Client, began int64) int64 {
	for _, c := range t.withUnread() {
		if c.client == client {
			return c.since
		}
	}
	return began
}

// End says that a client's connection has ended.
func (t *Table) End(client Client) {
	for _, c := range t.withUnread() {
		if c.client == client {
			t.remove(c)
		}
	}
}

func (t *Table) withUnread() []*claim {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.unread
}

func (t *Table) noteUnread(c *claim, client Client) {
	t.mu.Lock()
	defer t.mu.Unlock()
	c.client = client
	t.unread = append(slices.Clip(t.unread), c)
}

// release ends a claim whose batch is over, at once or when the rest of the input has had its time.
func (t *Table) release(c *claim) {
	if c.client != nil && c.client.GaveUp() {
		time.AfterFunc(longestRest, func() { t.remove(c) })
		return
	}
	t.remove(c)
}
