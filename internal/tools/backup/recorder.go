// Package backup implements "skein backup": it saves a server or a cluster into an archive, once or
// continuously, and lists, verifies and searches archives.
//
// A single backup and a continuous one work in the same way. The recorder follows the replication
// stream of every primary, and fetches a snapshot of each shard over a second connection. Ten times
// a second it asks all primaries for their slots and offsets. The period between two such polls
// becomes restorable when every stream has reached its offset, and every shard has a snapshot. A
// single backup ends at the first restorable time.
//
// Read recorder.go, seed.go, begin.go, poll.go, layout.go, stream.go, snapshot.go, commit.go, upkeep.go,
// then the commands.
//
// One goroutine polls, one commits, one deletes, and each shard has one for its stream and one for its
// snapshots. They share recorder.mu, which is never held while a server or the archive is used.
// Only the committing goroutine touches the manifest.
package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"runtime"
	"sync"
	"time"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/tools/archive"
	"github.com/skeindb/skein/internal/tools/dataset"
	"github.com/skeindb/skein/internal/tools/terminal"
)

// Options are the flags of "skein backup".
type Options struct {
	Fallbacks []string // other nodes of the cluster

	Follow, Users, AllowPartial bool
	SnapshotEvery               time.Duration
	// CommitEvery is the time between two commits while there are writes, and IdleEvery while there are
	// none. Zero selects the default for the destination.
	CommitEvery, IdleEvery time.Duration
	Retain                 archive.Policy
	// ClockError, if it is set, is added to the wall clock. Tests make the clock jump with it.
	ClockError func() time.Duration
}

// Run backs up the server or the cluster at addr, until a single backup is complete or ctx ends.
func Run(ctx context.Context, o Options, login client.Login, addr string, a *archive.Archive, w io.Writer) error {
	if a.IsRemote() {
		o.CommitEvery, o.IdleEvery = cmp.Or(o.CommitEvery, time.Second), cmp.Or(o.IdleEvery, 20*time.Second)
	}
	o.CommitEvery = cmp.Or(o.CommitEvery, takeEvery)
	o.IdleEvery = max(o.IdleEvery, o.CommitEvery)
	out := terminal.NewProgress(w)
	if o.Follow && !out.Live() {
		out.Interval = 10 * time.Minute
	}
	for {
		r := &recorder{Options: o, login: login, source: addr, archive: a, out: out, clock: clock{offset: o.ClockError}}
		b, err := r.run(ctx)
		switch out.Done(); {
		case errors.Is(err, errClockWentBack), errors.Is(err, errNowCluster):
			out.Linef("Warning: %v. Starting again.", err)
		case err != nil:
			return adviseIfFull(err)
		default:
			return r.finish(ctx, b)
		}
	}
}

// finish reports a saved backup. A single one then applies retention.
func (r *recorder) finish(ctx context.Context, b *archive.Backup) error {
	r.out.Linef("Saved backup %s in %s: %s, %s. Its last restorable time is %s.", b.ID, r.archive, terminal.Plural(len(b.Streams), "shard"), terminal.Size(b.Size()), b.To)
	for _, text := range b.Caveats() {
		r.out.Linef("Warning: %s.", text)
	}
	if b.MissingSlots != "" && !r.AllowPartial {
		return errors.New("only a partial backup could be saved; with --allow-partial, that is no error")
	}
	if !r.Follow {
		if _, err := (&upkeep{r: r}).expire(ctx); err != nil {
			return fmt.Errorf("backup %s is saved, but older ones cannot be pruned: %w", b.ID, err)
		}
	}
	return nil
}

func adviseIfFull(err error) error {
	if archive.IsFull(err) {
		return fmt.Errorf("%w; make room with skein backup prune", err)
	}
	return err
}

// recorder is one run of "skein backup".
type recorder struct {
	Options
	login      client.Login
	source     string // the node that was named
	seed       string // the node that is asked first
	cluster    bool
	archive    *archive.Archive
	out        *terminal.Progress
	id         string // of the backup
	workers    sync.WaitGroup
	fail       context.CancelCauseFunc
	full       chan struct{} // bound 1: the buffer is worth a commit
	turns      turns
	replayable *dataset.Commands

	mu        sync.Mutex
	drained   *sync.Cond // the buffer was taken
	clock     clock
	last      archive.Time
	lastWrite archive.Time  // of the last unit that changed data
	seq       int64         // of the last saved manifest
	failing   bool          // the last commit has failed
	partial   bool          // shards that do not answer are left out
	skipped   archive.Slots // of such shards
	divided   archive.Slots // that were being moved to or from such shards
	orphans   []orphan      // such shards that were copied from a replica
	streams   []*stream
	shards    int
	buffer    []byte // records that are not written yet
	logEnd    int64  // position in the log at the start of buffer
	spans     []*span
	blind     []archive.Gap           // periods with changes whose times are unknown
	edits     []func(*archive.Backup) // to be made to the manifest
	said      map[string]time.Time
	roomMade  time.Time
	layouter  layouter

	definitions string    // of the cluster, as they are stored
	exported    time.Time // when they were last read
}

const (
	// A single backup gives up if the cluster gives no usable answer for this long.
	patience = 30 * time.Second
	// How long a continuous backup that is told to stop waits for last changes that do not arrive, or cannot be written.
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
	r.seed = cmp.Or(client.Table(nodes).Myself().Addr, r.seed) // not its proxy port
	r.cluster, r.drained, r.full, r.said = nodes != nil, sync.NewCond(&r.mu), make(chan struct{}, 1), map[string]time.Time{}
	r.turns, r.replayable = newTurns(runtime.GOMAXPROCS(0)), dataset.NewCommands()
	b, err := r.begin(ctx)
	if err != nil {
		return nil, err
	}
	c := &committer{r: r, b: b, visible: b.To != 0, broken: "the backup was not running", notes: map[string]string{}}
	if !r.Follow && !r.cluster && r.isDetached(ctx) {
		err = c.saveDetached(ctx)
	} else {
		err = r.record(ctx, c, nodes)
	}
	if !c.visible && !c.offered {
		cleanup, cancel := context.WithTimeout(context.WithoutCancel(ctx), farewell)
		defer cancel()
		r.archive.Delete(cleanup, b.ID) // what remains is listed as incomplete
	}
	return b, err
}

// record starts the goroutines, commits what they record, and waits for them to end.
func (r *recorder) record(ctx context.Context, c *committer, nodes []client.Node) error {
	b := c.b
	work, fail := context.WithCancelCause(context.WithoutCancel(ctx))
	r.id, r.fail, r.shards, r.logEnd, r.last, r.seq = b.ID, fail, b.Shards, b.LogEnd, b.To, b.Seq
	r.mu.Lock()
	for _, s := range b.Streams {
		r.resumeStream(work, b, s)
	}
	r.mu.Unlock()
	r.workers.Go(func() { newPoller(r, nodes).run(work) })
	if r.cluster {
		r.workers.Go(func() { r.followDefinitions(work) })
	}
	if r.Follow {
		r.workers.Go(func() { (&upkeep{r: r}).run(work) })
	}
	err := c.run(ctx, work)
	fail(context.Canceled)
	r.mu.Lock()
	r.drained.Broadcast()
	r.mu.Unlock()
	r.workers.Wait()
	return err
}

// edit has the committing goroutine change the manifest.
func (r *recorder) edit(change func(*archive.Backup)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.edits = append(r.edits, change)
}

// addBlind makes a period a gap. The caller holds mu.
func (r *recorder) addBlind(from, to archive.Time, reason string) {
	if last := len(r.blind) - 1; last >= 0 && r.blind[last].Reason == reason && r.blind[last].To >= from {
		from, to, r.blind = min(from, r.blind[last].From), max(to, r.blind[last].To), r.blind[:last]
	}
	r.blind = append(r.blind, archive.Gap{From: from, To: to, Reason: reason})
}

// warn reports a problem that is being retried, at most once a minute.
func (r *recorder) warn(err error) {
	if r.unsaid(err.Error(), time.Minute) {
		r.out.Linef("Warning: %v. Trying again.", adviseIfFull(err))
	}
}

// notify reports a problem that lasts, at most once a day.
func (r *recorder) notify(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); r.unsaid(text, 24*time.Hour) {
		r.out.Linef("Warning: %s.", text)
	}
}

func (r *recorder) unsaid(text string, within time.Duration) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.said) > 1000 {
		clear(r.said)
	}
	due := time.Since(r.said[text]) > within
	if due {
		r.said[text] = time.Now()
	}
	return due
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
