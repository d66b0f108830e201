package archive

import (
	"cmp"
	"maps"
	"slices"
)

// count is the number of keys at a restorable time.
type count struct {
	time    Time
	total   int64
	bySlots map[string]int64 // of each shard; nil if only the total is known
	atLeast bool             // the source may have had more keys
	moved   bool             // slots have moved since some of the snapshots, so total may miss keys or count them twice
}

// counts returns what is known about the number of keys, oldest first: at each snapshot, and at the
// end of each restorable period. Keys that have expired or are being moved make it approximate.
func (b *Backup) counts() (counts []count) {
	snapshots := slices.SortedFunc(slices.Values(b.Snapshots), func(x, y Snapshot) int { return cmp.Compare(x.Time, y.Time) })
	byShard, counted := map[int]int64{}, map[int]string{} // the keys and the slots at the last snapshot
	for i, r := range b.Ranges() {
		for len(snapshots) > 0 && snapshots[0].Time <= r.To {
			t := max(snapshots[0].Time, r.From)
			shards := b.shardsAt(t)
			for ; len(snapshots) > 0 && snapshots[0].Time <= t; snapshots = snapshots[1:] {
				s := snapshots[0]
				byShard[s.Shard], counted[s.Shard] = 0, shards[s.Shard]
				for _, n := range s.Keys {
					byShard[s.Shard] += n
				}
			}
			c := count{time: t, bySlots: map[string]int64{}}
			for shard, slots := range shards {
				if c.total += byShard[shard]; slots == counted[shard] {
					c.bySlots[slots] = byShard[shard]
				} else {
					c.moved = true
				}
			}
			counts = append(counts, c)
		}
		live := b.LiveKeys
		if i < len(b.Gaps) {
			live = b.Gaps[i].LiveKeys
		}
		if live != nil {
			counts = append(counts, count{time: r.To, total: *live})
		}
	}
	return counts
}

// shardsAt returns the shards that a restore to t uses, with their slots.
func (b *Backup) shardsAt(t Time) map[int]string {
	shards := map[int]string{}
	if i := b.layoutAt(t); i >= 0 {
		for _, p := range b.Layouts[i].Parts {
			shards[p.Shard] += p.Slots + ","
		}
	}
	return shards
}

// Keys returns the last known number of keys in each of the backup's Ranges.
func (b *Backup) Keys() (keys []int64) {
	counts, last := b.counts(), int64(0)
	for _, r := range b.Ranges() {
		for ; len(counts) > 0 && counts[0].time <= r.To; counts = counts[1:] {
			if !counts[0].moved || last == 0 {
				last = counts[0].total
			}
		}
		keys = append(keys, last)
	}
	return keys
}

// LastSnapshots returns the snapshots from which the last time is restored.
func (b *Backup) LastSnapshots() (last []Snapshot) {
	for _, shard := range slices.Sorted(maps.Keys(b.shardsAt(b.To))) {
		if s := b.SnapshotAt(shard, b.To); s != nil {
			last = append(last, *s)
		}
	}
	return last
}
