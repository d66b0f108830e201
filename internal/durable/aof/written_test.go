package aof_test

import (
	"io/fs"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/base/disk"
	"github.com/skeindb/skein/internal/testkit/labtest"
)

// slowDisk calls beforeSync at the start of each fsync of an increment. Unlike a hook of
// disktest.FS, it lets other operations go on meanwhile.
type slowDisk struct {
	disk.FS
	beforeSync *func()
}

func (d slowDisk) OpenFile(path string, flag int, perm fs.FileMode) (disk.File, error) {
	f, err := d.FS.OpenFile(path, flag, perm)
	if err == nil && strings.Contains(path, ".incr") {
		f = slowFile{f, d.beforeSync}
	}
	return f, err
}

type slowFile struct {
	disk.File
	beforeSync *func()
}

func (f slowFile) Sync() error {
	(*f.beforeSync)()
	return f.File.Sync()
}

// increments returns the text of all increments, as a killed process would leave them.
func increments(t *testing.T, f disk.FS) (text string) {
	names, err := f.ReadDir("data/appendonlydir")
	if err != nil {
		t.Error(err)
	}
	for _, name := range names {
		if strings.Contains(name, ".incr") {
			b, _ := disk.ReadFile(f, "data/appendonlydir/"+name)
			text += string(b)
		}
	}
	return text
}

// With everysec, a write that arrives during an fsync is answered before that fsync ends, and
// is in the file when it is answered.
func TestWriteDuringFsync(t *testing.T) {
	for name, start := range map[string]string{"periodic": "PING", "before a rewrite": "BGREWRITEAOF"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			beforeSync := func() {}
			f := slowDisk{labtest.NewDisk(), &beforeSync}
			l := newLab(t, f, "data", nil)
			if err := l.aof.Open(); err != nil {
				t.Fatal(err)
			}
			checked := make(chan struct{})
			beforeSync = sync.OnceFunc(func() {
				defer close(checked)
				reply := make(chan string, 1)
				go func() { reply <- l.Client().Do("SET during 1") }()
				select {
				case got := <-reply:
					if text := increments(t, f); got != "+OK" || !strings.Contains(text, "during") {
						t.Errorf("SET was answered %q, and the file holds %q", got, text)
					}
				case <-time.After(labtest.Patience):
					t.Error("SET waits for the fsync")
				}
			})
			l.Client().Do("SET before 1")
			l.Client().Do(start)
			l.aof.Start()
			<-checked
		})
	}
}
