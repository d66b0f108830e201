package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// Contents is what an archive holds.
type Contents struct {
	Backups    []*Backup        // oldest first, by their last restorable time
	Incomplete []string         // the IDs of backups without a manifest
	Unreadable map[string]error // by ID
}

// Err returns the errors of the backups that cannot be read.
func (c Contents) Err() (all error) {
	for _, id := range slices.Sorted(maps.Keys(c.Unreadable)) {
		all = errors.Join(all, c.Unreadable[id])
	}
	return all
}

func (a *Archive) ids(ctx context.Context) ([]string, error) {
	names, err := a.storage.List(ctx, "", Filter{})
	return slices.DeleteFunc(names, func(name string) bool { return beganAt(name) == 0 }), err
}

// beganAt returns the time in the ID of a backup, or zero if id is none.
func beganAt(id string) Time {
	t, err := time.Parse(idLayout, id)
	if err != nil {
		return 0
	}
	return TimeOf(t)
}

// IsID reports whether a name is that of a backup's folder.
func IsID(name string) bool { return beganAt(name) != 0 }

// List reads the manifests of all backups, or only of the one with the given ID. It fails if the
// storage does, because the backup that it could not read may be the newest.
func (a *Archive) List(ctx context.Context, only string) (c Contents, err error) {
	ids, err := a.ids(ctx)
	if err != nil {
		return c, err
	}
	c.Unreadable = map[string]error{}
	for _, id := range ids {
		if only != "" && id != only {
			continue
		}
		switch b, err := a.Load(ctx, id); {
		case err == nil:
			c.Backups = append(c.Backups, b)
		case errors.Is(err, ErrNoManifest):
			files, err := a.storage.List(ctx, id, Filter{})
			if err != nil || slices.ContainsFunc(files, func(name string) bool { return name != manifestDir }) { // some S3 servers keep empty folders
				c.Incomplete = append(c.Incomplete, id)
			}
		case isUnreadable(err):
			c.Unreadable[id] = err
		default:
			return c, err
		}
	}
	sortBackups(c.Backups)
	return c, ctx.Err()
}

// Supersede makes b count as newer than the backup id, whose end is ahead of b's clock.
func (b *Backup) Supersede(id string, ahead time.Duration) {
	if !slices.Contains(b.Supersedes, id) {
		b.Supersedes = append(b.Supersedes, id)
	}
	if b.Ahead == nil {
		b.Ahead = map[string]time.Duration{}
	}
	b.Ahead[id] = ahead
}

// FurtherAlong reports whether b ends later than other in a replication stream that both have.
func (b *Backup) FurtherAlong(other *Backup) bool {
	return slices.ContainsFunc(b.Streams, func(s Stream) bool {
		return slices.ContainsFunc(other.Streams, func(t Stream) bool { return s.ReplID == t.ReplID && s.Offset > t.Offset })
	})
}

// outlasts reports whether b has continued beyond the end of a backup that supersedes it. The times favor b
// if it could not commit when the other began, so the offsets must not contradict them.
// Rebuilding a manifest can move its end, which then proves nothing.
func (b *Backup) outlasts(other *Backup) bool {
	ahead, known := other.Ahead[b.ID]
	return known && !b.Rebuilt && b.To.Add(-ahead) > other.To && !other.FurtherAlong(b)
}

// sortBackups sorts by the last restorable time, but puts a backup before those that supersede it.
func sortBackups(backups []*Backup) {
	ends, byID := map[string]Time{}, map[string]*Backup{}
	for _, b := range backups {
		ends[b.ID], byID[b.ID] = b.To, b
	}
	for _, b := range backups {
		for _, id := range b.Supersedes {
			if other := byID[id]; other != nil && !other.outlasts(b) {
				ends[id] = min(ends[id], b.From-1)
			}
		}
	}
	slices.SortFunc(backups, func(x, y *Backup) int { return cmp.Or(cmp.Compare(ends[x.ID], ends[y.ID]), cmp.Compare(x.To, y.To)) })
}

// Locate accepts the folder of a single backup in the place of an archive. It returns the archive
// and the backup's ID, which is "" if where does not end in one.
func Locate(where string) (archive, id string) {
	where = strings.TrimRight(where, "/")
	i := strings.LastIndexByte(where, '/')
	if !IsID(where[i+1:]) {
		return cmp.Or(where, "/"), ""
	}
	return cmp.Or(where[:i+1], "."), where[i+1:]
}

// Existing opens an archive, or one backup in it, that must not be empty. It rebuilds lost manifests
// in memory, and notes that in Backup.Damage.
func Existing(ctx context.Context, where string, o Options) (*Archive, Contents, error) {
	if where == "" {
		return nil, Contents{}, errors.New("the name of the backup is empty")
	}
	root, id := Locate(where)
	a, err := Open(root, o)
	if err != nil {
		return nil, Contents{}, err
	}
	c, err := a.List(ctx, id)
	if err == nil {
		err = a.Recover(ctx, &c)
	}
	if err == nil && len(c.Backups)+len(c.Unreadable) == 0 {
		err = fmt.Errorf("there is no complete backup in %s", where)
		if len(c.Incomplete) > 0 {
			err = fmt.Errorf("%w; a backup without a manifest may have snapshots, named shard-*.rdb.zst, which skein restore reads as files", err)
		}
	}
	return a, c, err
}
