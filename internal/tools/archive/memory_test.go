package archive

import (
	"bytes"
	"cmp"
	"context"
	"io"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
)

// memory is storage in a map, which counts its requests.
type memory struct {
	mu            sync.Mutex
	files         map[string][]byte
	requests      int
	limit         int // of files; 0: none
	unconditional bool
	beforePut     func() // is called once, by the next PutNew
}

func (m *memory) request() (unlock func()) {
	m.mu.Lock()
	m.requests++
	return m.mu.Unlock
}

type memoryUpload struct {
	bytes.Buffer
	m    *memory
	name string
}

func (u *memoryUpload) Commit() error { return u.m.put(u.name, u.Bytes(), true) }
func (u *memoryUpload) Abort()        {}

func (m *memory) Create(_ context.Context, name string) (Upload, error) {
	return &memoryUpload{m: m, name: name}, nil
}

func (m *memory) PutNew(_ context.Context, name string, content []byte) error {
	if hook := m.beforePut; hook != nil {
		m.beforePut = nil
		hook()
	}
	return m.put(name, content, m.unconditional)
}

func (m *memory) put(name string, content []byte, replace bool) error {
	defer m.request()()
	if _, ok := m.files[name]; ok && !replace {
		return fs.ErrExist
	} else if m.limit > 0 && len(m.files) >= m.limit {
		return syscall.ENOSPC
	}
	m.files[name] = content
	return nil
}

func (m *memory) Open(_ context.Context, name string) (io.ReadCloser, error) {
	defer m.request()()
	if content, ok := m.files[name]; ok {
		return io.NopCloser(bytes.NewReader(content)), nil
	}
	return nil, fs.ErrNotExist
}

func (m *memory) List(_ context.Context, dir string, filter Filter) (names []string, _ error) {
	defer m.request()()
	for path := range m.files {
		rest, ok := strings.CutPrefix(path, strings.TrimPrefix(dir+"/", "/"))
		if name, _, _ := strings.Cut(rest, "/"); ok && filter.Passes(name) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	names = slices.Compact(names)
	if filter.Enough > 0 {
		names = names[:min(len(names), filter.Enough)]
	}
	m.requests += max(len(names)-1, 0) / 1000 // as in S3
	return names, nil
}

func (m *memory) Remove(_ context.Context, name string) error {
	defer m.request()()
	delete(m.files, name)
	return nil
}

func (m *memory) matching(part string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(m.files)), func(name string) bool { return !strings.Contains(name, part) })
}

func hour(n int) Time { return TimeOf(time.Unix(1700000000, 0)).Add(time.Duration(n) * time.Hour) }

// writer writes a continuous backup of one shard, with one record in each hour.
type writer struct {
	t *testing.T
	m *memory
	a *Archive
	b *Backup
}

func newWriter(t *testing.T) *writer {
	w := &writer{t: t, m: &memory{files: map[string][]byte{}}}
	w.a = &Archive{storage: w.m, where: "s3://memory"}
	w.b = w.a.NewBackup(hour(0))
	w.b.Continuous, w.b.From, w.b.To, w.b.Next = true, hour(0), hour(0), 1
	w.b.Layouts = []Layout{{hour(-1), []Part{{Shard: 1, Slots: "0-16383"}}}}
	w.b.BeginRun()
	w.check(w.a.Mark(w.t.Context(), w.b.ID))
	w.snapshot()
	w.check(w.save())
	return w
}

func (w *writer) check(err error) {
	if w.t.Helper(); err != nil {
		w.t.Fatal(err)
	}
}

func (w *writer) save() error {
	w.b.Settled, w.b.LogNeeded = w.b.Seq, w.b.LogEnd
	return w.a.Save(w.t.Context(), w.b)
}

func (w *writer) snapshot() {
	f, err := w.a.WriteBytes(w.t.Context(), w.b.Place(), "shard-1", ".rdb", []byte("snapshot"))
	w.check(err)
	w.b.Snapshots = append(w.b.Snapshots, Snapshot{File: f, Shard: 1, Time: w.b.To, LogStart: w.b.LogEnd})
}

func (w *writer) append(text string) {
	w.b.To = w.b.To.Add(time.Hour)
	w.check(w.a.AppendLog(w.t.Context(), w.b, Record{Shard: 1, Time: w.b.To - 1, Commands: []byte(text)}.Append(nil), 0))
}

// commit appends and saves each letter.
func (w *writer) commit(letters string) {
	for _, letter := range letters {
		w.append(string(letter))
		w.check(w.save())
	}
}

// takeOver returns a second writer, which has claimed the backup.
func (w *writer) takeOver() *writer {
	next := &writer{w.t, w.m, w.a, w.stored()}
	next.b.BeginRun()
	w.check(next.save())
	return next
}

// stored returns the backup as a restore finds it.
func (w *writer) stored() *Backup {
	_, c, err := Existing(w.t.Context(), w.a.where, Options{Remote: func(string, string) (Storage, error) { return w.m, nil }})
	w.check(cmp.Or(err, c.Err()))
	return c.Backups[0]
}

// log returns the letters of the stored backup.
func (w *writer) log() (letters string) {
	b := w.stored()
	w.check(w.a.ReadLog(w.t.Context(), b, b.LogStart, b.To, func(r Record) error {
		letters += string(r.Commands)
		return nil
	}))
	return letters
}
