package dataset

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/skeindb/skein/internal/data/rdb"
	"github.com/skeindb/skein/internal/durable/aof"
	"github.com/skeindb/skein/internal/tools/archive"
	"github.com/skeindb/skein/internal/types"
)

// Source is a backup at some time, or some files.
type Source struct {
	Name     string
	Parts    []*Part
	Time     archive.Time // of a backup; zero for files
	Warnings []string
	// Users returns the saved ACL users, one on each line. It is nil if none were saved.
	Users func(context.Context) ([]byte, error)
}

// Open finds the data at the time to, or the latest if to is zero. The paths name one archive, or
// any number of RDB files, append-only files, and folders with such files.
func Open(ctx context.Context, paths []string, to archive.Time, o archive.Options) (*Source, error) {
	s := &Source{Name: strings.Join(paths, ", ")}
	for _, path := range paths {
		files, err := plainFiles(path)
		if err != nil {
			return nil, err
		} else if len(files) == 0 && len(paths) == 1 {
			return openBackup(ctx, path, to, o)
		} else if len(files) == 0 {
			return nil, fmt.Errorf("%s has no RDB or append-only files; a backup must be the only source", path)
		}
		for _, file := range files {
			p, err := openFile(file, to)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", file, err)
			}
			s.Parts = append(s.Parts, p)
		}
	}
	return s, nil
}

func openBackup(ctx context.Context, where string, to archive.Time, o archive.Options) (*Source, error) {
	a, contents, err := archive.Existing(ctx, where, o)
	if err != nil {
		return nil, err
	}
	b, to, err := contents.Choose(to)
	if err != nil {
		return nil, err
	}
	views, err := b.Views(to)
	s := &Source{Name: fmt.Sprintf("backup %s of %s, as of %s", b.ID, b.Source, to), Time: to}
	for _, id := range contents.Incomplete {
		if id > b.ID {
			s.Warnings = append(s.Warnings, "the newer backup "+id+" has no manifest, and is not used")
		}
	}
	if note, ok := archive.NoteAt(b.Users, to); ok {
		s.Users = func(ctx context.Context) ([]byte, error) { return a.ReadBytes(ctx, b.ID, note.File) }
	}
	for _, v := range views {
		p := &Part{Name: "shard " + strconv.Itoa(v.Snapshot.Shard), Slots: v.Slots, Time: v.Time, Overrides: v.Overrides, db: v.Snapshot.DB, snapshotSize: v.Snapshot.RawSize}
		if v.Time != to {
			s.Warnings = append(s.Warnings, fmt.Sprintf("slots %s were being moved, and are restored as of %s", &v.Slots, v.Time))
		} else if !v.Overrides {
			p.Keys = v.Snapshot.Keys
		}
		p.snapshot = func(ctx context.Context, use func(io.Reader) error) error {
			return a.Read(ctx, b.ID, v.Snapshot.File, use)
		}
		p.check = func(ctx context.Context) error { return a.Readable(ctx, b.ID, v.Snapshot.File) }
		p.changes = func(ctx context.Context, each func([]byte) error) error { return viewChanges(ctx, a, b, v, each) }
		s.Parts = append(s.Parts, p)
	}
	return s, err
}

// viewChanges passes on the units of a view's shard after its snapshot and before its time, except
// those that a failover before that time has lost.
func viewChanges(ctx context.Context, a *archive.Archive, b *archive.Backup, v archive.View, each func([]byte) error) error {
	read := func(each func(archive.Record) error) error {
		return a.ReadLog(ctx, b, v.Snapshot.LogStart, func(r archive.Record) error {
			if r.Shard != v.Snapshot.Shard {
				return nil
			} else if r.Time >= v.Time {
				return archive.ErrStop
			}
			return each(r)
		})
	}
	var forks []int64
	err := read(func(r archive.Record) error {
		if len(r.Commands) == 0 {
			forks = append(forks, r.Offset)
		}
		return nil
	})
	if err != nil {
		return err
	}
	var s archive.Splitter
	next := v.Snapshot.Offset
	return read(func(r archive.Record) error {
		if len(r.Commands) == 0 && len(forks) > 0 {
			forks = forks[1:]
		}
		return s.Units(r, func(unit []byte, t archive.Time, offset int64) error {
			if offset < v.Snapshot.Offset || t >= v.Time || len(forks) > 0 && offset >= slices.Min(forks) {
				return nil
			} else if offset != next {
				return fmt.Errorf("the log is %w: offset %d follows offset %d", archive.ErrDamaged, offset, next)
			}
			next += int64(len(unit))
			return each(unit)
		})
	})
}

// plainFiles returns the files that a path stands for, or none if it may be an archive. In a
// server's directory the append-only files count before dump.rdb, as they do at its start.
func plainFiles(path string) ([]string, error) {
	if archive.IsURL(path) {
		return nil, nil
	}
	if info, err := os.Stat(path); err != nil || !info.IsDir() {
		return []string{path}, err
	}
	for _, pattern := range []string{"*/manifest.json", "*.manifest", "appendonlydir/*.manifest", "*.rdb"} {
		dir, name := filepath.Split(pattern)
		if dir == "*/" {
			if found, _ := filepath.Glob(filepath.Join(path, pattern)); len(found) > 0 {
				return nil, nil
			}
			continue
		}
		entries, _ := os.ReadDir(filepath.Join(path, dir)) // it need not exist
		var files []string
		for _, e := range entries {
			if ok, _ := filepath.Match(name, e.Name()); ok && !strings.HasPrefix(e.Name(), "temp-") {
				files = append(files, filepath.Join(path, dir, e.Name()))
			}
		}
		if len(files) > 0 {
			return files, nil
		}
	}
	return nil, nil
}

// openFile returns the part for an RDB file, an append-only file or the manifest of such files.
func openFile(path string, to archive.Time) (*Part, error) {
	files := []string{path}
	if strings.HasSuffix(path, ".manifest") {
		text, err := os.ReadFile(path)
		if err != nil {
			return nil, err
		}
		m, err := aof.ParseManifest(text)
		if err != nil {
			return nil, err
		}
		files = nil
		for _, f := range m.Live() {
			files = append(files, filepath.Join(filepath.Dir(path), f.Name))
		}
	}
	p := &Part{Name: path, Slots: archive.AllSlots()}
	p.changes = func(ctx context.Context, each func([]byte) error) error {
		stamped := false
		for i, file := range files {
			err := readFile(ctx, file, func(src *bufio.Reader) error {
				rest, err := p.skipRDB(src, file, i == 0)
				if err != nil {
					return err
				}
				return readUnits(rest, func(unit []byte) error {
					if text, ok := bytes.CutPrefix(unit, []byte("#TS:")); ok {
						seconds, _ := strconv.ParseInt(string(bytes.TrimSpace(text)), 10, 64)
						t := archive.TimeOf(time.Unix(seconds, 0))
						if stamped = true; to != 0 && t > to {
							return archive.ErrStop
						}
						p.Time = max(p.Time, t)
					}
					return each(unit)
				})
			})
			if errors.Is(err, archive.ErrStop) {
				break
			} else if errors.Is(err, errTail) && i == len(files)-1 {
				p.warn("the incomplete command or transaction at the end of " + file + " is left out")
			} else if err != nil {
				return fmt.Errorf("%s: %w", filepath.Base(file), err)
			}
		}
		if to != 0 && !stamped {
			return errors.New("--to needs a backup, or append-only files written with aof-timestamp-enabled yes")
		} else if to != 0 && p.Time > to {
			return fmt.Errorf("the files begin at %s, after the time to restore", p.Time)
		}
		p.Time = cmp.Or(to, p.Time)
		return nil
	}
	return p, nil
}

func readFile(ctx context.Context, path string, use func(*bufio.Reader) error) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	if info, err := f.Stat(); err == nil && info.Size() == 0 && !strings.HasSuffix(path, ".aof") {
		return errors.New("the file is empty")
	}
	if strings.HasSuffix(path, ".zst") {
		return archive.Decompress(archive.Cancelable(ctx, f), func(r io.Reader) error { return use(bufio.NewReader(r)) })
	}
	return use(bufio.NewReader(archive.Cancelable(ctx, f)))
}

// skipRDB returns the commands of a file. If the first file begins with an RDB, that becomes the
// part's snapshot.
func (p *Part) skipRDB(src *bufio.Reader, file string, first bool) (io.Reader, error) {
	if head, _ := src.Peek(rdb.HeaderLen); !first || !rdb.IsFile(head) {
		return src, nil
	}
	p.snapshot = func(ctx context.Context, use func(io.Reader) error) error {
		return readFile(ctx, file, func(r *bufio.Reader) error { return use(r) })
	}
	for r := rdb.NewTypedReader(src, types.Table()); ; {
		event, err := r.Next()
		if err != nil || event == rdb.EventEnd {
			p.snapshotSize = r.Offset()
			return io.MultiReader(bytes.NewReader(r.Buffered()), src), err
		}
		if name, value := r.Aux(); event == rdb.EventAux && string(name) == "ctime" {
			seconds, _ := strconv.ParseInt(string(value), 10, 64)
			p.Time = archive.TimeOf(time.Unix(seconds, 0))
		}
	}
}

var errTail = errors.New("the file ends inside a command or a transaction")

func readUnits(src io.Reader, each func(unit []byte) error) error {
	var s archive.Splitter
	for buf := make([]byte, 0, 64<<10); ; {
		if len(buf) == cap(buf) {
			buf = slices.Grow(buf, len(buf))
		}
		n, readErr := src.Read(buf[len(buf):cap(buf)])
		rest := buf[:len(buf)+n]
		for {
			size, _, err := s.Next(rest)
			if err == nil && size > 0 {
				err = each(rest[:size])
			}
			if rest = rest[size:]; err != nil {
				return err
			} else if size == 0 {
				break
			}
		}
		if len(rest) == len(buf)+n {
			buf = rest
		} else {
			buf = buf[:copy(buf[:cap(buf)], rest)]
		}
		switch {
		case readErr == io.EOF && len(buf) > 0:
			return errTail
		case readErr == io.EOF:
			return nil
		case readErr != nil:
			return readErr
		}
	}
}
