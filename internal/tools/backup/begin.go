package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/skeindb/skein/internal/tools/archive"
)

// graceTime is how late the next manifest of another process may be before this one takes over.
const graceTime = 2 * time.Second

var errOtherWriter = errors.New("another skein backup --follow is writing to")

// begin returns the continuous backup to go on with, or a new backup. It has written to the
// destination by then, so one that is failing costs the servers no snapshot.
func (r *recorder) begin(ctx context.Context) (*archive.Backup, error) {
	b, err := r.open(ctx)
	if archive.IsFull(err) && r.makeRoom(ctx) {
		b, err = r.open(ctx)
	}
	return b, err
}

func (r *recorder) open(ctx context.Context) (*archive.Backup, error) {
	contents, err := r.archive.List(ctx, "")
	if err != nil {
		return nil, err
	}
	if r.Follow {
		if err := r.archive.Recover(ctx, &contents); err != nil {
			return nil, err
		}
		if _, err := repair(ctx, r.archive, contents, r.out); err != nil {
			r.notify("a manifest cannot be repaired: %v", err)
		}
	}
	now := r.time()
	b := r.archive.NewBackup(now)
	var old *archive.Backup
	for _, other := range contents.Backups {
		if other.To.Sub(now) > maxStep {
			b.Supersede(other.ID, max(other.To, other.Next.Add(graceTime)).Sub(now)) // the latest time that its writer's clock can show
			r.notify("backup %s ends in the future, at %s. Check the clock of this machine", other.ID, other.To)
			if old != nil && slices.Contains(old.Supersedes, other.ID) { // it has run longer, but cannot be continued with this clock
				continue
			}
		}
		if r.Follow && other.Continuous && other.Cluster == r.cluster && r.archive.SameRecipients(other) {
			old = other
		}
	}
	// A backup of format 1 is left as it is, so that the release which wrote it can still read it.
	if old != nil && old.Seq > 0 && !old.Rebuilt && len(old.Damage) == 0 && old.Saved.Sub(now) <= maxStep {
		for _, id := range b.Supersedes {
			ahead := cmp.Or(old.Ahead[id], b.Ahead[id]+now.Sub(old.To)) // it must not lose its place before it has caught up
			old.Supersede(id, max(ahead, b.Ahead[id]))
		}
		return old, r.takeOver(ctx, old)
	}
	b.Source, b.Cluster, b.Continuous = r.source, r.cluster, r.Follow
	b.BeginRun()
	return b, r.archive.Mark(ctx, b.ID)
}

// takeOver waits until the last writer has missed its next manifest, and writes that manifest itself.
// If the other process is only slow, its own attempt fails, and it ends.
func (r *recorder) takeOver(ctx context.Context, b *archive.Backup) error {
	running := fmt.Errorf("%w %s; stop it first", errOtherWriter, r.archive)
	due := b.Next.Add(graceTime)
	if wait := due.Sub(r.time()); wait > 2*graceTime {
		r.out.Linef("Waiting %.0f s to see whether another process still writes backup %s.", wait.Seconds(), b.ID)
	}
	for r.time() < due {
		sleep(ctx, takeEvery)
		if now, err := r.archive.Peek(ctx, b.ID); err != nil || ctx.Err() != nil {
			return cmp.Or(ctx.Err(), err)
		} else if now.Seq != b.Seq {
			return running
		}
	}
	source := b.Source
	b.BeginRun()
	b.Source, b.Next = r.source, r.time().Add(r.CommitEvery)
	if err := r.archive.Save(ctx, b); errors.As(err, new(archive.Conflict)) {
		return running
	} else if err != nil {
		return err
	}
	r.out.Linef("Continuing backup %s, which ends at %s.", b.ID, b.To)
	if source != r.source {
		r.out.Linef("Warning: that backup was made of %s. If %s is not a node of the same cluster, use another destination.", source, r.source)
	}
	return r.archive.Mark(ctx, b.ID)
}
