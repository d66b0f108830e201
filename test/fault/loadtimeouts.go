package fault

import (
	"slices"
	"strings"
	"time"
)

// timedOutInputs are what a client may have sent before a write that times out: what it has set up, and the start of the
// pipeline. The proxy port runs each in several pieces, or over a link. BUSY stands for a key that is locked, and OWN for one beside the write.
var timedOutInputs = []struct{ setup, start string }{
	{"", "GET BUSY"},
	{"", "GET BUSY; PING"},
	{"", "MULTI; GET OWN; EXEC; GET BUSY"},
	{"", "KEYS none"},
	{"", "WATCH BUSY"},
	{"", "WATCH BUSY; MULTI; GET BUSY; EXEC"},
	{"", "MULTI; GET BUSY; PING; EXEC"},
	{"", "MULTI; " + strings.Repeat("GET BUSY; ", 200) + "EXEC"},
	{"HELLO 3; CLIENT TRACKING ON", "GET BUSY; PING"},
}

// offerTimeouts lets clients time out while the owner of a first group is busy. Their input ends with a write in a second
// group, which they then overwrite on a new connection. The old write must not undo that. It must run if both groups are at n.
func (r *run) offerTimeouts(n *node, args []string) {
	const timeout, settleTime = time.Second, 5 * time.Second
	busy, written := r.groups[number(args[0])], r.groups[number(args[1])]
	keys := strings.NewReplacer("BUSY", busy.tag+"busy", "OWN", written.tag+"own")
	commands := func(text string) (all [][]string) {
		for command := range strings.SplitSeq(keys.Replace(text), "; ") {
			all = append(all, strings.Fields(command))
		}
		return slices.DeleteFunc(all, func(command []string) bool { return len(command) == 0 })
	}

	for _, input := range timedOutInputs {
		r.startLoad(n, proxyPortText, func(c *loadConn) {
			key := written.tag + r.newID("load:")
			for _, command := range commands(input.setup) {
				c.call(command...)
			}
			time.Sleep(timeout) // until the long command has begun
			if _, err := c.exchange(timeout, append(commands(input.start), []string{"RPUSH", key, "old"})...); err == nil {
				r.fail(checkOverload, "%.40s does not time out", input.start)
			}
			c.Close()
			time.Sleep(noticeTime)

			again := r.dialLoad(n, proxyPortText)
			defer again.Close()
			place := again.call("RPUSH", key, "new").Int
			time.Sleep(settleTime)
			if again.call("LLEN", key).Int != place {
				r.fail(checkClients, "the write after %.40s has timed out, and has run after a later one", input.start)
			}
			if busy.owner == n && place == 1 {
				r.fail(checkClients, "the write after %.40s was dropped at its own node", input.start)
			}
		})
	}
}
