package keywriter

import (
	"context"
	"fmt"
	"strconv"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/resp"
)

const (
	batchBytes = 128 << 10
	// A node that answers, but closes so many connections in a row under a batch, will never take it.
	maxBreaks = 5
	// silenceTime is how long a node that keeps its slots may be silent. It may be decoding a huge value.
	silenceTime = 10 * client.ReplyTime
)

// pipe is the connection to one node, with its batches.
type pipe struct {
	addr          string
	filling, sent batch
	breaks        int // connections that have failed under a batch since the last reply to one

	ctx    context.Context // of the connection; nil before prepare
	hangUp func()          // ends ctx
	conn   *client.Conn    // nil before connect
	db     int             // selected
}

// prepare makes hangUp work, also for a connection that is yet to be made.
func (p *pipe) prepare(ctx context.Context) {
	if p.ctx == nil {
		p.ctx, p.hangUp = context.WithCancel(ctx)
	}
}

// connect makes sure of a connection in the database of the next batch. SELECT is not pipelined: if it fails, the
// commands must not run.
func (p *pipe) connect(open func(context.Context, string) (*client.Conn, error)) error {
	if p.conn == nil {
		conn, err := open(p.ctx, p.addr)
		if err != nil {
			return err
		}
		p.conn, p.db = conn, 0

		// This also shows that the node is up. A load balancer accepts connections while it is down.
		if err := conn.KeepClusterErrors(silenceTime); err != nil {
			return err
		}
	}

	if db := p.filling.commands[0].DB; db != p.db {
		if _, err := p.conn.Ask(silenceTime, "SELECT", strconv.Itoa(db)); err != nil {
			return fmt.Errorf("%s: database %d: %w", p.addr, db, err)
		}
		p.db = db
	}
	return nil
}

func (p *pipe) disconnect() {
	if p.ctx != nil {
		p.hangUp()
	}
	p.ctx, p.conn = nil, nil
}

// send writes the next batch. The last one has been cleared.
func (p *pipe) send() error {
	p.sent, p.filling = p.filling, p.sent
	p.conn.SetLimit(silenceTime)
	_, err := p.conn.Write(p.sent.bytes)
	return err
}

// receive reads the reply to the next command of the last batch.
func (p *pipe) receive(c *Command) (resp.Reply, error) {
	if c == &p.sent.commands[0] { // the batch may have been sent long ago
		p.conn.SetLimit(silenceTime)
	}
	if c.askAt != "" {
		if v, err := p.conn.Next(); err != nil {
			return v, err
		}
	}
	return p.conn.Next()
}

// batch is commands of one database.
type batch struct {
	bytes    []byte
	commands []Command
}

func (b *batch) takes(c Command) bool {
	return len(b.commands) == 0 || (len(b.bytes) < batchBytes && b.commands[0].DB == c.DB)
}

func (b *batch) add(c Command) {
	if c.askAt != "" {
		b.bytes = resp.AppendCommandStrings(b.bytes, "ASKING")
	}
	start := len(b.bytes)
	b.bytes = append(b.bytes, c.Bytes...)
	c.Bytes = b.bytes[start:]
	b.commands = append(b.commands, c)
}

func (b *batch) clear() {
	if cap(b.bytes) > 8*batchBytes {
		*b = batch{}
	}
	b.bytes, b.commands = b.bytes[:0], b.commands[:0]
}
