package backup

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/skeindb/skein/internal/tools/archive"
	"github.com/skeindb/skein/internal/tools/terminal"
)

// upkeep applies retention, deletes garbage, and notices files that are missing. It judges only by
// stored manifests, never by what the process has in memory and may fail to save.
type upkeep struct {
	r       *recorder
	garbage map[string]bool // that the last pass found
	recent  []int64         // RecentLog of the last passes
	dropped archive.Time    // Before of the last drop that was reported
}

// run makes passes that are one delay apart. Each deletes what the one before has found.
func (u *upkeep) run(ctx context.Context) {
	r := u.r
	for ctx.Err() == nil {
		r.mu.Lock()
		saved := r.seq > 0
		r.mu.Unlock()
		if !saved {
			sleep(ctx, takeEvery)
			continue
		}
		if err := u.pass(ctx); err != nil && ctx.Err() == nil {
			r.warn(fmt.Errorf("prune %s: %w", r.archive, err))
		}
		sleep(ctx, max(r.Retain.Delay(), time.Second))
	}
}

func (u *upkeep) pass(ctx context.Context) error {
	r := u.r
	b, err := r.archive.Load(ctx, r.id)
	if err == nil && len(b.Damage) > 0 {
		err = b.Damage[0]
	}
	if archive.IsLost(err) {
		r.edit((*archive.Backup).RewriteParts)
	}
	if err != nil {
		return err
	}
	u.recent = append(u.recent[max(len(u.recent)-2, 0):], b.RecentLog())
	survey, err := r.archive.Survey(ctx, b, slices.Min(u.recent))
	if err != nil {
		return err
	}
	u.replaceMissing(survey)
	d, expireErr := u.expire(ctx)
	if cutoff, ok := d.Cutoff[r.id]; ok {
		if err := r.archive.CheckTrim(ctx, b, survey.Missing, cutoff); err != nil {
			expireErr = cmp.Or(expireErr, err)
		} else {
			r.edit(func(b *archive.Backup) { b.Trim(cutoff) })
		}
	}
	var ripe []string
	found := map[string]bool{}
	for _, name := range survey.Garbage {
		if found[name] = true; u.garbage[name] {
			ripe = append(ripe, name)
		}
	}
	u.garbage = found
	return cmp.Or(r.archive.Remove(ctx, r.id, ripe...), expireErr)
}

// replaceMissing asks for a new snapshot of each shard whose present data depends on a missing file.
func (u *upkeep) replaceMissing(survey archive.Survey) {
	r := u.r
	r.edit(func(b *archive.Backup) { b.NoteMissing(survey.Missing) })
	if len(survey.Missing) > 0 {
		r.notify("%s. Shards that need them for the present time get a new snapshot", describeMissing(r.archive, r.id, survey.Missing))
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, s := range r.streams {
		if n := len(s.snapshots); n > 0 {
			last := s.snapshots[n-1]
			s.renew = last.LogStart < survey.LogIntact || slices.Contains(survey.Missing, last.Name)
		}
	}
}

func describeMissing(a *archive.Archive, id string, names []string) string {
	return fmt.Sprintf("the backup lacks %s, such as %s, so some times may not be restorable", terminal.Plural(len(names), "file"), a.Path(id, names[0]))
}

// expire applies retention to whole backups.
func (u *upkeep) expire(ctx context.Context) (d archive.Decision, err error) {
	r := u.r
	if r.Retain.Period == 0 {
		return d, nil
	}
	c, err := r.archive.List(ctx, "")
	if err != nil {
		return d, err
	}
	now := r.time()
	if d = r.Retain.Decide(c.Backups, now); d.Drop != nil && d.Drop.Before != u.dropped {
		u.dropped = d.Drop.Before
		reportDrop(r.out, d)
	}
	d.Delete = slices.DeleteFunc(d.Delete, func(id string) bool { return id == r.id })
	deleted, err := r.archive.Expire(ctx, c, d, now, r.Retain.Delay())
	reportDeleted(r.out, deleted)
	return d, err
}

// makeRoom deletes at once what retention would delete after its delay. It reports whether it could.
func (r *recorder) makeRoom(ctx context.Context) bool {
	r.mu.Lock()
	due := r.Retain.Period > 0 && time.Since(r.roomMade) > r.Retain.Delay()
	if due {
		r.roomMade = time.Now()
	}
	r.mu.Unlock()
	if !due {
		return false
	}
	d, err := prune(ctx, r.archive, r.Retain, r.time(), false, r.out)
	if cutoff, ok := d.Cutoff[r.id]; ok {
		r.edit(func(b *archive.Backup) { b.Trim(cutoff) })
	}
	if err != nil {
		r.notify("%s is full, and pruning it failed: %v", r.archive, err)
	}
	return err == nil
}
