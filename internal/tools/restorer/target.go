package restorer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/tools/archive"
	"github.com/skeindb/skein/internal/tools/dataset"
	"github.com/skeindb/skein/internal/tools/terminal"
	"github.com/skeindb/skein/internal/tools/transfer"
)

// markerKey exists while a restore is unfinished. It lets the same command continue with the same
// time, and although the target is no longer empty.
const markerKey = "skein:restore-in-progress"

// target is where a restore writes.
type target struct {
	*transfer.Target
	ctx     context.Context
	seed    string
	db      int   // has the marker
	oneDB   bool  // all other databases are left alone
	keys    int64 // in the databases that are not left alone
	hasPXAT bool  // all primaries know SET with PXAT
}

func (r *restore) openTarget(ctx context.Context, login client.Login, addr string) (*target, error) {
	t := &target{ctx: ctx, seed: addr, db: r.Into, oneDB: r.OneDatabase, hasPXAT: true}
	nodes, err := login.Nodes(ctx, addr)
	if errors.Is(err, client.ErrProxyPort) {
		r.warn(fmt.Sprintf("%v. %s", err, transfer.ThroughProxy))
	} else if err != nil {
		return nil, err
	}
	if t.Target, err = transfer.OpenTarget(ctx, login, addr, nodes); err != nil {
		return nil, err
	}
	for _, p := range t.Primaries {
		var major int
		fmt.Sscanf(p.Info["redis_version"], "%d", &major) // an unknown version counts as an old one
		t.hasPXAT = t.hasPXAT && major >= 7
	}
	for db, n := range t.Keys() {
		if t.covers(db) {
			t.keys += n
		}
	}
	return t, nil
}

func (t *target) covers(db int) bool { return !t.oneDB || db == t.db }

func (t *target) slotOf(k *dataset.Key) uint16 { return t.Pins.Slot(k.DB, k.Name) }

// markerNode returns the primary that has markerKey in a database.
func (t *target) markerNode(db int) string {
	return t.Primaries[t.Owners[t.Pins.Slot(db, []byte(markerKey))]].Addr
}

// marker is the value of markerKey.
type marker struct {
	loans   string // see transfer.Plan.Loans; release 0.4.0 stored none
	request string // the sources and the flags other than --to
	to      string // --to as it was typed
	time    archive.Time
}

// unfinished returns the marker of an interrupted restore, or the zero value.
func (t *target) unfinished() (m marker) {
	v, _ := t.AskIn(t.db, t.markerNode(t.db), "GET", markerKey) // without it, a target with keys is refused
	if n, _ := fmt.Sscanf(v.Text(), "%q %q %d %q", &m.request, &m.to, (*int64)(&m.time), &m.loans); n < 3 {
		return marker{}
	}
	return m
}

func (t *target) mark(ctx context.Context, m marker) error {
	return t.onMarker(ctx, "SET", markerKey, fmt.Sprintf("%q %q %d %q", m.request, m.to, int64(m.time), m.loans))
}

func (t *target) onMarker(ctx context.Context, args ...string) error {
	return t.writer(ctx).slowly(t.markerNode(t.db), t.db, resp.AppendCommandStrings(nil, args...))
}

// clear deletes the keys that match a pattern, or else the one database, or all keys and functions.
func (t *target) clear(pattern string) error {
	if pattern == "" && t.oneDB {
		for _, p := range t.Primaries {
			if _, err := t.AskIn(t.db, p.Addr, "FLUSHDB"); err != nil && !client.Is(err, client.NoSuchDatabase) { // it gets the database later
				return err
			}
		}
		return nil
	} else if pattern == "" {
		if err := t.OnPrimaries("FLUSHALL"); err != nil {
			return err
		}
		return t.OnPrimaries("FUNCTION", "FLUSH")
	}
	w := t.writer(t.ctx)
	for _, p := range t.Primaries {
		c, err := t.Login.Open(t.ctx, p.Addr)
		if err != nil {
			return err
		}
		defer c.Close()
		for db := range client.Keyspace(p.Info, "keys") {
			if !t.covers(db) {
				continue
			}
			if _, err := c.Ask(client.ReplyTime, "SELECT", strconv.Itoa(db)); err != nil {
				return err
			}
			for cursor := "0"; cursor != ""; {
				v, err := c.Ask(client.ReplyTime, "SCAN", cursor, "MATCH", pattern, "COUNT", "1000")
				if err != nil || len(v.Elems) != 2 {
					return fmt.Errorf("%s: SCAN: %v", p.Addr, err)
				}
				for _, name := range v.Elems[1].Elems {
					if err := w.send(t.Pins.Slot(db, name.Str), db, []byte("DEL"), name.Str); err != nil {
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

// finish makes sure that the target has kept what it was given, sets the definitions and users, and removes the marker.
func (r *restore) finish(ctx context.Context, users []byte) error {
	t, restored := r.target, func(db int) bool { return r.needs.Databases[db] != nil }
	for _, p := range t.Primaries {
		v, err := t.Ask(p.Addr, "INFO")
		info := client.Fields(v.Text())
		switch evicted := transfer.Evicted(p.Info, info, restored, r.needs.expiring); {
		case err != nil:
			return err
		case !transfer.StayedPrimary(p.Info, info):
			return fmt.Errorf("%s restarted or failed over, and may have lost keys", p.Addr)
		case evicted > 0 && r.plan.Fills(p.Addr) && evicted <= client.KeyspaceTotal(info, "keys")/4: // more shows that the plan was wrong
			r.out.Linef("Warning: %s is full, and has evicted %s.", p.Addr, terminal.Plural(evicted, "key"))
		case evicted > 0:
			return fmt.Errorf("%s has evicted keys; raise its maxmemory", p.Addr)
		}
	}
	var conns []*client.Conn // all are opened first, because our own password may change
	for i := 0; i < len(t.Nodes) && len(users) > 0; i++ {
		c, err := t.Login.Open(ctx, t.Nodes[i])
		if err != nil {
			return err
		}
		defer c.Close()
		conns = append(conns, c)
	}
	setUsers := func(own bool) error {
		for line := range strings.Lines(string(users)) {
			words := strings.Fields(line) // user NAME RULE...
			if len(words) < 3 || own != (words[1] == cmp.Or(t.Login.User, "default")) {
				continue
			}
			for i, c := range conns {
				if _, err := c.Ask(client.ReplyTime, slices.Concat([]string{"ACL", "SETUSER", words[1], "reset"}, words[2:])...); err != nil {
					return fmt.Errorf("%s: user %s: %w", t.Nodes[i], words[1], err)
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
	if err := r.plan.Finish(r.out); err != nil {
		return err
	}
	return setUsers(true) // last, because our own user may lose the rights for the other steps
}
