package dataset

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/skeindb/skein/internal/tools/archive"
)

// Verify reads every snapshot of a backup, and replays the log on it up to the last restorable time
// that uses the snapshot. So every command that any restore would replay is replayed once.
func Verify(ctx context.Context, a *archive.Archive, b *archive.Backup) (all error) {
	until := map[string]archive.Time{} // by snapshot
	for _, t := range turningPoints(b) {
		views, err := b.Views(t)
		if err != nil {
			return err
		}
		for _, v := range views {
			until[v.Snapshot.Name] = max(until[v.Snapshot.Name], v.Time)
		}
	}
	log, release := a.Cached()
	defer func() { release() }()
	cachedFor := map[int]bool{}
	for _, snap := range b.Snapshots {
		if cachedFor[snap.Shard] { // the next round of snapshots needs another part of the log
			release()
			clear(cachedFor)
			log, release = a.Cached()
		}
		cachedFor[snap.Shard] = true
		p := viewPart(a, log, b, archive.View{Snapshot: snap, Slots: archive.AllSlots(), Time: until[snap.Name]})
		if err := p.Scan(ctx, "", func(*Key) error { return nil }); err != nil {
			all = errors.Join(all, fmt.Errorf("backup %s, from the snapshot of %s: %w", b.ID, snap.Time, err))
		}
		if p.close(); ctx.Err() != nil {
			return ctx.Err()
		}
	}
	views, err := b.Views(b.To)
	if all != nil || err != nil {
		return cmp.Or(all, err)
	}
	_, partial, err := keepWhole(ctx, log, b, views, b.To)
	if partial != nil {
		return fmt.Errorf("the last time of backup %s can be restored only with --allow-partial: %w", b.ID, partial)
	}
	return err
}

// turningPoints returns the restorable times after which a restore may use other snapshots, and the
// first time of each period.
func turningPoints(b *archive.Backup) (times []archive.Time) {
	ranges := b.Ranges()
	for _, r := range ranges {
		times = append(times, r.From, r.To)
	}
	for _, s := range b.Snapshots {
		times = append(times, s.Time-1, s.Until)
	}
	for _, l := range b.Layouts {
		times = append(times, l.From)
	}
	return slices.DeleteFunc(times, func(t archive.Time) bool {
		return !slices.ContainsFunc(ranges, func(r archive.Range) bool { return r.From <= t && t <= r.To })
	})
}
