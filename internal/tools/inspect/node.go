package inspect

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/hashslot"
	"github.com/skeindb/skein/internal/base/resp"
)

// scanCount is small, so that other clients do not wait long behind one pipeline.
const scanCount = "256"

// scanServer counts the keys of a server, or of all primaries of its cluster.
func (t *tally) scanServer(ctx context.Context, login client.Login, addr, pattern string) error {
	nodes, err := login.Nodes(ctx, addr)
	if err != nil && !errors.Is(err, client.ErrProxyPort) { // SCAN covers all shards there
		return err
	}
	if t.source = "the cluster of " + addr; nodes == nil {
		t.source, nodes = addr, []client.Node{{Addr: addr, Slots: [][2]int{{0, hashslot.Count - 1}}}}
	}
	assigned := 0
	for _, n := range nodes {
		if len(n.Slots) == 0 {
			continue
		}
		for _, span := range n.Slots {
			assigned += span[1] - span[0] + 1
		}
		if err := t.scanNode(ctx, login, n.Addr, cmp.Or(pattern, "*")); err != nil {
			return fmt.Errorf("%s: %w", cmp.Or(n.Addr, n.ID), err)
		}
	}
	if assigned < hashslot.Count {
		t.warn(fmt.Sprintf("%d slots have no owner, and were not scanned", hashslot.Count-assigned))
	}
	return nil
}

func (t *tally) scanNode(ctx context.Context, login client.Login, addr, pattern string) error {
	c, err := login.Open(ctx, addr)
	if err != nil {
		return err
	}
	defer c.Close()
	if err := c.KeepClusterErrors(client.ReplyTime); err != nil {
		return err
	}
	info, err := c.Info("keyspace")
	if err != nil {
		return fmt.Errorf("INFO: %w", err)
	}
	for _, db := range slices.Sorted(maps.Keys(client.Keyspace(info, "keys"))) {
		if db != 0 {
			if _, err := c.Ask(client.ReplyTime, "SELECT", strconv.Itoa(db)); err != nil {
				return fmt.Errorf("SELECT: %w", err)
			}
		}
		for cursor := "0"; ; {
			v, err := c.Ask(client.ReplyTime, "SCAN", cursor, "MATCH", pattern, "COUNT", scanCount)
			if err != nil {
				return fmt.Errorf("SCAN: %w", err)
			} else if len(v.Elems) != 2 {
				return errors.New("the reply to SCAN cannot be read")
			}
			for names := range slices.Chunk(v.Elems[1].Elems, 1024) {
				if err := t.askAbout(c, db, names); err != nil {
					return err
				}
			}
			if cursor = v.Elems[0].Text(); cursor == "0" {
				break
			}
		}
	}
	return nil
}

// askAbout counts some keys. None of its commands changes a key's access time.
func (t *tally) askAbout(c *client.Conn, db int, names []resp.Reply) error {
	var pipeline []byte
	for _, name := range names {
		key := name.Text()
		pipeline = resp.AppendCommandStrings(pipeline, "TYPE", key)
		pipeline = resp.AppendCommandStrings(pipeline, "PTTL", key)
		pipeline = resp.AppendCommandStrings(pipeline, "MEMORY", "USAGE", key)
	}
	c.SetDeadline(time.Now().Add(client.ReplyTime))
	if _, err := c.Write(pipeline); err != nil {
		return err
	}
	for _, name := range names {
		var replies [3]resp.Reply
		moved := false
		for i, command := range [...]string{"TYPE", "PTTL", "MEMORY USAGE"} {
			v, err := c.Next()
			if err == nil {
				replies[i], err = v, v.Err()
			}
			if client.HasCode(err, "MOVED", "ASK", "TRYAGAIN") {
				moved = true
			} else if err != nil {
				return fmt.Errorf("%s: %w", command, err)
			}
		}
		switch kind, ttl, usage := replies[0].Text(), replies[1].Int, replies[2]; {
		case moved:
			t.warn("slots moved during the scan, so some keys are missing or counted twice")
		case kind != "none" && ttl != -2 && !usage.Null:
			t.add(entry{name: name.Str, db: db, kind: kind, bytes: usage.Int, expires: ttl >= 0, ttlMs: max(ttl, 1)})
		}
	}
	return nil
}
