package store

import (
	"context"
	"fmt"
	"slices"
	"sync"
)

// Only one snapshot runs at a time. Its maker holds the turn from before the cut until the
// walk has ended, and the others queue for it without holding any other lock.
//
// A snapshot runs at the speed of its reader, which may be a slow or stuck node. Work that
// must not depend on such a reader calls Preempt first.

// Purpose says what a snapshot is for. A lower value is more important.
type Purpose int

const (
	ForSave     Purpose = iota // the RDB file
	ForRewrite                 // a base of the append-only file
	ForTransfer                // another node: a full sync or a slot migration
	purposes
)

// turnQueue hands out the turn in order of arrival. Its lock is a leaf.
type turnQueue struct {
	mu      sync.Mutex
	holder  *turnRequest
	waiting []*turnRequest
	barred  [purposes]int // calls of Preempt that keep each purpose from getting the turn
}

type turnRequest struct {
	purpose Purpose
	abort   context.CancelCauseFunc
	granted chan struct{}
}

// TakeTurn waits until the caller may make a snapshot, or until ctx is done. The caller
// must call release when its walk has ended.
//
// If the snapshot has to end early, abort is called with an ErrSnapshotAborted, possibly
// under the global lock. The caller must then stop waiting for its reader.
func (st *Store) TakeTurn(ctx context.Context, p Purpose, abort context.CancelCauseFunc) (release func(), err error) {
	q, r := &st.snap.turns, &turnRequest{p, abort, make(chan struct{})}
	q.update(func() { q.waiting = append(q.waiting, r) })
	release = func() {
		q.update(func() {
			if q.holder == r {
				q.holder = nil
			}
			q.waiting = slices.DeleteFunc(q.waiting, func(w *turnRequest) bool { return w == r })
		})
	}
	select {
	case <-r.granted:
		return release, nil
	case <-ctx.Done():
		release()
		return nil, context.Cause(ctx)
	}
}

// Preempt aborts the snapshot that holds the turn if it is less important than p, and makes
// such snapshots wait until resume is called. why becomes part of the aborted one's error.
func (st *Store) Preempt(p Purpose, why string) (resume func()) {
	q := &st.snap.turns
	bar := func(n int) {
		for lesser := p + 1; lesser < purposes; lesser++ {
			q.barred[lesser] += n
		}
	}
	q.update(func() {
		bar(1)
		if q.holder != nil && q.holder.purpose > p {
			q.holder.abort(abortError(why))
		}
	})
	return func() { q.update(func() { bar(-1) }) }
}

// Transferring reports whether a snapshot for another node holds the turn.
func (st *Store) Transferring() bool {
	q := &st.snap.turns
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.holder != nil && q.holder.purpose == ForTransfer
}

// update runs change under the lock, then grants the turn if it is free.
func (q *turnQueue) update(change func()) {
	q.mu.Lock()
	defer q.mu.Unlock()
	change()
	i := slices.IndexFunc(q.waiting, func(r *turnRequest) bool { return q.barred[r.purpose] == 0 })
	if q.holder == nil && i >= 0 {
		q.holder = q.waiting[i]
		q.waiting = slices.Delete(q.waiting, i, i+1)
		close(q.holder.granted)
	}
}

// abortHolder tells the holder of the turn, if there is one, to end its snapshot.
func (q *turnQueue) abortHolder(why string) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.holder != nil {
		q.holder.abort(abortError(why))
	}
}

func abortError(why string) error { return fmt.Errorf("%w: %s", ErrSnapshotAborted, why) }
