package archive

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"
)

const (
	// overdue is how long after its next manifest was due a writer still counts as running.
	overdue = time.Minute
	// parallelReads is how many old backups a Watcher reads at once.
	parallelReads = 8
)

// Watcher finds the backup with the last restorable time, again and again. It must read every backup once,
// because the oldest may be a continuous one that still runs. After that, a call reads only a few. What it has
// learned outlasts a failed call. One goroutine at a time may use it.
type Watcher struct {
	Archive *Archive
	known   map[string]sighting // by ID
	latest  string              // the ID that the last call returned
	calls   int
}

// sighting is what a Watcher remembers of a backup.
type sighting struct {
	state backupState
	seq   int64 // of the manifest
	call  int   // that read it
}

type backupState uint8

const (
	unseen     backupState = iota
	unfinished             // it has no manifest yet, or never will
	unreadable
	single  // it is finished, and will not change
	partial // likewise, but it lacks current data of some shard
	running // it is continuous, and has a writer
	stopped // it is continuous, and a new writer may take it over
)

// Known returns how many backups the Watcher has read.
func (w *Watcher) Known() int { return len(w.known) }

// Latest returns the manifest without its older history, or nil if there is no backup with current data of all shards.
// It fails if a backup that began later cannot be read, because a restore may then refuse to choose.
// If ctx ends before it has seen every backup once, it returns both the best so far and an error, provided
// that it has made progress and has read the result of the last call again.
func (w *Watcher) Latest(ctx context.Context) (*Backup, error) {
	ids, err := w.Archive.ids(ctx)
	if err != nil {
		return nil, err
	}
	w.beginCall(ids)
	knownBefore := w.Known()
	slices.Reverse(ids)
	due := w.due(ids)

	var found []*Backup
	var older []string // than the first backup with current data
	current := false
	for _, id := range ids {
		state := w.known[id].state
		if current && (due[id] || state == unseen) {
			older = append(older, id)
		}
		if current || (!due[id] && (state == unfinished || state == partial)) {
			continue
		}

		b, err := w.Archive.peekFrom(ctx, id, w.known[id].seq)
		w.note(id, b, err)
		if err != nil && !errors.Is(err, ErrNoManifest) {
			return nil, err
		}
		if err == nil && b.whole() {
			found, current = append(found, b), b.To <= TimeOf(time.Now())
		}
	}
	if len(found) == 0 {
		return nil, nil
	}

	end := found[len(found)-1].To
	for batch := range slices.Chunk(older, parallelReads) {
		var more []*Backup
		more, err = w.readOlder(ctx, batch)
		// Only the manifests that can matter are kept, so that memory does not grow with the archive.
		found = append(found, slices.DeleteFunc(more, func(b *Backup) bool { return !b.Continuous && b.To < end && len(b.Supersedes) == 0 })...)
		if err != nil {
			break
		}
	}

	sortBackups(found)
	best := found[len(found)-1]
	last, exists := w.known[w.latest]
	compared := !exists || last.call == w.calls // with the result of the last call
	if compared {
		w.latest = best.ID
	}
	if err != nil && ctx.Err() != nil && compared && w.Known() > knownBefore {
		return best, fmt.Errorf("the older backups in %s have not all been read yet: %w", w.Archive, ctx.Err())
	} else if err != nil {
		return nil, err
	}
	return best, nil
}

// beginCall forgets the backups that are not among the sorted ids.
func (w *Watcher) beginCall(ids []string) {
	w.calls++
	if w.known == nil {
		w.known = map[string]sighting{}
	}
	maps.DeleteFunc(w.known, func(id string, _ sighting) bool {
		_, listed := slices.BinarySearch(ids, id)
		return !listed
	})
}

// due returns the known backups that this call reads again: the last result, those that run, and two of each
// state that may end, namely the newest and the one that has waited longest. ids has the newest first.
func (w *Watcher) due(ids []string) map[string]bool {
	due := map[string]bool{w.latest: true}
	waited := map[backupState]string{}
	for _, id := range ids {
		switch s := w.known[id]; s.state {
		case running:
			due[id] = true
		case unfinished, unreadable, stopped:
			if other, ok := waited[s.state]; !ok {
				due[id], waited[s.state] = true, id
			} else if s.call < w.known[other].call {
				waited[s.state] = id
			}
		}
	}
	for _, id := range waited {
		due[id] = true
	}
	return due
}

// readOlder reads backups in parallel, and returns the whole ones. Only a failure of the storage is an error.
func (w *Watcher) readOlder(ctx context.Context, ids []string) (found []*Backup, failure error) {
	backups, errs := make([]*Backup, len(ids)), make([]error, len(ids))
	var wg sync.WaitGroup
	for i, id := range ids {
		wg.Go(func() { backups[i], errs[i] = w.Archive.peekFrom(ctx, id, w.known[id].seq) })
	}
	wg.Wait()

	for i, err := range errs {
		w.note(ids[i], backups[i], err)
		switch {
		case err == nil && backups[i].whole():
			found = append(found, backups[i])
		case err != nil && !errors.Is(err, ErrNoManifest) && !isUnreadable(err):
			failure = err
		}
	}
	return found, failure
}

// note remembers the result of reading a backup, unless the storage has failed.
func (w *Watcher) note(id string, b *Backup, err error) {
	s := sighting{call: w.calls}
	switch {
	case errors.Is(err, ErrNoManifest):
		s.state = unfinished
	case isUnreadable(err):
		s.state = unreadable
	case err != nil:
		return
	case b.Continuous && b.Next.Add(overdue) > TimeOf(time.Now()):
		s.state = running
	case b.Continuous:
		s.state = stopped
	case b.whole():
		s.state = single
	default:
		s.state = partial
	}
	if err == nil {
		s.seq = b.Seq
	}
	w.known[id] = s
}

// whole reports whether the backup has current data of all shards.
func (b *Backup) whole() bool { return b.MissingSlots == "" && !b.Detached }
