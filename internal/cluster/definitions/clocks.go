package definitions

import (
	"time"

	"github.com/skeindb/skein/internal/cluster/model"
)

// An entry is dated by the clock of the node that made it. So each message has its sender's time, from which the
// receiver works out what that clock said when it started itself. Its own calendar plays no part in that.

// stamped returns m with its sender and the time.
func (c *Catalog) stamped(m Message) Message {
	m.from, m.sentMs = c.o.View().Myself().ID.String(), c.nowMs()
	return m
}

// noteClock records the time in another node's message.
func (c *Catalog) noteClock(m Message) {
	id, _ := model.ParseID(m.from)
	c.contacts.mu.Lock()
	defer c.contacts.mu.Unlock()
	if m.from != "" {
		c.contacts.startMs[id] = c.startBy(m.sentMs)
	}
}

// startBy returns the start of this process by a clock that says nowMs.
func (c *Catalog) startBy(nowMs uint64) uint64 {
	return nowMs - min(nowMs, uint64(time.Since(c.started).Milliseconds()))
}

// madeSinceStart reports whether e is later than the start of this process. If the node that made it has not told
// its time, this node's present time stands in.
func (c *Catalog) madeSinceStart(e Entry) bool {
	id, _ := model.ParseID(e.madeBy())
	c.contacts.mu.Lock()
	defer c.contacts.mu.Unlock()
	startMs, told := c.contacts.startMs[id]
	if !told {
		startMs = c.startBy(c.nowMs())
	}
	return e.Count >= startMs
}
