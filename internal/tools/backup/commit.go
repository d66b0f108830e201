package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/tools/archive"
	"github.com/skeindb/skein/internal/tools/terminal"
)

const (
	takeEvery  = 500 * time.Millisecond
	notesEvery = time.Minute
	warnAfter  = 2 * time.Second // of a gap that has not ended
	// Small log files are merged when there are so many of them, or they hold so many bytes.
	mergeFiles = 60
	mergeBytes = 8 << 20
)

// committer writes the log and the manifest.
type committer struct {
	r       *recorder
	b       *archive.Backup
	offered bool        // a manifest has been sent, and may be stored even if that failed
	visible bool        // the manifest has been saved
	broken  string      // why the next span does not continue the last; "": it does
	stalled archive.Gap // the last spans that cannot be restored for one reason

	unwritten   []byte // records taken from the buffer
	small       []byte // the content of the last log files, which will be merged
	noted       time.Time
	notes       map[string]string
	definitions string // the recorder's, at the last take

	lastWrite archive.Time // of the records that were taken
	saved     struct {
		at    time.Time
		to    archive.Time
		shape string
		busy  bool // it had changes, and promised the next manifest after CommitEvery
	}
}

// run commits until a single backup is complete, or until stop has ended and the last changes are in.
func (c *committer) run(stop, ctx context.Context) error {
	r := c.r
	var stopAt archive.Time
	var failingSince time.Time
	stopped := stop.Done()
	var streams catchUp
	defer context.AfterFunc(stop, r.archive.LimitRetries)()
	for failures, next := 0, time.Now(); ; {
		if next = next.Add(min(takeEvery, r.CommitEvery)); !c.visible || stopAt != 0 {
			next = time.Now().Add(pollEvery / 2)
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-stopped:
		case <-r.full:
		case <-time.After(time.Until(next)):
		}
		if stopAt == 0 && stop.Err() != nil { // after a failed commit, several cases above are ready at once
			if stopped, stopAt = nil, r.time(); !c.visible {
				return errors.New("interrupted; no backup was made")
			}
			c.noted, c.saved.at = time.Time{}, time.Time{} // commit at once, with the users and the topology as they are now
			r.mu.Lock()
			r.exported = time.Time{}
			r.mu.Unlock()
		}
		if next = time.Now(); len(c.unwritten) < commitBytes {
			c.take()
		}
		late := stopAt != 0 && streams.stalledFor(r, stopAt) > farewell
		last := !r.Follow || late || stopAt != 0 && c.reached(stopAt)
		if !last && failures == 0 && !c.due(next) {
			continue
		}
		err := c.commit(ctx, next, last)
		r.mu.Lock()
		r.failing, r.seq = err != nil, c.b.Seq
		r.mu.Unlock()
		if failures == 0 {
			failingSince = next
		}
		switch {
		case err == nil && last && c.visible:
			if late && !c.reached(min(stopAt, c.b.To)) {
				r.notify("slots that were still being moved can be restored only to an earlier time, which a restore's plan names")
			}
			return nil
		case err == nil, ctx.Err() != nil:
			failures = 0
		case errors.Is(err, errOtherWriter), errors.Is(err, archive.ErrDeleted), client.Refused(err), !r.Follow && time.Since(failingSince) > patience:
			return err
		case stop.Err() != nil && time.Since(failingSince) > farewell:
			return fmt.Errorf("interrupted before the last changes were saved: %w", err)
		default:
			r.warn(fmt.Errorf("write to %s: %w", r.archive, err))
			if failures++; archive.IsFull(err) {
				r.makeRoom(ctx)
			}
			sleep(ctx, 100*time.Millisecond<<min(failures, 5))
		}
	}
}

// catchUp follows the streams of a backup that has been told to stop. Behind a slow store or link, they may need
// long to deliver the changes up to that time.
type catchUp struct {
	offsets int64     // the sum over the streams that are behind
	movedAt time.Time // when that last changed
}

// stalledFor returns for how long no stream has come closer to stopAt.
func (u *catchUp) stalledFor(r *recorder, stopAt archive.Time) time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()

	var offsets int64
	for _, s := range r.streams {
		if len(s.marks) > 0 && s.seen < stopAt.Add(pollWait) { // a span needs the polls that follow it
			offsets += s.offset
		}
	}
	if offsets != u.offsets || u.movedAt.IsZero() {
		u.offsets, u.movedAt = offsets, time.Now()
	}
	return time.Since(u.movedAt)
}

// reached reports whether every slot can be restored to t or later. One that is being moved, or whose new
// shard has no snapshot yet, lags behind the last restorable time.
func (c *committer) reached(t archive.Time) bool {
	lags := func(p archive.Part) bool { return p.At != 0 && p.At < t }
	n := len(c.b.Layouts)
	return c.b.To >= t && (n == 0 || !slices.ContainsFunc(c.b.Layouts[n-1].Parts, lags))
}

// busy reports whether there is more to commit than the passing of time.
func (c *committer) busy() bool { return c.lastWrite >= c.saved.to || c.b.Shape() != c.saved.shape }

func (c *committer) due(now time.Time) bool {
	since := now.Sub(c.saved.at)
	return len(c.unwritten) >= commitBytes || since >= c.r.IdleEvery || since >= c.r.CommitEvery && (c.saved.busy || c.busy())
}

// commit writes what has been taken. After an error the next call goes on where this one failed.
func (c *committer) commit(ctx context.Context, began time.Time, last bool) error {
	r, b := c.r, c.b
	if err := c.writeLog(ctx); err != nil || b.To == 0 {
		return err
	}
	if err := c.writeNotes(ctx); err != nil && !c.visible {
		c.noted = time.Time{}
		return err
	} else if err != nil {
		r.warn(err)
	}
	busy := c.busy()
	if b.Saved = max(r.time(), b.Saved+1); r.Follow {
		b.Interval, b.SnapshotEvery = r.IdleEvery, r.SnapshotEvery
	}
	switch {
	case last:
		b.Next = 0
	case busy:
		b.Next = b.Saved.Add(r.CommitEvery)
	default:
		b.Next = b.Saved.Add(r.IdleEvery)
	}
	if err := c.save(ctx); err != nil {
		return err
	}
	if !c.visible && r.Follow {
		r.out.Linef("Backup %s can be restored from %s on. Archiving changes.", b.ID, b.From)
	}
	c.visible, c.saved.at, c.saved.to, c.saved.shape, c.saved.busy = true, began, b.To, b.Shape(), busy
	r.out.Status("Restorable up to " + b.To.String())
	return nil
}

// save writes the manifest. A newer one that names the same writer is an attempt of ours that seemed
// to fail, or comes from "skein backup prune" or "repair".
func (c *committer) save(ctx context.Context) error {
	for c.offered = true; ; {
		err := c.r.archive.Save(ctx, c.b)
		conflict, ok := errors.AsType[archive.Conflict](err)
		if !ok {
			return err
		} else if conflict.Newer.Writer != c.b.Writer {
			return fmt.Errorf("%w %s", errOtherWriter, c.r.archive)
		}
		c.b.Adopt(conflict.Newer)
	}
}

// take moves what the other goroutines have recorded into the manifest in memory.
func (c *committer) take() {
	r, b := c.r, c.b
	var gaps []archive.Gap
	var received int64
	r.mu.Lock()
	if b.To != 0 || len(r.buffer) >= commitBytes || slices.ContainsFunc(r.spans, func(s *span) bool { return s.gap == "" }) {
		if r.logEnd += int64(len(r.buffer)); len(c.unwritten) == 0 {
			c.unwritten, r.buffer = r.buffer, c.unwritten
		} else {
			c.unwritten, r.buffer = append(c.unwritten, r.buffer...), r.buffer[:0]
		}
		r.drained.Broadcast()
	}
	for _, edit := range r.edits {
		edit(b)
	}
	r.edits, b.Shards, b.Streams = nil, r.shards, nil
	c.lastWrite, b.Settled, b.LogNeeded = r.lastWrite, r.seq, b.LogEnd-int64(len(c.small))
	for _, s := range r.streams {
		if f := s.fetching; f != nil {
			b.Settled, b.LogNeeded = min(b.Settled, f.seq), min(b.LogNeeded, f.logStart)
		}
		if received += s.received; s.id != "" {
			b.Streams = append(b.Streams, archive.Stream{Shard: s.shard, Node: s.addr, ReplID: s.id, Offset: s.offset})
		}
	}
	for _, o := range r.orphans {
		b.Streams = append(b.Streams, o.Stream)
	}
	for ; len(r.spans) > 0; r.spans = r.spans[1:] {
		s := r.spans[0]
		if slices.ContainsFunc(s.marks, func(m *mark) bool { return !m.reached && m.s.retired }) {
			s.gap = "the replication stream of a shard could not be continued"
		}
		if s.gap == "" && slices.ContainsFunc(s.marks, func(m *mark) bool { return !m.reached }) {
			break
		}
		r.blind = slices.DeleteFunc(r.blind, func(g archive.Gap) bool { return g.To < s.from })
		if i := slices.IndexFunc(r.blind, func(g archive.Gap) bool { return g.From.Add(blindMargin) < s.to }); i >= 0 {
			s.gap = cmp.Or(s.gap, r.blind[i].Reason)
		}
		if g, ok := c.extend(s); ok {
			gaps = append(gaps, g)
		}
	}
	if c.definitions != r.definitions {
		c.definitions, c.noted, c.saved.at = r.definitions, time.Time{}, time.Time{}
	}
	if r.partial && b.To != 0 {
		missing := r.skipped
		views, _ := b.Views(b.To) // without them, all skipped slots count as missing
		for _, v := range views {
			missing = missing.Without(v.Slots)
		}
		missing = missing.Union(r.divided)
		b.MissingSlots, b.From, b.Gaps = missing.String(), b.To, nil // earlier times may lack other slots
	}
	r.mu.Unlock()
	for _, g := range gaps {
		r.out.Linef("Gap: the times from %s to %s cannot be restored: %s.", g.From, g.To, g.Reason)
	}
	if g := c.stalled; g.To.Sub(g.From) >= warnAfter && (c.visible || g.Reason != noSnapshotYet) {
		r.warn(errors.New("the present time cannot be restored: " + g.Reason))
	}
	if !c.visible {
		r.out.Status("Saving snapshots: " + terminal.Size(received))
	}
}

// extend makes a span restorable if it can be. It returns the gap that ends with it, if any.
func (c *committer) extend(s *span) (g archive.Gap, ends bool) {
	b := c.b
	if s.gap != "" {
		if c.stalled.Reason != s.gap {
			c.stalled = archive.Gap{From: s.from, Reason: s.gap}
		}
		c.broken, c.stalled.To = cmp.Or(c.broken, s.gap), s.to
		// To keep a transaction whole, a restore may need slots as they were before the first restorable time.
		if b.To == 0 && s.gap == noSnapshotYet {
			c.addLayout(s)
		} else if b.To == 0 {
			b.Layouts = nil
		}
		return g, false
	}
	if b.To == 0 {
		b.From = s.to
	} else if ends = c.broken != ""; ends {
		g = archive.Gap{From: b.To, To: s.to, Reason: c.broken, LiveKeys: b.LiveKeys}
		b.AddGap(g)
	}
	c.addLayout(s)
	b.To, b.LiveKeys, c.broken, c.stalled = s.to, s.keys, "", archive.Gap{}
	return g, ends
}

func (c *committer) addLayout(s *span) {
	b := c.b
	if n := len(b.Layouts); n == 0 || !slices.Equal(b.Layouts[n-1].Parts, s.parts) {
		b.Layouts = append(b.Layouts, archive.Layout{From: s.from, Parts: s.parts})
	}
}

// writeLog writes the records that were taken. Now and then it merges them with the last small files.
func (c *committer) writeLog(ctx context.Context) error {
	b := c.b
	if len(c.unwritten) == 0 {
		return nil
	}
	content, replaced := c.unwritten, 0
	large := len(content) >= mergeBytes/4
	merge := !large && (b.Unmerged >= mergeFiles || len(c.small)+len(content) >= mergeBytes)
	if merge {
		content, replaced = append(c.small, content...), b.Unmerged
	}
	if err := c.r.archive.AppendLog(ctx, b, content, replaced); err != nil {
		return err
	}
	if large || merge {
		c.small, b.Unmerged = c.small[:0], 0
	} else {
		c.small, b.Unmerged = append(c.small, content...), b.Unmerged+1
	}
	if c.unwritten = c.unwritten[:0]; cap(c.unwritten) > 2*maxBuffer {
		c.unwritten = nil
	}
	return nil
}

// writeNotes saves the topology, the definitions and the users if they have changed.
func (c *committer) writeNotes(ctx context.Context) error {
	r, b := c.r, c.b
	if time.Since(c.noted) < notesEvery || len(b.Streams) == 0 || c.broken != "" && c.visible { // during a gap, b.To is not the present
		return nil
	}
	c.noted = time.Now()
	asking, hangUp := context.WithCancel(ctx)
	defer hangUp()
	conn, err := r.login.Open(asking, b.Streams[0].Node)
	note := func(notes *[]archive.Note, stem string, command ...string) error {
		v, err := conn.Ask(askTime, command...)
		if err != nil {
			return fmt.Errorf("%s: %s: %w", b.Streams[0].Node, strings.Join(command, " "), err)
		}
		text := v.Text()
		for _, line := range v.Elems {
			text += line.Text() + "\n"
		}
		essence := text
		if stem == "nodes" {
			if table, err := client.ParseTable(text); err == nil {
				essence = fmt.Sprint(table) // without the times of the last ping and pong
			}
			text, essence = text+c.definitions, essence+c.definitions
		}
		if essence == c.notes[stem] {
			return nil
		}
		f, err := r.archive.WriteBytes(ctx, b.Place(), stem, ".txt", []byte(text))
		if err == nil {
			*notes, c.notes[stem] = append(*notes, archive.Note{File: f, Time: b.To}), essence
		}
		return err
	}
	if err == nil && r.cluster {
		err = note(&b.Topology, "nodes", "CLUSTER", "NODES")
	}
	if err == nil && r.Users {
		err = note(&b.Users, "users", "ACL", "LIST")
	}
	return err
}
