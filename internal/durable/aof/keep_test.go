package aof_test

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"strings"
	"syscall"
	"testing"

	"github.com/skeindb/skein/internal/base/disk"
	"github.com/skeindb/skein/internal/base/disk/disktest"
	"github.com/skeindb/skein/internal/durable/aof"
	"github.com/skeindb/skein/internal/testkit/labtest"
	"github.com/skeindb/skein/internal/types"
)

const firstIncr = "appendonly.aof.1.incr.aof"

// logWith returns a disk with a log of one file. The operation that is named fails on copies of that file's end.
func logWith(t *testing.T, content []byte, failing string) *disktest.FS {
	f := labtest.NewDisk()
	put(t, f, firstIncr, content)
	put(t, f, "appendonly.aof.manifest", []byte(oneIncr))
	f.Fail(func(op, path string) error {
		if op == failing && strings.Contains(path, ".cut-") {
			return syscall.ENOSPC
		}
		return nil
	})
	return f
}

func wantContent(t *testing.T, f disk.FS, name string, want []byte) {
	t.Helper()
	if got, err := disk.ReadFile(f, logDir+name); !bytes.Equal(got, want) {
		t.Errorf("%s has %d bytes, want %d; error %v", name, len(got), len(want), err)
	}
}

func TestCheckerFailsAndKeepsTheFile(t *testing.T) {
	torn := append(cmds("SET a 1"), "*3\r\n$3"...)
	stamped := append([]byte("#TS:200\r\n"), cmds("SET a 1")...)
	for name, tt := range map[string]struct {
		content                []byte
		flags, answer, failing string
		laterFile              bool
	}{
		"without --fix":             {content: torn, answer: "y\n"},
		"the answer is no":          {content: torn, flags: "--fix", answer: "n\n"},
		"there is no answer":        {content: torn, flags: "--fix"},
		"a later file needs it":     {content: torn, flags: "--fix", answer: "y\n", laterFile: true},
		"the copy is not created":   {content: torn, flags: "--fix", answer: "y\n", failing: "open"},
		"the copy is not written":   {content: torn, flags: "--fix", answer: "y\n", failing: "write"},
		"the copy is not synced":    {content: torn, flags: "--fix", answer: "y\n", failing: "sync"},
		"a time in an earlier file": {content: stamped, flags: "--truncate-to-timestamp 100", laterFile: true},
		"a time without a copy":     {content: stamped, flags: "--truncate-to-timestamp 100", failing: "write"},
		"a negative time":           {content: stamped, flags: "--truncate-to-timestamp -1"},
		"nested MULTI":              {content: cmds("MULTI", "MULTI", "EXEC")},
		"EXEC without MULTI":        {content: cmds("EXEC")},
	} {
		t.Run(name, func(t *testing.T) {
			f := logWith(t, tt.content, tt.failing)
			if tt.laterFile {
				put(t, f, "appendonly.aof.2.incr.aof", cmds("INCR a"))
				put(t, f, "appendonly.aof.manifest", []byte(oneIncr+strings.ReplaceAll(oneIncr, "1", "2")))
			}
			if aof.CheckMain(append(strings.Fields(tt.flags), logDir+"appendonly.aof.manifest"), types.Table(), strings.NewReader(tt.answer), io.Discard, f) == 0 {
				t.Error("the exit code is 0")
			}
			wantContent(t, f, firstIncr, tt.content)
		})
	}
	f := logWith(t, torn, "")
	aof.CheckMain([]string{"--fix", logDir + "appendonly.aof.manifest"}, types.Table(), strings.NewReader("y\n"), io.Discard, f)
	wantContent(t, f, firstIncr, cmds("SET a 1"))
}

func TestLoadDoesNotCutOffLaterCommands(t *testing.T) {
	later := bytes.Repeat(cmds("INCR a"), 5000)
	for name, tt := range map[string]struct{ damage, failing string }{
		"a wrong length, and no room for a copy": {"*2\r\n$3\r\nDEL\r\n$999999\r\n", "write"},
		"a long block of zeros":                  {strings.Repeat("\x00", 5<<20), ""},
	} {
		content := append(append(cmds("SET a 1"), tt.damage...), later...)
		f := logWith(t, content, tt.failing)
		if err := newLab(t, f, "data", nil).aof.Open(); err == nil {
			t.Errorf("%s: the log is loaded", name)
		}
		wantContent(t, f, firstIncr, content)
	}
}

func TestLogThatCannotBeReplayedInFullIsNotLoaded(t *testing.T) {
	for name, rest := range map[string][]byte{
		"a later revision":   append([]byte("#REVISION:200\r\n"), cmds("SET b 1")...),
		"an unknown command": cmds("WEIRD b"),
		"too little memory":  cmds("SETRANGE b 100000000 x"),
	} {
		content := append(cmds("SET a 1"), rest...)
		f := logWith(t, content, "")
		if err := newLab(t, f, "data", nil).aof.Open(); err == nil {
			t.Errorf("with %s, the log is loaded", name)
		}
		wantContent(t, f, firstIncr, content)
	}
}

// badSector is a disk on which the first increment cannot be read past its beginning.
type badSector struct{ disk.FS }

type badFile struct{ disk.File }

const readableBytes = 100

func (b badSector) OpenFile(path string, flag int, perm fs.FileMode) (disk.File, error) {
	f, err := b.FS.OpenFile(path, flag, perm)
	if err == nil && strings.HasSuffix(path, firstIncr) {
		f = badFile{f}
	}
	return f, err
}

func (f badFile) ReadAt(p []byte, at int64) (int, error) {
	n, err := f.File.ReadAt(p, at)
	if left := max(readableBytes-int(at), 0); n > left {
		return left, syscall.EIO
	}
	return n, err
}

func TestReadErrorIsNotTheEndOfTheLog(t *testing.T) {
	content := bytes.Repeat(cmds("INCR a"), 20)
	f := logWith(t, content, "")
	if err := newLab(t, badSector{f}, "data", nil).aof.Open(); !errors.Is(err, syscall.EIO) {
		t.Errorf("Open: %v", err)
	}
	wantContent(t, f, firstIncr, content)
}

// A file from before Redis 7 lies beside the folder whose base it once became.
func TestSingleFileDoesNotReplaceANewerLog(t *testing.T) {
	f := logWith(t, cmds("INCR a"), "")
	put(t, f, "appendonly.aof", cmds("SET a 10"))
	put(t, f, "appendonly.aof.manifest", []byte("file appendonly.aof seq 1 type b\n"+oneIncr))
	put(t, f, "../appendonly.aof", cmds("SET a 1"))
	if got := newLab(t, f, "data", nil).open().Client().Reply("GET a").Text(); got != "11" {
		t.Errorf("a is %q, want 11", got)
	}
}

func TestFailedSyncCutsNoLongTailWithoutACopy(t *testing.T) {
	f := logWith(t, nil, "")
	l := newLab(t, f, "data", func(s *aof.Settings) { s.Fsync = aof.Never }).open()
	f.Fail(func(op, _ string) error {
		if op == "sync" || op == "open" {
			return syscall.EIO
		}
		return nil
	})
	for range 3 {
		l.Client().Do("APPEND a " + strings.Repeat("x", 30000))
	}
	if l.aof.Flush() == nil {
		t.Error("Flush succeeds")
	}
	if size, err := f.Stat(logDir + firstIncr); size < 90000 {
		t.Errorf("%d bytes are left, %v", size, err)
	}
}
