package archive

import (
	"cmp"
	"maps"
	"slices"
	"strings"
)

// Drop is a fall in the number of keys, of all shards or of one, to less than half. The source may have lost its data.
type Drop struct {
	Before, After Time
	Had, Has      int64
	Slots         string // of the shard, if it is only one
}

// leastShardKeys is the size below which a single shard may halve by chance.
const leastShardKeys = 20

// pendingDrop returns the first drop that still holds retention back, or nil, and until when it does.
func (p Policy) pendingDrop(backups []*Backup, now Time) (*Drop, Time) {
	running := []Range{{now, now}}
	for _, b := range backups {
		running = append(running, b.Ranges()...)
	}
	slices.SortFunc(running, func(x, y Range) int { return cmp.Compare(x.From, y.From) })
	for _, d := range p.drops(backups) {
		if until := p.holdUntil(d.After, running); now < until {
			return &d, until
		}
	}
	return nil, 0
}

// holdUntil returns the time two periods after a drop. A pause between backups counts as one period at
// most, because the operator gets no warning while no backup runs.
func (p Policy) holdUntil(drop Time, running []Range) Time {
	until, last := drop.Add(p.Period).Add(p.Period), drop
	for _, r := range running {
		counted := last.Add(p.Period)
		if counted >= until {
			break
		}
		until, last = until.Add(max(r.From.Sub(counted), 0)), max(last, r.To)
	}
	return until
}

// drops returns all drops, oldest first.
func (p Policy) drops(backups []*Backup) (drops []Drop) {
	var counts []count
	for _, b := range backups {
		for _, c := range b.counts() {
			c.atLeast = b.mayLackData()
			counts = append(counts, c)
		}
	}
	slices.SortStableFunc(counts, func(x, y count) int { return cmp.Compare(x.time, y.time) })
	var total peaks
	shards := map[string]peaks{}
	for _, c := range counts {
		next := func(ps peaks, keys, least int64, slots string) peaks {
			ps = ps.since(c.time.Add(-p.Period))
			for _, old := range slices.Backward(ps) {
				if old.keys >= least && old.keys > 2*keys {
					drops, ps = append(drops, Drop{old.time, c.time, old.keys, keys, slots}), nil
					break
				}
			}
			return ps.add(c.time, keys)
		}
		if c.atLeast {
			if len(total) == 0 || c.total > total[len(total)-1].keys {
				total = total.add(c.time, c.total)
			}
			continue
		}
		if !c.moved {
			total = next(total, c.total, 1, "")
		}
		if c.bySlots == nil {
			continue
		}
		before := shards
		shards = map[string]peaks{}
		for _, slots := range slices.Sorted(maps.Keys(c.bySlots)) {
			shards[slots] = next(before[slots], c.bySlots[slots], leastShardKeys, strings.TrimSuffix(slots, ","))
		}
	}
	return drops
}

// peaks has the numbers of keys that no later number has reached, oldest first. Comparing with all of
// them, and not only with the last, finds a loss that is spread over several backups.
type peaks []peak

type peak struct {
	time, next Time // of this count and of the following one
	keys       int64
}

func (ps peaks) add(t Time, keys int64) peaks {
	if len(ps) > 0 {
		ps[len(ps)-1].next = t
	}
	for len(ps) > 0 && ps[len(ps)-1].keys <= keys {
		ps = ps[:len(ps)-1]
	}
	return append(ps, peak{time: t, keys: keys})
}

// since removes the numbers that were already outdated at t.
func (ps peaks) since(t Time) peaks {
	for len(ps) > 1 && ps[0].next <= t {
		ps = ps[1:]
	}
	return ps
}
