package follow

import (
	"bytes"
	"errors"
	"io"
	"math"
	"math/rand/v2"
	"testing"
	"testing/iotest"
	"testing/synctest"

	"github.com/skeindb/skein/internal/durable/repl/local"
)

// The stream comes out as it went in, with its error last, however reads and the limit fall.
func TestReadAhead(t *testing.T) {
	rnd, cut := rand.New(rand.NewPCG(1, 2)), errors.New("cut")
	for range 100 {
		want := make([]byte, rnd.IntN(300_000))
		rand.NewChaCha8([32]byte{}).Read(want)
		var held aheadBytes
		src := io.MultiReader(iotest.HalfReader(bytes.NewReader(want)), iotest.ErrReader(cut))
		waits := make(chan struct{}, 2)
		limit := rnd.Int64N(3) * rnd.Int64N(100_000)
		a := newReadAhead(src, limit, &held, func() { waits <- struct{}{} })
		go func() {
			a.fill()
			waits <- struct{}{}
		}()
		<-waits
		got, err := io.ReadAll(a)
		if err != cut || !bytes.Equal(got, want) || held.now.Load() != 0 || (limit > 0 && held.peak.Load() >= limit+aheadBlock) {
			t.Fatalf("limit %d: %d of %d bytes, %v; %d held, %d at most", limit, len(got), len(want), err, held.now.Load(), held.peak.Load())
		}
	}
}

// testDisk makes files in memory. Once room is used up, a write succeeds only in part.
type testDisk struct{ room, open int }

type testFile struct {
	disk *testDisk
	data []byte
}

func (d *testDisk) queue(limit, free int64) overflow {
	return overflow{limit: limit, free: func() int64 { return free }, failed: func(error) {}, create: func() (local.Spool, error) {
		d.open++
		return &testFile{disk: d}, nil
	}}
}

func (f *testFile) Write(b []byte) (int, error) {
	n := min(len(b), f.disk.room)
	f.data, f.disk.room = append(f.data, b[:n]...), f.disk.room-n
	if n < len(b) {
		return n, errors.New("the disk is full")
	}
	return n, nil
}

func (f *testFile) ReadAt(b []byte, at int64) (int, error) {
	return bytes.NewReader(f.data).ReadAt(b, at)
}

func (f *testFile) Close() error {
	f.disk.open--
	return nil
}

// fillUntilItWaits starts a readAhead, and returns when that is full or has the whole source.
func fillUntilItWaits(src io.Reader, disk overflow) *readAhead {
	waits := make(chan struct{}, 2)
	a := newReadAhead(src, 2*aheadBlock, new(aheadBytes), func() { waits <- struct{}{} })
	a.disk = disk
	go func() {
		a.fill()
		waits <- struct{}{}
	}()
	<-waits
	return a
}

func TestOverflowKeepsOrderWhateverTheDiskDoes(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 2))
	all := make([]byte, 1<<20)
	rand.NewChaCha8([32]byte{}).Read(all)
	for range 100 {
		want, disk := all[:rnd.IntN(len(all))], testDisk{room: rnd.IntN(len(all))}
		limit, free := rnd.Int64N(1<<20), rnd.Int64N(3)<<30
		a := fillUntilItWaits(bytes.NewReader(want), disk.queue(limit, free))
		kept := a.held.onDisk.Load()
		got, err := io.ReadAll(a)
		a.drop()
		if err != nil || !bytes.Equal(got, want) || kept > min(limit, free) || disk.open != 0 {
			t.Fatalf("limit %d, %d free: %d of %d bytes, %v; %d on disk, %d files left", limit, free, len(got), len(want), err, kept, disk.open)
		}
	}
}

// The queue empties although the primary always has more to send.
func TestOverflowEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit = 1 << 20
		disk := testDisk{room: math.MaxInt}
		a := fillUntilItWaits(rand.NewChaCha8([32]byte{}), disk.queue(limit, 1<<40))
		for buf, read := make([]byte, aheadBlock), 0; read < 20*limit; {
			n, err := a.Read(buf)
			read += n
			if err != nil {
				t.Fatal(err)
			}
			synctest.Wait() // until fill has taken all that it may
		}
		a.drop()
		if math.MaxInt-disk.room > 10*limit {
			t.Errorf("%d bytes went through a queue of %d", math.MaxInt-disk.room, limit)
		}
	})
}
