package proxy

import (
	"time"

	"github.com/skeindb/skein/internal/cluster/model"
)

// asker is all of a Client that the handlers in cmd_*.go may use: the ways to ask other nodes in its name, to wait,
// and to reply. They cannot touch its session, its transaction or its links.
type asker interface {
	// One primary. These wait for it, and return the client's reply.
	home() (slot int)
	atHome(request) reply
	atHomeAlone(request) reply
	atAnyPrimary(request) reply

	// Any nodes. These leave out those that do not answer in time.
	askNode(node model.NodeID, r request, limit time.Duration) reply
	askSome(r request, limit time.Duration, which func(*model.NodeView) bool) []reply

	// The shards, with the slots that their replies cover.
	askShard(node model.NodeID, r request) *share
	askOwner(slot int, r request) (s *share, failure reply)
	readAll(request) (shares []*share, moving bool, failure reply)
	changeAll(request) (replies []reply, failure reply)

	awaitShard(slot int) (failure reply)
	sitOutPause() bool
	refused(errText string, othersRun bool) reply
	textReply([]byte) reply
}

// on makes such a handler a policy's run.
func on(handler func(*Proxy, asker, request) reply) func(*Client, request) reply {
	return func(c *Client, r request) reply { return handler(c.p, c, r) }
}
