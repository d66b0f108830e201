package importer

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/tools/transfer"
)

// Only changes at the origin are followed. This file checks that the target has kept what it was
// given, and that the origin has no keys outside the primaries that own slots.

// incarnation is the INFO of a primary of the target. It shows restarts, failovers and evictions.
type incarnation = map[string]string

// incarnations returns the incarnation of each primary of the target, by address.
func (t *target) incarnations(ctx context.Context) (map[string]incarnation, error) {
	if err := t.learn(ctx); err != nil {
		return nil, err
	}
	all := map[string]incarnation{}
	for _, addr := range t.primaries() {
		info, err := t.primaryInfo(ctx, addr)
		if err != nil {
			return nil, err
		}
		all[addr] = info
	}
	return all, nil
}

// checkTarget returns an error if the target may have lost keys since the round began.
func (r *round) checkTarget() error {
	now, err := r.to.incarnations(r.ctx)
	if err != nil {
		return err
	}
	return r.compareIncarnations(now)
}

// watchTarget is checkTarget before the hand-over. A node that does not answer may be in a failover,
// and is checked again later.
func (r *round) watchTarget() error {
	now, err := r.to.incarnations(r.ctx)
	if err != nil {
		return nil
	}
	return r.compareIncarnations(now)
}

func (r *round) compareIncarnations(now map[string]incarnation) error {
	imported := func(db int) bool { return !r.to.oneDB || db == r.to.db }
	for addr, was := range r.incarnations {
		if is := now[addr]; transfer.StayedPrimary(was, is) && transfer.Evicted(was, is, imported, r.expiring.Load()) > 0 {
			return final{fmt.Errorf("the target %s has evicted keys. Give it more memory, then run this again with --again", addr)}
		}
	}
	if !maps.EqualFunc(r.incarnations, now, transfer.StayedPrimary) {
		return errors.New("a primary of the target has restarted or changed, and may lack keys")
	}
	return nil
}

// sameCounts reports whether both sides have the same number of keys without an expiry in each
// database. The origin's writes are paused, but keys with an expiry still go at different times.
func (r *round) sameCounts() (bool, error) {
	surplus := map[int]int64{}
	add := func(p place, addr string, sign int64) error {
		info, err := p.info(r.ctx, addr, "keyspace")
		for db, n := range client.Keyspace(info, "keys") {
			if !p.oneDB || db == p.db {
				surplus[db-p.db] += sign * (n - client.Keyspace(info, "expires")[db])
			}
		}
		return err
	}
	for _, s := range r.from.shards {
		if err := add(r.from.place, s.addr, -1); err != nil {
			return false, err
		}
	}
	for _, addr := range r.to.primaries() {
		if err := add(r.to.place, addr, 1); err != nil {
			return false, err
		}
	}
	return !slices.ContainsFunc(slices.Collect(maps.Values(surplus)), func(n int64) bool { return n != 0 }), nil
}

// checkOpenSlots returns an error if a slot of the origin is being moved key by key. Some of its keys
// are then at a node that does not own it. Only the two nodes of a move list it.
func (o *origin) checkOpenSlots(ctx context.Context) error {
	if o.owners == nil {
		return nil
	}
	addrs := []string{}
	for _, s := range o.shards {
		addrs = append(addrs, s.addr)
	}
	for i := 0; i < len(addrs); i++ {
		l, err := o.open(ctx, addrs[i])
		if err != nil {
			return err
		}
		v, err := l.one("CLUSTER", "NODES")
		l.Close()
		var table client.Table
		if err == nil {
			table, err = client.ParseTable(v.Text())
		}
		if err != nil {
			return fmt.Errorf("cannot check the origin for open slots: %w", err)
		}
		for _, n := range table {
			switch open := n.OpenSlots(); {
			case len(open) > 0:
				return final{fmt.Errorf("slot %d of the origin is open at %s. Let its migration finish, or run %s; then run this again",
					open[len(open)-1], addrs[i], client.Suggest("skein cluster fix", o.flags, addrs[i]))}
			case i == 0 && n.Primary && !n.Myself && !n.HasSlots() && n.Connected && !n.Failed && !n.Suspect && !n.NoAddr: // it may be receiving its first slot
				addrs = append(addrs, n.Addr)
			}
		}
	}
	return nil
}

// foreignWrites returns the write commands that clients other than an import have sent to the
// target since it started.
func (t *target) foreignWrites(ctx context.Context) (names []string, err error) {
	for _, addr := range t.primaries() {
		stats, err := t.info(ctx, addr, "commandstats")
		if err != nil {
			return nil, err
		}
		ask := []string{"COMMAND", "INFO"}
		for field := range stats {
			name, ok := strings.CutPrefix(field, "cmdstat_")
			container, _, _ := strings.Cut(name, "|")
			ours := slices.Contains([]string{"restore", "unlink", "bless", "function"}, container) || strings.HasPrefix(name, "flush")
			if ok && !ours {
				ask = append(ask, name)
			}
		}
		l, err := t.open(ctx, addr)
		if err != nil {
			return nil, err
		}
		v, err := l.one(ask...)
		l.Close()
		if err != nil {
			return nil, err
		}
		for _, spec := range v.Elems { // name, arity, flags, ...
			for i := 0; len(spec.Elems) > 2 && i < len(spec.Elems[2].Elems); i++ {
				if spec.Elems[2].Elems[i].Text() == "write" {
					names = append(names, strings.ToUpper(spec.Elems[0].Text()))
				}
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names), nil
}
