package valuefile

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/skeindb/skein/internal/base/disk"
	"github.com/skeindb/skein/internal/base/disk/disktest"
)

// lab is a file with a model of its values.
type lab struct {
	*File
	t      *testing.T
	disk   *disktest.Scratch
	rnd    *rand.Rand
	places []Place
	values [][]byte
	lost   []*LostError
}

// inLab runs a test in virtual time, with a file of the smallest size.
func inLab(t *testing.T, test func(l *lab)) {
	synctest.Test(t, func(t *testing.T) {
		scratch := new(disktest.Scratch)
		l := newLab(t, scratch)
		l.disk = scratch
		test(l)
	})
}

func newLab(t *testing.T, d disk.Scratch) *lab {
	l := &lab{t: t, rnd: rand.New(rand.NewPCG(1, 2))}
	f, err := New(Options{Disk: d, Dir: "/ssd", Lost: func(e *LostError) { l.lost = append(l.lost, e) }, Failing: func(error) {}})
	if err == nil {
		err = f.SetSize(MinSize)
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { f.Close() })
	l.File = f
	return l
}

func (l *lab) patiently(try func() (Place, Outcome)) (Place, Outcome) {
	for {
		if p, outcome := try(); outcome != Busy {
			return p, outcome
		}
		select {
		case <-l.Wrote():
		case <-time.After(time.Second):
		}
	}
}

// add appends a value of n bytes, and reports whether the file has taken it.
func (l *lab) add(n int) bool {
	v := bytes.Repeat([]byte{'s', 'e', 'c', 'r', 'e', 't', byte(l.rnd.Uint32()), byte(l.rnd.Uint32())}, n/8+1)[:n]
	p, outcome := l.patiently(func() (Place, Outcome) { return l.Append(v) })
	if outcome == Taken {
		l.places, l.values = append(l.places, p), append(l.values, v)
	}
	return outcome == Taken
}

func (l *lab) freeAny() {
	i, last := l.rnd.IntN(len(l.places)), len(l.places)-1
	l.Free(l.places[i])
	l.places[i], l.values[i] = l.places[last], l.values[last]
	l.places, l.values = l.places[:last], l.values[:last]
}

// compact does what package spill does, and reports whether there was work.
func (l *lab) compact() bool {
	synctest.Wait()
	if !l.Mark() {
		return false
	}
	for i, old := range l.places {
		if !l.Marked(old) {
			continue
		}
		p, outcome := l.patiently(func() (Place, Outcome) { return l.Rewrite(old) })
		if outcome != Taken {
			l.t.Fatal("the reserve is too small for the marked segments")
		}
		l.places[i] = p
	}
	return true
}

func (l *lab) check() {
	l.t.Helper()
	for i, p := range l.places {
		if !bytes.Equal(l.Read(p), l.values[i]) {
			l.t.Fatalf("value %d has changed", i)
		}
	}
}

func TestValuesComeBackFromARealDisk(t *testing.T) {
	scratch, err := disk.OpenScratch(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	l := newLab(t, disk.Slow(scratch, time.Microsecond))
	for _, n := range []int{1, 4095, 4096, 100, MaxValue, MaxValue, MaxValue, 1000, MaxValue, MaxValue, MaxValue, MaxValue, MaxValue, 64} {
		l.add(n)
	}
	l.check()

	var a Ahead
	for _, p := range l.places {
		a.Add(p)
	}
	l.Walk(&a)
	l.check()
}

func TestNothingReadableIsWritten(t *testing.T) {
	inLab(t, func(l *lab) {
		l.add(100_000)
		l.Flush()
		synctest.Wait()
		if l.disk.Size() < 100_000 {
			t.Error("the value was not written")
		}
		l.disk.EachPage(func(at int64, page []byte) {
			if bytes.Contains(page, []byte("secret")) {
				t.Errorf("the page at %d is plain", at)
			}
		})
	})
}

// Random deletions are the worst case, because they leave all segments equally sparse.
func TestAFullFileKeepsTakingValuesUnderChurn(t *testing.T) {
	for _, longest := range []int{40_000, MaxValue} {
		inLab(t, func(l *lab) {
			for written := 0; written < 4*MinSize; {
				for l.Room() <= 0 {
					l.freeAny()
				}
				n := 1 + l.rnd.IntN(longest)
				if l.add(n) {
					written += n
				} else if l.Room() > 0 && !l.compact() {
					t.Fatalf("values up to %d bytes: the file is stuck with %+v", longest, l.Stats())
				}
				if size := l.disk.Size(); size > MinSize {
					t.Fatalf("the file takes %d bytes", size)
				}
			}
			l.check()
		})
	}
}

func TestSpaceIsGivenBack(t *testing.T) {
	inLab(t, func(l *lab) {
		for l.add(10_000) {
		}
		for range len(l.places) * 9 / 10 {
			l.freeAny()
		}
		for l.compact() {
		}
		synctest.Wait()
		if size, now := l.disk.Size(), l.Stats(); size > 2*now.Live+bufferCount*segmentBytes || now.Taken < size {
			t.Errorf("the file takes %d bytes with %+v", size, now)
		}
		l.check()
	})
}

func TestAFullDiskLosesNothing(t *testing.T) {
	inLab(t, func(l *lab) {
		l.disk.Before(func(string) error { return syscall.ENOSPC })
		for l.add(10_000) {
		}
		if !l.Failing() {
			t.Error("the file does not say that it fails")
		}
		l.check()

		l.disk.Before(nil)
		time.Sleep(retryEvery)
		synctest.Wait()
		if l.Failing() || !l.add(10_000) {
			t.Error("the file has not recovered")
		}
		l.check()
	})
}

func TestLostValuesAreReported(t *testing.T) {
	for name, harm := range map[string]func(l *lab){
		"a changed bit": func(l *lab) { l.disk.EachPage(func(_ int64, page []byte) { page[500] ^= 1 }) },
		"a read error":  func(l *lab) { l.disk.Before(func(string) error { return syscall.EIO }) },
		"a write that the disk has dropped": func(l *lab) {
			var old []byte
			l.disk.EachPage(func(_ int64, page []byte) { old = bytes.Clone(page) })
			l.disk.Before(func(op string) error { return map[string]error{"discard": errors.ErrUnsupported}[op] })
			was := l.places[0]
			l.freeAny()
			synctest.Wait()
			l.add(1000)
			l.Flush()
			synctest.Wait()
			if l.places[0] != was {
				l.t.Fatal("the new value has another place")
			}
			l.disk.EachPage(func(_ int64, page []byte) { copy(page, old) })
		},
	} {
		inLab(t, func(l *lab) {
			l.add(1000)
			l.Flush()
			synctest.Wait()
			harm(l)
			defer func() {
				if _, panicked := recover().(*LostError); !panicked || len(l.lost) != 1 || l.lost[0].Dir != "/ssd" {
					t.Errorf("%s: panicked %v, reported %v", name, panicked, l.lost)
				}
			}()
			l.Read(l.places[0])
		})
	}
}

func TestValuesThatWereReadAheadNeedNoWait(t *testing.T) {
	inLab(t, func(l *lab) {
		var a Ahead
		for range 20 {
			l.add(1000)
			a.Add(l.places[len(l.places)-1])
		}
		a.Add(Place(1<<64 - 1)) // garbage
		a.Add(Place(5*segmentBytes) << lenBits)
		l.Flush()
		synctest.Wait()
		if !l.Start(&a) {
			t.Fatal("there is nothing to wait for")
		}
		l.Await(&a)
		l.check()
		if late := l.Stats().LateReads; late != 0 {
			t.Errorf("%d reads have waited", late)
		}
	})
}

// cachedScratch has all its bytes in the system's cache.
type cachedScratch struct{ disktest.Scratch }

func (s *cachedScratch) ReadCached(b []byte, at int64) bool { return s.Read(b, at) == nil }

func TestACachedValueNeedsNoWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, new(cachedScratch))
		l.add(1000)
		l.Flush()
		synctest.Wait()
		l.check()
		if now := l.Stats(); now.Buffered != 0 || now.LateReads != 0 {
			t.Errorf("the read has waited, or has found the value in a buffer: %+v", now)
		}
	})
}

func TestAFetchedValueIsReadOnce(t *testing.T) {
	inLab(t, func(l *lab) {
		l.add(1000)
		l.Flush()
		synctest.Wait()
		var reads atomic.Int64
		l.disk.Before(func(string) error { reads.Add(1); return nil })
		var a Ahead
		for _, want := range []bool{false, true} {
			if ready := l.Fetch(&a, l.places[0]); ready != want {
				t.Errorf("Fetch = %v, want %v", ready, want)
			}
			l.Await(&a)
		}
		l.check()
		if n := reads.Load(); n != 1 {
			t.Errorf("the disk was read %d times", n)
		}
	})
}

func TestAnOutdatedHintIsIgnored(t *testing.T) {
	inLab(t, func(l *lab) {
		var a Ahead
		l.add(1000)
		l.Flush()
		synctest.Wait()
		a.Add(l.places[0])
		l.Walk(&a)

		l.freeAny()
		synctest.Wait()
		l.add(1000)
		if !l.handover.has(l.places[0]) {
			t.Fatal("the new value has another place")
		}
		l.check()
	})
}

func TestAFileIsSlowWhileOverdueReadsLast(t *testing.T) {
	inLab(t, func(l *lab) {
		var a Ahead
		l.add(1000)
		l.Flush()
		synctest.Wait()
		l.disk.Before(func(string) error { time.Sleep(time.Second); return nil })
		a.Add(l.places[0])
		l.Start(&a)
		if l.AwaitFor(&a, time.Millisecond) || !l.Slow() {
			t.Error("the read is not overdue")
		}
		time.Sleep(time.Second)
		if l.Slow() {
			t.Error("the file stays slow")
		}

		l.Tick()
		l.Tick()
		if left := l.handover.bytes.Load(); left != 0 {
			t.Errorf("%d bytes that nobody has wanted are kept", left)
		}
	})
}

func TestASizeThatIsTooSmallIsRefused(t *testing.T) {
	inLab(t, func(l *lab) {
		l.SetSize(2 * MinSize)
		for l.add(MaxValue - tagBytes) {
		}
		if err := l.SetSize(MinSize); err == nil {
			t.Error("the file has shrunk below its values")
		}
		if err := l.SetSize(0); err != nil || l.add(100) {
			t.Errorf("a size of 0 has not ended the intake: %v", err)
		}
		l.check()
	})
}

func TestConcurrentUse(t *testing.T) {
	l := newLab(t, new(disktest.Scratch))
	var wrong atomic.Int64
	var wg sync.WaitGroup
	for id := range 4 {
		wg.Go(func() {
			var a Ahead
			var mine []Place
			v := bytes.Repeat([]byte{byte(id)}, 50_000)
			for range 500 {
				if p, outcome := l.Append(v); outcome == Taken {
					mine = append(mine, p)
				}
				if len(mine) > 40 {
					a.Add(mine[0])
					l.Walk(&a)
					if !bytes.Equal(l.Read(mine[0]), v) {
						wrong.Add(1)
					}
					l.Free(mine[0])
					mine = mine[1:]
				}
			}
		})
	}
	wg.Wait()
	if wrong.Load() != 0 {
		t.Errorf("%d values were wrong", wrong.Load())
	}
}
