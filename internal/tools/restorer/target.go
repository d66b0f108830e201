package restorer

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/hashslot"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/tools/archive"
)

// markerKey exists while a restore is unfinished. It lets the same command continue with the same
// time, and although the target is no longer empty.
const markerKey = "skein:restore-in-progress"

// target is one server, or a cluster as it was when the restore began.
type target struct {
	ctx        context.Context
	login      client.Login
	seed       string
	cluster    bool
	nodes      []string // primaries and replicas
	primaries  []primary
	owners     [hashslot.Count]int // indexes of primaries
	pins       hashslot.Pins       // also those that the restore will add
	incomplete bool                // nodes lacks some that have failed
	keys       int64
	hasPXAT    bool // all primaries know SET with PXAT
}

type primary struct {
	addr string
	info map[string]string
}

func openTarget(ctx context.Context, login client.Login, addr string) (*target, error) {
	t := &target{ctx: ctx, login: login, seed: addr, hasPXAT: true, pins: hashslot.Pins{}}
	nodes, err := login.Nodes(ctx, addr)
	if err != nil {
		return nil, err
	} else if t.cluster = nodes != nil; !t.cluster {
		nodes = []client.Node{{Addr: addr, Slots: [][2]int{{0, hashslot.Count - 1}}}}
	}
	assigned := 0
	for _, n := range nodes {
		if !n.Failed && n.Addr != "" {
			t.nodes = append(t.nodes, n.Addr)
		} else {
			t.incomplete = true
		}
		if len(n.Slots) == 0 {
			continue
		}
		for _, span := range n.Slots {
			for slot := span[0]; slot <= span[1]; slot++ {
				t.owners[slot], assigned = len(t.primaries), assigned+1
			}
		}
		v, err := t.ask(n.Addr, "INFO")
		info := client.Fields(v.Text())
		if err != nil {
			return nil, err
		} else if info["role"] != "master" {
			return nil, fmt.Errorf("%s is a replica; name its primary", n.Addr)
		} else if info["loading"] == "1" {
			return nil, fmt.Errorf("%s is loading its data; try again later", n.Addr)
		}
		maps.Copy(t.pins, hashslot.PinsOf(info))
		var major int
		fmt.Sscanf(info["redis_version"], "%d", &major) // an unknown version counts as an old one
		t.hasPXAT = t.hasPXAT && major >= 7
		t.primaries, t.keys = append(t.primaries, primary{n.Addr, info}), t.keys+client.KeyspaceTotal(info, "keys")
	}
	if assigned < hashslot.Count {
		return nil, fmt.Errorf("%d slots of the target have no owner; run skein cluster fix %s", hashslot.Count-assigned, addr)
	}
	return t, nil
}

// ask sends one command over a new connection, since the user may take long to confirm the plan.
func (t *target) ask(addr string, args ...string) (v resp.Reply, err error) {
	c, err := t.login.Open(t.ctx, addr)
	if err != nil {
		return v, err
	}
	defer c.Close()
	if v, err = c.Ask(10*client.ReplyTime, args...); err != nil {
		err = fmt.Errorf("%s: %s: %w", addr, args[0], err)
	}
	return v, err
}

func (t *target) onPrimaries(args ...string) error {
	for _, p := range t.primaries {
		if _, err := t.ask(p.addr, args...); err != nil {
			return err
		}
	}
	return nil
}

func (t *target) markerNode() string {
	return t.primaries[t.owners[hashslot.Slot([]byte(markerKey))]].addr
}

// marker is the value of markerKey.
type marker struct {
	request string // the sources and the flags other than --to
	to      string // --to as it was typed
	time    archive.Time
}

// unfinished returns the marker of an interrupted restore, or the zero value.
func (t *target) unfinished() (m marker) {
	v, _ := t.ask(t.markerNode(), "GET", markerKey) // without it, a target with keys is refused
	if _, err := fmt.Sscanf(v.Text(), "%q %q %d", &m.request, &m.to, (*int64)(&m.time)); err != nil {
		return marker{}
	}
	return m
}

func (t *target) mark(ctx context.Context, m marker) error {
	return t.onMarker(ctx, "SET", markerKey, fmt.Sprintf("%q %q %d", m.request, m.to, int64(m.time)))
}

func (t *target) onMarker(ctx context.Context, args ...string) error {
	return t.writer(ctx).slowly(t.markerNode(), 0, resp.AppendCommandStrings(nil, args...))
}

// clear deletes the keys that match a pattern, or all keys and functions if it is "".
func (t *target) clear(pattern string) error {
	if pattern == "" {
		if err := t.onPrimaries("FLUSHALL"); err != nil {
			return err
		}
		return t.onPrimaries("FUNCTION", "FLUSH")
	}
	w := t.writer(t.ctx)
	for _, p := range t.primaries {
		c, err := t.login.Open(t.ctx, p.addr)
		if err != nil {
			return err
		}
		defer c.Close()
		for db := range client.Keyspace(p.info, "keys") {
			if _, err := c.Ask(client.ReplyTime, "SELECT", strconv.Itoa(db)); err != nil {
				return err
			}
			for cursor := "0"; cursor != ""; {
				v, err := c.Ask(client.ReplyTime, "SCAN", cursor, "MATCH", pattern, "COUNT", "1000")
				if err != nil || len(v.Elems) != 2 {
					return fmt.Errorf("%s: SCAN: %v", p.addr, err)
				}
				for _, name := range v.Elems[1].Elems {
					if err := w.send(t.pins.Slot(db, name.Str), db, []byte("DEL"), name.Str); err != nil {
						return err
					}
				}
				if cursor = v.Elems[0].Text(); cursor == "0" {
					cursor = ""
				}
			}
		}
	}
	return w.finish()
}

// finish makes sure that the target has kept what it was given, sets the users, and removes the marker.
func (t *target) finish(ctx context.Context, users []byte) error {
	for _, p := range t.primaries {
		v, err := t.ask(p.addr, "INFO")
		switch info := client.Fields(v.Text()); {
		case err != nil:
			return err
		case info["run_id"] != p.info["run_id"] || info["role"] != "master":
			return fmt.Errorf("%s restarted or failed over, and may have lost keys", p.addr)
		case info["evicted_keys"] != p.info["evicted_keys"]:
			return fmt.Errorf("%s has evicted keys; raise its maxmemory", p.addr)
		}
	}
	var conns []*client.Conn // all are opened first, because our own password may change
	for i := 0; i < len(t.nodes) && len(users) > 0; i++ {
		c, err := t.login.Open(ctx, t.nodes[i])
		if err != nil {
			return err
		}
		defer c.Close()
		conns = append(conns, c)
	}
	setUsers := func(own bool) error {
		for line := range strings.Lines(string(users)) {
			words := strings.Fields(line) // user NAME RULE...
			if len(words) < 3 || own != (words[1] == cmp.Or(t.login.User, "default")) {
				continue
			}
			for i, c := range conns {
				if _, err := c.Ask(client.ReplyTime, slices.Concat([]string{"ACL", "SETUSER", words[1], "reset"}, words[2:])...); err != nil {
					return fmt.Errorf("%s: user %s: %w", t.nodes[i], words[1], err)
				}
			}
		}
		return nil
	}
	if err := setUsers(false); err != nil {
		return err
	}
	if err := t.onMarker(ctx, "DEL", markerKey); err != nil {
		return err
	}
	return setUsers(true) // last, because our own user may lose the rights for the other steps
}
