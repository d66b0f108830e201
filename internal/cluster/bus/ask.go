package bus

import (
	"context"
	"time"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/cluster/model"
)

// Nodes ask each other as clients where the bus has no message for a question.

// probeTimeout is the time for connecting and the whole exchange. A probe is repeated soon.
const probeTimeout = time.Second

// withClient lets f send commands to the client port of a node.
func (b *Bus) withClient(ctx context.Context, n *model.NodeView, f func(c *client.Conn) error) error {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	c, err := b.opt.Transport.OpenClientPort(ctx, n)
	if err != nil {
		return err
	}
	defer c.Close()
	c.SetDeadline(time.Now().Add(probeTimeout))
	return f(c)
}
