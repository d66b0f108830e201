package archive

import (
	"cmp"
	"slices"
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

// Decision is what a policy allows to delete.
type Decision struct {
	Delete []string        // the IDs of whole backups
	Cutoff map[string]Time // the argument of Trim for the continuous backups that stay, by ID
	// Drop is set if retention stands still until the time Until.
	Drop  *Drop
	Until Time
	// successor has the newest state from before the period, and so replaces the backups to be deleted.
	successor *Backup
	// kept has the backups that count towards Policy.Keep, newest first.
	kept []keptBackup
	keep int
}

type keptBackup struct {
	*Backup
	copies int
}

// Decide applies the policy to backups in the order of Contents.
//
// Only full backups of a working source justify deleting others. After a Drop, the policy is applied as
// it would have been just before, until two periods have passed. Data whose size keeps swinging is
// therefore kept for about three periods, and not for ever.
func (p Policy) Decide(backups []*Backup, now Time) Decision {
	d := Decision{Cutoff: map[string]Time{}, keep: p.Keep}
	full := slices.DeleteFunc(slices.Clone(backups), (*Backup).mayLackData)
	if p.Period == 0 || len(full) == 0 {
		return d
	}
	if !p.AcceptFewerKeys {
		if d.Drop, d.Until = p.pendingDrop(backups, now); d.Drop != nil {
			now = min(now, d.Drop.Before)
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
			n := b.generations(cutoff, now)
			copies, d.kept = copies+n, append(d.kept, keptBackup{b, n})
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
