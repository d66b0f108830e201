package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	// expiredPrefix begins the name of an empty file, which ends in the time when retention first allowed to delete the backup.
	expiredPrefix = "expired-"
	// abandonedAfter is the age at which a backup without a manifest is no longer taken to be running.
	abandonedAfter = 48 * time.Hour
	// maxConflicts is how often TrimNow tries to get between two manifests of a running backup.
	maxConflicts = 20
)

// Expire deletes the backups of the decision that an earlier call has marked at least delay ago, and
// marks the others. A backup that is to stay loses its mark. With no delay, Expire writes nothing.
func (a *Archive) Expire(ctx context.Context, c Contents, d Decision, now Time, delay time.Duration) (deleted []string, err error) {
	ids := slices.Clone(c.Incomplete)
	for _, b := range c.Backups {
		ids = append(ids, b.ID)
	}
	for _, id := range ids {
		marks, err := a.storage.List(ctx, id, Filter{Prefix: expiredPrefix})
		if err != nil {
			return deleted, err
		}
		due := slices.Contains(d.Delete, id)
		if slices.Contains(c.Incomplete, id) {
			// Remains go only along with a newer backup, which shows that retention has passed them.
			if !slices.ContainsFunc(d.Delete, func(newer string) bool { return newer > id }) {
				continue
			}
			due = len(marks) > 0 || a.abandoned(ctx, id, now)
		}
		ripe := slices.ContainsFunc(marks, func(name string) bool {
			at, err := strconv.ParseInt(name[len(expiredPrefix):], 10, 64)
			return err == nil && now.Sub(Time(at)) >= delay
		})
		switch {
		case !due:
			err = a.Remove(ctx, id, marks...)
		case ripe || delay == 0:
			if len(deleted) == 0 && d.successor != nil {
				if err := a.checkKept(ctx, d); err != nil {
					return nil, err
				}
			}
			if err = a.Delete(ctx, id); err == nil {
				deleted = append(deleted, id)
			}
		default:
			err = a.storage.PutNew(ctx, fmt.Sprint(id, "/", expiredPrefix, int64(now)), nil)
			if errors.Is(err, fs.ErrExist) { // a request whose reply was lost is repeated, and then meets its own mark
				err = nil
			}
		}
		if err != nil {
			return deleted, err
		}
	}
	return deleted, nil
}

// checkKept reads the last snapshots of the backups that justify deleting older ones: the successor,
// and as many others as it takes to find Policy.Keep intact ones.
func (a *Archive) checkKept(ctx context.Context, d Decision) (problems error) {
	needed := d.keep
	for _, b := range slices.Backward(d.kept) {
		if needed <= 0 && b.Backup != d.successor {
			continue
		}
		if err := a.checkLastSnapshots(ctx, b.Backup); err == nil {
			needed -= b.copies
		} else if problems = errors.Join(problems, err); b.Backup == d.successor {
			return fmt.Errorf("older backups are kept, because backup %s, which would replace them, cannot be read: %w", b.ID, err)
		}
	}
	if needed > 0 {
		return fmt.Errorf("older backups are kept, because fewer than %d newer ones (--keep) can be read: %w", d.keep, problems)
	}
	return nil
}

func (a *Archive) checkLastSnapshots(ctx context.Context, b *Backup) error {
	for _, s := range b.LastSnapshots() {
		if err := a.Check(ctx, b.ID, s.File); err != nil {
			return err
		}
	}
	return nil
}

// abandoned reports whether a backup is old, and the names of its files show that it never had a manifest.
func (a *Archive) abandoned(ctx context.Context, id string, now Time) bool {
	if now.Sub(beganAt(id)) < abandonedAfter {
		return false
	}
	names, err := a.storage.List(ctx, id, Filter{})
	return err == nil && !slices.ContainsFunc(names, func(name string) bool {
		n := parseName(name)
		return n.seq != 0 || n.kind == kindCheckpoint
	})
}

// Delete deletes a backup. If it is interrupted, the backup is either whole or no longer listed. Files
// that Skein has not written stay.
func (a *Archive) Delete(ctx context.Context, id string) error {
	names, err := a.storage.List(ctx, id, Filter{})
	manifests, manifestsErr := a.storage.List(ctx, id+"/"+manifestDir, Filter{})
	if err := cmp.Or(err, manifestsErr); err != nil {
		return err
	}
	var checkpoints, heads, data, marks []string
	for _, name := range manifests {
		if strings.Contains(name, manifestName) {
			heads = append(heads, manifestDir+"/"+name)
		}
	}
	for _, name := range names {
		switch kind := parseName(name).kind; {
		case kind == kindCheckpoint:
			checkpoints = append(checkpoints, name)
		case kind != "":
			data = append(data, name)
		case name == manifestName, strings.HasPrefix(name, manifestName+".") && strings.HasSuffix(name, ".tmp"):
			heads = append(heads, name)
		case strings.HasPrefix(name, expiredPrefix):
			marks = append(marks, name)
		}
	}
	for _, group := range [][]string{checkpoints, heads, data, marks} {
		if err := a.Remove(ctx, id, group...); err != nil {
			return err
		}
	}
	if !a.IsRemote() { // these fail if others have put files there
		a.storage.Remove(ctx, id+"/"+manifestDir)
		a.storage.Remove(ctx, id)
	}
	return nil
}

// TrimNow trims a stored backup, which may be running, and deletes its garbage without a delay. It
// returns the new manifest and the number of deleted files.
func (a *Archive) TrimNow(ctx context.Context, id string, cutoff Time) (b *Backup, deleted int, err error) {
	if b, err = a.Load(ctx, id); err != nil {
		return nil, 0, err
	}
	before, err := a.Survey(ctx, b, b.LogEnd)
	if err != nil {
		return nil, 0, err
	}
	if err := a.CheckTrim(ctx, b, before.Missing, cutoff); err != nil {
		return nil, 0, err
	}
	sweep := func(spare func(name string) bool) error {
		s, err := a.Survey(ctx, b, b.RecentLog())
		names := slices.DeleteFunc(s.Garbage, spare)
		deleted += len(names)
		return cmp.Or(err, a.Remove(ctx, id, names...))
	}
	for conflicts := 0; ; conflicts++ {
		if b, err = a.Load(ctx, id); err != nil {
			return nil, deleted, err
		} else if len(b.Damage) > 0 {
			return nil, deleted, fmt.Errorf("%w; run skein backup repair", b.Damage[0])
		}
		trimmed, format1 := b.clone(), b.Seq == 0
		if trimmed.NoteMissing(before.Missing); !trimmed.Trim(cutoff) {
			if format1 { // its names do not show which files are being written
				return b, deleted, nil
			}
			break
		}
		b = trimmed
		// Servers have many ways to say that they are full, so any failure leads to making room. Until the
		// manifest is saved, it then lists times that are before the cutoff and cannot be restored.
		if err = a.Save(ctx, b); err != nil && !errors.As(err, new(Conflict)) {
			if err = sweep(func(name string) bool { return !parseName(name).holdsData() }); err == nil {
				err = a.Save(ctx, b)
			}
		}
		if err == nil {
			break
		} else if !errors.As(err, new(Conflict)) || conflicts == maxConflicts {
			return nil, deleted, err
		}
	}
	if err = a.Mark(ctx, id); err == nil { // a manifest of format 1 would still list the garbage
		err = sweep(func(string) bool { return false })
	}
	return b, deleted, err
}

// CheckTrim reads the snapshots that would replace older ones in Trim. It takes the names of missing files.
func (a *Archive) CheckTrim(ctx context.Context, b *Backup, missing []string, cutoff Time) error {
	trimmed := b.clone()
	if trimmed.NoteMissing(missing); !trimmed.Trim(cutoff) {
		return nil
	}
	for shard := range trimmed.shardsAt(trimmed.From) {
		usable := func(s Snapshot) bool { return s.Shard == shard && !slices.Contains(missing, s.Name) }
		i := slices.IndexFunc(trimmed.Snapshots, usable)
		if i < 0 || trimmed.Snapshots[i].Name == b.Snapshots[slices.IndexFunc(b.Snapshots, usable)].Name {
			continue
		}
		if err := a.Check(ctx, b.ID, trimmed.Snapshots[i].File); err != nil {
			return fmt.Errorf("older snapshots are kept, because the one that would replace them cannot be read: %w", err)
		}
	}
	return nil
}

// clone returns a copy that Trim may change.
func (b *Backup) clone() *Backup {
	c := *b
	c.Snapshots, c.Gaps, c.Logs = slices.Clone(b.Snapshots), slices.Clone(b.Gaps), slices.Clone(b.Logs)
	return &c
}
