package archive

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"slices"
	"strconv"
	"strings"
)

// ErrNoManifest says that a backup's folder has no manifest.
var ErrNoManifest = errors.New("no manifest")

const (
	maxManifestBytes = 256 << 20
	maxSeq           = 1e12 - 1 // the highest number that the name of a manifest can hold
)

func manifestPath(seq int64) string {
	if seq == 0 {
		return manifestName
	}
	return fmt.Sprintf("%s/%012d.%s", manifestDir, seq, manifestName)
}

// manifests returns the numbers of a backup's manifests from first on, in ascending order.
func (a *Archive) manifests(ctx context.Context, id string, first int64) (seqs []int64, err error) {
	seqs, _, err = a.listManifests(ctx, id, first, 0)
	return seqs, err
}

// listManifests is like manifests, but may end after enough names. It then reports that there may be more.
func (a *Archive) listManifests(ctx context.Context, id string, first int64, enough int) (seqs []int64, more bool, err error) {
	names, err := a.storage.List(ctx, id+"/"+manifestDir, Filter{After: fmt.Sprintf("%012d", max(first, 0)), Enough: enough})
	for _, name := range names {
		if seq, err := strconv.ParseInt(strings.TrimSuffix(name, "."+manifestName), 10, 64); err == nil && seq > 0 {
			seqs = append(seqs, seq)
		}
	}
	return seqs, len(seqs) > 0 && len(names) == enough, err
}

// lastManifests returns the highest numbers of a backup's manifests from first on. A bucket that forbids deletions
// gains a manifest every second, so it searches for the end of the list instead of reading all of it.
func (a *Archive) lastManifests(ctx context.Context, id string, first int64) ([]int64, error) {
	const page, growth = 1000, 16
	last, more, err := a.listManifests(ctx, id, first, page)
	beyond := int64(math.MaxInt64) // no manifest has this number or a higher one
	for step := int64(page); more && err == nil; step = min(step*growth, maxSeq) {
		top := last[len(last)-1]
		from := min(top+step, top+(beyond-top)/2, maxSeq)
		if beyond-top < page {
			from = top
		}

		var seqs []int64
		seqs, more, err = a.listManifests(ctx, id, from, page)
		if len(seqs) > 0 {
			last, more = seqs, more && seqs[len(seqs)-1] > top
		} else {
			beyond, more = from, from > top
		}
	}
	return last, err
}

// readRaw returns the stored bytes of a file.
func (a *Archive) readRaw(ctx context.Context, id, name string, limit int64) ([]byte, error) {
	body, err := a.open(ctx, id, File{Name: name})
	if err != nil {
		return nil, err
	}
	defer body.Close()
	return io.ReadAll(io.LimitReader(body, limit))
}

func (a *Archive) readManifest(ctx context.Context, id string, seq int64) (*Backup, error) {
	text, err := a.readRaw(ctx, id, manifestPath(seq), maxManifestBytes)
	if err != nil {
		return nil, err
	}
	b, err := parseManifest(text)
	if err != nil {
		return nil, fmt.Errorf("%s %w", a.Path(id, manifestPath(seq)), err)
	}
	b.ID, b.Seq = id, seq // the folder may have been renamed
	return b, nil
}

// Peek reads the newest intact manifest, without the older part of its history.
func (a *Archive) Peek(ctx context.Context, id string) (*Backup, error) {
	return a.peekFrom(ctx, id, 0)
}

// peekFrom is Peek for a caller that has seen the manifest of the number seen.
func (a *Archive) peekFrom(ctx context.Context, id string, seen int64) (*Backup, error) {
	seqs, err := a.lastManifests(ctx, id, seen)
	if err != nil {
		return nil, err
	}
	if len(seqs) == 0 && seen > 0 {
		return a.Peek(ctx, id)
	}
	b, err := a.newestIntact(ctx, id, seqs)
	if !IsLost(err) || len(seqs) == 0 {
		return b, err
	}

	all, listErr := a.manifests(ctx, id, 0)
	switch {
	case listErr != nil:
		return nil, listErr
	case len(all) > 0 && all[0] > seqs[len(seqs)-1]:
		return nil, fmt.Errorf("%s answers so slowly that the manifests of backup %s were replaced before they could be read", a, id)
	case len(all) > 0 && all[0] < seqs[0]:
		return a.newestIntact(ctx, id, all)
	}
	return nil, err
}

// newestIntact reads the last intact one of some manifests, or the manifest of format 1 if there are none.
func (a *Archive) newestIntact(ctx context.Context, id string, seqs []int64) (*Backup, error) {
	if len(seqs) == 0 {
		b, err := a.readManifest(ctx, id, 0)
		if errors.Is(err, fs.ErrNotExist) {
			err = fmt.Errorf("%s/%s has %w", a, id, ErrNoManifest)
		}
		return b, err
	}
	var damage []error
	for _, seq := range slices.Backward(seqs) {
		b, err := a.readManifest(ctx, id, seq)
		if err == nil {
			err = a.loadLists(ctx, b)
		}
		if err == nil {
			b.Damage = append(damage, b.Damage...)
			return b, nil
		} else if !IsLost(err) {
			return nil, err
		}
		damage = append(damage, err)
	}
	return nil, damage[0]
}

// Load reads the newest intact manifest of a backup.
func (a *Archive) Load(ctx context.Context, id string) (*Backup, error) {
	b, err := a.Peek(ctx, id)
	if err == nil {
		err = a.loadIndex(ctx, b)
	}
	if err != nil {
		return nil, err
	}
	if b.Seq == 0 && len(b.Logs) > 0 {
		b.LogStart, b.LogNeeded = b.Logs[0].Start, b.LogEnd
	}
	return b, nil
}

// loadIndex completes the history. If the index is lost, so are the times that need its layouts.
func (a *Archive) loadIndex(ctx context.Context, b *Backup) error {
	if b.Index == nil {
		return nil
	}
	var old History
	if err := a.readJSON(ctx, b.ID, *b.Index, &old); IsLost(err) && len(b.Layouts) > 0 {
		b.Damage, b.Index, b.From = append(b.Damage, err), nil, max(b.From, b.Layouts[0].From+1)
		for ; len(b.Gaps) > 0 && b.Gaps[0].From < b.From; b.Gaps = b.Gaps[1:] {
			b.From = max(b.From, b.Gaps[0].To)
		}
		return nil
	} else if err != nil {
		return err
	}
	b.indexed = len(old.Layouts)
	b.History = History{append(old.Logs, b.Logs...), append(old.Layouts, b.Layouts...)}
	if err := b.checkNames(); err != nil {
		return fmt.Errorf("%s %w", a.Path(b.ID, b.Index.Name), err)
	}
	return nil
}
