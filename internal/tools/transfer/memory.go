package transfer

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/search/indexdefs"
	"github.com/skeindb/skein/internal/tools/dbrule"
	"github.com/skeindb/skein/internal/tools/keysize"
	"github.com/skeindb/skein/internal/tools/saving"
)

func (p Primary) limit() int64 { return client.Number(p.Info, "maxmemory") }

// Scale returns a scale with the target's encodings. It returns nil if the target has no memory limit, or is
// not Skein. The size of a key in RDB form then has to do.
func (t *Target) Scale() (*keysize.Scale, error) {
	if !slices.ContainsFunc(t.Primaries, func(p Primary) bool { return p.node().MemoryLimit() > 0 && p.Info["skein_version"] != "" }) {
		return nil, nil
	}
	v, _ := t.askFirst("CONFIG", "GET", "*-max-listpack-*", "set-max-intset-entries", "list-compress-depth", "dialect") // or else the defaults
	scale, err := keysize.NewScale(v.Fields())
	if err != nil {
		return nil, err
	}
	scale.Unpacked = slices.ContainsFunc(t.Primaries, func(p Primary) bool { return !p.node().PacksHashes() })
	return scale, nil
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

// keyBytes returns the memory of the keys, which is measured.
func (d *Database) keyBytes() (sum int64) {
	for _, n := range d.Bytes {
		sum += n
	}
	return sum
}

// size adds that of the search indexes, which is estimated.
func (d *Database) size() int64 { return d.keyBytes() + d.IndexBytes }

// place chooses a slot for each database that becomes unsharded, and adds it to that primary.
func (p *Plan) place(rooms []*room) error {
	t := p.t
	everywhere := saving.Settings{Strings: true, Idle: true}
	for _, r := range rooms {
		everywhere = saving.Settings{Strings: everywhere.Strings && r.compression.Strings, Idle: everywhere.Idle && r.compression.Idle}
	}
	size := func(db int) int64 { return p.from.Databases[db].sizeAt(everywhere) + 1 } // empty ones are spread too
	slices.SortStableFunc(p.unshard, func(a, b int) int { return cmp.Compare(size(b), size(a)) })
	var sizes, free []int64
	for _, db := range p.unshard {
		sizes = append(sizes, size(db))
	}
	for _, r := range rooms {
		left := r.Shortage().Evictable - r.Excess()
		if r.Limit == 0 {
			left += math.MaxInt64 / 2
		}
		free = append(free, left)
	}
	shards := make([][]int, len(t.Primaries))
	for slot, i := range t.Owners {
		shards[i] = append(shards[i], slot)
	}
	for n, i := range pack(sizes, free) {
		db := p.unshard[n]
		slot, ok := dbrule.ChooseSlot(shards[i:i+1], p.Pins)
		if !ok {
			if slot, ok = dbrule.ChooseSlot(shards, p.Pins); !ok {
				return fmt.Errorf("the target has no free slot for the unsharded database %d", db)
			}
		}
		p.Pins[db], i = uint16(slot), t.Owners[slot]
		rooms[i].addWhole(db, p.from.Databases[db])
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

// AnyDatabase stands for all databases of a server that counts only the total of its evictions.
const AnyDatabase = -1

// Evictions returns how many keys a server has evicted between two replies to INFO, by database.
func Evictions(before, after map[string]string) map[int]int64 {
	if client.Number(after, "evicted_keys") < client.Number(before, "evicted_keys") { // CONFIG RESETSTAT
		before = nil
	}
	all := map[int]int64{AnyDatabase: client.Number(after, "evicted_keys") - client.Number(before, "evicted_keys")}
	for field, value := range after {
		if number, ok := strings.CutPrefix(field, "evicted_keys_db"); ok {
			db, _ := strconv.Atoi(number)
			all[db] = client.Number(client.Pairs(value), "count") - client.Number(client.Pairs(before[field]), "count")
			delete(all, AnyDatabase)
		}
	}
	maps.DeleteFunc(all, func(_ int, n int64) bool { return n <= 0 })
	return all
}

// Evicted returns how many of those keys may have been in some databases. expiring says whether any of their keys had a TTL.
func Evicted(before, after map[string]string, in func(db int) bool, expiring bool) (sum int64) {
	spared := !expiring && strings.HasPrefix(after["maxmemory_policy"], "volatile-") && before["maxmemory_policy"] == after["maxmemory_policy"]
	for db, n := range Evictions(before, after) {
		if db == AnyDatabase && !spared || db != AnyDatabase && in(db) {
			sum += n
		}
	}
	return sum
}
