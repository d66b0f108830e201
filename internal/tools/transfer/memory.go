package transfer

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/search/indexdefs"
	"github.com/skeindb/skein/internal/tools/dataset"
	"github.com/skeindb/skein/internal/tools/dbrule"
	"github.com/skeindb/skein/internal/tools/terminal"
)

func (p Primary) limit() int64 { return client.Number(p.Info, "maxmemory") }

// Scale returns a scale with the target's encodings. It returns nil if the target has no memory limit, or is
// not Skein. The size of a key in RDB form then has to do.
func (t *Target) Scale() (*dataset.Scale, error) {
	if !slices.ContainsFunc(t.Primaries, func(p Primary) bool { return p.limit() > 0 && p.Info["skein_version"] != "" }) {
		return nil, nil
	}
	v, _ := t.askFirst("CONFIG", "GET", "*-max-listpack-*", "set-max-intset-entries", "list-compress-depth", "dialect") // or else the defaults
	return dataset.NewScale(v.Fields())
}

// CountIndexes adds the memory of a source's search indexes to a database that gets n of its keys.
// The indexes took size bytes while the source had the given keys, by database.
func (d *Database) CountIndexes(n, size int64, indexes indexdefs.Set, keys map[int]int64) {
	var indexed int64
	for db, count := range keys {
		if len(indexes.In(db)) > 0 {
			indexed += count
		}
	}
	d.IndexBytes += int64(float64(size) * float64(n) / float64(max(indexed, n, 1)))
}

// load is memory for keys, which is measured, and for search indexes, which is estimated.
type load struct{ keys, indexes int64 }

func (l *load) add(more load) { l.keys, l.indexes = l.keys+more.keys, l.indexes+more.indexes }
func (l load) likely() int64  { return l.keys + l.indexes }

// least allows for a rebuilt index being smaller than one that has seen many changes.
func (l load) least() int64 { return l.keys + l.indexes/2 }

func (d *Database) load() (l load) {
	for _, n := range d.Bytes {
		l.keys += n
	}
	return load{l.keys, d.IndexBytes}
}

// kept returns the memory that a primary certainly keeps using, and whether it keeps any keys.
func (p *Plan) kept(n Primary) (size int64, keys bool) {
	size = client.Number(n.Info, "used_memory") - client.Number(n.Info, "mem_not_counted_for_evict")
	for db := range client.Keyspace(n.Info, "keys") {
		written := p.from.Databases[db] != nil
		if keys = keys || !p.o.FlushAll && !(written && p.o.Flush); written || p.o.FlushAll {
			size = 0
		}
	}
	return size, keys
}

// planMemory places the databases that become unsharded, and checks that each primary has room.
func (p *Plan) planMemory() (err error) {
	t := p.t
	loads := make([]load, len(t.Primaries))
	for db, d := range p.from.Databases {
		if slot, pinned := t.Pins[db]; pinned {
			loads[t.Owners[slot]].add(d.load())
		} else if all := d.load(); !slices.Contains(p.unshard, db) {
			for i, n := range d.Bytes {
				loads[i].add(load{n, int64(float64(all.indexes) * float64(n) / float64(max(all.keys, 1)))})
			}
		}
	}
	err = p.place(loads)
	for i, n := range t.Primaries {
		limit, need := n.limit(), loads[i]
		earlier, renewed := p.earlierLoan(n)
		if renewed {
			limit, p.lent = earlier.limit, append(p.lent, earlier)
			note(&p.Steps, "The maxmemory of %s is raised as in the interrupted restore, and ends at %s", n.Addr, terminal.Size(limit))
		}
		if limit == 0 || need.keys == 0 {
			continue
		}
		kept, hasKeys := p.kept(n)
		fixed, evicts := kept, n.Info["maxmemory_policy"] != "noeviction"
		if evicts && hasKeys && !p.o.NoEviction {
			fixed = 0
		}
		facts := fmt.Sprintf("%s would get about %s of data", n.Addr, terminal.Size(need.likely()))
		if kept > limit/10 {
			facts += " beside the " + terminal.Size(kept) + " that it uses"
		}
		switch {
		case fixed+need.least() > limit+limit/20: // a full server is a little over its limit
			err = errors.Join(err, fmt.Errorf("%s; raise its maxmemory of %s", facts, terminal.Size(limit)))
		case kept+need.likely() < limit-limit/5: // room for hash tables and buffers
		case p.o.LendRoom && !renewed && !hasKeys && !strings.HasPrefix(n.Info["maxmemory_policy"], "allkeys-") && t.setLimit(n.Addr) == limit:
			p.fills[n.Addr], p.lent = true, append(p.lent, loan{n.Addr, limit})
			note(&p.Warnings, "%s, and will be about full. Its maxmemory of %s is raised by %s until the keys are written", facts, terminal.Size(limit), terminal.Size(spare(limit)))
		case evicts:
			p.fills[n.Addr] = !hasKeys
			note(&p.Warnings, "%s, and may evict keys to stay within its maxmemory of %s", facts, terminal.Size(limit))
		default:
			note(&p.Warnings, "%s, and may refuse the last keys at its maxmemory of %s", facts, terminal.Size(limit))
		}
	}
	return err
}

// Fills reports whether the plan has said that the data alone fills a primary that evicts, as a full cache does.
func (p *Plan) Fills(addr string) bool { return p.fills[addr] }

// place chooses a slot for each database that becomes unsharded, and adds it to the loads.
func (p *Plan) place(loads []load) error {
	t := p.t
	size := func(db int) int64 { return p.from.Databases[db].load().likely() + 1 } // empty ones are spread too
	slices.SortStableFunc(p.unshard, func(a, b int) int { return cmp.Compare(size(b), size(a)) })
	var sizes, room []int64
	for _, db := range p.unshard {
		sizes = append(sizes, size(db))
	}
	for i, n := range t.Primaries {
		free := cmp.Or(n.limit(), math.MaxInt64/2)
		if kept, hasKeys := p.kept(n); hasKeys {
			free -= kept
		}
		room = append(room, free-loads[i].likely())
	}
	shards := make([][]int, len(t.Primaries))
	for slot, i := range t.Owners {
		shards[i] = append(shards[i], slot)
	}
	for n, i := range pack(sizes, room) {
		db := p.unshard[n]
		slot, ok := dbrule.ChooseSlot(shards[i:i+1], p.Pins)
		if !ok {
			if slot, ok = dbrule.ChooseSlot(shards, p.Pins); !ok {
				return fmt.Errorf("the target has no free slot for the unsharded database %d", db)
			}
		}
		p.Pins[db], i = uint16(slot), t.Owners[slot]
		loads[i].add(p.from.Databases[db].load())
		note(&p.Steps, "Database %d becomes unsharded, as in the source. It goes to %s", db, t.Primaries[i].Addr)
	}
	return nil
}

// pack returns a bin for each size, so that the fullest bin has as much room left as possible. Sizes are in
// descending order. The search begins with the greedy choice, and keeps the best that it finds within a limit of work.
func pack(sizes, room []int64) (best []int) {
	chosen, bestLeft, work := make([]int, len(sizes)), int64(math.MinInt64), 5_000_000
	var try func(n int, left int64)
	try = func(n int, left int64) {
		if n == len(sizes) {
			best, bestLeft = slices.Clone(chosen), left
			return
		}
		work -= len(room)
		for _, free := range slices.Backward(slices.Compact(slices.Sorted(slices.Values(room)))) {
			i, after := slices.Index(room, free), free-sizes[n]
			if min(left, after) <= bestLeft || work < 0 && best != nil {
				return
			}
			chosen[n], room[i] = i, after
			try(n+1, min(left, after))
			room[i] = free
		}
	}
	try(0, math.MaxInt64)
	return best
}

// Evicted returns how many keys a server may have evicted from some databases between two replies to INFO.
// expiring says whether any of their keys had a TTL.
func Evicted(before, after map[string]string, in func(db int) bool, expiring bool) int64 {
	if client.Number(after, "evicted_keys") < client.Number(before, "evicted_keys") { // CONFIG RESETSTAT
		before = nil
	}
	n, byDB := int64(0), false
	for field, value := range after {
		if number, ok := strings.CutPrefix(field, "evicted_keys_db"); ok {
			byDB = true
			if db, _ := strconv.Atoi(number); in(db) {
				n += max(client.Number(client.Pairs(value), "count")-client.Number(client.Pairs(before[field]), "count"), 0)
			}
		}
	}
	if byDB || !expiring && strings.HasPrefix(after["maxmemory_policy"], "volatile-") && before["maxmemory_policy"] == after["maxmemory_policy"] {
		return n
	}
	return client.Number(after, "evicted_keys") - client.Number(before, "evicted_keys")
}
