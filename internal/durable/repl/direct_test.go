package repl

import (
	"fmt"
	"maps"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/durable/repl/feed"
)

// Writes take both ways to the replica, in the right order, and none waits for the tick.
func TestWritersAndTheFeedShareTheStream(t *testing.T) {
	primary, replica := newNode(t, nil), newNode(t, nil)
	c := primary.client()
	replica.client().want(fmt.Sprint("REPLICAOF 127.0.0.1 ", primary.port), "+OK")
	eventually(t, "the replica is online", func() bool { return primary.repl.Feed.Online() == 1 }, primary.infoText)
	defer primary.repl.clock.Hold()()
	for i, sizes := range [][]int{{1}, {feed.DirectBytes / 2, 1, 1, 1}, {2 * feed.DirectBytes}, {1}, {1 << 20, 1}, {1}} {
		time.Sleep(2 * feed.DirectGap)
		for _, size := range sizes {
			c.do("APPEND log " + strings.Repeat(fmt.Sprint(i), size))
		}
		eventually(t, "the replica has the writes", func() bool { return maps.Equal(primary.content(), replica.content()) }, primary.infoText)
	}
}

func TestWritersDoNotWaitForAStalledReplica(t *testing.T) {
	primary, replica := newNode(t, func(s *Settings) { s.Timeout = time.Hour }), newNode(t, func(s *Settings) { s.Timeout = time.Hour })
	c := primary.client()
	c.want("PING", "+PONG") // so that the replica's connection is the second
	replica.client().want(fmt.Sprint("REPLICAOF 127.0.0.1 ", primary.port), "+OK")
	eventually(t, "the replica is online", func() bool { return primary.repl.Feed.Online() == 1 }, primary.infoText)
	link := primary.accepted(1)
	syscall.SetsockoptInt(link.FD(), syscall.SOL_SOCKET, syscall.SO_SNDBUF, 16<<10)
	func() {
		replica.repl.log.LockApply()
		defer replica.repl.log.UnlockApply()
		for i, stuck := 0, 0; stuck < 20; i++ {
			time.Sleep(2 * feed.DirectGap)
			c.do("APPEND log " + strings.Repeat(fmt.Sprint(i%10), feed.DirectBytes/2))
			if link.OutputPending() > 0 {
				stuck++
			}
		}
	}()
	eventually(t, "the replica has the writes", func() bool { return maps.Equal(primary.content(), replica.content()) }, primary.infoText)
}
