package valuefile

import (
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"
)

// Read is right at any time, but may wait for the disk, and its callers hold locks. So they read ahead, without locks: Start
// begins many reads at once, Await waits for them, and both hand the bytes over to Read. That is only a hint. A place may
// be gone meanwhile, or garbage from the start; the seal shows that.

// LostError says that a value cannot be read.
type LostError struct {
	Dir    string
	Offset int64
	Cause  error
}

var errDamaged = errors.New("the disk has returned other bytes than were written")

func (e *LostError) Error() string {
	return fmt.Sprintf("the disk of %s has lost a value, at offset %d of the file for maxdisk: %v", e.Dir, e.Offset, e.Cause)
}

func (e *LostError) Unwrap() error { return e.Cause }

// Read returns a copy of a value that nobody frees meanwhile. If that is lost it does not return; see Options.Lost.
func (f *File) Read(p Place) []byte {
	f.reads.Add(1)
	if sealed := f.handover.take(p); sealed != nil {
		if v, ok := f.unseal(sealed, p); ok {
			return v
		}
	}

	sealed := newSealed(p)
	if f.readBuffered(sealed, p) || f.opt.Disk.ReadCached(sealed, p.offset()) {
		if v, ok := f.unseal(sealed, p); ok {
			return v
		}
	}

	f.lateReads.Add(1)
	v, err := f.readWaiting(sealed, p)
	if err != nil { // the cache may be at fault, or the error may pass
		f.opt.Disk.Forget(p.offset()&^(segmentBytes-1), segmentBytes)
		v, err = f.readWaiting(sealed, p)
	}
	if err != nil {
		lost := &LostError{f.opt.Dir, p.offset(), err}
		f.opt.Lost(lost)
		panic(lost)
	}
	return v
}

// newSealed returns room for a sealed value, and behind it for its nonce.
func newSealed(p Place) []byte { return make([]byte, p.size(), p.size()+nonceBytes) }

// unseal decrypts in place.
func (f *File) unseal(sealed []byte, p Place) (v []byte, ok bool) {
	v, err := f.seal.Open(sealed[:0], f.nonceOf(sealed[len(sealed):cap(sealed)], p), sealed, nil)
	return v[:len(v):len(v)], err == nil
}

func (f *File) readWaiting(sealed []byte, p Place) ([]byte, error) {
	if err := f.opt.Disk.Read(sealed, p.offset()); err != nil {
		return nil, err
	}
	v, ok := f.unseal(sealed, p)
	if !ok {
		return nil, errDamaged
	}
	return v, nil
}

// readBuffered reads a value that the disk does not have yet.
func (f *File) readBuffered(sealed []byte, p Place) bool {
	if !f.buffered(p) {
		return false
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.buffered(p) {
		return false
	}
	copy(sealed, (*f.bufferOf(p.segment()))[p.offset()%segmentBytes:])
	return true
}

func (f *File) buffered(p Place) bool { return f.segment(p.segment()).buffer.Load() != 0 }

// Ahead gathers values to read ahead. The zero value is ready. It belongs to one goroutine, which may use it again after Start
// has returned false, or after Await.
type Ahead struct {
	places  []Place
	bytes   int
	missing []*fetched
	chunk   []byte // see readNeighbours
	hinted  bool   // the system reads all that are missing by itself
}

// Add adds a value.
func (a *Ahead) Add(p Place) {
	a.places = append(a.places, p)
	a.bytes += p.size()
}

// Empty reports whether nothing has been added.
func (a *Ahead) Empty() bool { return len(a.places) == 0 }

// Full reports whether more values might not stay in the caches until they are used.
func (a *Ahead) Full() bool { return a.bytes >= handoverBytes }

// Start begins to read values, and reports whether the caller has to call Await.
func (f *File) Start(a *Ahead) (waits bool) {
	a.hinted = a.hinted || len(a.missing) == 0
	for _, p := range a.places {
		if !f.has(p) || f.buffered(p) || f.handover.has(p) {
			continue
		}
		v := &fetched{place: p, sealed: newSealed(p)}
		if f.opt.Disk.ReadCached(v.sealed, p.offset()) {
			f.handover.put(v)
			continue
		}
		a.hinted = f.opt.Disk.Prefetch(p.offset(), int64(p.size())) && a.hinted
		a.missing = append(a.missing, v)
	}
	a.places, a.bytes = a.places[:0], 0
	return len(a.missing) > 0
}

// Await waits for the values that Start has not found in a cache.
func (f *File) Await(a *Ahead) {
	threads := f.handover.unhinted
	if a.hinted {
		threads = f.handover.hinted
	}
	threads <- struct{}{}
	for _, v := range a.missing {
		if f.opt.Disk.Read(v.sealed, v.place.offset()) == nil { // or else Read finds the error
			f.handover.put(v)
		}
	}
	<-threads

	a.Drop()
}

// Drop takes the place of Await for a caller that does not want to wait.
func (a *Ahead) Drop() {
	clear(a.missing)
	a.missing = a.missing[:0]
}

// AwaitFor is Await for a caller that must not wait for long, and reports whether the values have come. If not, the file
// is Slow until they have.
func (f *File) AwaitFor(a *Ahead, patience time.Duration) bool {
	own, done := &Ahead{missing: a.missing, hinted: a.hinted}, make(chan struct{})
	a.missing = nil
	f.writer.done.Go(func() {
		f.Await(own)
		close(done)
	})

	timer := time.NewTimer(patience)
	defer timer.Stop()
	select {
	case <-done:
		return true
	case <-timer.C:
		f.handover.overdue.Store(&done)
		return false
	}
}

// Slow reports whether the reads for which AwaitFor last gave up are still under way.
func (f *File) Slow() bool {
	done := f.handover.overdue.Load()
	if done == nil {
		return false
	}
	select {
	case <-*done:
		return false
	default:
		return true
	}
}

// Fetch is Add and Start for one value, and reports whether Read would find that in memory. It begins no read while the file is Slow.
func (f *File) Fetch(a *Ahead, p Place) (ready bool) {
	if f.Slow() {
		return f.buffered(p) || f.handover.has(p)
	}
	missing := len(a.missing)
	a.Add(p)
	f.Start(a)
	return len(a.missing) == missing
}

const (
	chunkBytes  = 64 << 10
	chunksAhead = 2
	noChunk     = -chunksAhead - 1
)

// Walk is Start and Await for a walk over the keys. Values are written in the order of such a walk, so the file consists of
// some dozens of runs, and a walk goes through each from its start to its end. Walk keeps a few chunks of each run in the cache.
func (f *File) Walk(a *Ahead) {
	slices.Sort(a.places)
	for _, p := range a.places {
		f.advance(p)
	}
	for rest := a.places; len(rest) > 0; {
		rest = rest[f.readNeighbours(a, rest):]
	}
	if waits := f.Start(a); waits {
		f.Await(a)
	}
}

// readNeighbours hands over the first of some sorted values with one system call, if they are cached. It returns how many it has tried.
func (f *File) readNeighbours(a *Ahead, places []Place) (n int) {
	first := places[0]
	end := first.offset() + int64(first.size())
	for n = 1; n < len(places); n++ {
		p := places[n]
		next := p.offset() + int64(p.size())
		if p.segment() != first.segment() || p.offset() > end+pageBytes || next-first.offset() > chunkBytes {
			break
		}
		end = max(end, next)
	}
	if n == 1 || f.buffered(first) {
		return n
	}

	a.chunk = slices.Grow(a.chunk[:0], chunkBytes)[:end-first.offset()]
	if f.opt.Disk.ReadCached(a.chunk, first.offset()) {
		for _, p := range places[:n] {
			v := &fetched{place: p, sealed: newSealed(p)}
			copy(v.sealed, a.chunk[p.offset()-first.offset():])
			f.handover.put(v)
		}
	}
	return n
}

func (f *File) advance(p Place) {
	s, chunk := f.segment(p.segment()), int32(p.offset()%segmentBytes/chunkBytes)
	last := s.walked.Load()
	if chunk == last || chunk == last-1 || f.buffered(p) { // within a slot, the order may have changed
		return
	}
	s.walked.Store(chunk)

	base, first := p.offset()&^(segmentBytes-1), chunk
	if chunk > last {
		first = max(chunk, last+chunksAhead+1)
	}
	if end := min(chunk+chunksAhead+1, segmentBytes/chunkBytes); first < end {
		f.opt.Disk.Prefetch(base+int64(first)*chunkBytes, int64(end-first)*chunkBytes)
	}
	if from := max(last-1, 0); last >= 0 && from < chunk-1 {
		f.opt.Disk.Forget(base+int64(from)*chunkBytes, int64(chunk-1-from)*chunkBytes)
	}
}

// handover holds sealed values on their way to Read. To read them from the system's cache again would cost a system call.
// A value that finds no room here is read so.
type handover struct {
	entries [handoverEntries]atomic.Pointer[fetched]
	bytes   atomic.Int64
	sweeps  atomic.Uint32
	overdue atomic.Pointer[chan struct{}] // see Slow

	// These limit the threads that wait for the disk. Each keeps a processor from other clients for a while, so one is
	// enough if the reads are under way without it.
	hinted, unhinted chan struct{}
}

const handoverEntries, handoverBytes = 4096, 4 << 20

type fetched struct {
	place  Place
	sealed []byte
	sweep  uint32
}

func (h *handover) init() { h.hinted, h.unhinted = make(chan struct{}, 1), make(chan struct{}, 16) }

// pair returns the two entries that may hold a value.
func (h *handover) pair(p Place) []atomic.Pointer[fetched] {
	i := uint64(p) * 0x9e3779b97f4a7c15 >> 32 % (handoverEntries / 2)
	return h.entries[2*i : 2*i+2]
}

func (h *handover) put(v *fetched) {
	if h.bytes.Load() >= handoverBytes {
		return
	}
	v.sweep = h.sweeps.Load()
	size, pair := int64(len(v.sealed)), h.pair(v.place)
	if !pair[0].CompareAndSwap(nil, v) {
		if old := pair[1].Swap(v); old != nil {
			size -= int64(len(old.sealed))
		}
	}
	h.bytes.Add(size)
}

func (h *handover) find(p Place) (*atomic.Pointer[fetched], *fetched) {
	pair := h.pair(p)
	for i := range pair {
		if v := pair[i].Load(); v != nil && v.place == p {
			return &pair[i], v
		}
	}
	return nil, nil
}

func (h *handover) has(p Place) bool {
	_, v := h.find(p)
	return v != nil
}

func (h *handover) take(p Place) (sealed []byte) {
	entry, v := h.find(p)
	if v == nil || !h.remove(entry, v) {
		return nil
	}
	return v.sealed
}

func (h *handover) remove(entry *atomic.Pointer[fetched], v *fetched) bool {
	removed := entry.CompareAndSwap(v, nil)
	if removed {
		h.bytes.Add(-int64(len(v.sealed)))
	}
	return removed
}

// Tick drops the values that were read ahead before the last call, and that nobody has wanted.
func (f *File) Tick() {
	h := &f.handover
	last := h.sweeps.Add(1) - 1
	if h.bytes.Load() == 0 {
		return
	}
	for i := range h.entries {
		if v := h.entries[i].Load(); v != nil && int32(last-v.sweep) > 0 {
			h.remove(&h.entries[i], v)
		}
	}
}
