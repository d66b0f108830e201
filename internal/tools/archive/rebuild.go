package archive

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"strings"
)

// ErrNoCheckpoint says that a manifest cannot be rebuilt.
var ErrNoCheckpoint = errors.New("has no intact checkpoint: it was never complete, or has format 1")

// Rebuild makes a manifest from the files of a backup: its last intact checkpoint, and the log files
// since. It writes nothing.
func (a *Archive) Rebuild(ctx context.Context, id string) (*Backup, error) {
	b, err := a.lastCheckpoint(ctx, id)
	if err != nil {
		return nil, err
	}
	shape := b.Shape()
	// The unmerged files may have been replaced since, and are found again by their names.
	unmerged := len(b.Logs) - min(max(b.Unmerged, 0), len(b.Logs))
	logs, end := slices.Clone(b.Logs[:unmerged]), b.LogEnd
	if unmerged < len(b.Logs) {
		end = b.Logs[unmerged].Start
	}
	err = a.findLog(ctx, b, end, end, maxPosition, func(l LogFile) error {
		if l.Start > end && l.Start > b.LogEnd { // later times would need what is lost
			return ErrStop
		}
		logs, end = append(logs, l), l.End()
		if n := parseName(l.Name); n.shape == shape && n.to > b.To {
			b.To, b.LiveKeys = n.to, nil
		}
		return nil
	})
	if err != nil && !errors.Is(err, ErrStop) {
		return nil, err
	}
	b.Logs, b.LogEnd = logs, max(b.LogEnd, end)
	b.Unmerged, b.Saved, b.Next, b.Rebuilt = 0, max(b.Saved, b.To), 0, true
	return b, a.loadIndex(ctx, b)
}

func (a *Archive) lastCheckpoint(ctx context.Context, id string) (*Backup, error) {
	names, err := a.listKind(ctx, id, kindCheckpoint)
	if err != nil {
		return nil, err
	}
	slices.SortFunc(names, func(x, y string) int { return cmp.Compare(parseName(y).seq, parseName(x).seq) })
	for _, name := range names {
		var text bytes.Buffer
		b := &Backup{}
		if _, err := a.measure(ctx, id, name, &text); err != nil && !IsLost(err) {
			return nil, err
		} else if err == nil && json.Unmarshal(text.Bytes(), b) == nil && b.checkNames() == nil {
			b.ID = id
			return b, nil
		}
	}
	return nil, fmt.Errorf("backup %s %w", id, ErrNoCheckpoint)
}

// measure describes a file that no manifest lists, and copies its content to dst. The checksum of zstd
// shows damage. An encrypted file is not decoded: age shows its damage when it is restored.
func (a *Archive) measure(ctx context.Context, id, name string, dst io.Writer) (File, error) {
	stored, err := a.readRaw(ctx, id, name, math.MaxInt64)
	f := File{Name: name, Size: int64(len(stored)), SHA256: fmt.Sprintf("%x", sha256.Sum256(stored))}
	if err != nil || f.encrypted() {
		return f, err
	}
	err = Decompress(bytes.NewReader(stored), func(r io.Reader) (err error) {
		f.RawSize, err = io.Copy(dst, r)
		return err
	})
	if err != nil || f.RawSize == 0 {
		return f, fmt.Errorf("%s is %w", a.Path(id, name), ErrDamaged)
	}
	return f, nil
}

// Recover rebuilds in memory the manifests that are lost or damaged, where that is possible. Such
// backups have Damage afterwards.
func (a *Archive) Recover(ctx context.Context, c *Contents) error {
	problems := maps.Clone(c.Unreadable)
	for _, id := range c.Incomplete {
		problems[id] = fmt.Errorf("backup %s is %w: it has no manifest", id, ErrDamaged)
	}
	for _, b := range c.Backups {
		if err := a.checkLatest(ctx, b); err != nil {
			return err
		}
		problems[b.ID] = errors.Join(b.Damage...)
	}
	for _, id := range slices.Sorted(maps.Keys(problems)) {
		if !IsLost(problems[id]) {
			continue
		}
		b, err := a.Rebuild(ctx, id)
		if errors.Is(err, ErrNoCheckpoint) || isUnreadable(err) {
			continue
		} else if err != nil {
			return err
		}
		b.Damage = []error{problems[id]}
		if i := slices.IndexFunc(c.Backups, func(old *Backup) bool { return old.ID == id }); i >= 0 {
			if old := c.Backups[i]; old.To < b.To {
				b.Seq, c.Backups[i] = max(b.Seq, old.Seq), b
			}
			continue
		}
		if now, err := a.Load(ctx, id); err == nil { // the first manifest was just being written
			b = now
		}
		delete(c.Unreadable, id)
		c.Backups, c.Incomplete = append(c.Backups, b), slices.DeleteFunc(c.Incomplete, func(other string) bool { return other == id })
	}
	sortBackups(c.Backups)
	return nil
}

// checkLatest adds to b.Damage if files show that there was a later manifest, which is gone.
func (a *Archive) checkLatest(ctx context.Context, b *Backup) error {
	if !b.Continuous || b.Seq == 0 || b.Rebuilt || len(b.Damage) > 0 {
		return nil
	}
	logs, logErr := a.listLog(ctx, b.ID, kindLog, b.LogNeeded, maxPosition)
	checkpoints, err := a.listKind(ctx, b.ID, kindCheckpoint)
	if !slices.ContainsFunc(append(logs, checkpoints...), func(name string) bool { return parseName(name).seq > b.Seq }) {
		return cmp.Or(logErr, err)
	}
	seqs, err := a.manifests(ctx, b.ID, b.Seq)
	if err == nil && len(seqs) > 0 && seqs[len(seqs)-1] == b.Seq { // otherwise the backup is running
		b.Damage = append(b.Damage, fmt.Errorf("backup %s is %w: its newest manifests are missing", b.ID, ErrDamaged))
	}
	return err
}

// CheckIncomplete fails if the files of a backup without a manifest suggest that it had one. The names of
// format 1 do not tell, so they count as a loss.
func (a *Archive) CheckIncomplete(ctx context.Context, id string) error {
	names, err := a.storage.List(ctx, id, Filter{})
	hadManifest := slices.ContainsFunc(names, func(name string) bool {
		n := parseName(name)
		return !n.unfinished && (n.seq != 0 || n.kind == kindCheckpoint || name == manifestDir)
	})
	expired := slices.ContainsFunc(names, func(name string) bool { return strings.HasPrefix(name, expiredPrefix) })
	if err != nil || !hadManifest || expired {
		return err
	}
	if _, err := a.Peek(ctx, id); !errors.Is(err, ErrNoManifest) { // a running backup has just written its first
		return err
	}
	return fmt.Errorf("backup %s has no manifest, and none can be rebuilt. skein restore reads its shard-*.rdb.zst as files; if you do not need them, delete its folder", id)
}

// Repair saves the manifest of a backup that has Damage. The backup is never continued after that, so
// files that the manifest fails to list stay until the whole backup is deleted.
func (a *Archive) Repair(ctx context.Context, b *Backup) error {
	b.Rebuilt, b.Next = true, 0
	if err := a.Save(ctx, b); err != nil {
		return err
	}
	b.Damage = nil
	return a.Mark(ctx, b.ID)
}
