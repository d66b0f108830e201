package restorer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/hashslot"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/tools/archive"
	"github.com/skeindb/skein/internal/tools/dataset"
	"github.com/skeindb/skein/internal/tools/keywriter"
	"github.com/skeindb/skein/internal/tools/transfer"
)

// markerKey exists while a restore is unfinished. It lets the same command continue with the same
// time, and although the target is no longer empty.
const markerKey = "skein:restore-in-progress"

// target is where a restore writes.
type target struct {
	*transfer.Target
	ctx       context.Context
	seed      string
	db        int   // has the marker
	oneDB     bool  // all other databases are left alone
	keys      int64 // in the databases that are not left alone
	hasPXAT   bool  // all primaries know SET with PXAT
	onlySkein bool  // all primaries run Skein, which reads both forms of ds.Backlens

	commandLimit func() int // askCommandLimit, asked once
}

func (r *restore) openTarget(ctx context.Context, login client.Login, addr string) (*target, error) {
	nodes, err := login.Nodes(ctx, addr)
	if errors.Is(err, client.ErrProxyPort) {
		r.warn(fmt.Sprintf("%v. %s", err, transfer.ThroughProxy))
	} else if err != nil {
		return nil, err
	}
	return target{ctx: ctx, seed: addr, db: r.Into, oneDB: r.OneDatabase}.with(login, nodes)
}

// look returns the target as it is now.
func (t *target) look() (now *target, err error) {
	if !t.Cluster {
		return t.with(t.Login, nil)
	}

	addrs := append([]string{t.Routes.Layout().Source, t.seed}, t.Nodes...)
	nodes, err := keywriter.AskAny(t.ctx, slices.Compact(addrs), func(ctx context.Context, addr string) ([]client.Node, error) {
		nodes, err := t.Login.Nodes(ctx, addr)
		if err == nil && nodes == nil {
			err = errors.New("the target is no longer a cluster")
		}
		return nodes, err
	})
	if err != nil {
		return nil, err
	}
	return t.with(t.Login, nodes)
}

// lookPatiently is look, but gives a cluster the time to replace a primary.
func (t *target) lookPatiently() (*target, error) {
	for end := time.Now().Add(steadyTime); ; time.Sleep(100 * time.Millisecond) {
		now, err := t.look()
		if err == nil || !t.Cluster || t.ctx.Err() != nil || time.Now().After(end) || client.HasCode(err, "NOPERM", "NOAUTH", "WRONGPASS") {
			return now, err
		}
	}
}

// with returns a copy of t that describes the given nodes.
func (t target) with(login client.Login, nodes []client.Node) (_ *target, err error) {
	t.keys, t.hasPXAT, t.onlySkein = 0, true, true
	t.commandLimit = sync.OnceValue((&t).askCommandLimit)
	t.Target, err = transfer.OpenTarget(t.ctx, login, t.seed, nodes)
	if err != nil {
		return nil, err
	}
	for _, p := range t.Primaries {
		var major int
		fmt.Sscanf(p.Info["redis_version"], "%d", &major) // an unknown version counts as an old one
		t.hasPXAT = t.hasPXAT && major >= 7
		t.onlySkein = t.onlySkein && p.Info["skein_version"] != ""
	}
	for db, n := range t.Keys() {
		if t.covers(db) {
			t.keys += n
		}
	}
	return &t, nil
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
	w := t.writer(ctx)
	defer w.out.Close()
	return w.run(keywriter.Command{DB: t.db, Slot: hashslot.Slot([]byte(markerKey)), Bytes: resp.AppendCommandStrings(nil, args...)})
}

// finish sets the definitions and users, and removes the marker.
func (r *restore) finish(ctx context.Context, users []byte) error {
	t := r.target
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
			words := strings.Fields(line) // user NAME RULE..., after the lines of the roles
			if len(words) < 3 {
				continue
			}
			set, ours := []string{"ACL", "SETUSER", words[1], "reset"}, words[1] == cmp.Or(t.Login.User, "default")
			if words[0] == "role" {
				set, ours = []string{"ACL", "SETROLE", words[1], "clearselectors", "resetkeys", "resetchannels", "alldbs", "-@all"}, false
			}
			if own != ours {
				continue
			}
			for i, c := range conns {
				if _, err := c.Ask(client.ReplyTime, slices.Concat(set, words[2:])...); err != nil {
					return fmt.Errorf("%s: %s %s: %w", t.Nodes[i], words[0], words[1], err)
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
