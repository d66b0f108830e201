package dataset

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"sync"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/tools/archive"
)

func (s *Source) openBackup(ctx context.Context, where string, asked archive.Time, db int, o archive.Options) error {
	a, contents, err := archive.Existing(ctx, where, o)
	if err != nil {
		return err
	}
	b, to, err := contents.Choose(asked)
	if err != nil {
		return err
	}
	if err := a.RequireEncryption(b); err != nil {
		return err
	}
	log, release := a.Cached() // every part reads the log of all shards
	s.release = append(s.release, release)
	var divided error
	if asked != 0 {
		first, err := beforeFlushes(ctx, log, b, to, db)
		if err != nil {
			return err
		}
		if !slices.ContainsFunc(b.Ranges(), func(r archive.Range) bool { return r.From <= first && first <= r.To }) {
			divided = fmt.Errorf("at %s, a flush had emptied only some of the shards, and the time before it, %s, cannot be restored", to, first)
		} else if first != to {
			s.Warnings = append(s.Warnings, fmt.Sprintf("at %s, a flush had emptied only some of the shards, so the data is taken from %v earlier, just before the first shard's flush", to, to.Sub(first)))
			to = first
		}
	}

	held := map[string]*archive.Archive{} // by the name of a snapshot
	var planned, views []archive.View
	var lost error
	for intact := false; !intact; { // each round but the last takes a snapshot out of b
		if planned, err = b.Views(to); err != nil && lost != nil {
			return fmt.Errorf("%w\nNo other snapshot covers that time. Choose another time or backup; skein backup list shows them", lost)
		} else if err != nil {
			return err
		}
		if views, s.Partial, err = keepWhole(ctx, log, b, planned, to); err != nil {
			return err
		}
		intact = true
		for i, err := range s.hold(ctx, a, b, views, held) {
			if archive.IsLost(err) {
				lost, intact = errors.Join(lost, err), false
				s.giveUp(b, views[i], err)
			} else if err != nil {
				return err
			}
		}
	}
	s.Name, s.Time = fmt.Sprintf("backup %s of %s, as of %s", b.ID, b.Source, to), to
	s.Partial = errors.Join(s.Partial, divided)
	s.describe(contents, b)
	var moving archive.Slots
	latest := map[int]archive.Time{} // of the views of each shard that has slots at rest
	for _, v := range planned {
		if v.Time != to {
			moving = moving.Union(v.Slots)
			continue
		}
		for _, kept := range views {
			if shard := v.Snapshot.Shard; kept.Snapshot.Shard == shard {
				latest[shard] = max(latest[shard], kept.Time)
			}
		}
	}
	if moving != (archive.Slots{}) && b.Continuous { // a single backup promises only what was there when it began
		s.Behind = fmt.Errorf("at %s, slots %s were being moved, and would lack the writes since their move began; %s", to, &moving, nearestAtRest(b, to))
	}
	if note, ok := archive.NoteAt(b.Users, to); ok {
		s.Users = func(ctx context.Context) ([]byte, error) { return a.ReadBytes(ctx, b.ID, note.File) }
	}
	if note, ok := archive.NoteAt(b.Topology, to); ok {
		s.Topology = func(ctx context.Context) ([]byte, error) { return a.ReadBytes(ctx, b.ID, note.File) }
	}
	for _, v := range views {
		p := viewPart(held[v.Snapshot.Name], log, b, v)
		p.StaleFunctions = v.Time != latest[v.Snapshot.Shard]
		if moved := v.Slots.Intersect(moving); moved != (archive.Slots{}) {
			p.warn(fmt.Sprintf("slots %s were being moved, and are restored as of %s", &moved, v.Time))
		}
		if linked := v.Slots.Without(moving); v.Time != to && linked != (archive.Slots{}) {
			p.warn(fmt.Sprintf("slots %s are restored as of %s, to keep transactions and scripts whole that connect them with slots that were being moved", &linked, v.Time))
		}
		s.Parts = append(s.Parts, p)
	}
	return nil
}

// maxDownloads is how many snapshots are fetched and checked at a time.
const maxDownloads = 4

// hold adds the snapshots of the views to held, and returns for each view what checking its snapshot found.
func (s *Source) hold(ctx context.Context, a *archive.Archive, b *archive.Backup, views []archive.View, held map[string]*archive.Archive) []error {
	errs, turns := make([]error, len(views)), make(chan struct{}, maxDownloads)
	var wg sync.WaitGroup
	for i, v := range views {
		if held[v.Snapshot.Name] != nil {
			continue
		}
		h, release, err := a.Hold(ctx, b.ID, v.Snapshot.File)
		if errs[i] = err; err != nil {
			continue
		}
		held[v.Snapshot.Name], s.release = h, append(s.release, release)
		turns <- struct{}{}
		wg.Go(func() {
			errs[i] = h.Check(ctx, b.ID, v.Snapshot.File)
			<-turns
		})
	}
	wg.Wait()
	return errs
}

// giveUp takes the lost snapshot of a view out of the manifest, and says which one takes its place.
func (s *Source) giveUp(b *archive.Backup, v archive.View, cause error) {
	b.Snapshots = slices.DeleteFunc(b.Snapshots, func(snap archive.Snapshot) bool { return snap.Name == v.Snapshot.Name })
	if older := b.SnapshotAt(v.Snapshot.Shard, v.Time); older != nil {
		s.Warnings = append(s.Warnings, fmt.Sprintf("%v. Using the older snapshot %s of %s and the log since, which give the same data", cause, older.Name, older.Time))
	}
}

// describe adds the warnings about the chosen backup, and about those that were passed over.
func (s *Source) describe(contents archive.Contents, b *archive.Backup) {
	if s.Warnings = append(s.Warnings, b.Caveats()...); b.MissingSlots != "" {
		s.Partial = errors.Join(errors.New(b.Caveats()[0]), s.Partial)
	}
	if err := contents.Err(); err != nil {
		s.Warnings = append(s.Warnings, "another backup cannot be read, and is not used: "+err.Error())
	}
	for _, id := range contents.Incomplete {
		if id > b.ID {
			s.Warnings = append(s.Warnings, "the newer backup "+id+" has no manifest, and is not used")
		}
	}
	for _, other := range slices.Backward(contents.Backups) {
		if b.Detached && other.FurtherAlong(b) {
			s.Warnings = append(s.Warnings, "backup "+other.ID+" is further along in the replication stream than that replica was, and may have newer data; to use it, name its folder")
			break
		}
	}
	for _, other := range contents.Backups {
		if slices.Contains(other.Supersedes, b.ID) && !b.FurtherAlong(other) || slices.Contains(b.Supersedes, other.ID) && other.FurtherAlong(b) {
			s.Warnings = append(s.Warnings, "backup "+other.ID+" was made with a different clock, and may have newer data; to use it, name its folder")
		}
	}
	if last := contents.Backups[len(contents.Backups)-1]; last != b && last.MissingSlots != "" {
		s.Warnings = append(s.Warnings, "the newer backup "+last.ID+" is partial, and is used only if you name its folder")
	}
}

// RevisionOf returns the archive.Snapshot.Revision of a server from its INFO.
func RevisionOf(info map[string]string) uint8 {
	if info["skein_version"] == "" {
		return uint8(command.LatestRevision)
	}
	n, _ := strconv.ParseUint(info["skein_command_revision"], 10, 8) // releases with the first revision lack it
	return uint8(n)
}

// MemoryOf returns the memory of a server from its INFO. Values count at full size, as they are in a snapshot.
func MemoryOf(info map[string]string) (m archive.Memory) {
	if m.Used = client.Number(info, "used_memory"); info["skein_version"] != "" {
		m.Used += client.Number(info, "string_compression_saved_bytes") + client.Number(info, "hash_packing_saved_bytes") +
			client.Number(info, "idle_compression_saved_bytes") + client.Number(info, "disk_used_bytes")
		m.Indexes = client.Number(info, "search_used_memory_indexes")
		m.Data = max(client.Number(info, "used_memory_dataset")+client.Number(info, "disk_used_bytes")-m.Indexes, 0)
		m.Saved = max(client.Number(info, "string_compression_saved_bytes")-client.Number(info, "string_compression_dictionary_bytes"), 0)
	}
	return m
}

// viewPart returns the part for a view, whose snapshot and log are read through the given archives.
func viewPart(snapshots, log *archive.Archive, b *archive.Backup, v archive.View) *Part {
	snap := v.Snapshot
	return &Part{Name: "shard " + strconv.Itoa(snap.Shard), Slots: v.Slots, Time: v.Time, Overrides: v.Overrides,
		Dialect: snap.Dialect, Settings: snap.Settings, db: snap.DB, snapshotSize: snap.RawSize, Memory: snap.Memory, SnapshotKeys: snap.Keys,
		revision: max(command.Revision(snap.Revision), command.FirstRevision),
		snapshot: func(ctx context.Context, use func(io.Reader) error) error {
			return snapshots.Read(ctx, b.ID, snap.File, use)
		},
		changes: func(ctx context.Context, each func([]byte) error) error { return viewChanges(ctx, log, b, v, each) },
	}
}

// viewChanges passes on the units of a view's shard after its snapshot and before its time, except
// those that a failover before that time has lost.
func viewChanges(ctx context.Context, a *archive.Archive, b *archive.Backup, v archive.View, each func([]byte) error) error {
	read := func(each func(archive.Record) error) error {
		return a.ReadLog(ctx, b, v.Snapshot.LogStart, v.Time, func(r archive.Record) error {
			if r.Shard != v.Snapshot.Shard {
				return nil
			} else if r.Time >= v.Time {
				return archive.ErrStop
			}
			return each(r)
		})
	}
	var forks []int64
	err := read(func(r archive.Record) error {
		if len(r.Commands) == 0 {
			forks = append(forks, r.Offset)
		}
		return nil
	})
	if err != nil {
		return err
	}
	var s archive.Splitter
	next := v.Snapshot.Offset
	return read(func(r archive.Record) error {
		if len(r.Commands) == 0 && len(forks) > 0 {
			forks = forks[1:]
		}
		return s.Units(r, func(unit []byte, t archive.Time, offset int64) error {
			if offset < v.Snapshot.Offset || t >= v.Time || len(forks) > 0 && offset >= slices.Min(forks) {
				return nil
			} else if offset != next {
				return fmt.Errorf("the log is %w: offset %d follows offset %d", archive.ErrDamaged, offset, next)
			}
			next += int64(len(unit))
			return each(unit)
		})
	})
}
