package aside

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/skeindb/skein/internal/base/clock"
	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/base/disk"
	"github.com/skeindb/skein/internal/base/disk/disktest"
	"github.com/skeindb/skein/internal/testkit/labtest"
)

// shelfWithACopy returns a shelf that has a copy of "old", and the place of a file that now says "new".
func shelfWithACopy(t *testing.T, f disk.FS, dir string) (*shelf, place) {
	s := &shelf{o: &Options{Config: config.New(), Log: slog.New(slog.DiscardHandler), FS: f, Clock: new(clock.Clock)}}
	path := filepath.Join(dir, "dump.rdb")
	at := filePlace(path+suffix, path)
	err := disk.AtomicWrite(f, path, []byte("old"), true)
	_, putErr := s.put(at, note{})
	if err := errors.Join(err, putErr, disk.AtomicWrite(f, path, []byte("new"), true)); err != nil {
		t.Fatal(err)
	}
	return s, at
}

func TestFailedCopyIsReported(t *testing.T) {
	for _, tt := range []struct {
		op       string
		after    string // the operation fails only after one on a path with this end
		oldStays bool
	}{
		{"open", "", true}, {"write", "", true}, {"sync", "", true}, {"rename", "", true}, {"remove", "", true},
		{"rename", ".json", false}, {"syncdir", ".json", false},
	} {
		f, armed := labtest.NewDisk(), false
		s, at := shelfWithACopy(t, f, "data")
		f.Fail(func(op, path string) error {
			if armed = armed || strings.HasSuffix(path, tt.after); armed && op == tt.op {
				return syscall.EIO
			}
			return nil
		})
		if done, err := s.put(at, note{}); done || !errors.Is(err, syscall.EIO) {
			t.Errorf("%+v: put = %v, %v", tt, done, err)
		}
		f.Fail(nil)
		if got, _ := disk.ReadFile(f, at.path); tt.oldStays && (string(got) != "old" || s.copy.Load() == nil) {
			t.Errorf("%+v: the earlier copy has %q, and is known as %v", tt, got, s.copy.Load())
		}
	}
}

func TestDamagedNoteDeletesNothing(t *testing.T) {
	for text, deleted := range map[string]bool{
		`{"files":["dump.rdb.aside"]}`:          true,
		`{"files":["dump.rdb.aside"],"time":1}`: false,
		`{"files":["../data/dump.rdb.aside"]}`:  false,
		`{}`:                                    false,
	} {
		f := labtest.NewDisk()
		s, at := shelfWithACopy(t, f, "data")
		if err := disk.AtomicWrite(f, at.note, []byte(text), true); err != nil {
			t.Fatal(err)
		}
		s.find(at)
		s.o.Clock.Move(2 * minNotice)
		s.expire()
		if _, err := f.Stat(at.path); (err != nil) != deleted {
			t.Errorf("with the note %s, Stat of the copy returns %v", text, err)
		}
	}
}

func TestCopyDoesNotChangeWithAFileThatStaysInUse(t *testing.T) {
	s, at := shelfWithACopy(t, disk.OS{}, t.TempDir())
	_, err := s.put(at, note{})
	s.separate(at)
	err = errors.Join(err, os.WriteFile(at.from[0], []byte("later"), 0o600))
	if got, _ := os.ReadFile(at.path); err != nil || string(got) != "new" {
		t.Errorf("the copy has %q; error %v", got, err)
	}
}

func TestNoteThatCouldNotBeReadStillProtectsItsCopy(t *testing.T) {
	f := labtest.NewDisk()
	s, at := shelfWithACopy(t, f, "data")
	s.raiseLost(1000)
	s.o.FS = disktest.FailRead(f, 1)
	s.find(at)
	_, err := s.put(at, note{})
	if got, _ := disk.ReadFile(f, at.path); err != nil || string(got) != "old" {
		t.Errorf("the copy has %q; error %v", got, err)
	}
}
