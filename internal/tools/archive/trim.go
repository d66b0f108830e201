package archive

import (
	"cmp"
	"slices"
)

// Trim gives up the times before cutoff, but never the last one of them, and removes from the manifest
// whatever the remaining times do not need. It changes nothing and returns false unless that frees a snapshot.
func (b *Backup) Trim(cutoff Time) bool {
	keepLog := b.LogNeeded
	from := min(max(b.From, cutoff), b.To)
	for _, g := range b.Gaps {
		if g.From < from && from < g.To {
			from = g.From
		}
	}
	// HoldBack may need any slot as far back as the start of a move, but cannot go into a gap.
	back, gapEnd := from, Time(0)
	for _, l := range b.Layouts[max(b.layoutAt(from), 0):] {
		for _, p := range l.Parts {
			back = min(back, cmp.Or(p.At, back))
		}
	}
	for _, g := range b.Gaps {
		if g.To <= from {
			gapEnd = g.To
		}
	}
	back = max(back, gapEnd)
	layouts := slices.Clone(b.Layouts[max(b.layoutAt(back), 0):])
	if len(layouts) > 0 { // the gap itself is forgotten below
		layouts[0].From = max(layouts[0].From, gapEnd-1)
	}
	earliest := map[int]Time{} // by shard, the first time to which it may have to be restored
	for _, s := range b.Streams {
		earliest[s.Shard] = back
	}
	for _, l := range layouts {
		for _, p := range l.Parts {
			t, seen := earliest[p.Shard]
			if !seen {
				t = back
			}
			if p.At != 0 {
				t = min(t, p.At)
			}
			earliest[p.Shard] = t
		}
	}
	var kept []Snapshot
	for _, s := range b.Snapshots {
		t, needed := earliest[s.Shard]
		// A newer snapshot replaces s only if no failover has invalidated it. One that can still be
		// invalidated leaves a gap then, and no hole in the times that the manifest promises.
		replaced := slices.ContainsFunc(b.Snapshots, func(n Snapshot) bool {
			return n.Shard == s.Shard && n.Time > s.Time && n.Time <= t && n.Until == 0 && !n.Missing
		})
		if needed && !replaced && (s.Until == 0 || s.Until >= t) {
			kept = append(kept, s)
			keepLog = min(keepLog, s.LogStart)
		}
	}
	if len(kept) == len(b.Snapshots) {
		return false
	}
	b.From, b.Snapshots, b.Layouts = from, kept, layouts
	b.Gaps = slices.DeleteFunc(b.Gaps, func(g Gap) bool { return g.To <= from })
	b.Logs = slices.DeleteFunc(b.Logs, func(l LogFile) bool { return l.End() <= keepLog })
	b.Topology, b.Users = notesFrom(b.Topology, from), notesFrom(b.Users, from)
	b.Index, b.indexed, b.LogStart = nil, 0, max(b.LogStart, keepLog)
	for len(b.Runs) > 1 && b.Runs[1].Start <= b.LogStart {
		b.Runs = b.Runs[1:]
	}
	return true
}

func notesFrom(notes []Note, t Time) []Note {
	for len(notes) > 1 && notes[1].Time <= t {
		notes = notes[1:]
	}
	return notes
}
