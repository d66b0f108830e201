package disk_test

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/skeindb/skein/internal/base/disk"
	"github.com/skeindb/skein/internal/base/disk/disktest"
)

// kept returns a lock on a file of a new directory and a file system in memory that
// has the directory, too.
func kept(t *testing.T) (*disk.Lock, *disktest.FS, string) {
	t.Helper()
	p := filepath.Join(t.TempDir(), "nodes.conf")
	l, err := disk.LockFile(p)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Unlock() })
	f := disktest.New()
	f.Mkdir(filepath.Dir(p))
	return l, f, p
}

// version is the nth content, of a length of its own.
func version(n int) []byte { return bytes.Repeat([]byte{byte('a' + n)}, 100+n*37%50) }

// The machine stops at every operation of a row of replacements, of which every third is
// to be durable. What is left is one of the versions, whole, and none older than the last
// durable one.
func TestLockReplaceSurvivesCrashes(t *testing.T) {
	const versions = 9
	for at, finished := 1, false; !finished; at++ {
		for seed := range uint64(20) {
			l, f, p := kept(t)
			f.StopAt(at)
			durable, n := -1, 0
			for ; n < versions; n++ {
				if l.Replace(f, version(n), n%3 == 0) != nil {
					break
				}
				if n%3 == 0 {
					durable = n
				}
			}
			finished = n == versions
			f.Crash(rand.New(rand.NewPCG(seed, uint64(at))))
			got, err := disk.ReadFile(f, p)
			found := -1
			for v := range versions {
				if bytes.Equal(got, version(v)) {
					found = v
				}
			}
			if found < durable || found < 0 && len(got) > 0 {
				t.Fatalf("stopped at %d, seed %d: %d bytes, %v: version %d, want %d or later", at, seed, len(got), err, found, durable)
			}
		}
	}
}

// Where two files cannot exchange names the file is replaced all the same.
func TestLockReplaceWithoutExchange(t *testing.T) {
	l, f, p := kept(t)
	f.Fail(func(op, _ string) error {
		if op == "exchange" {
			return errors.ErrUnsupported
		}
		return nil
	})
	for n := range 4 {
		if err := l.Replace(f, version(n), true); err != nil {
			t.Fatal(err)
		}
		if got, err := disk.ReadFile(f, p); err != nil || !bytes.Equal(got, version(n)) {
			t.Errorf("%q, %v after version %d", got, err, n)
		}
	}
}

// On a real disk without a free block the content may still change and grow by some
// kilobytes. SKEIN_SMALL_DISK names an empty directory on a file system that the test may
// fill.
func TestLockReplaceOnFullDisk(t *testing.T) {
	dir := os.Getenv("SKEIN_SMALL_DISK")
	if dir == "" {
		t.Skip("SKEIN_SMALL_DISK is not set")
	}
	p := filepath.Join(dir, "nodes.conf")
	l, err := disk.LockFile(p)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Unlock()
	for range 2 {
		if err := l.Replace(disk.OS{}, version(0), true); err != nil {
			t.Fatal(err)
		}
	}
	ballast, err := os.Create(filepath.Join(dir, "ballast"))
	if err != nil {
		t.Fatal(err)
	}
	defer os.Remove(ballast.Name())
	defer ballast.Close()
	for size := 1 << 20; size > 0; size /= 2 {
		for err = nil; err == nil; {
			_, err = ballast.Write(make([]byte, size))
		}
		if !errors.Is(err, syscall.ENOSPC) {
			t.Fatal(err)
		}
	}
	for n := range 50 {
		content := fmt.Appendf(nil, "%0*d", 500+n*60, n)
		if err := l.Replace(disk.OS{}, content, true); err != nil {
			t.Fatalf("%d bytes on a full disk: %v", len(content), err)
		}
	}
}

// A file whose fsync has failed is not used again: a later fsync of it may write nothing.
func TestLockReplaceAfterFailedSync(t *testing.T) {
	l, f, p := kept(t)
	if err := l.Replace(f, version(0), true); err != nil {
		t.Fatal(err)
	}
	f.Fail(func(op, _ string) error {
		if op == "sync" {
			return syscall.EIO
		}
		return nil
	})
	if l.Replace(f, version(1), true) == nil {
		t.Fatal("Replace succeeded without an fsync")
	}
	f.Fail(nil)
	if err := l.Replace(f, version(2), true); err != nil {
		t.Fatal(err)
	}
	f.Crash(rand.New(rand.NewPCG(1, 1)))
	if got, err := disk.ReadFile(f, p); !bytes.Equal(got, version(2)) {
		t.Errorf("after a crash the file has %q, %v", got, err)
	}
}
