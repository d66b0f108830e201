package archive

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"
)

// DefaultKeep is the default of Policy.Keep.
const DefaultKeep = 3

// Policy says what may be deleted.
type Policy struct {
	Period time.Duration // that stays restorable; 0: nothing is deleted
	Keep   int           // backups that stay whatever their age
	// AcceptFewerKeys says that an operator has confirmed any Drop.
	AcceptFewerKeys bool
}

// Delay returns how long a file stays after it was first found to be no longer needed.
func (p Policy) Delay() time.Duration {
	const longest = 10 * time.Minute
	return min(cmp.Or(p.Period, longest), longest)
}

// Drop is a fall in the number of keys, of all shards or of one, to less than half. The source may have lost its data.
type Drop struct {
	Before, After Time
	Had, Has      int64
	Slots         string // of the shard, if it is only one
}

// Decision is what a policy allows to delete.
type Decision struct {
	Delete []string        // the IDs of whole backups
	Cutoff map[string]Time // the argument of Trim for the continuous backups that stay, by ID
	// Drop is set if retention stands still until the time Until.
	Drop  *Drop
	Until Time
	// successor has the newest state from before the period, and so replaces the backups to be deleted.
	successor *Backup
}

// Decide applies the policy to backups in the order of Contents.
//
// Only full backups of a working source justify deleting others. After a Drop, the policy is applied as
// it would have been just before, until two periods have passed. Data whose size keeps swinging is
// therefore kept for about three periods, and not for ever.
func (p Policy) Decide(backups []*Backup, now Time) Decision {
	d := Decision{Cutoff: map[string]Time{}}
	full := slices.DeleteFunc(slices.Clone(backups), (*Backup).mayLackData)
	if p.Period == 0 || len(full) == 0 {
		return d
	}
	if !p.AcceptFewerKeys {
		if d.Drop = firstDrop(backups, now.Add(-p.Period).Add(-p.Period)); d.Drop != nil {
			now, d.Until = min(now, d.Drop.Before), d.Drop.After.Add(p.Period).Add(p.Period)
		}
	}
	cutoff := now.Add(-p.Period)
	copies := 0 // of the newer backups
	for _, b := range slices.Backward(backups) {
		if b.To < cutoff && max(b.Saved, b.Next) < cutoff && d.successor != nil && copies >= p.Keep {
			d.Delete = append(d.Delete, b.ID)
			continue
		}
		if b.Continuous {
			d.Cutoff[b.ID] = p.cutoffIn(b, cutoff)
		}
		if b.From <= now && slices.Contains(full, b) {
			copies += b.generations(cutoff, now)
			if d.successor == nil && b.From <= cutoff {
				d.successor = b
			}
		}
	}
	return d
}

func (b *Backup) mayLackData() bool {
	return b.MissingSlots != "" || b.Detached || len(b.Damage) > 0
}

// cutoffIn keeps the whole period before an outage that reaches back to the cutoff. The outage may
// be no more than a clock that has jumped. A backup that gains no new times loses no old ones.
func (p Policy) cutoffIn(b *Backup, cutoff Time) Time {
	cutoff = min(cutoff, b.To.Add(-p.Period))
	for _, g := range b.Gaps {
		if g.From < cutoff && cutoff < g.To {
			return g.From.Add(-p.Period)
		}
	}
	return cutoff
}

// generations returns for how many backups this one counts: once for each snapshot between two times
// that all of its shards have, and at least once.
func (b *Backup) generations(from, to Time) int {
	byShard := map[int]int{}
	for _, s := range b.Snapshots {
		if from <= s.Time && s.Time <= to && !s.Missing {
			byShard[s.Shard]++
		}
	}
	n := len(b.Snapshots)
	for shard := range b.shardsAt(min(to, b.To)) {
		n = min(n, byShard[shard])
	}
	return max(n, 1)
}

// leastShardKeys is the size below which a single shard may halve by chance.
const leastShardKeys = 20

// firstDrop returns the first drop that was seen after since, or nil.
func firstDrop(backups []*Backup, since Time) *Drop {
	var counts []count
	for _, b := range backups {
		for _, c := range b.counts() {
			c.atLeast = b.mayLackData()
			counts = append(counts, c)
		}
	}
	slices.SortStableFunc(counts, func(x, y count) int { return cmp.Compare(x.time, y.time) })
	var last count
	for _, c := range counts {
		if c.atLeast {
			if c.total > last.total {
				last.time, last.total = c.time, c.total
			}
			continue
		}
		if c.time > since {
			if 2*c.total < last.total {
				return &Drop{last.time, c.time, last.total, c.total, ""}
			}
			for _, slots := range slices.Sorted(maps.Keys(c.bySlots)) {
				if had, has := last.bySlots[slots], c.bySlots[slots]; had >= leastShardKeys && 2*has < had {
					return &Drop{last.time, c.time, had, has, strings.TrimSuffix(slots, ",")}
				}
			}
		}
		if c.bySlots == nil {
			c.bySlots = last.bySlots
		}
		last = c
	}
	return nil
}
