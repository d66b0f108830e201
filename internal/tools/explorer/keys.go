package explorer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/tools/health"
	"github.com/skeindb/skein/internal/tools/keysize"
)

// Key describes a key. What the user may not see is left out.
type Key struct {
	ID    []byte `json:"id"` // the exact name
	Name  string `json:"name"`
	Type  string `json:"type,omitempty"`
	TTL   *int64 `json:"ttl,omitempty"` // milliseconds; -1: it does not expire
	Bytes *int64 `json:"bytes,omitempty"`
}

// KeyQuery selects keys as SCAN does. Cursor is "", or the Next of the page before.
type KeyQuery struct {
	DB                    int
	Pattern, Type, Cursor string
}

// KeyPage is a part of the keys that match. It may be empty although more follow.
type KeyPage struct {
	Keys     []Key    `json:"keys"`
	Next     string   `json:"next"`     // "": this is the last page
	Warnings []string `json:"warnings"` // the nodes that were left out
}

// scanTime is how long one request looks for keys.
const scanTime = 500 * time.Millisecond

// Keys scans the database.
func (u *User) Keys(ctx context.Context, q KeyQuery) (page KeyPage, err error) {
	l := u.openAll(ctx, q.DB)
	defer l.close()
	// A name such as App\User or item[1] does not match itself as a pattern, so it is tried both ways.
	if q.Pattern != "" && q.Cursor == "" && !strings.ContainsAny(q.Pattern, "*?") {
		key, err := l.lookUp(q.Pattern)
		if err == nil && key.Type != "none" && (q.Type == "" || strings.EqualFold(q.Type, key.Type)) {
			page.Keys = []Key{key}
		}
		if !strings.ContainsAny(q.Pattern, `[\`) {
			return page, err
		}
	}
	nodes, cursor := l.sources(), "0"
	if q.Cursor != "" {
		var id string
		id, cursor, _ = strings.Cut(q.Cursor, " ")
		i := slices.IndexFunc(nodes, func(n *health.Node) bool { return n.ID == id })
		if i < 0 {
			return page, errors.New("the primaries have changed; start the search again")
		}
		nodes = nodes[i:]
	}
	for began, count := time.Now(), pageSize; len(nodes) > 0; {
		keys, next, err := l.scan(nodes[0], q, cursor, count)
		if ctx.Err() != nil || client.HasCode(err, "NOPERM", "ERR") || l.proxied && err != nil {
			return page, cmp.Or(ctx.Err(), err)
		} else if err != nil {
			page.Warnings, next = append(page.Warnings, leftOut(nodes[0], err)), "0"
		}
		if len(keys) < pageSize/10 {
			count = min(2*count, 10*pageSize)
		}
		if page.Keys, cursor = append(page.Keys, keys...), next; cursor == "0" {
			nodes = nodes[1:]
		}
		if len(nodes) > 0 && (len(page.Keys) >= pageSize || time.Since(began) > scanTime) {
			page.Next = nodes[0].ID + " " + cursor
			break
		}
	}
	return page, nil
}

func leftOut(n *health.Node, err error) string {
	return fmt.Sprintf("Keys of %s are missing: %v", n.Addr, err)
}

// scan takes one step of SCAN on a node.
func (l *link) scan(n *health.Node, q KeyQuery, cursor string, count int) (keys []Key, next string, err error) {
	if err := l.visit(n); err != nil {
		return nil, "", err
	}
	args := []string{"SCAN", cursor, "MATCH", cmp.Or(q.Pattern, "*"), "COUNT", strconv.Itoa(count)}
	if q.Type != "" {
		args = append(args, "TYPE", q.Type)
	}
	v, err := l.do(args...)
	if err == nil {
		keys, err = l.describe(elem(v, 1).Elems)
	}
	return keys, elem(v, 0).Text(), err
}

// describe asks the connected node about keys. It leaves out those that no longer exist.
func (l *link) describe(names []resp.Reply) (keys []Key, err error) {
	var commands [][]string
	for _, v := range names {
		name := v.Text()
		commands = append(commands, []string{"TYPE", name}, []string{"PTTL", name}, keysize.UsageCommand(name))
	}
	replies, err := l.conn.Pipeline(replyTime, commands)
	if err != nil {
		l.close()
		return nil, err
	}
	for i, name := range names {
		if key := keyOf(name.Text(), replies[3*i], replies[3*i+1], replies[3*i+2]); key.Type != "none" {
			keys = append(keys, key)
		}
	}
	return keys, nil
}

// lookUp describes one key, and leaves the link at its node. A missing key has the type "none".
func (l *link) lookUp(name string) (Key, error) {
	kind, err := l.do("TYPE", name)
	if err != nil {
		return Key{}, err
	}
	ttl, _ := l.do("PTTL", name) // the user may lack these two commands
	size, _ := l.do(keysize.UsageCommand(name)...)
	return keyOf(name, kind, ttl, size), nil
}

func keyOf(name string, kind, ttl, size resp.Reply) Key {
	key := Key{ID: []byte(name), Name: show(name), TTL: integer(ttl), Bytes: integer(size)}
	if kind.Err() == nil {
		key.Type = kind.Text()
	}
	return key
}

func integer(v resp.Reply) *int64 {
	if v.Kind != resp.Integer {
		return nil
	}
	return new(v.Int)
}
