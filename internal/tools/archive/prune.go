package archive

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"
)

// Trim gives up the times before cutoff, but never the last one, and removes from the manifest
// whatever the remaining times do not need. It changes nothing unless that frees a snapshot. The
// caller saves the manifest before it deletes the files. Log files from the position keepLog on stay.
func (b *Backup) Trim(cutoff Time, keepLog int64) {
	from := min(max(b.From, cutoff), b.To)
	for _, g := range b.Gaps {
		if g.From < from && from < g.To {
			from = g.To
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
			return n.Shard == s.Shard && n.Time > s.Time && n.Time <= t && n.Until == 0
		})
		if needed && !replaced && (s.Until == 0 || s.Until >= t) {
			kept = append(kept, s)
			keepLog = min(keepLog, s.LogStart)
		}
	}
	if len(kept) == len(b.Snapshots) {
		return
	}
	b.From, b.Snapshots, b.Layouts = from, kept, layouts
	b.Gaps = slices.DeleteFunc(b.Gaps, func(g Gap) bool { return g.To <= from })
	b.Logs = slices.DeleteFunc(b.Logs, func(l LogFile) bool { return l.Start+l.RawSize <= keepLog })
	b.Topology, b.Users = notesFrom(b.Topology, from), notesFrom(b.Users, from)
	b.Index, b.indexed.logs, b.indexed.layouts = nil, 0, 0
}

func notesFrom(notes []Note, t Time) []Note {
	for len(notes) > 1 && notes[1].Time <= t {
		notes = notes[1:]
	}
	return notes
}

// abandonedAfter is the age at which a backup without a manifest is no longer taken to be running.
const abandonedAfter = 48 * time.Hour

// Prune deletes the backups other than keep whose last restorable time is before cutoff, and the
// remains of interrupted ones. It returns their IDs. Backups that cannot be read stay.
func (a *Archive) Prune(ctx context.Context, cutoff Time, keep string, now time.Time) (deleted []string, err error) {
	c, err := a.List(ctx, "")
	if err != nil {
		return nil, err
	}
	var ids []string
	for _, b := range c.Backups {
		if b.ID != keep && max(b.To, b.Saved) < cutoff {
			ids = append(ids, b.ID)
		}
	}
	for _, id := range c.Incomplete {
		if began, _ := time.Parse(idLayout, id); TimeOf(began) < cutoff && now.Sub(began) > abandonedAfter {
			ids = append(ids, id)
		}
	}
	for _, id := range ids {
		if err := a.Delete(ctx, id); err != nil {
			return deleted, err
		}
		deleted = append(deleted, id)
	}
	return deleted, nil
}

// Delete deletes a backup, beginning with its manifest. Files that Skein has not written stay.
func (a *Archive) Delete(ctx context.Context, id string) error {
	if err := a.Remove(ctx, id, manifestName); err != nil {
		return err
	}
	if err := a.Sweep(ctx, &Backup{ID: id}); err != nil {
		return err
	}
	if _, isFolder := a.storage.(folder); isFolder {
		a.storage.remove(ctx, id) // fails if others have put files there
	}
	return nil
}

// Sweep deletes the files in a backup's folder that its manifest does not list. Nobody may be
// writing to the backup.
func (a *Archive) Sweep(ctx context.Context, b *Backup) error {
	names, err := a.storage.list(ctx, b.ID)
	if err != nil {
		return err
	}
	listed := map[string]bool{}
	for _, f := range b.Files() {
		listed[f.Name] = true
	}
	for _, name := range names {
		if !listed[name] && (isDataFile(name) || strings.HasPrefix(name, manifestName+".") && strings.HasSuffix(name, ".tmp")) {
			if err := a.Remove(ctx, b.ID, name); err != nil {
				return err
			}
		}
	}
	return nil
}

// Remove deletes one file of a backup.
func (a *Archive) Remove(ctx context.Context, id, name string) error {
	return a.storage.remove(ctx, id+"/"+name)
}
