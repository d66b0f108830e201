package proxy

import (
	"strconv"
	"strings"

	"github.com/skeindb/skein/internal/base/resp"
)

// A link carries ordinary commands, and these forms of CLUSTER FORWARD:
//
//	HELLO user db flags name [signature [holder]]
//	                      begins the link, after the login. Replies with the client ID, the run ID and,
//	                      except in release 0.4.0, a version. That release lacks the next five forms.
//	                      After 0.5.0, the sender's run ID asks for a lease, and the reply ends with a lease.Reading.
//	PAUSED                1 during CLIENT PAUSE, otherwise 0
//	CALLERS list [sent limit]
//	                      the clients of the next commands (callers.go), and their time limits (fence.go). No reply.
//	TRACK id <ON | NOLOOP | OFF> [prefix...]
//	                      registers or removes a stand-in for a caching client (standins.go)
//	FIND id               the node's ID if it has that client of the proxy port, otherwise null
//	TELL id [key...]      likewise, and gives the client a redirected invalidation
//	RENEW reading term [id...]
//	                      closes the holder's links with these IDs, renews its lease, and replies with a new reading.
//	                      An ID after a letter is that of a client (giveup.go).
//	GROUP n flags         the next n commands are a group. No reply. Any other command is a group by itself.
//	DENIED                on a relay: stands for a command that the user may not run at the other end
//	SLOTS [command...]    the slots that the node serves, and those that move key by key, as bitmaps.
//	                      It fails if the user may not run the command.
//	COUNT                 the number of keys in those slots
//	AWAIT pop key...      waits, for a second at most, until one of the keys exists
//	UNBLOCK id            ends the blocked command of another link of the same user, as a timeout would
//	LISTENERS channel     the number of subscribers that a message would reach
//	PATTERNS              a hash of each pattern that has subscribers
//
// Flags are letters, and unknown ones are ignored. Those of HELLO include the acl.Standing.
// A command that is declined gets a line that begins with
// engine.Declined and an error code. MOVED and ASK are followed by a node ID, if one is known.
const (
	flagShared    = "s" // HELLO: commands do not block
	flagFeed      = "f" // HELLO: see pubsub.Feed
	flagRelay     = "r" // HELLO: see relay.go
	flagRESP3     = "3" // HELLO
	flagNoTouch   = "t" // HELLO
	flagCurrent   = "c" // HELLO: the node knows codeEnded and the codes of engine/forwarded.go
	flagRenewable = "l" // HELLO: renewals of the lease extend the time limits of writes
	flagDiverts   = "d" // HELLO: see engine.CodeSlow
	flagAsking    = "a" // GROUP: as after ASKING
	flagWait      = "w" // GROUP: WAIT covers all writes of the node so far

	codeSkipped = "SKIPPED" // an earlier command of the group was declined, or the replies are long
	codeEnded   = "ENDED"   // the login of the link has ended

	renewingVersion = 3 // the first version that knows flagRenewable

	maxGroupReplies = 4 << 20
	awaitMillis     = 1000
)

func hello(key linkKey) []string {
	flags := string(key.standing)
	for i, set := range []bool{key.lane >= 0, key.lane == feedLane, key.lane == relayLane, key.resp3, key.noTouch, key.lane >= privateLane} {
		if set {
			flags += []string{flagShared + flagRenewable + flagDiverts, flagFeed, flagRelay, flagRESP3, flagNoTouch, flagCurrent}[i]
		}
	}
	return []string{"CLUSTER", "FORWARD", "HELLO", key.user, strconv.Itoa(key.db), flags}
}

// addGroup encodes a group.
func (p *Proxy) addGroup(q *requests, g *group) {
	n := 0
	for _, c := range g.calls {
		n += len(c.before) + 1
	}
	if n > 1 || g.flags != "" {
		q.buf = append(q.buf, "*5\r\n$7\r\nCLUSTER\r\n$7\r\nFORWARD\r\n$5\r\nGROUP\r\n"...)
		q.buf = resp.AppendBulkString(resp.AppendBulkInt(q.buf, int64(n)), g.flags)
	}
	for _, c := range g.calls {
		for _, r := range c.before {
			q.add(p.renamed(r.argv))
		}
		q.add(p.renamed(c.argv))
	}
}

func (p *Proxy) appendRequest(dst []byte, argv [][]byte) []byte {
	return resp.AppendCommand(dst, p.renamed(argv)...)
}

// renamed returns a command under the name that rename-command has given it.
func (p *Proxy) renamed(argv [][]byte) [][]byte {
	if t := p.o.Engine.Table; t.Renamed() {
		if name, ok := t.NameFor(strings.ToLower(string(argv[0]))); ok {
			argv = append(words(name), argv[1:]...)
		}
	}
	return argv
}
