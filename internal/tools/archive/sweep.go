package archive

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
)

// Survey is a comparison of a backup's folder with a manifest.
type Survey struct {
	// Garbage has the files that neither the manifest nor any that continues it can list. That follows from
	// their names, so it is safe to delete them while any process writes to the backup.
	Garbage []string
	Missing []string // listed, but not there
	// LogIntact is the position after the last missing log file, or 0.
	LogIntact int64
}

// maxSurveyed bounds the bytes of log whose files a routine survey compares.
const maxSurveyed = 32 << 30

// RecentLog returns the position from which a routine survey compares the log: the part that the last time needs.
func (b *Backup) RecentLog() int64 {
	from := b.LogNeeded
	for _, s := range b.LastSnapshots() {
		from = min(from, s.LogStart)
	}
	return max(from, b.LogEnd-maxSurveyed)
}

// Survey compares all files except the log between its start and the position from.
func (a *Archive) Survey(ctx context.Context, b *Backup, from int64) (s Survey, err error) {
	listed := map[string]int64{} // the value is the end of a log file
	for _, f := range b.Files() {
		if kind := parseName(f.Name).kind; kind != kindLog && kind != kindLogIndex {
			listed[f.Name] = 0
		}
	}
	from = max(from, b.LogStart)
	known := from // the files of the log are known from the position from up to here
	err = a.EachLogFile(ctx, b, from, func(l LogFile) error {
		listed[l.Name], from, known = l.End(), min(from, l.Start), l.End()
		return nil
	}, nil)
	if IsLost(err) {
		s.LogIntact = known + 1
	} else if err != nil {
		return s, err
	}
	filters := []Filter{
		{Prefix: kindLog + "-", Before: stemAt(kindLog, min(from, b.LogStart))},
		{Prefix: kindLog + "-", After: stemAt(kindLog, from)},
		{Prefix: kindLogIndex + "-", Before: stemAt(kindLogIndex, b.LogStart)},
	}
	for _, kind := range []string{kindSnapshot, kindIndex, kindCheckpoint, kindNodes, kindUsers} {
		filters = append(filters, Filter{Prefix: kind + "-"})
	}
	found := map[string]bool{}
	for _, filter := range filters {
		names, err := a.storage.List(ctx, b.ID, filter)
		if err != nil {
			return Survey{}, err
		}
		for _, name := range names {
			if _, ok := listed[name]; ok {
				found[name] = true
			} else if b.isGarbage(parseName(name), from, known) {
				s.Garbage = append(s.Garbage, name)
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(listed)) {
		if !found[name] {
			s.Missing, s.LogIntact = append(s.Missing, name), max(s.LogIntact, listed[name])
		}
	}
	return s, nil
}

// isGarbage judges a file that is not known to be listed. The log files are known between two positions.
func (b *Backup) isGarbage(n fileName, from, known int64) bool {
	switch {
	case n.kind == "":
		return false
	case n.kind != kindLog && n.kind != kindLogIndex:
		return n.seq < b.Settled
	case n.end < 0: // format 1
		return n.start < b.LogStart && (len(b.Logs) == 0 || n.start < b.Logs[0].Start)
	}
	// Every new log file ends after LogEnd. A rebuilt manifest may have chosen other files than its writer.
	return n.end <= b.LogStart || n.kind == kindLog && !b.Rebuilt && n.start >= from && n.end <= known
}

// NoteMissing takes the names of missing files.
func (b *Backup) NoteMissing(names []string) {
	for i, s := range b.Snapshots {
		b.Snapshots[i].Missing = slices.Contains(names, s.Name)
	}
	if b.MissingFiles = len(names); len(names) > 0 {
		b.RewriteParts()
	}
}

// RewriteParts has the next Save write a new index and a new checkpoint.
func (b *Backup) RewriteParts() {
	b.Index, b.indexed, b.checkpointed = nil, 0, ""
}

// Remove deletes files of a backup, a few at a time.
func (a *Archive) Remove(ctx context.Context, id string, names ...string) error {
	var errs [8]error
	for batch := range slices.Chunk(names, len(errs)) {
		var wg sync.WaitGroup
		for i, name := range batch {
			wg.Go(func() { errs[i] = a.storage.Remove(ctx, id+"/"+name) })
		}
		wg.Wait()
		if err := cmp.Or(errs[:]...); err != nil {
			return err
		}
	}
	return nil
}
