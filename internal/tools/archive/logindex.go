package archive

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
)

// fanout is how many files an index of the log lists. The indexes form a tree that only grows at its
// end, so a manifest has fewer than fanout entries of each level, and no index is ever rewritten.
const fanout = 32

// foldLog replaces each run of fanout settled entries of one level by an index.
func (a *Archive) foldLog(ctx context.Context, b *Backup) (err error) {
	for i := 0; i+fanout <= len(b.Logs)-b.Unmerged; i++ {
		run := b.Logs[i : i+fanout]
		first, last := run[0], run[fanout-1]
		if first.Level != last.Level { // levels never rise along the list
			continue
		}
		index := LogFile{Start: first.Start, First: Forever, Level: first.Level + 1, Covers: last.End() - first.Start}
		for _, l := range run {
			index.First, index.Stored = min(index.First, l.First), index.Stored+l.Stored+l.Size
		}
		if index.File, err = a.writeJSON(ctx, b.Place(), stemAt(kindLogIndex, index.Start), fmt.Sprint(".", index.End()), run); err != nil {
			return err
		}
		b.Logs, i = slices.Replace(b.Logs, i, i+fanout, index), -1
	}
	return nil
}

// EachLogFile calls visit for the files that hold the log from a position on, and lostIndex, which
// may be nil, for the indexes that are missing or damaged.
func (a *Archive) EachLogFile(ctx context.Context, b *Backup, from int64, visit func(LogFile) error, lostIndex func(error)) error {
	return (&logWalk{a: a, b: b, at: from, end: b.LogEnd, before: Forever, visit: visit, lostIndex: lostIndex}).run(ctx)
}

// logWalk visits the files of a part of the log in order, and reads only the indexes that lead to them.
type logWalk struct {
	a         *Archive
	b         *Backup
	at, end   int64
	before    Time
	visit     func(LogFile) error
	lostIndex func(error)
}

func (w *logWalk) run(ctx context.Context) error {
	if err := w.walk(ctx, w.b.Logs); err != nil || w.at >= w.end {
		return err
	}
	return w.hole()
}

func (w *logWalk) hole() error {
	return fmt.Errorf("backup %s is %w, or was pruned meanwhile: it has no log at position %d", w.b.ID, ErrDamaged, w.at)
}

func (w *logWalk) walk(ctx context.Context, files []LogFile) error {
	for _, f := range files {
		switch {
		case f.End() <= w.at || w.at >= w.end:
		case f.Start > w.at:
			return w.hole()
		case f.First >= w.before:
			w.at = f.End()
		case f.Level > 0:
			if err := w.descend(ctx, f); err != nil {
				return err
			}
		case w.a.HasIdentity() && len(w.b.Recipients) > 0 && !f.encrypted():
			return fmt.Errorf("%s %w", w.a.Path(w.b.ID, f.Name), ErrNotEncrypted)
		default:
			if err := w.visit(f); err != nil {
				return err
			}
			w.at = f.End()
		}
	}
	return nil
}

// descend walks the files of an index. If the index is lost, it finds them by their names.
func (w *logWalk) descend(ctx context.Context, index LogFile) error {
	var files []LogFile
	err := w.a.readJSON(ctx, w.b.ID, index.File, &files)
	if IsLost(err) {
		if w.lostIndex != nil {
			w.lostIndex(err)
		}
		return w.a.findLog(ctx, w.b, index.Start, w.at, index.End(), func(f LogFile) error { return w.walk(ctx, []LogFile{f}) })
	} else if err != nil {
		return err
	}
	for _, f := range files {
		if parseName(f.Name).kind == "" || f.Level >= index.Level {
			return fmt.Errorf("%s is %w: it lists the file %q", w.a.Path(w.b.ID, index.Name), ErrDamaged, f.Name)
		}
	}
	return w.walk(ctx, files)
}

// findLog passes on intact log files that cover the positions from at to end as far as possible, without
// a manifest that lists them. No such file begins before first.
func (a *Archive) findLog(ctx context.Context, b *Backup, first, at, end int64, each func(LogFile) error) error {
	names, err := a.listLog(ctx, b.ID, kindLog, first, end)
	if err != nil {
		return err
	}
	slices.SortStableFunc(names, func(x, y string) int { // a merged file comes before its pieces
		m, n := parseName(x), parseName(y)
		return cmp.Or(cmp.Compare(m.start, n.start), cmp.Compare(n.end, m.end))
	})
	for _, name := range names {
		// A writer that was replaced may have left other records at the same positions.
		n := parseName(name)
		if n.unfinished || n.end <= at || n.end > end || n.writer != b.writerAt(n.start) || n.writer != b.writerAt(n.end-1) {
			continue
		}
		f, err := a.measure(ctx, b.ID, name, io.Discard)
		if IsLost(err) {
			continue
		} else if err != nil {
			return err
		}
		f.RawSize, at = n.end-n.start, n.end
		if err := each(LogFile{File: f, Start: n.start}); err != nil {
			return err
		}
	}
	return nil
}

func (b *Backup) writerAt(position int64) (writer string) {
	for i, r := range b.Runs {
		if i == 0 || r.Start <= position {
			writer = r.Writer
		}
	}
	return writer
}
