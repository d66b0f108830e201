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

// Latest returns the manifest without its older history, or nil if there is no backup with current data of all shards.
// It fails if a backup that began later cannot be read, because a restore may then refuse to choose.
func (w *Watcher) Latest(ctx context.Context) (*Backup, error) {
	ids, err := w.Archive.ids(ctx)
	if err != nil {
		return nil, err
	}
	var found []*Backup
	single, current := map[string]bool{}, false
	for _, id := range slices.Backward(ids) {
		if single[id] = w.single[id]; single[id] && current {
			continue
		}
		b, err := w.Archive.Peek(ctx, id)
		if errors.Is(err, ErrNoManifest) || isUnreadable(err) && current {
			continue
		} else if err != nil {
			return nil, err
		}
		if single[id] = !b.Continuous; b.MissingSlots == "" && !b.Detached {
			found, current = append(found, b), current || b.To <= TimeOf(time.Now())
		}
	}
	if w.single = single; len(found) == 0 {
		return nil, nil
	}
	sortBackups(found)
	return found[len(found)-1], nil
}
