package persist_test

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"strings"
	"syscall"
	"testing"
	"testing/iotest"

	"github.com/skeindb/skein/internal/base/disk"
	"github.com/skeindb/skein/internal/testkit/labtest"
)

// A write that arrives while DEBUG RELOAD saves is refused, or is there afterwards.
func TestReloadLosesNoWrite(t *testing.T) {
	f := labtest.NewDisk()
	n := start(t, f)
	write(n, 0)
	reply := ""
	f.Fail(func(op, path string) error {
		if op == "rename" {
			reply = n.Client().Do("SET late 1")
		}
		return nil
	})
	if err := n.Saver.Reload(true, true, false, func() {}); err != nil {
		t.Fatal(err)
	}
	if !strings.HasPrefix(reply, "-LOADING") && n.Client().Do("EXISTS late") != ":1" {
		t.Errorf("SET during the save was answered %q, and its key is gone", reply)
	}
}

// badSector is a file system on which, while bad returns true, reading a file fails after its first 64 KB.
type badSector struct {
	disk.FS
	bad func() bool
}

func (b badSector) OpenFile(path string, flag int, perm fs.FileMode) (disk.File, error) {
	f, err := b.FS.OpenFile(path, flag, perm)
	if err == nil && b.bad() {
		f = shortFile{f, io.MultiReader(io.LimitReader(f, 64<<10), iotest.ErrReader(syscall.EIO))}
	}
	return f, err
}

type shortFile struct {
	disk.File
	r io.Reader
}

func (f shortFile) Read(p []byte) (int, error) { return f.r.Read(p) }

// If DEBUG RELOAD fails halfway, the file is the only complete copy. Nothing replaces it, and
// writes are refused, until a reload succeeds.
func TestFailedReloadIsNotSaved(t *testing.T) {
	f := labtest.NewDisk()
	var n *labtest.Node
	broken := false
	n = start(t, badSector{f, func() bool { return broken && n.E.Store.DB(0).Empty() }})
	n.Set("save", "3600 1")
	write(n, 0)
	want, c := n.Data(), n.Client()
	broken = true
	if err := n.Saver.Reload(true, true, false, func() {}); !errors.Is(err, syscall.EIO) {
		t.Fatalf("Reload: %v, want %v", err, syscall.EIO)
	}
	broken = false
	file, _ := disk.ReadFile(f, n.Saver.Path())
	n.Saver.Tick()
	for line, reply := range map[string]string{"SAVE": "-ERR Can't save", "BGSAVE": "-ERR Can't save", "SET k v": "-MISCONF"} {
		if got := c.Do(line); !strings.HasPrefix(got, reply) {
			t.Errorf("%s: %q, want %s", line, got, reply)
		}
	}
	if now, _ := disk.ReadFile(f, n.Saver.Path()); !bytes.Equal(now, file) {
		t.Fatal("the file was replaced")
	}
	if err := n.Saver.Reload(false, true, false, func() {}); err != nil || n.Data() != want {
		t.Fatalf("the second Reload did not bring the data back: %v", err)
	}
	for _, line := range []string{"SET k v", "SAVE"} {
		if got := c.Do(line); got != "+OK" {
			t.Errorf("%s after the second reload: %q", line, got)
		}
	}
}
