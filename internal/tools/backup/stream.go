package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/skeindb/skein/internal/base/replclient"
	"github.com/skeindb/skein/internal/tools/archive"
)

// stream is the replication stream of one shard. recorder.mu guards its fields.
type stream struct {
	shard    int
	addr     string
	local    bool // see answer.local
	replicas []string
	id       string // the replication ID; "" until the stream is open
	opened   time.Time
	offset   int64 // the log has everything up to here
	version  int   // rises with each failover
	hangUp   func()
	stop     context.CancelFunc
	retired  bool
	lost     bool // retired because it cannot be continued

	time     archive.Time // of the last unit
	marks    []*mark      // not reached yet
	lastMark *mark
	seen     archive.Time // all later units were written after this time
	resumed  bool         // no mark has been reached since the start of the process

	standby map[string]sighting // by address; the last answers of replicas

	snapshots []archive.Snapshot // the last two and those that moving slots need, unless a failover has invalidated them
	fetching  *fetch             // the snapshot in progress, or nil
	received  int64              // bytes of that snapshot
	renew     bool               // the last snapshot, or the log since, is missing from the archive
	floor     int64              // the stream cannot be replayed from an earlier offset
	broke     string             // why not; "" once there is a new snapshot

	primary  bool              // the node that is followed has been a primary
	settings map[string]string // see archive.Snapshot
	revision uint8             // likewise
}

// mark is an offset that a stream had reached at some time.
type mark struct {
	s       *stream
	offset  int64
	time    archive.Time
	reached bool
}

// sighting is a period in which a node answered as a replica with the same offset.
type sighting struct {
	offset      int64
	first, last archive.Time
}

const (
	commitBytes = 4 << 20  // of records that cause an early commit
	maxBuffer   = 16 << 20 // of records at which streams wait
	// A change whose time is more uncertain than this makes a gap.
	maxUncertainty = 5 * time.Second
	// A span may reach this far into a period of recorder.blind, which can begin with the span's last poll.
	blindMargin = 2 * time.Millisecond
)

func (s *stream) ready(at archive.Time) bool {
	return len(s.snapshots) > 0 && s.snapshots[0].Time <= at
}

func (r *recorder) resumeStream(ctx context.Context, b *archive.Backup, at archive.Stream) {
	s := &stream{shard: at.Shard, addr: at.Node, id: at.ReplID, offset: at.Offset, seen: b.To, time: b.Saved, resumed: true}
	if snap := b.SnapshotAt(at.Shard, b.Saved); snap != nil && snap.Until == 0 {
		s.snapshots, s.settings, s.revision = append(s.snapshots, *snap), snap.Settings, snap.Revision
	}
	r.startStream(ctx, s)
}

func (r *recorder) startStream(ctx context.Context, s *stream) *stream {
	ctx, s.stop = context.WithCancel(ctx)
	s.hangUp = func() {}
	r.streams = append(r.streams, s)
	r.workers.Go(func() {
		for failures := 1; ctx.Err() == nil; failures++ {
			began := time.Now()
			err := r.receive(ctx, s)
			if time.Since(began) > 2*askTime || errors.Is(err, context.Canceled) { // the stream has gone to another node
				failures = 1
			}
			r.retry(ctx, err, failures)
		}
	})
	r.workers.Go(func() { r.keepSnapshots(ctx, s) })
	return s
}

// match returns the stream that a node has, or nil. It notices failovers.
func (r *recorder) match(a *answer, pollBegan time.Time) *stream {
	for _, s := range r.streams {
		// Opening a stream can change the node's replication ID.
		if s.id == a.info["master_replid"] || s.addr == a.addr && (s.id == "" || s.opened.After(pollBegan)) {
			if s.addr != a.addr && !r.cluster { // the link to a replica stays open when that loses its primary
				s.hangUp()
			}
			s.addr = a.addr
			return s
		}
	}
	for _, s := range r.streams {
		if s.id != "" && s.id == a.info["master_replid2"] {
			r.failOver(s, a)
			return s
		}
	}
	return nil
}

// failOver continues a stream at a promoted replica. If that has less than the log, the log says so.
func (r *recorder) failOver(s *stream, a *answer) {
	now, fork := r.now(), a.number("second_repl_offset")-1
	s.hangUp()
	sameNode := s.addr == a.addr
	s.addr, s.id, s.version = a.addr, a.info["master_replid"], s.version+1
	s.markStandby(a.addr)
	// Writes that were made unobserved, and then lost, never arrive. A node that succeeds itself after a
	// silence has restarted.
	if silence := now.Sub(s.lastKnown()); silence > maxUncertainty || sameNode && silence > pollWait {
		r.addBlind(s.lastKnown(), now, "the backup had no contact with the shard of "+a.addr+" before its restart or failover")
	}
	s.floor = min(s.floor, fork)
	for _, m := range s.marks {
		m.offset = min(m.offset, fork)
	}
	if s.offset > fork {
		s.offset, s.time = fork, max(s.time+1, now)
		r.buffer = archive.Record{Shard: s.shard, Offset: fork, Time: s.time}.Append(r.buffer)
	}
	s.snapshots = slices.DeleteFunc(s.snapshots, func(snap archive.Snapshot) bool { return snap.Offset > fork })
	r.edits = append(r.edits, func(b *archive.Backup) {
		for i, snap := range b.Snapshots {
			if snap.Shard == s.shard && snap.Offset > fork && snap.Until == 0 {
				b.Snapshots[i].Until = now
			}
		}
	})
}

// noteStandby records the answer of a replica, which may take over later.
func (s *stream) noteStandby(a *answer, now archive.Time) {
	at, offset := s.standby[a.addr], a.number("master_repl_offset")
	if at.first == 0 || at.offset != offset {
		at = sighting{offset: offset, first: now}
	}
	if at.last = now; s.standby == nil {
		s.standby = map[string]sighting{}
	}
	s.standby[a.addr] = at
}

// markStandby adds the marks that a promoted node's answers as a replica give. They date the last
// writes of the old primary, and show that the promotion was recent. Without them, the period since
// the old primary's last answer is a gap if it is long and has writes.
func (s *stream) markStandby(addr string) {
	at, known := s.standby[addr], s.lastKnown()
	for _, t := range []archive.Time{at.first, at.last} {
		if t > known {
			s.marks = append(s.marks, &mark{s: s, offset: at.offset, time: t})
		}
	}
	s.standby = nil
}

// lastKnown returns the last time for which the offset of the stream is known.
func (s *stream) lastKnown() archive.Time {
	if n := len(s.marks); n > 0 {
		return s.marks[n-1].time
	}
	return s.seen
}

// cut notes that a replay cannot go on after the time t, up to the offset floor. The times from t to
// the next snapshot become a gap. The caller holds mu.
func (r *recorder) cut(s *stream, t archive.Time, floor int64, reason string) {
	if s.floor, s.broke = max(s.floor, floor), reason; len(s.snapshots) == 0 {
		return
	}
	s.snapshots = nil
	r.addBlind(t.Add(-blindMargin), r.now(), reason)
	r.edits = append(r.edits, func(b *archive.Backup) {
		for i, snap := range b.Snapshots {
			if snap.Shard == s.shard && snap.Until == 0 {
				b.Snapshots[i].Until = max(t, b.To)
			}
		}
	})
}

// note records the offset that a poll has found.
func (s *stream) note(a *answer, now archive.Time, pollBegan time.Time) {
	if s.lastMark = nil; s.id == "" || s.opened.After(pollBegan) {
		return
	}
	s.lastMark = &mark{s: s, offset: a.number("master_repl_offset"), time: now}
	if len(s.marks) < maxSpans {
		s.marks = append(s.marks, s.lastMark)
	} else {
		s.lastMark = nil
	}
	s.passMarks()
}

func (s *stream) passMarks() {
	for ; len(s.marks) > 0 && s.marks[0].offset <= s.offset; s.marks = s.marks[1:] {
		s.marks[0].reached, s.seen, s.resumed = true, s.marks[0].time, false
	}
}

// retainStreams ends the streams of nodes that are no longer primaries.
func (r *recorder) retainStreams(sources []*answer) {
	r.streams = slices.DeleteFunc(r.streams, func(s *stream) bool {
		if s.retired = !slices.ContainsFunc(sources, func(a *answer) bool { return a.stream == s }); s.retired {
			s.stop()
		}
		return s.retired
	})
}

// receive reads a stream until its connection fails.
func (r *recorder) receive(ctx context.Context, s *stream) error {
	ctx, hangUp := context.WithCancel(ctx)
	defer hangUp()
	r.mu.Lock()
	s.hangUp = hangUp
	addr, from, version := s.addr, replclient.Position{ID: s.id, Offset: s.offset}, s.version
	r.mu.Unlock()
	c, from, err := replclient.Follow(ctx, r.login, addr, from)
	r.mu.Lock()
	if errors.Is(err, replclient.ErrNoBacklog) && s.id != "" && s.version == version {
		s.lost, s.retired = true, true
		s.stop()
		r.streams = slices.DeleteFunc(r.streams, func(other *stream) bool { return other == s })
	} else if err == nil && s.id == "" {
		s.id, s.offset, s.opened, s.seen = from.ID, from.Offset, time.Now(), r.now()
	}
	r.mu.Unlock()
	if err != nil {
		return fmt.Errorf("%s: cannot follow the replication stream: %w", addr, err)
	}
	r.workers.Go(func() {
		for ; ctx.Err() == nil; sleep(ctx, time.Second) {
			r.mu.Lock()
			if len(s.marks) > 0 && len(r.buffer) < maxBuffer && r.now().Sub(max(s.marks[0].time, s.time)) > patience {
				c.SetReadDeadline(time.Now().Add(time.Second / 2)) // the node has sent nothing that it should have
			}
			r.mu.Unlock()
		}
	})
	var problem string // of the unit that is being read
	splitter := archive.Splitter{Inspect: func(argv [][]byte) {
		if !r.replayable.Has(argv) {
			problem = fmt.Sprintf("%s ran the command %.40q, which Skein cannot replay", addr, argv[0])
			r.notify("%s. The times up to the next snapshot are a gap", problem)
		}
	}}
	var units []unit
	for buf := make([]byte, 0, readSize); ; {
		if len(buf) == cap(buf) {
			buf = slices.Grow(buf, len(buf))
		}
		c.SetReadDeadline(time.Time{})
		n, err := c.Read(buf[len(buf):cap(buf)])
		if err != nil {
			return fmt.Errorf("%s: the replication link is lost: %w", addr, err)
		}
		buf, units = buf[:len(buf)+n], units[:0]
		used := 0
		for {
			size, quiet, err := splitter.Next(buf[used:])
			if err != nil {
				return fmt.Errorf("%s: the replication stream cannot be read: %w", addr, err)
			} else if size == 0 {
				break
			}
			used, units, problem = used+size, append(units, unit{size, quiet, problem}), ""
		}
		if used == 0 {
			continue
		}
		r.log(ctx, s, buf, units)
		if rest := buf[used:]; cap(buf) > 16*readSize && len(rest) < readSize {
			buf = append(make([]byte, 0, readSize), rest...)
		} else {
			buf = buf[:copy(buf, rest)]
		}
	}
}

const readSize = 128 << 10

type unit struct {
	size    int
	quiet   bool
	problem string // why it cannot be replayed, or ""
}

// log appends units to the buffer. Their time is when they arrived or, if that is earlier, when a
// poll first showed that the primary had them.
func (r *recorder) log(ctx context.Context, s *stream, p []byte, units []unit) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for len(r.buffer) >= maxBuffer && ctx.Err() == nil {
		r.drained.Wait()
	}
	for len(units) > 0 && ctx.Err() == nil { // a failover ends ctx while it holds mu
		t, limit := r.now(), int64(len(p))
		if s.passMarks(); len(s.marks) > 0 {
			t, limit = s.marks[0].time, s.marks[0].offset-s.offset
		}
		t = max(t, s.time+1)
		size, n, quiet := 0, 0, true
		for ; n < len(units) && int64(size) < limit; n++ {
			if size, quiet = size+units[n].size, quiet && units[n].quiet; units[n].problem != "" {
				r.cut(s, t, s.offset+int64(size), units[n].problem)
			}
		}
		if !quiet {
			r.lastWrite = max(r.lastWrite, t+archive.Time(n))
		}
		if !quiet && (s.resumed || t.Sub(s.seen) > maxUncertainty) {
			r.addBlind(s.seen, t.Add(time.Millisecond), "the changes of "+s.addr+" arrived late")
		}
		r.buffer = archive.Record{Shard: s.shard, Offset: s.offset, Time: t, Commands: p[:size]}.Append(r.buffer)
		s.offset, s.time, p, units = s.offset+int64(size), t+archive.Time(n-1), p[size:], units[n:]
	}
	s.passMarks()
	if len(r.buffer) >= commitBytes {
		r.commitSoon()
	}
}

func (r *recorder) commitSoon() {
	select {
	case r.full <- struct{}{}:
	default:
	}
}
