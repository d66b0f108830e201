package aof

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/base/disk"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/clients"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/command/gate"
	"github.com/skeindb/skein/internal/data/rdb"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/durable/changelog"
)

// Open loads the log into the empty data set, or begins a log if there is none, and
// continues the log from there. While it loads, clients get an error. It is called once,
// before Start, in place of SwitchOn.
func (a *AOF) Open() error {
	// No client may write before the log records it.
	e := a.e
	was := e.Gates.Closed(gate.Loading)
	e.Gates.Set(gate.Loading, true)
	defer e.Gates.Set(gate.Loading, was)
	a.dir = a.path("")
	if err := disk.MakeDir(a.o.FS, a.dir); err != nil {
		return fmt.Errorf("aof: %w", err)
	}
	a.mu.Lock()
	err := a.claim(true)
	a.mu.Unlock()
	if err != nil {
		return err
	}
	if err := a.upgrade(); err != nil {
		return err
	}
	m, err := a.readManifest()
	if err != nil {
		return err
	}
	loaded := m != nil && len(m.Live()) > 0
	if !loaded {
		if m, loaded, err = a.adopt(m); err != nil {
			return err
		}
	}
	var end point // of the log
	if loaded {
		done, err := a.load(m, &end)
		defer done()
		if err != nil {
			return err
		}
	} else if m, err = a.begin(m); err != nil {
		return err
	}
	fresh := len(m.Incr) == 0
	if fresh {
		_, seq := m.nextSeq()
		m = m.withIncr(FileInfo{Name: incrName(a.o.Name, seq), Seq: seq, Type: Incr})
	}
	last := m.Incr[len(m.Incr)-1]
	f, err := a.openIncr(last.Name, fresh)
	if err != nil {
		return err
	}
	size, err := a.o.FS.Stat(a.at(last.Name))
	if err == nil {
		err = f.Sync() // a process that died may have written it without a sync
	}
	if err == nil && fresh {
		a.o.Log.Info("Creating AOF incr file " + last.Name + " on server start")
	}
	if a.loadedOffset = m.last.reached(size); err == nil && (fresh || m.last.ends) { // it no longer ends there
		err = a.writeManifest(m)
	}
	if err != nil {
		f.Close()
		return fmt.Errorf("aof: %w", err)
	}
	a.manifest = m
	total, err := a.liveSize(m)
	if err != nil {
		f.Close()
		return err
	}
	base := int64(0)
	if m.Base != nil {
		base, _ = a.o.FS.Stat(a.at(m.Base.Name))
	}
	a.use(f, size)
	a.mu.Lock()
	a.sizes = sizes{others: total - size, incr: size, atBase: base}
	a.collect, a.db, a.origin = true, -1, a.loadedOrigin
	a.o.Data.Changes.RestoreOrigin(a.loadedOrigin)
	a.loadedAt, a.rec = end.at, recorder{point: end, want: end.at, stale: true}
	a.age.log, a.age.own = a.age.cut(), true
	a.setMode(on)
	a.promised.Store(true)
	a.mu.Unlock()
	a.holdReplies()
	a.o.Data.Changes.SetTap(a.Append)
	a.dropHistory()
	return nil
}

// adopt copies the file that the data set was saved to as the base of a log that has none,
// and reports whether there is such a file. Otherwise a server whose appendonly was just
// set to yes would begin without data. The file stays in place. The manifest that adopt
// returns is not on disk yet.
func (a *AOF) adopt(old *Manifest) (m *Manifest, found bool, err error) {
	if old == nil {
		old = &Manifest{}
	}
	from := a.o.Saver.Path()
	if size, err := a.o.FS.Stat(from); errors.Is(err, fs.ErrNotExist) || err == nil && size == 0 {
		return old, false, nil
	} else if err != nil {
		return nil, false, fmt.Errorf("aof: %w", err)
	}
	seq, _ := old.nextSeq()
	base := FileInfo{Name: baseName(a.o.Name, seq, true), Seq: seq, Type: Base}
	if err := a.copyBase(from, a.at(base.Name)); err != nil {
		return nil, false, fmt.Errorf("aof: create the append-only file with %s: %w", from, err)
	}
	a.o.Log.Info("There is no append-only file yet: creating one from the data of "+from, a.ageOf(from)...)
	return old.rebased(base, 0), true, nil
}

// ageOf returns the attributes of a log line that say when an RDB file was saved, if the file tells.
func (a *AOF) ageOf(path string) []any {
	f, err := disk.Open(a.o.FS, path)
	if err != nil {
		return nil
	}
	defer f.Close()

	head, _ := rdb.Survey(rdb.NewReader(io.LimitReader(f, rdbHeadBytes)), a.e.Store, &rdb.LoadOptions{}) // it fails where the head ends
	if head.Info.CreatedSec <= 0 {
		return nil
	}
	saved := time.Unix(head.Info.CreatedSec, 0)
	return []any{"saved", saved.UTC().Format(time.RFC3339), "age", a.o.Clock.Since(saved).Truncate(time.Second).String()}
}

// rdbHeadBytes covers the fields that servers write before the first key.
const rdbHeadBytes = 512

// begin makes an empty base. The manifest that it returns is not on disk yet.
func (a *AOF) begin(old *Manifest) (*Manifest, error) {
	s := a.o.Settings()
	seq, _ := old.nextSeq()
	base := FileInfo{Name: baseName(a.o.Name, seq, s.RDBPreamble), Seq: seq, Type: Base}
	err := disk.AtomicReplace(a.o.FS, a.at(base.Name), func(w io.Writer) error {
		if !s.RDBPreamble {
			return nil
		}
		rw := rdb.NewWriter(w, rdb.WriterOptions{Checksum: true})
		rw.Info(&rdb.Info{ServerVersion: a.e.Env.RedisVersion(), CreatedSec: time.Now().Unix(), AOFBase: true})
		rw.Aux(baseAux, new(point).baseText())
		return rw.Close()
	}, true)
	if err != nil {
		return nil, fmt.Errorf("aof: create the append-only file: %w", err)
	}
	a.o.Log.Info("Creating AOF base file " + base.Name + " on server start")
	return old.rebased(base, 0), nil
}

// upgrade moves a log of the old kind, a single file in the data directory, into the
// log's own directory. If it is interrupted, at any point, it can be repeated.
func (a *AOF) upgrade() error {
	from := filepath.Join(a.o.Dir(), a.o.Name)
	if _, err := a.o.FS.Stat(from); errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return fmt.Errorf("aof: %w", err)
	}
	m, err := a.readManifest()
	if err != nil {
		return err
	}
	if m == nil {
		m = &Manifest{}
	}
	_, err = a.o.FS.Stat(a.at(a.o.Name))
	switch there := err == nil; {
	case len(m.Live()) == 0: // the old log is the only one
		if there { // a file that belongs to no log, or no longer does
			if err := a.o.FS.Rename(a.at(a.o.Name), a.at(a.o.Name+".unused")); err != nil {
				return fmt.Errorf("aof: upgrade: %w", err)
			}
		}
		seq, _ := m.nextSeq()
		m = m.rebased(FileInfo{Name: a.o.Name, Seq: seq, Type: Base}, 0)
		m.History = slices.DeleteFunc(m.History, func(f FileInfo) bool { return f.Name == a.o.Name })
		if err := a.writeManifest(m); err != nil {
			return fmt.Errorf("aof: upgrade: %w", err)
		}
	case there || m.Base == nil || m.Base.Name != a.o.Name || len(m.Incr) > 0:
		return nil // there is a log of the new kind
	}
	if err := a.o.FS.Rename(from, a.at(a.o.Name)); err != nil {
		return fmt.Errorf("aof: upgrade: %w", err)
	}
	for _, dir := range []string{a.dir, a.o.Dir()} {
		if err := a.o.FS.SyncDir(dir); err != nil {
			return fmt.Errorf("aof: upgrade: %w", err)
		}
	}
	a.o.Log.Info("Successfully migrated an old-style AOF configuration (" + a.o.Name + ") to the append-only directory (" + a.o.DirName + ").")
	return nil
}

// liveSize returns the total size of the files of the log. A missing file is an error.
func (a *AOF) liveSize(m *Manifest) (total int64, err error) {
	for _, f := range m.Live() {
		n, err := a.o.FS.Stat(a.at(f.Name))
		if err != nil {
			return 0, &lostFile{a.at(f.Name), err}
		}
		total += n
	}
	return total, nil
}

// lostFile is the error for a file of the manifest that cannot be found.
type lostFile struct {
	path string
	err  error
}

func (e *lostFile) Error() string {
	return "aof: " + e.path + " of the manifest: " + config.Strerror(e.err)
}
func (e *lostFile) Unwrap() error { return e.err }

// load loads all files of m into the data set, and sets end to the point at which they end.
// Clients get an error until done is called.
func (a *AOF) load(m *Manifest, end *point) (done func(), err error) {
	files := m.Live()
	total, err := a.liveSize(m)
	if err != nil {
		return func() {}, err
	}
	progress := a.o.Data.Progress.Begin(total)
	began := time.Now()
	dirty := a.e.Dirty()
	defer func() { a.e.AddDirty(dirty - a.e.Dirty()) }() // loading is not a change
	l := &loader{a: a, settings: a.o.Settings(), progress: progress.At, delay: rdb.Delay{PerKey: a.o.Data.LoadDelay}}
	done = func() { progress.Done(l.rdb) }
	if v := a.e.View(); v.Cluster && v.Replica {
		stop := a.lookAhead(files)
		defer stop()
	}
	for i, f := range files {
		l.last = allEmpty(a.o.FS, a.dir, files[i+1:])
		start := time.Now()
		if err := l.file(f); err != nil {
			return done, err
		}
		a.o.Log.Info(fmt.Sprintf("DB loaded from %s file %s: %.3f seconds", map[FileType]string{Base: "base", Incr: "incr"}[f.Type], f.Name, time.Since(start).Seconds()))
	}
	a.o.Log.Info(fmt.Sprintf("DB loaded from append only file: %.3f seconds", time.Since(began).Seconds()))
	if len(l.told) > 0 { // the data is not what the commands produced when they were logged
		l.check.ok = false
	}
	end.sum = l.check.sum
	end.place(l.check.position())
	if end.at.State == changelog.Known { // if the base has a failed round, the node has accepted that as a primary, and no full sync may follow
		a.e.Gates.Set(gate.Diverged, false)
	}
	a.loadedQuiet, a.loadedOrigin = max(end.at.Offset-l.check.changed, 0), l.origin
	if end.at.State != l.check.at.State {
		a.o.Log.Info("The replication position in the append-only file does not match its commands and is ignored: another program has changed the file")
	}
	return done, nil
}

// LoadedPosition returns the replication position of the data that Open has loaded.
func (a *AOF) LoadedPosition() changelog.Position { return a.loadedAt }

// LoadedQuiet returns how many bytes before that position have changed no data.
func (a *AOF) LoadedQuiet() int64 { return a.loadedQuiet }

// allEmpty reports whether the files exist in dir and have no content.
func allEmpty(fsys disk.FS, dir string, files []FileInfo) bool {
	return !slices.ContainsFunc(files, func(f FileInfo) bool {
		n, err := fsys.Stat(filepath.Join(dir, f.Name))
		return err != nil || n > 0
	})
}

// damaged adds to the error for a damaged file what the operator can do about it. fixable says
// that the damage is in the commands of the last file.
func (a *AOF) damaged(err error, fixable bool) error {
	if !fixable {
		return fmt.Errorf("%w. Restore %s from a backup: skein check-aof --fix can only cut commands off the last file", err, a.dir)
	}
	return fmt.Errorf("%w. Make a copy of %s, then drop everything from the damage on with: skein check-aof --fix %s", err, a.dir, a.at(manifestName(a.o.Name)))
}

// loader reads the files of a log one after another.
type loader struct {
	a        *AOF
	settings Settings
	progress func(int64, *rdb.LoadStats) error
	rdb      *rdb.LoadStats  // of the base, if it was one
	done     int64           // bytes of the files before this one
	delay    rdb.Delay       // applied to commands
	last     bool            // nothing follows this file
	told     map[string]bool // commands whose failure was logged
	check    verifier
	revision Revisions
	origin   string // the last one that the files record
}

const readSize = 1 << 20

// file loads one file: an RDB, commands, or an RDB followed by commands.
func (l *loader) file(info FileInfo) error {
	a := l.a
	f, err := a.o.FS.OpenFile(a.at(info.Name), os.O_RDWR, 0)
	if err != nil {
		return fmt.Errorf("aof: %w", err)
	}
	defer f.Close()
	size, err := a.o.FS.Stat(a.at(info.Name))
	if err != nil {
		return fmt.Errorf("aof: %w", err)
	}
	c := &commands{l: l, f: f, info: info}
	l.revision.File(size == 0 && info.Type == Base)
	if size == 0 && info.Type == Base && strings.HasSuffix(info.Name, ".rdb") {
		return a.damaged(&FormatError{info.Name, 0, "the base is empty, and an RDB file never is: its data is gone"}, false)
	}
	asRDB, err := isRDB(f)
	if err != nil {
		return fmt.Errorf("aof: %w", err)
	}
	if info.Type == Base && asRDB {
		r := rdb.NewReader(f)
		if err := l.base(r, f, info.Name); err != nil {
			return err
		}
		c.off = r.Offset()
		c.buf = append(make([]byte, 0, readSize), r.Buffered()...)
	}
	if err := c.run(); err != nil {
		return err
	}
	l.done += size
	return l.progress(l.done, nil)
}

// isRDB reports whether a file begins like an RDB.
func isRDB(f io.ReaderAt) (bool, error) {
	var magic [rdb.HeaderLen]byte
	n, err := f.ReadAt(magic[:], 0)
	if err != nil && !errors.Is(err, io.EOF) {
		return false, err
	}
	return rdb.IsFile(magic[:n]), nil
}

// base loads an RDB. Expired keys stay, since the commands that follow rely on them.
func (l *loader) base(r *rdb.Reader, f io.ReaderAt, name string) error {
	e := l.a.e
	cut := ""
	st, err := rdb.Load(r, e.Store, &rdb.LoadOptions{
		Limits: e.Env.Limits().Limits, NowMs: e.Now(),
		SkipModules: l.settings.SkipModules, AnyVersion: l.settings.AnyVersion, KeyDelay: l.a.o.Data.LoadDelay, Function: l.a.o.Data.LoadFunction,
		Indexes: l.a.o.Data.Indexes.Load,
		Aux: func(name, value []byte) {
			l.revision.Aux(r.Version(), name, value)
			l.a.o.Data.LoadAux(name)
			if string(name) == baseAux {
				cut = string(value)
			}
		},
		Between: func(st *rdb.LoadStats) error { return l.progress(l.done+st.Bytes, st) },
	})
	if err != nil {
		err = fmt.Errorf("aof: %s: %w", name, err)
		if errors.Is(err, rdb.ErrCorrupt) && !errors.Is(err, rdb.ErrType) || errors.Is(err, rdb.ErrChecksum) || errors.Is(err, io.ErrUnexpectedEOF) {
			return l.a.damaged(err, false)
		}
		return err
	}
	l.rdb, l.origin = &st, st.Info.Origin
	l.a.o.Data.Progress.NoteSource(&st)
	st.Report(l.a.o.Log.Warn)
	if l.check.base(cut) {
		return nil
	}
	// The base is a copy of dump.rdb, or another server wrote it. Its size and its last bytes,
	// which are its checksum, identify it.
	var tail [8]byte
	if _, err := f.ReadAt(tail[:], r.Offset()-int64(len(tail))); err != nil && !errors.Is(err, io.EOF) {
		return fmt.Errorf("aof: %s: %w", name, err)
	}
	l.check.begin(crc32.Update(uint32(r.Offset()), castagnoli, tail[:]), changelog.PositionOf(st.Info.Repl))
	return nil
}

// commands runs the commands of a file.
//
//	| ... run | buf: run | not yet run, perhaps the start of a record ... | not read
//	          ^ off      ^ off+done
type commands struct {
	l       *loader
	f       disk.File
	info    FileInfo
	s       *engine.Session
	backlog *engine.Backlog
	buf     []byte
	off     int64 // of buf in the file
	done    int   // bytes of buf; valid during consume
	valid   int64 // everything before it is whole: it ends after a command, outside MULTI
	err     error // why a command could not be run

	failure *clients.Failure // of the command that was run last
}

func (c *commands) run() error {
	a := c.l.a
	c.s = a.e.OpenPrimary("append-only file", func() {})
	defer c.s.Close()
	c.s.Client.Link.OnFailure = func(f *clients.Failure) bool {
		c.failure = f
		return true // ran reports it
	}
	c.backlog = c.s.NewBacklog(engine.Stream{Done: c.ran, Wrote: c.wrote, Annotated: c.annotated, Annotation: c.annotationInRound})
	defer c.backlog.Close()
	c.valid = c.off
	if c.buf == nil {
		c.buf = make([]byte, 0, readSize)
	}
	at := c.off + int64(len(c.buf)) // where to continue reading
	for eof := false; ; {
		bad, err := c.consume()
		switch {
		case err != nil:
			return err
		case bad != nil:
			return c.malformed(bad, at)
		case eof && len(c.buf) > 0:
			return c.truncated("in the middle of a command")
		case eof && c.s.Client.InMulti():
			return c.truncated("inside a transaction")
		case eof:
			return nil
		}
		if len(c.buf) == cap(c.buf) {
			c.buf = append(make([]byte, 0, 2*cap(c.buf)), c.buf...)
		}
		n, err := c.f.ReadAt(c.buf[len(c.buf):cap(c.buf)], at)
		c.buf = c.buf[:len(c.buf)+n]
		at += int64(n)
		if eof = errors.Is(err, io.EOF); err != nil && !eof {
			return fmt.Errorf("aof: %w", err)
		}
		if a.e.Store.Full() {
			return fmt.Errorf("aof: %s: %w", c.info.Name, store.ErrFull)
		}
		if err := c.l.progress(c.l.done+c.off, nil); err != nil {
			return err
		}
	}
}

// consume runs the complete records in buf and moves the rest to the front. bad is not
// nil if the rest does not begin with a record.
func (c *commands) consume() (bad *badRecord, err error) {
	c.done = 0
	for c.err == nil {
		c.s.SetRevision(c.l.revision.Current())
		if !c.l.delay.On() {
			used, _ := c.backlog.ReplayRounds(c.buf[c.done:]) // it stops at no failure, and before any fault
			if used > 0 {
				continue
			}
		}

		rest := c.buf[c.done:]
		n, err := nextRecord(rest)
		switch {
		case err != nil:
			errors.As(err, &bad)
			c.off += int64(c.done)
			c.buf = c.buf[:copy(c.buf, rest)]
			return bad, nil
		case rest[0] == '*':
			c.replay(rest[:n+adjacentCommands(rest[n:])])
		default:
			c.annotated(rest[:n])
		}
	}
	return nil, c.err
}

// adjacentCommands returns the size of the valid commands at the start of p, as far as they complete a batch.
func adjacentCommands(p []byte) (size int) {
	for range store.MaxTouch - 1 {
		n, err := nextRecord(p[size:])
		if err != nil || p[size] != '*' {
			break
		}
		size += n
	}
	return size
}

// replay runs a batch of valid commands, which come next in buf.
func (c *commands) replay(p []byte) {
	used, err := c.backlog.ReplayBatch(p)
	if used == 0 {
		c.err = &FormatError{c.info.Name, c.at(), fmt.Sprint(err)}
	}
}

// at returns the offset in the file of the first record that has not run.
func (c *commands) at() int64 { return c.off + int64(c.done) }

// advance counts the next bytes of buf as run.
func (c *commands) advance(size int) {
	c.done += size
	if !c.s.Client.InMulti() {
		c.valid = c.at()
	}
}

// ran implements engine.Stream.Done.
func (c *commands) ran(argv [][]byte, size int) {
	if c.err != nil {
		return
	}

	c.l.check.command(c.buf[c.done:c.done+size], command.Word(argv[0], "select"), !c.s.Client.InMulti(), c.s.DBIndex())
	if c.failure != nil && c.failure.Text == command.ErrNoRoom { // the file is not at fault
		c.err = fmt.Errorf("aof: %s: %w", c.info.Name, store.ErrFull)
	} else if why := c.refused(c.l.a.e, argv); why != "" {
		c.err = c.notUnderstood(&FormatError{c.info.Name, c.at(), why})
	}
	c.advance(size)
	if err := c.l.delay.Keys(1, func() error { return c.l.progress(c.l.done+c.at(), nil) }); err != nil && c.err == nil {
		c.err = err
	}
}

// wrote implements engine.Stream.Wrote.
func (c *commands) wrote(text []byte, transaction bool) {
	if c.err != nil {
		return
	}

	c.advance(len(text))
	for db := c.s.DBIndex(); len(text) > 0; {
		n := len(text)
		if !transaction {
			n = commandLen(text)
		}
		c.l.check.command(text[:n], false, true, db)
		text = text[n:]
	}
}

// annotated takes the annotation that comes next in buf.
func (c *commands) annotated(line []byte) {
	if c.err != nil {
		return
	}
	if err := c.l.revision.Annotation(line); err != nil {
		c.err = &FormatError{c.info.Name, c.at(), err.Error()}
		return
	}

	c.l.check.annotation(line)
	if origin, is := bytes.CutPrefix(line, []byte(originPrefix)); is {
		c.l.origin = string(bytes.TrimSpace(origin))
	}
	if source, is := bytes.CutPrefix(line, []byte(sourcePrefix)); is {
		c.l.a.e.Env.Source.Set(command.ParseSource(string(bytes.TrimSpace(source))))
	}
	c.advance(len(line))
}

// annotationInRound implements engine.Stream.Annotation. All commands of a round must have one revision.
func (c *commands) annotationInRound(p []byte) (size int) {
	n, err := nextRecord(p)
	if err != nil || c.l.revision.ChangedBy(p[:n]) {
		return 0
	}
	return n
}

// notUnderstood adds advice to the error for a well-formed command that cannot be run. check-aof
// reads only the format, so it would call the file valid.
func (c *commands) notUnderstood(err error) error {
	a := c.l.a
	advice := fmt.Sprintf("restore %s from a backup", a.dir)
	if c.l.last {
		advice = fmt.Sprintf("make a copy of %s, then drop this command and all later ones with: truncate -s %d %s", a.dir, c.valid, a.at(c.info.Name))
	}
	return fmt.Errorf("%w. Check that the server and the settings that wrote the file match these. "+
		"If the file is damaged, skein check-aof --fix cannot repair this: %s", err, advice)
}

// refused returns why a command could not be run. If a command was understood but failed,
// the data must have been different when it was logged. Such a command is logged and
// skipped, since nobody can tell what is right.
func (c *commands) refused(e *engine.Engine, argv [][]byte) string {
	spec := e.Table.Written(argv)
	failure := c.failure
	c.failure = nil
	switch {
	case spec == nil || spec.Run == nil:
		if failure != nil {
			return fmt.Sprintf("Unknown command '%s' reading the append only file: %s", clip(argv[0]), failure.Text)
		}
		return fmt.Sprintf("Unknown command '%s' reading the append only file", clip(argv[0]))
	case spec.Flags&command.SelectsDB != 0 && len(argv) == 2 && !c.s.Client.InMulti():
		if n, ok := command.ParseInt(argv[1]); !ok || int(n) != c.s.DBIndex() {
			return fmt.Sprintf("the file uses database %q, but only %d are configured", clip(argv[1]), e.Store.DBs())
		}
	}
	if failure != nil && failure.Unclear {
		return fmt.Sprintf("command %q: %s", failure.Name, failure.Text)
	}
	if failure != nil && !c.l.told[failure.Name] {
		if c.l.told == nil {
			c.l.told = make(map[string]bool)
		}
		c.l.told[failure.Name] = true
		c.l.a.o.Log.Warn("A command of the append-only file failed; it and any further failing commands are skipped (see unexpected_error_replies in INFO)",
			"file", c.info.Name, "command", failure.Name, "err", failure.Text)
	}
	return ""
}

func clip(b []byte) []byte { return b[:min(len(b), 128)] }

// malformed is called when there is no record at offset at. Zeros up to the end of the
// last file are blocks that a crash left unwritten. Other damage is cut off only if it is within
// aof-load-corrupt-tail-max-size of the end.
func (c *commands) malformed(bad *badRecord, at int64) error {
	fault := c.l.a.damaged(&FormatError{c.info.Name, c.off + int64(bad.at), "Bad file format reading the append only file: " + bad.reason}, c.l.last)
	if limit := c.l.settings.CorruptTailBytes; limit > 0 && c.l.last {
		size, err := c.l.a.o.FS.Stat(c.l.a.at(c.info.Name))
		if err != nil {
			return fmt.Errorf("aof: %w", err)
		}
		if size-c.valid <= limit {
			c.l.a.o.Log.Warn("The end of the append-only file is damaged and is cut off", "file", c.info.Name, "bytes", size-c.valid, "err", bad.reason)
			return c.cut("aof-load-corrupt-tail-max-size")
		}
	}
	if bad.at >= len(c.buf) || c.buf[bad.at] != 0 {
		return fault
	}
	for p := c.buf[bad.at:]; ; {
		for _, b := range p {
			if b != 0 {
				return fault
			}
		}
		p = c.buf[:cap(c.buf)]
		n, err := c.f.ReadAt(p, at)
		if n == 0 && errors.Is(err, io.EOF) {
			return c.truncated("in a block of zeros")
		}
		if n == 0 || err != nil && !errors.Is(err, io.EOF) {
			return fmt.Errorf("aof: %w", err)
		}
		p, at = p[:n], at+int64(n)
	}
}

// truncated is called when the file ends too early. If settings allow it, the file is cut
// to its complete part. The cut is also made before an open transaction, since commands
// appended after it would not be run.
func (c *commands) truncated(where string) error {
	a := c.l.a
	if !c.l.last || !c.l.settings.LoadTruncated {
		hint := "aof-load-truncated is off"
		if !c.l.last {
			hint = "it is not the last file of the log"
		}
		return a.damaged(&FormatError{c.info.Name, c.valid, "Unexpected end of file reading the append only file: it ends " + where + ", and " + hint}, c.l.last)
	}
	a.o.Log.Warn("!!! Warning: short read while loading the AOF file "+c.info.Name+"!!!", "ends", where)
	return c.cut("aof-load-truncated")
}

// smallTail is how much may be cut off without a copy if the disk has no room for one.
const smallTail = 64 << 10

// cut shortens the file to its complete part, as the directive allows. It keeps a copy of the rest,
// because a damaged length makes all later commands look like one that is incomplete.
func (c *commands) cut(directive string) error {
	a, path := c.l.a, c.l.a.at(c.info.Name)
	size, err := a.o.FS.Stat(path)
	if err != nil {
		return fmt.Errorf("aof: %w", err)
	}
	switch kept, err := keepTail(a.o.FS, c.f, path, c.valid, size); {
	case err == nil:
		a.o.Log.Warn(fmt.Sprintf(keptText, size-c.valid, kept))
	case size-c.valid > smallTail:
		return fmt.Errorf("aof: %s is incomplete from offset %d on, and that part cannot be kept: %w. Make room on the disk", c.info.Name, c.valid, err)
	default:
		a.o.Log.Warn("The end of the append-only file is cut off without a copy", "bytes", size-c.valid, "err", err)
	}
	err = c.f.Truncate(c.valid)
	if err == nil {
		err = c.f.Sync()
	}
	if err != nil {
		return fmt.Errorf("aof: truncate %s to %d: %w", c.info.Name, c.valid, err)
	}
	c.l.a.o.Log.Warn(fmt.Sprintf("AOF %s loaded anyway because %s is enabled; cut at offset %d", c.info.Name, directive, c.valid))
	return nil
}

// Reload makes everything durable, empties the data set, and loads the log again (DEBUG
// LOADAOF). If that may have brought other data, it calls replaced before clients are let in.
func (a *AOF) Reload(replaced func()) error {
	var m *Manifest
	held := false
	defer func() {
		if held {
			a.release()
		}
	}()
	return a.e.Reload(func() (err error) {
		a.acquire() // keeps a running rewrite from replacing the files
		held = true
		m, err = a.completeManifest()
		return err
	}, true, func() error {
		a.o.Data.Functions.Clear()
		var end point
		done, err := a.load(m, &end)
		done()
		if err != nil || !a.isAsWritten(m, end) {
			replaced()
		}
		return err
	})
}

// completeManifest writes what is pending and returns the manifest of the log on disk. The
// caller holds the flusher's role, and has closed the loading gate.
func (a *AOF) completeManifest() (*Manifest, error) {
	if a.is(on) {
		err := a.flush(true)
		return a.manifest, err
	}
	// No rewrite begins while the gate is closed. One that is already running decides
	// which directory the log is in.
	a.mu.Lock()
	running := a.ctl.running || a.ctl.copying
	a.mu.Unlock()
	if running {
		return nil, errors.New("aof: the log is being rewritten")
	}
	a.dir = a.path("")
	m, err := a.readManifest()
	if err == nil && m == nil {
		err = errors.New("aof: there is no log to load")
	}
	return m, err
}
