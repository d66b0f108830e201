package aof_test

import (
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/skeindb/skein/internal/base/disk"
	"github.com/skeindb/skein/internal/base/disk/disktest"
	"github.com/skeindb/skein/internal/durable/aof"
	"github.com/skeindb/skein/internal/testkit/labtest"
	"github.com/skeindb/skein/internal/types"
)

// eachLayout runs a test for each kind of files that a node may find at its start. In all of them, a is 2.
func eachLayout(t *testing.T, test func(t *testing.T, newDisk func() *disktest.FS)) {
	f := labtest.NewDisk()
	l := newLab(t, f, "data", nil)
	l.Client().Send("SET a 2", "SAVE")
	dumpPath := l.Saver.Path()
	dump, err := disk.ReadFile(f, dumpPath)
	if err != nil {
		t.Fatal(err)
	}
	const manifest, base = logDir + "appendonly.aof.manifest", "appendonly.aof.1.base.rdb"
	const withBase = "file " + base + " seq 1 type b\n" + oneIncr
	whole := string(cmds("INCR a", "INCR a"))
	for name, layout := range map[string]map[string]string{
		"commands":      {manifest: oneIncr, logDir + firstIncr: whole},
		"a base":        {manifest: withBase, logDir + base: string(dump), logDir + firstIncr: ""},
		"a torn end":    {manifest: oneIncr, logDir + firstIncr: whole + "*3\r\n$3"},
		"a damaged end": {manifest: oneIncr, logDir + firstIncr: whole + "damage"},
		"zeros":         {manifest: oneIncr, logDir + firstIncr: whole + strings.Repeat("\x00", 2000)},
		"a single file": {"data/appendonly.aof": whole},
		"an RDB file":   {dumpPath: string(dump)},
	} {
		t.Run(name, func(t *testing.T) {
			test(t, func() *disktest.FS {
				f := labtest.NewDisk()
				f.Mkdir(logDir)
				for path, content := range layout {
					if err := disk.AtomicWrite(f, path, []byte(content), true); err != nil {
						t.Fatal(err)
					}
				}
				return f
			})
		})
	}
}

func cutsDamage(s *aof.Settings) { s.Fsync, s.CorruptTailBytes = aof.Always, 1000 }

func wantAfterStart(t *testing.T, f disk.FS, failed int, want string) {
	t.Helper()
	l := newLab(t, f, "data", cutsDamage).open()
	defer l.stop()
	if got := l.Client().Reply("GET a").Text(); got != want {
		t.Errorf("after operation %d has failed, a is %q, want %s", failed, got, want)
	}
}

// Each operation of a start fails in turn. The node either does not start, or has all its data and a log that works.
func TestDiskErrorAtTheStartLosesNothing(t *testing.T) {
	eachLayout(t, func(t *testing.T, newDisk func() *disktest.FS) {
		for _, fail := range []func(*disktest.FS, int) (_ disk.FS, repair func() bool){
			func(f *disktest.FS, n int) (disk.FS, func() bool) {
				u := disktest.FailRead(f, n)
				return u, u.Repair
			},
			func(f *disktest.FS, n int) (disk.FS, func() bool) {
				at := f.Ops() + n
				f.FailAt(n, syscall.EIO)
				return f, func() bool { f.FailAt(0, nil); return f.Ops() >= at }
			},
		} {
			for n, failed := 1, true; failed; n++ {
				f, want := newDisk(), "2"
				failing, repair := fail(f, n)
				l := newLab(t, failing, "data", cutsDamage)
				err := l.aof.Open()
				if failed = repair(); err == nil {
					l.aof.Start()
					l.Client().Do("INCR a")
					want = "3"
				} else if !errors.Is(err, syscall.EIO) {
					t.Errorf("the failure of operation %d is reported as: %v", n, err)
				}
				l.stop()
				wantAfterStart(t, f, n, want)
			}
		}
	})
}

func TestCheckerDoesNotTakeAReadErrorForDamage(t *testing.T) {
	eachLayout(t, func(t *testing.T, newDisk func() *disktest.FS) {
		for _, path := range []string{logDir + "appendonly.aof.manifest", "data/appendonly.aof"} {
			_, missing := newDisk().Stat(path)
			for n, failed := 1, missing == nil; failed; n++ {
				f := disktest.FailRead(newDisk(), n)
				code := aof.CheckMain([]string{"--fix", path}, types.Table(), strings.NewReader("y\n"), io.Discard, f)
				if failed = f.Repair(); !failed && code != 0 {
					t.Errorf("without an error, the exit code is %d", code)
				}
				wantAfterStart(t, f, n, "2")
			}
		}
	})
}

func TestReloadWithoutALogKeepsTheData(t *testing.T) {
	l := newLab(t, labtest.NewDisk(), "data", nil)
	l.Client().Do("SET a 1")
	if err := l.aof.Reload(func() {}); err == nil || l.Client().Do("EXISTS a") != ":1" {
		t.Errorf("Reload returns %v, and leaves %q", err, l.Data())
	}
}

// The last process was killed before its fsync. The new one reports all that it has loaded as durable.
func TestLoadedWritesOutlastAPowerFailure(t *testing.T) {
	for seed := range uint64(4) {
		f := logWith(t, nil, "")
		file, err := f.OpenFile(logDir+firstIncr, os.O_WRONLY, 0)
		if err != nil {
			t.Fatal(err)
		}
		file.Write(cmds("SET a 1"))
		if err := newLab(t, f, "data", nil).aof.Open(); err != nil {
			t.Fatal(err)
		}
		f.Crash(rand.New(rand.NewPCG(seed, 1)))
		wantContent(t, f, firstIncr, cmds("SET a 1"))
	}
}

type noRoomForACopy struct{}

func (noRoomForACopy) BeforeReplace(aof.Files, bool) error { return syscall.ENOSPC }
func (noRoomForACopy) BeforeReload(aof.Files)              {}
func (noRoomForACopy) BeforeRebase(aof.Files) error        { return nil }
func (noRoomForACopy) Closed(aof.Files, bool)              {}

// The node has not loaded the log on its disk. Neither its RDB file nor a rewrite replaces that log without a copy.
func TestLogStaysIfItCannotBeSetAside(t *testing.T) {
	f := logWith(t, cmds("SET old 1"), "")
	n := labtest.New(t, f, 16<<20)
	defer n.Close()
	a := aof.New(aof.Options{Data: n.Dataset, Saver: n.Saver, Log: n.Log, FS: f, Name: "appendonly.aof", DirName: "appendonlydir",
		Dir: func() string { return "data" }, Settings: func() aof.Settings { return defaults }, Guard: noRoomForACopy{}})
	n.Serve()
	n.Client().Send("SET new 1", "SAVE")
	a.Start()
	if err := a.SwitchOn(); err != nil {
		t.Fatal(err)
	}
	if a.Close() == nil {
		t.Error("Close reports that the log has the data")
	}
	wantContent(t, f, "appendonly.aof.manifest", []byte(oneIncr))
	wantContent(t, f, firstIncr, cmds("SET old 1"))
}

func TestLogWithADamagedManifestIsNotReplaced(t *testing.T) {
	f := logWith(t, cmds("SET old 1"), "")
	put(t, f, "appendonly.aof.manifest", []byte("damage\n"))
	l := newLab(t, f, "data", nil)
	l.aof.Start()
	if errors.Join(l.aof.SwitchOn(), l.stop()) == nil {
		t.Error("a new log is begun")
	}
	wantContent(t, f, firstIncr, cmds("SET old 1"))
}
