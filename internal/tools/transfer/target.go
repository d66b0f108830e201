package transfer

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/hashslot"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/tools/keywriter"
)

// Target is one server, or a cluster as it was at one time.
type Target struct {
	Login     client.Login
	Cluster   bool
	Nodes     []string // the primaries, then the others
	Primaries []Primary
	Owners    [hashslot.Count]int // indexes of Primaries
	Pins      hashslot.Pins
	Routes    *keywriter.Routes // begin as the fields above, and then follow the cluster

	ctx        context.Context
	incomplete bool // Nodes lacks some that have failed
}

// Primary is a node that owns slots.
type Primary struct {
	Addr string
	Info map[string]string
}

// StayedPrimary reports whether a server has been a primary all the time between two replies to INFO.
// If not, it may have lost keys.
func StayedPrimary(before, after map[string]string) bool {
	promoted := after["master_replid2"] != before["master_replid2"] && client.Number(after, "second_repl_offset") > 0
	// A promotion after a broken full sync leaves no second ID.
	const received = "total_net_repl_input_bytes"
	promoted = promoted || after["master_replid"] != before["master_replid"] && client.Number(after, received) > client.Number(before, received)
	return after["run_id"] == before["run_id"] && after["role"] == "master" && !promoted
}

// ThroughProxy says what it means that only the proxy port of a target can be reached.
const ThroughProxy = "Through the proxy port, no database becomes unsharded, and only one shard is checked for memory and restarts"

// OpenTarget inspects the nodes of a cluster or, if there are none, the server at addr.
func OpenTarget(ctx context.Context, login client.Login, addr string, nodes []client.Node) (*Target, error) {
	t := &Target{ctx: ctx, Login: login, Cluster: nodes != nil, Pins: hashslot.Pins{}}
	t.Routes = keywriter.NewRoutes(layoutOf(addr, nodes, t.Pins), t.readLayout)
	if !t.Cluster {
		nodes = []client.Node{{Addr: addr, Slots: [][2]int{{0, hashslot.Count - 1}}}}
	}
	assigned := 0
	nodes = slices.Clone(nodes)
	slices.SortStableFunc(nodes, func(a, b client.Node) int { return min(len(b.Slots), 1) - min(len(a.Slots), 1) })
	for _, n := range nodes {
		if !n.Failed && n.Addr != "" {
			t.Nodes = append(t.Nodes, n.Addr)
		} else {
			t.incomplete = true
		}
		if len(n.Slots) == 0 {
			continue
		}
		for _, span := range n.Slots {
			for slot := span[0]; slot <= span[1]; slot++ {
				t.Owners[slot], assigned = len(t.Primaries), assigned+1
			}
		}
		t.Primaries = append(t.Primaries, Primary{Addr: n.Addr})
		v, err := t.Ask(n.Addr, "INFO")
		info := client.Fields(v.Text())
		if err != nil {
			return nil, err
		} else if info["role"] != "master" {
			return nil, fmt.Errorf("%s is a replica; name its primary", n.Addr)
		} else if info["loading"] == "1" {
			return nil, fmt.Errorf("%s is loading its data; try again later", n.Addr)
		}
		maps.Copy(t.Pins, hashslot.PinsOf(info))
		t.Primaries[len(t.Primaries)-1].Info = info
	}
	if assigned < hashslot.Count {
		return nil, fmt.Errorf("%d slots of the target have no owner; run %s", hashslot.Count-assigned, client.Suggest("skein cluster fix", login.Flags, addr))
	}
	return t, nil
}

// InfoOf returns the reply of a primary to INFO, or nil if addr is none.
func (t *Target) InfoOf(addr string) map[string]string {
	if i := slices.IndexFunc(t.Primaries, func(p Primary) bool { return p.Addr == addr }); i >= 0 {
		return t.Primaries[i].Info
	}
	return nil
}

func (t *Target) isPrimary(addr string) bool {
	return slices.ContainsFunc(t.Primaries, func(p Primary) bool { return p.Addr == addr })
}

// SameLayout reports whether every key has the same place in t as in an earlier look at the target.
func (t *Target) SameLayout(earlier *Target) bool {
	for slot, i := range &t.Owners {
		if t.Primaries[i].Addr != earlier.Primaries[earlier.Owners[slot]].Addr {
			return false
		}
	}
	return maps.Equal(t.Pins, earlier.Pins)
}

// CheckPrimaries returns an error unless t has had the same primaries all the time since an earlier look.
func (t *Target) CheckPrimaries(earlier *Target) error {
	for _, p := range earlier.Primaries {
		if !StayedPrimary(p.Info, t.InfoOf(p.Addr)) {
			return fmt.Errorf("%s restarted or failed over, and may have lost keys", p.Addr)
		}
	}
	if len(t.Primaries) != len(earlier.Primaries) {
		return errors.New("the target has a new shard, which was not checked")
	}
	return nil
}

// Keys returns the number of keys in each database that has some.
func (t *Target) Keys() map[int]int64 {
	keys := map[int]int64{}
	for _, p := range t.Primaries {
		for db, n := range client.Keyspace(p.Info, "keys") {
			keys[db] += n
		}
	}
	return keys
}

// Ask sends one command over a new connection, since the user may take long to confirm the plan.
// It stops waiting for a primary that has been replaced.
func (t *Target) Ask(addr string, args ...string) (resp.Reply, error) {
	return t.AskIn(0, addr, args...)
}

// AskIn is Ask in a database.
func (t *Target) AskIn(db int, addr string, args ...string) (v resp.Reply, err error) {
	ctx, hangUp := context.WithCancel(t.ctx)
	defer hangUp()
	limit := client.ReplyTime
	if t.isPrimary(addr) { // which may have to flush much data
		limit *= 10
		stop := t.Routes.Watch(ctx, addr, hangUp)
		defer stop()
	}

	c, err := t.Login.Open(ctx, addr)
	if err != nil {
		return v, err
	}
	defer c.Close()
	if t.Cluster {
		err = c.KeepClusterErrors(limit)
	}
	if err == nil && db != 0 {
		_, err = c.Ask(client.ReplyTime, "SELECT", strconv.Itoa(db))
	}
	if err == nil {
		v, err = c.Ask(limit, args...)
	}
	if err != nil {
		err = fmt.Errorf("%s: %s: %w", addr, args[0], err)
	}
	return v, err
}

func (t *Target) at(addr string) func(...string) (resp.Reply, error) {
	return func(args ...string) (resp.Reply, error) { return t.Ask(addr, args...) }
}

func (t *Target) askFirst(args ...string) (resp.Reply, error) {
	return t.Ask(t.Primaries[0].Addr, args...)
}

// OnPrimaries runs a command on each primary.
func (t *Target) OnPrimaries(args ...string) error {
	for _, p := range t.Primaries {
		if _, err := t.Ask(p.Addr, args...); err != nil {
			return err
		}
	}
	return nil
}
