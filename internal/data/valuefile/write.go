package valuefile

import (
	"sync"
	"sync/atomic"
	"time"
)

const (
	bufferCount = 3
	pageBytes   = 4 << 10
	retryEvery  = time.Second
)

// writer is the state of the goroutine that writes full segments and gives free ones back.
type writer struct {
	spare   chan int32 // buffers
	full    chan int   // segments; each has a buffer, so there is room for all
	surplus chan struct{}
	wrote   chan struct{}
	closing chan struct{}
	done    sync.WaitGroup
	failing atomic.Bool
	hangs   atomic.Bool // AwaitBuffer has waited in vain for the write that is under way
}

func (f *File) startWriter() {
	w := &f.writer
	w.spare, w.full = make(chan int32, bufferCount), make(chan int, bufferCount)
	w.surplus, w.wrote, w.closing = make(chan struct{}, 1), make(chan struct{}, 1), make(chan struct{})
	for i := range int32(bufferCount) {
		w.spare <- i
	}
	w.done.Go(f.runWriter)
}

func (w *writer) stop() {
	close(w.closing)
	w.done.Wait()
}

func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// Outcome says whether the file has taken a value.
type Outcome uint8

// The outcomes.
const (
	Taken Outcome = iota
	Busy          // it will after a write that is under way; see Wrote
	Full
)

// Append adds a value of at most MaxValue bytes. It never waits.
func (f *File) Append(v []byte) (Place, Outcome) {
	most := f.most.Load() - f.reserve()
	if f.Room() <= 0 || f.inUse.Load() > most { // the open segment may be one of the reserve
		return 0, Full
	}
	return f.append(v, most)
}

// Rewrite is Append for the value at a Marked place, which it frees. It may use the reserve of segments.
func (f *File) Rewrite(old Place) (Place, Outcome) {
	p, outcome := f.append(f.Read(old), f.most.Load())
	if outcome == Taken {
		f.Free(old)
	}
	return p, outcome
}

// Flush is for tests, whose values would never fill a segment. It sends them to the disk, and counts the rest of their segment as dead.
func (f *File) Flush() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.open != noSegment {
		f.closeSegment(0)
	}
}

// Wrote gets a signal after each write of a segment. One goroutine may wait for it.
func (f *File) Wrote() <-chan struct{} { return f.writer.wrote }

// AwaitBuffer waits until the next value will not find the file Busy, unless the disk fails or hangs. Any number of goroutines may call it.
func (f *File) AwaitBuffer() {
	const pause, patience = 200 * time.Microsecond, 5 * time.Second
	w := &f.writer
	if len(w.spare) > 0 {
		return
	}
	for began := time.Now(); len(w.spare) == 0 && !f.Failing() && !w.hangs.Load(); time.Sleep(pause) {
		if time.Since(began) > patience {
			w.hangs.Store(true)
		}
	}
}

// Failing reports whether the last write has failed. Its values stay in memory, and it is repeated each second.
func (f *File) Failing() bool { return f.writer.failing.Load() }

func (f *File) append(v []byte, mostInUse int64) (Place, Outcome) {
	f.mu.Lock()
	defer f.mu.Unlock()

	if f.open != noSegment && len(*f.bufferOf(f.open))+len(v)+tagBytes > segmentBytes {
		f.closeSegment(segmentBytes - len(*f.bufferOf(f.open)))
	}
	if f.open == noSegment {
		switch {
		case f.Failing() || f.inUse.Load() >= mostInUse:
			return 0, Full
		case len(f.writer.spare) == 0:
			return 0, Busy
		}
		f.openSegment()
	}

	buffer := f.bufferOf(f.open)
	p := Place(int64(f.open)*segmentBytes+int64(len(*buffer)))<<lenBits | Place(len(v))
	*buffer = f.seal.Seal(*buffer, f.nonceOf(f.nonce[:], p), v, nil)
	f.segment(f.open).live.Add(int32(p.size()))
	f.live.Add(int64(p.size()))
	f.values.Add(1)
	return p, Taken
}

// bufferOf returns the content of a segment that the disk does not have yet. The caller holds f.mu.
func (f *File) bufferOf(i int) *[]byte { return &f.buffers[f.segment(i).buffer.Load()-1] }

// openSegment begins a segment. The caller holds f.mu, and has seen a spare buffer.
func (f *File) openSegment() {
	f.open = f.takeSegment()
	f.serial++

	n := <-f.writer.spare
	if f.buffers[n] == nil {
		f.buffers[n] = make([]byte, 0, segmentBytes)
	}
	s := f.segment(f.open)
	s.serial.Store(f.serial)
	s.buffer.Store(n + 1)
	s.walked.Store(noChunk)
	s.marked.Store(false)
	s.live.Store(1)
}

// closeSegment hands the open segment to the writer. The caller holds f.mu.
func (f *File) closeSegment(tail int) {
	s := f.segment(f.open)
	s.tail = int32(tail)
	f.tails.Add(int64(s.tail))
	f.writer.full <- f.open
	f.open = noSegment
}

func (f *File) runWriter() {
	w := &f.writer
	for {
		select {
		case <-w.closing:
			return
		case i := <-w.full:
			f.write(i)
		case <-w.surplus:
			if more := f.discardOne(f.keptFree()); more {
				signal(w.surplus)
			}
		}
	}
}

// write gives up the buffer of a segment only when the disk has taken all of it, so a full disk loses nothing.
func (f *File) write(i int) {
	w, at := &f.writer, int64(i)*segmentBytes
	f.mu.Lock()
	content := *f.bufferOf(i)
	f.mu.Unlock()
	content = content[:(len(content)+pageBytes-1)&^(pageBytes-1)] // a part of a page would have to be read first

	for {
		err := f.opt.Disk.Write(content, at)
		if was := w.failing.Swap(err != nil); was != (err != nil) {
			f.opt.Failing(err)
		}
		if err == nil {
			break
		}

		for f.discardOne(0) {
		}
		select {
		case <-w.closing:
			return
		case <-time.After(retryEvery):
		}
	}
	f.opt.Disk.Forget(at, segmentBytes)
	f.written.Add(int64(len(content)))

	f.mu.Lock()
	*f.bufferOf(i) = content[:0]
	w.spare <- f.segment(i).buffer.Swap(0) - 1
	f.mu.Unlock()
	f.release(i, 1)
	w.hangs.Store(false)
	signal(w.wrote)
}
