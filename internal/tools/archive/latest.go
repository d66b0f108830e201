package archive

import (
	"context"
	"errors"
	"slices"
	"time"
)

// Watcher finds the backup with the last restorable time, again and again. It avoids reading the
// manifests of old single backups twice. One goroutine at a time may use it.
type Watcher struct {
	Archive *Archive
	single  map[string]bool // by ID
}

// Latest returns the manifest without its older history, or nil if there is no complete backup. It
// fails if a manifest cannot be read, because a restore then refuses to choose.
func (w *Watcher) Latest(ctx context.Context) (latest *Backup, err error) {
	ids, err := w.Archive.storage.list(ctx, "")
	if err != nil {
		return nil, err
	}
	slices.Sort(ids)
	single := map[string]bool{}
	for _, id := range slices.Backward(ids) {
		if _, err := time.Parse(idLayout, id); err != nil {
			continue
		}
		if single[id] = w.single[id]; single[id] && latest != nil {
			continue
		}
		b, err := w.Archive.Peek(ctx, id)
		if errors.Is(err, ErrNoManifest) {
			continue
		} else if err != nil {
			return nil, err
		}
		if single[id] = !b.Continuous; latest == nil || b.To > latest.To {
			latest = b
		}
	}
	w.single = single
	return latest, nil
}
