package importer

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/compat"
	"github.com/skeindb/skein/internal/base/hashslot"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/data/rdb"
	"github.com/skeindb/skein/internal/tools/terminal"
)

// origin is what is moved in: one primary, or those of a cluster.
type origin struct {
	place
	what   string // for people
	shards []*shard
	owners []*shard // by slot; nil outside of a cluster
	pins   hashslot.Pins

	isTarget  bool // one of its databases is copied into another
	tracks    bool // it says which keys change
	expires   bool // it knows PEXPIRETIME
	functions bool // it knows FUNCTION
	blesses   bool // it knows BLESS
}

// expiryCommand returns the command that asks when a key expires.
func (o *origin) expiryCommand() string {
	if o.expires {
		return "PEXPIRETIME"
	}
	return "PTTL"
}

// find makes the origin of what answers at a place: a server, a node of a cluster, or a
// sentinel, which is asked for the primary called name.
func find(ctx context.Context, p place, name string) (*origin, error) {
	for range 3 { // a sentinel and a replica name another server
		if err := p.resolve(ctx); err != nil {
			return nil, err
		}
		l, err := p.open(ctx, p.addr)
		if err != nil {
			return nil, err
		}
		defer l.Close()
		v, err := l.one("INFO")
		if err != nil {
			return nil, err
		}
		info := client.Fields(v.Text())
		switch {
		case info["redis_mode"] == "sentinel":
			if p.addr, err = watched(l, name); err != nil {
				return nil, err
			}
			continue
		case info["cluster_enabled"] != "1" && info["role"] == "slave":
			p.addr = net.JoinHostPort(info["master_host"], info["master_port"])
			continue
		}
		o := &origin{place: p}
		o.knows(info)
		if info["cluster_enabled"] != "1" {
			o.shards = []*shard{newShard(o, p.addr)}
			return o, nil
		}
		return o, o.readSlots(l)
	}
	return nil, errors.New(p.addr + " follows a server that is not a primary")
}

// knows reads from the version what the servers can do.
func (o *origin) knows(info map[string]string) {
	o.pins = hashslot.PinsOf(info)
	kind, version := "Redis", info["redis_version"]
	if v := info["valkey_version"]; v != "" {
		kind, version = "Valkey", v
	}
	if name := info["server_name"]; name == "skein" {
		kind, version = "Skein", info["skein_version"]
	}
	o.what = kind + " " + version
	major, _, _ := strings.Cut(info["redis_version"], ".")
	n, _ := strconv.Atoi(major)
	o.tracks, o.expires, o.functions = n >= 6, n >= 7, n >= 7
	o.blesses = compat.RDBVersionOf(info) >= rdb.NoEvictVersion
}

// watched asks a sentinel for the address of a primary.
func watched(l *link, name string) (string, error) {
	v, err := l.one("SENTINEL", "MASTERS")
	if err != nil {
		return "", err
	}
	found := map[string]string{}
	for _, m := range v.Elems {
		f := m.Fields()
		if name == "" || name == f["name"] {
			found[f["name"]] = net.JoinHostPort(f["ip"], f["port"])
		}
	}
	names := slices.Sorted(maps.Keys(found))
	if len(names) != 1 {
		return "", fmt.Errorf("the sentinel watches %d such primaries (%s): choose one with --name", len(names), strings.Join(names, ", "))
	}
	return found[names[0]], nil
}

// readSlots reads which primary has which slots.
func (o *origin) readSlots(l *link) error {
	owners, err := slotOwners(l, o.addr)
	if err != nil {
		return err
	}
	by := map[string]*shard{}
	o.owners = make([]*shard, len(owners))
	for slot, addr := range owners {
		if addr == "" {
			return fmt.Errorf("%s: slot %d has no owner; run %s", o.addr, slot, client.Suggest("skein cluster fix", o.flags, o.addr))
		}
		if by[addr] == nil {
			by[addr] = newShard(o, addr)
			o.shards = append(o.shards, by[addr])
		}
		o.owners[slot] = by[addr]
	}
	o.what += ", a cluster of " + terminal.Plural(len(o.shards), "shard")
	return nil
}

// slotOwners asks a node for the address of each slot's primary, "" for a slot that nobody
// has.
func slotOwners(l *link, asked string) ([]string, error) {
	v, err := l.one("CLUSTER", "SLOTS")
	if err != nil {
		return nil, err
	}
	owners := make([]string, hashslot.Count)
	for _, r := range v.Elems {
		if len(r.Elems) < 3 || len(r.Elems[2].Elems) < 2 {
			return nil, errors.New(asked + ": CLUSTER SLOTS is not understood")
		}
		host, port := r.Elems[2].Elems[0].Text(), r.Elems[2].Elems[1].Text()
		if host == "" || host == "?" || r.Elems[2].Elems[0].Null { // the one that was asked
			host, _, _ = net.SplitHostPort(asked)
		}
		for slot := max(r.Elems[0].Int, 0); slot <= min(r.Elems[1].Int, int64(len(owners)-1)); slot++ {
			owners[slot] = net.JoinHostPort(host, port)
		}
	}
	return owners, nil
}

// shard returns who has a key.
func (o *origin) shard(db int, name string) *shard {
	if o.owners == nil {
		return o.shards[0]
	}
	return o.owners[o.pins.Slot(o.db+db, []byte(name))]
}

// databases asks a server which databases have keys, and how many.
func databases(l *link) (map[int]int64, error) {
	v, err := l.one("INFO", "keyspace")
	if err != nil {
		return nil, err
	}
	keys := client.Keyspace(client.Fields(v.Text()), "keys")
	if !l.oneDB {
		return keys, nil
	} else if keys[l.first] == 0 { // a node of a cluster may not even have it yet
		return nil, nil
	}
	return map[int]int64{0: keys[l.first]}, nil
}

// errEnough ends a scan early.
var errEnough = errors.New("scan ended early")

// scan passes all keys of a database on, in pages.
func scan(l *link, db int, page func(names []string) error) error {
	return scanWith(l, db, func(cursor string) []string { return []string{"SCAN", cursor, "COUNT", "500"} }, page)
}

// scanWith is scan with any request that replies as SCAN does.
func scanWith(l *link, db int, request func(cursor string) []string, page func(names []string) error) error {
	for cursor := "0"; ; {
		var v resp.Reply
		args := request(cursor)
		if err := l.run(db, [][]string{args}, func(_ int, reply resp.Reply) { v = reply }); err != nil {
			return err
		}
		if err := v.Err(); err != nil {
			return fmt.Errorf("%s: %s: %w", l.RemoteAddr(), args[0], err)
		}
		if len(v.Elems) != 2 {
			return fmt.Errorf("%s: %s: unexpected reply", l.RemoteAddr(), args[0])
		}
		names := make([]string, len(v.Elems[1].Elems))
		for i, e := range v.Elems[1].Elems {
			names[i] = e.Text()
		}
		if err := page(names); err != nil {
			return err
		}
		if cursor = v.Elems[0].Text(); cursor == "0" {
			return nil
		}
	}
}
