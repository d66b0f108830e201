// Package backup implements "skein backup": it saves a server or a cluster into an archive, once or
// continuously, and lists, verifies and searches archives.
//
// A single backup and a continuous one work in the same way. The recorder follows the replication
// stream of every primary, and fetches a snapshot of each shard over a second connection. Ten times
// a second it asks all primaries for their slots and offsets. The period between two such polls
// becomes restorable when every stream has reached its offset, and every shard has a snapshot. A
// single backup ends at the first restorable time.
//
// Read recorder.go, seed.go, poll.go, layout.go, stream.go, snapshot.go, commit.go, then the commands.
//
// One goroutine polls, one commits, and each shard has one for its stream and one for its
// snapshots. They share recorder.mu, which is never held while a server or the archive is used.
// Only the committing goroutine touches the manifest.
package backup

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/skeindb/skein/internal/tools/archive"
	"github.com/skeindb/skein/internal/tools/client"
	"github.com/skeindb/skein/internal/tools/terminal"
)

// Options are the flags of "skein backup".
type Options struct {
	Follow, Users         bool
	SnapshotEvery, Retain time.Duration
}

// Run backs up the server or the cluster at addr, until a single backup is complete or ctx ends.
func Run(ctx context.Context, o Options, login client.Login, addr string, a *archive.Archive, out io.Writer) error {
	r := &recorder{Options: o, login: login, source: addr, archive: a, out: terminal.NewProgress(out)}
	if r.Follow && !r.out.Live() {
		r.out.Interval = 10 * time.Minute
	}
	b, err := r.run(ctx)
	if r.out.Done(); err == nil {
		r.out.Linef("Saved backup %s in %s: %s, %s. Its last restorable time is %s.", b.ID, a, terminal.Plural(len(b.Streams), "shard"), terminal.Size(size(b)), b.To)
	}
	return err
}

// recorder is one run of "skein backup".
type recorder struct {
	Options
	login   client.Login
	source  string // the node that was named
	seed    string // the node that is asked first
	cluster bool
	archive *archive.Archive
	out     *terminal.Progress
	id      string // of the backup
	workers sync.WaitGroup
	fail    context.CancelCauseFunc
	full    chan struct{} // bound 1: the buffer is worth a commit

	mu       sync.Mutex
	drained  *sync.Cond // the buffer was taken
	last     archive.Time
	streams  []*stream
	shards   int
	buffer   []byte // records that are not written yet
	logEnd   int64  // position in the log at the start of buffer
	spans    []*span
	blind    []archive.Gap           // periods with changes whose times are unknown
	edits    []func(*archive.Backup) // to be made to the manifest
	said     map[string]time.Time
	layouter layouter
}

const (
	// A single backup gives up if the cluster gives no usable answer for this long.
	patience = 30 * time.Second
	// How long a continuous backup that is told to stop waits for the last changes.
	farewell = 5 * time.Second
	// How many times in a row a single backup tries to reach a shard.
	maxFailures = 5
)

// run records until a single backup is complete, or ctx ends. It returns the manifest.
func (r *recorder) run(ctx context.Context) (*archive.Backup, error) {
	nodes, err := r.findSeed(ctx)
	if err != nil {
		return nil, err
	}
	r.cluster, r.drained, r.full, r.said = nodes != nil, sync.NewCond(&r.mu), make(chan struct{}, 1), map[string]time.Time{}
	b, err := r.begin(ctx)
	if err != nil {
		return nil, err
	}
	work, fail := context.WithCancelCause(context.WithoutCancel(ctx))
	r.id, r.fail, r.shards, r.logEnd, r.last = b.ID, fail, b.Shards, b.LogEnd, b.To
	r.mu.Lock()
	for _, s := range b.Streams {
		r.resumeStream(work, b, s)
	}
	r.mu.Unlock()
	r.workers.Go(func() { newPoller(r, nodes).run(work) })
	c := &committer{r: r, b: b, writer: rand.Text(), previous: b.Writer, visible: b.To != 0, broken: "the backup was not running"}
	err = c.run(ctx, work)
	fail(context.Canceled)
	r.mu.Lock()
	r.drained.Broadcast()
	r.mu.Unlock()
	r.workers.Wait()
	if !c.visible {
		cleanup, cancel := context.WithTimeout(context.WithoutCancel(ctx), patience)
		defer cancel()
		r.archive.Delete(cleanup, b.ID) // what remains is listed as incomplete
	}
	return b, err
}

// begin returns the continuous backup to go on with, or a new backup.
func (r *recorder) begin(ctx context.Context) (*archive.Backup, error) {
	contents, err := r.archive.List(ctx, "")
	if err != nil {
		return nil, err
	}
	var old *archive.Backup
	for _, b := range contents.Backups {
		if r.Follow && b.Continuous && b.Cluster == r.cluster && r.archive.SameRecipients(b) {
			old = b
		}
	}
	if old == nil {
		b := r.archive.NewBackup(time.Now())
		b.Source, b.Cluster, b.Continuous = r.source, r.cluster, r.Follow
		return b, nil
	}
	sleep(ctx, min(old.Saved.Add(4*commitEvery).Sub(archive.TimeOf(time.Now())), 4*commitEvery))
	if now, err := r.archive.Peek(ctx, old.ID); err != nil {
		return nil, err
	} else if now.Saved != old.Saved {
		return nil, fmt.Errorf("%w %s; stop it first", errOtherWriter, r.archive)
	}
	r.out.Linef("Continuing backup %s, which ends at %s.", old.ID, old.To)
	if old.Source != r.source {
		r.out.Linef("Warning: that backup was made of %s. If %s is not a node of the same cluster, use another destination.", old.Source, r.source)
		old.Source = r.source
	}
	return old, r.archive.Sweep(ctx, old)
}

var errOtherWriter = errors.New("another skein backup --follow is writing to")

// now returns the time. It never goes back, even if the clock does. The caller holds mu.
func (r *recorder) now() archive.Time {
	r.last = max(r.last+1, archive.TimeOf(time.Now()))
	return r.last
}

// warn reports a problem that is being retried, at most once a minute.
func (r *recorder) warn(err error) {
	r.mu.Lock()
	if len(r.said) > 1000 {
		clear(r.said)
	}
	due := time.Since(r.said[err.Error()]) > time.Minute
	if due {
		r.said[err.Error()] = time.Now()
	}
	r.mu.Unlock()
	if due {
		r.out.Linef("Warning: %v. Trying again.", err)
	}
}

// retry handles the nth failure in a row, and pauses. A single backup gives up after a few.
func (r *recorder) retry(ctx context.Context, err error, n int) {
	if ctx.Err() != nil {
		return
	}
	if reply, ok := errors.AsType[replyError](err); ok && reply.Code() == "NOPERM" || !r.Follow && n >= maxFailures {
		r.fail(err)
	} else if n > 1 {
		r.warn(err)
	}
	sleep(ctx, 50*time.Millisecond<<min(n, 6))
}

func sleep(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}
