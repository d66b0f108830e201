package fault

import (
	"fmt"
	"time"
)

// These models of models.go time out, and do not repeat their commands. While nodes are only busy, they see what they would on Redis.

// usePipeline writes to both groups in one pipeline, as a client does that copies a record and then deletes the old one.
func (c *modelClient) usePipeline() {
	first, second := c.newWrite(c.g), c.newWrite(c.other)
	first.partner, second.partner = second, first
	c.call(poolTimeout, first.send(), second.send())
}

// useLock takes and releases a lock without an expiry at its owner, like redis-py's Lock. A release that times out must
// still run, and before the next attempt.
func (c *modelClient) useLock() {
	const release = "if redis.call('GET', KEYS[1]) == ARGV[1] then return redis.call('DEL', KEYS[1]) end return 0"
	if c.models.state != onlyBusy || c.home != c.g.owner {
		return
	}

	lock, token := c.key(fmt.Sprint("lock", c.lostLocks)), c.newID("token")
	replies, err := c.call(modelPatience, []string{"SET", lock, token, "NX"})
	if err == nil && replies[0].Null && c.models.state == onlyBusy {
		c.fail(checkClients, "the lock at %s is still held, since its release was dropped or overtaken", c.home)
	}
	if err != nil { // it may have taken the lock, and nobody releases it
		c.lostLocks++
		return
	}

	time.Sleep(modelPause)
	c.call(poolTimeout, []string{"EVAL", release, "1", lock, token})
}
