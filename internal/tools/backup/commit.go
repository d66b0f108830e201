package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/skeindb/skein/internal/tools/archive"
	"github.com/skeindb/skein/internal/tools/terminal"
)

const (
	commitEvery = 500 * time.Millisecond
	notesEvery  = time.Minute
	pruneEvery  = 10 * time.Minute
	warnAfter   = 2 * time.Second // of a gap that has not ended
	// Small log files are merged when there are so many of them, or they hold so many bytes.
	mergeFiles = 120
	mergeBytes = 8 << 20
)

// committer writes the log and the manifest.
type committer struct {
	r                *recorder
	b                *archive.Backup
	writer, previous string      // Backup.Writer: ours, and the one that we have taken over from
	visible          bool        // the manifest has been saved
	broken           string      // why the next span does not continue the last; "": it does
	stalled          archive.Gap // the last spans that cannot be restored for one reason

	unwritten []byte // records taken from the buffer
	small     []byte // the content of the last log files, which will be merged
	nSmall    int
	stored    map[string]bool // the files that may exist
	noted     time.Time
	notes     map[string]string
	pruned    time.Time
}

// run commits until a single backup is complete, or until stop has ended and the last changes are in.
func (c *committer) run(stop, ctx context.Context) error {
	r := c.r
	c.stored, c.notes = map[string]bool{}, map[string]string{}
	var stopAt archive.Time
	stopped := stop.Done()
	defer context.AfterFunc(stop, func() {
		time.AfterFunc(2*farewell, func() { r.fail(errors.New("interrupted before the last changes were saved")) })
	})()
	for failures, next := 0, time.Now(); ; {
		if next = next.Add(commitEvery); !c.visible || stopAt != 0 {
			next = time.Now().Add(pollEvery / 2)
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-stopped:
			if stopped, stopAt = nil, archive.TimeOf(time.Now()); !c.visible {
				return errors.New("interrupted; no backup was made")
			}
			c.noted = time.Time{} // the last commits save the users and the topology as they are now
		case <-r.full:
		case <-time.After(time.Until(next)):
		}
		next = time.Now()
		err := c.commit(ctx)
		switch late := stopAt != 0 && archive.TimeOf(time.Now()).Sub(stopAt) > farewell; {
		case ctx.Err() != nil:
		case errors.Is(err, archive.ErrNoManifest):
			return fmt.Errorf("the backup was deleted while it was running: %w; run the command again to begin a new one", err)
		case errors.Is(err, errOtherWriter), err != nil && (!c.visible || !r.Follow || late):
			return err
		case err != nil:
			failures++
			r.retry(ctx, fmt.Errorf("write to %s: %w", r.archive, err), failures+1)
		case c.visible && !r.Follow, late, stopAt != 0 && c.b.To >= stopAt:
			return nil
		default:
			failures = 0
		}
	}
}

// commit writes what has been recorded. After an error the next call goes on where this one failed.
func (c *committer) commit(ctx context.Context) error {
	r, b := c.r, c.b
	if c.visible {
		if now, err := r.archive.Peek(ctx, b.ID); err != nil {
			return err
		} else if now.Writer != c.writer && now.Writer != c.previous {
			return fmt.Errorf("%w %s", errOtherWriter, r.archive)
		}
	}
	if len(c.unwritten) == 0 {
		c.take()
	}
	if err := c.writeLog(ctx); err != nil || b.To == 0 {
		return err
	}
	if err := c.writeNotes(ctx); err != nil && !c.visible {
		return err
	} else if err != nil {
		r.warn(err)
	}
	for _, f := range b.Files() {
		c.stored[f.Name] = true
	}
	cutoff := archive.TimeOf(time.Now().Add(-r.Retain))
	if r.Retain > 0 && r.Follow {
		b.Trim(cutoff, c.neededLog())
	}
	b.Writer, b.Saved = c.writer, max(archive.TimeOf(time.Now()), b.Saved+1)
	if err := r.archive.Save(ctx, b, c.nSmall); err != nil {
		return err
	}
	if !c.visible && r.Follow {
		r.out.Linef("Backup %s can be restored from %s on. Archiving changes.", b.ID, b.From)
	}
	c.visible = true
	r.out.Status("Restorable up to " + b.To.String())
	return c.clean(ctx, cutoff)
}

// take moves what the other goroutines have recorded into the manifest in memory.
func (c *committer) take() {
	r, b := c.r, c.b
	var gaps []archive.Gap
	var received int64
	r.mu.Lock()
	if b.To != 0 || len(r.buffer) >= commitBytes || slices.ContainsFunc(r.spans, func(s *span) bool { return s.gap == "" }) {
		c.unwritten, r.buffer = r.buffer, c.unwritten
		r.logEnd += int64(len(c.unwritten))
		r.drained.Broadcast()
	}
	for _, edit := range r.edits {
		edit(b)
	}
	r.edits, b.Shards, b.Streams = nil, r.shards, nil
	for _, s := range r.streams {
		if received += s.received; s.id != "" {
			b.Streams = append(b.Streams, archive.Stream{Shard: s.shard, Node: s.addr, ReplID: s.id, Offset: s.offset})
		}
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
		if i := slices.IndexFunc(r.blind, func(g archive.Gap) bool { return g.From.Add(2*time.Millisecond) < s.to }); i >= 0 {
			s.gap = cmp.Or(s.gap, r.blind[i].Reason)
		}
		if g, ok := c.extend(s); ok {
			gaps = append(gaps, g)
		}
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
		g = archive.Gap{From: b.To, To: s.to, Reason: c.broken}
		b.AddGap(g)
	}
	c.addLayout(s)
	b.To, c.broken, c.stalled = s.to, "", archive.Gap{}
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
	merge := !large && (c.nSmall >= mergeFiles || len(c.small)+len(content) >= mergeBytes)
	if merge {
		content, replaced = append(c.small, content...), c.nSmall
	}
	end := b.LogEnd + int64(len(c.unwritten))
	start := end - int64(len(content))
	f, err := c.r.archive.WriteBytes(ctx, b.ID, fmt.Sprintf("log-%016d", start), "", content)
	if err != nil {
		return err
	}
	b.Logs, b.LogEnd = append(b.Logs[:len(b.Logs)-replaced], archive.LogFile{File: f, Start: start}), end
	if large || merge {
		c.small, c.nSmall = c.small[:0], 0
	} else {
		c.small, c.nSmall = append(c.small, content...), c.nSmall+1
	}
	if c.unwritten = c.unwritten[:0]; cap(c.unwritten) > 2*maxBuffer {
		c.unwritten = nil
	}
	return nil
}

// neededLog returns the first position in the log that something other than the manifest needs.
func (c *committer) neededLog() int64 {
	c.r.mu.Lock()
	defer c.r.mu.Unlock()
	first := c.b.LogEnd - int64(len(c.small))
	for _, s := range c.r.streams {
		if s.fetching >= 0 {
			first = min(first, s.fetching)
		}
		for _, snap := range s.snapshots {
			first = min(first, snap.LogStart)
		}
	}
	return first
}

// writeNotes saves the topology and the users if they have changed.
func (c *committer) writeNotes(ctx context.Context) error {
	r, b := c.r, c.b
	if time.Since(c.noted) < notesEvery || len(b.Streams) == 0 {
		return nil
	}
	c.noted = time.Now()
	asking, hangUp := context.WithTimeout(ctx, askTime)
	defer hangUp()
	conn, err := r.login.Open(asking, b.Streams[0].Node)
	note := func(notes *[]archive.Note, stem string, command ...string) error {
		v, err := conn.Ask(askTime, command...)
		if err != nil {
			return fmt.Errorf("%s: %s: %w", b.Streams[0].Node, strings.Join(command, " "), err)
		}
		text, essence := v.Text(), ""
		for _, line := range v.Elems {
			text += line.Text() + "\n"
		}
		for line := range strings.Lines(text) {
			if words := strings.Fields(line); stem == "nodes" && len(words) > 6 {
				line = strings.Join(slices.Delete(words, 4, 6), " ") // the times of the last ping and pong
			}
			essence += line
		}
		if essence == c.notes[stem] {
			return nil
		}
		f, err := r.archive.WriteBytes(ctx, b.ID, stem, ".txt", []byte(text))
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

// clean deletes the files that the saved manifest no longer lists, and old backups.
func (c *committer) clean(ctx context.Context, cutoff archive.Time) error {
	r, unlisted := c.r, c.stored
	c.stored = map[string]bool{}
	for _, f := range c.b.Files() {
		c.stored[f.Name] = true
		delete(unlisted, f.Name)
	}
	r.workers.Go(func() { // so that a slow archive does not delay the next commit
		for name := range unlisted {
			if err := r.archive.Remove(ctx, r.id, name); err != nil && ctx.Err() == nil {
				r.out.Linef("Warning: cannot delete %s: %v.", r.archive.Path(r.id, name), err)
			}
		}
	})
	if r.Retain == 0 || time.Since(c.pruned) < pruneEvery {
		return nil
	}
	c.pruned = time.Now()
	deleted, err := r.archive.Prune(ctx, cutoff, r.id, time.Now())
	for _, id := range deleted {
		r.out.Linef("Deleted backup %s, which was older than the retention period.", id)
	}
	if err != nil {
		return fmt.Errorf("backup %s is saved, but older ones cannot be pruned: %w", r.id, err)
	}
	return nil
}
