package replclient

import (
	"cmp"
	"context"
	"errors"
	"strconv"
	"time"

	"github.com/skeindb/skein/internal/base/client"
)

// askTime is how long a server may take to grant a partial sync, or to create its backlog.
const askTime = 5 * time.Second

// ErrNoBacklog says that a server cannot continue its stream at the position that was asked for.
var ErrNoBacklog = errors.New("the replication backlog no longer has the changes; raise repl-backlog-size")

var errOtherID = errors.New("the node has another replication ID now")

// PositionOf returns the end of a server's stream, from the fields of its INFO.
func PositionOf(info map[string]string) Position {
	return ParsePosition(info["master_replid"], info["master_repl_offset"])
}

// Observe opens a tool's connection that is ready for PSYNC. It is closed when ctx ends.
func Observe(ctx context.Context, login client.Login, addr string) (*client.Conn, error) {
	c, err := login.Open(ctx, addr)
	if err == nil {
		_, err = c.Ask(askTime, Capabilities(Observer, Unsharded)...)
	}
	return c, err
}

// Follow returns a server's stream after a position or, if that has no ID, from now on, and where it begins.
// The server makes no snapshot. The connection is kept alive until ctx ends.
func Follow(ctx context.Context, login client.Login, addr string, from Position) (*client.Conn, Position, error) {
	c, err := Observe(ctx, login, addr)
	if err != nil {
		return nil, from, err
	}
	info, err := c.Info("replication")
	if err == nil && from.ID == "" && info["repl_backlog_active"] != "1" {
		info, err = createBacklog(ctx, login, addr, c)
	}
	end := PositionOf(info)
	first, _ := strconv.ParseInt(info["repl_backlog_first_byte_offset"], 10, 64)
	var granted Sync
	switch from = cmp.Or(from, end); {
	case err != nil:
	case end.ID != from.ID:
		err = errOtherID
	case end.ID != "" && info["repl_backlog_active"] == "1" && first <= from.Offset+1 && from.Offset <= end.Offset:
		c.SetDeadline(time.Now().Add(askTime))
		if granted, err = PSync(c, from); granted.Kind == Continue && granted.ID != from.ID {
			err = errOtherID
		}
	}
	if err != nil || granted.Kind != Continue {
		c.Close()
		return nil, from, cmp.Or(err, ErrNoBacklog)
	}
	go func() { // with offset 0, WAIT does not count a tool as a copy of the data, and FAILOVER does not choose it
		for err := error(nil); err == nil; time.Sleep(time.Second) {
			_, err = c.Write(AppendAck(nil, 0))
		}
	}()
	return c, from, c.SetDeadline(time.Time{})
}

// createBacklog makes a server that has had no replica keep its stream. Only a request for a full
// sync does that. The request asks for an empty snapshot, and is withdrawn at once.
func createBacklog(ctx context.Context, login client.Login, addr string, side *client.Conn) (map[string]string, error) {
	ctx, hangUp := context.WithCancelCause(ctx)
	defer hangUp(nil)
	c, err := Observe(ctx, login, addr)
	if err != nil {
		return nil, err
	}
	c.Ask(askTime, "REPLCONF", "rdb-filter-only", "") // servers before Redis 7 refuse it
	go func() {
		if _, err := PSync(c, Position{}); client.Refused(err) {
			hangUp(err)
		}
	}()
	for end := time.Now().Add(askTime); ctx.Err() == nil && time.Now().Before(end); time.Sleep(5 * time.Millisecond) {
		if info, err := side.Info("replication"); err != nil || info["repl_backlog_active"] == "1" {
			return info, err
		}
	}
	return nil, cmp.Or(context.Cause(ctx), errors.New("the node has not created a replication backlog"))
}
