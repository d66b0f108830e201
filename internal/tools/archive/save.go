package archive

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"time"
)

const (
	// recentLayouts is how many layouts a manifest holds before they move to the index.
	recentLayouts = 100
	// keptManifests is how many manifests stay, for slow readers and in case the newest is damaged.
	keptManifests = 16
	// maxListed keeps a commit cheap where old manifests cannot be deleted.
	maxListed = 200
	// tidyTime bounds a deletion that a commit should not wait for.
	tidyTime = 2 * time.Second
)

// Conflict is the error of a Save that finds a newer manifest than the one that it continues.
type Conflict struct{ Newer *Backup }

func (c Conflict) Error() string { return "another process has changed backup " + c.Newer.ID }

// ErrDeleted is the error of a Save that finds neither manifests nor snapshots.
var ErrDeleted = errors.New("the backup was deleted while it was running; run the command again to begin a new one")

// Mark writes the file that names a backup's format, unless it is there. Some buckets forbid overwriting.
func (a *Archive) Mark(ctx context.Context, id string) error {
	text := fmt.Appendf(nil, "{\"format\":%d}\n", plainFormat)
	if found, _ := a.readRaw(ctx, id, manifestName, maxManifestBytes); bytes.Equal(found, text) {
		return nil
	}
	up, err := a.storage.Create(ctx, id+"/"+manifestName)
	if err != nil {
		return err
	}
	if _, err := up.Write(text); err != nil {
		up.Abort()
		return err
	}
	return up.Commit()
}

// Probe is a cheap test of whether files can be added to a backup.
func (a *Archive) Probe(ctx context.Context, id string) error {
	f, err := a.WriteBytes(ctx, Place{ID: id}, kindNodes, ".txt", nil)
	if err == nil {
		a.Remove(ctx, id, f.Name) // or else it is swept as garbage
	}
	return err
}

// Save writes the next manifest, unless another process has. After any error it may be called again.
func (a *Archive) Save(ctx context.Context, b *Backup) error {
	// The conditional write below is not enough. A writer that has paused may find its next number free
	// again because old manifests are deleted, and some servers ignore the condition.
	seqs, err := a.checkNewest(ctx, b)
	if err != nil {
		return err
	}
	stored, err := a.writeParts(ctx, b)
	if err != nil {
		return err
	}
	stored.Seq++
	body, err := json.Marshal(stored)
	if err != nil {
		return err
	}
	name, format := manifestPath(stored.Seq), plainFormat
	if stored.Lists != nil {
		format = Format
	}
	text := fmt.Appendf(nil, "{\"format\":%d,\"sha256\":\"%x\",\"backup\":%s}\n", format, sha256.Sum256(body), body)
	if err := a.storage.PutNew(ctx, b.ID+"/"+name, text); errors.Is(err, fs.ErrExist) {
		// A request whose reply was lost is repeated, and then meets its own file.
		if found, _ := a.readRaw(ctx, b.ID, name, maxManifestBytes); !bytes.Equal(found, text) {
			_, conflict := a.checkNewest(ctx, b)
			return cmp.Or(conflict, err)
		}
	} else if err != nil {
		return err
	}
	b.Seq, b.published = stored.Seq, true
	if b.Next == 0 { // no later Save will notice that the number had been used before
		if _, err := a.checkNewest(ctx, b); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, tidyTime)
	defer cancel()
	for _, seq := range seqs[:max(len(seqs)+1-keptManifests, 0)] {
		if a.Remove(ctx, b.ID, manifestPath(seq)) != nil {
			break // the next Save tries again
		}
	}
	return nil
}

// checkNewest returns a Conflict if there is an intact manifest after b. It moves b.Seq past damaged ones.
func (a *Archive) checkNewest(ctx context.Context, b *Backup) (seqs []int64, err error) {
	if seqs, err = a.manifests(ctx, b.ID, b.Seq-maxListed); err != nil {
		return nil, err
	}
	if len(seqs) == 0 && b.Seq > 0 {
		if snapshots, err := a.listKind(ctx, b.ID, kindSnapshot); len(snapshots) == 0 {
			return nil, cmp.Or(err, ErrDeleted)
		}
	}
	for i := len(seqs) - 1; i >= 0 && seqs[i] > b.Seq; i-- {
		if newer, err := a.readManifest(ctx, b.ID, seqs[i]); err == nil {
			return nil, Conflict{newer}
		} else if !errors.Is(err, ErrDamaged) {
			return nil, err
		}
	}
	if len(seqs) > 0 {
		b.Seq = max(b.Seq, seqs[len(seqs)-1])
	}
	return seqs, nil
}

// writeParts writes the indexes and the checkpoint that are due, and returns the manifest as it is stored.
func (a *Archive) writeParts(ctx context.Context, b *Backup) (*Backup, error) {
	if err := a.foldLog(ctx, b); err != nil {
		return nil, err
	}
	if n := len(b.Layouts) - 1; n-b.indexed > recentLayouts { // the last stays, so that the last time needs no index
		index, err := a.writeJSON(ctx, b.Place(), kindIndex, "", History{Layouts: b.Layouts[:n]})
		if err != nil {
			return nil, err
		}
		b.Index, b.indexed = &index, n
	}
	stored := *b
	stored.Layouts, stored.Checkpoint, stored.Lists = b.Layouts[b.indexed:], nil, nil
	if shape := b.Shape(); shape != b.checkpointed || b.Next == 0 {
		f, err := a.writeJSON(ctx, b.Place(), kindCheckpoint, "", &stored)
		if err != nil {
			return nil, err
		}
		b.Checkpoint, b.checkpointed = &f, shape
		b.Lists, b.published = nil, false
	}
	stored.Checkpoint = b.Checkpoint
	return &stored, a.moveLists(ctx, b, &stored)
}

// BeginRun makes this process the writer of the backup. That takes effect with the next Save.
func (b *Backup) BeginRun() {
	b.Writer, b.Unmerged = strings.ToLower(rand.Text()[:10]), 0
	b.Runs = append(slices.DeleteFunc(b.Runs, func(r Run) bool { return r.Start == b.LogEnd }), Run{b.Writer, b.LogEnd})
}

// Adopt makes b continue a newer manifest of the same writer, which may have been pruned.
func (b *Backup) Adopt(newer *Backup) {
	if newer.From >= b.From {
		b.Trim(newer.From)
	}
	b.Seq = newer.Seq
	b.RewriteParts() // the old ones may be deleted by now
}
