package rdb

import (
	"cmp"
	"errors"
	"sync"
	"sync/atomic"

	"github.com/skeindb/skein/internal/base/procs"
	"github.com/skeindb/skein/internal/data/mem"
	"github.com/skeindb/skein/internal/data/store"
)

// A load uses all cores. The goroutine that reads (Load) skips over the records of a
// block of input and notes where they are. Workers then compute the block's checksum,
// decode its records and store them, touching groups of them ahead. Blocks follow each
// other in the file but are processed at the same time:
//
//	reader  | block 1 | block 2 | block 3 | ...     finds the records, about a tenth of the work
//	worker A  sum, decode, put in: block 1, then 3
//	worker B                       block 2, then 4
//
// The file's checksum is combined from those of the blocks. A big collection has a block
// to itself, and the workers have at most bigRoom bytes of such blocks at a time. The
// reader itself reads a record that is longer than maxHeld, so that no huge value is held
// whole. It also reads a record that it finds damaged, so that the error is that of
// reading it. An error of a worker always belongs to a record before the reader's
// position, and the first error in the file counts.
//
// A single goroutine would spend half of its time on cache misses in the index and a
// quarter on the kernel's clearing of new pages; with several these overlap.
const (
	blockSize  = 128 << 10 // of input; with its records it fits into a core's cache
	leastHeld  = 4 << 20   // see maxHeld
	mostHeld   = 32 << 20  // a collection of about a million elements
	maxWorkers = 8         // about as many as one reader keeps busy
	groupSize  = 64        // records touched ahead together, at most store.MaxTouch
)

// errHeld means that a record is too long for a worker.
var errHeld = errors.New("rdb: record too long to be held")

// extent is the place of a record in a block, starting at its type.
type extent struct {
	at, end    uint32
	expireAtMs int64
	idleSec    int64
	db         uint32
	freq       int16
	noEvict    bool
}

// block is a piece of input with the records in it.
type block struct {
	buf     []byte // no longer written to
	base    int64  // offset of buf in the input
	records []extent
	sum     []byte // part of buf that crc covers
	crc     *blockSum
	kept    bool // the reader continues with what follows sum in buf
}

// blockSum is the checksum of one block.
type blockSum struct {
	crc  uint64
	n    int64
	done atomic.Bool
}

// pipeline is what the reader and the workers of one load share. Its fields belong to the
// reader unless they say otherwise.
type pipeline struct {
	st      *store.Store
	o       *LoadOptions
	src     *source
	records []extent // of the block being read

	crc  uint64 // of the input before sums
	sums []*blockSum

	work    chan *block    // holds one block; the workers and the reader have the others that are in use
	free    chan *block    // blocks to be reused
	big     atomic.Int64   // bytes in blocks longer than blockSize that workers have
	room    chan struct{}  // receives when big has fallen
	pending sync.WaitGroup // blocks handed over
	workers sync.WaitGroup
	loaders []*worker // each belongs to its goroutine until workers has been waited for

	keys   atomic.Int64 // stored by workers
	failed atomic.Bool
	mu     sync.Mutex
	err    error // of the record at errAt, the first with an error
	errAt  int64
}

// newPipeline starts the workers and makes s feed them. close stops them.
func newPipeline(s *source, st *store.Store, o *LoadOptions) *pipeline {
	p := &pipeline{st: st, o: o, src: s, work: make(chan *block, 1), room: make(chan struct{}, 1)}
	n := min(procs.Count(), maxWorkers)
	p.free = make(chan *block, n+2)
	for range n {
		w := &worker{p: p}
		w.src.types, w.src.scratch = st.Types, new(mem.Scratch)
		w.recordLoader = recordLoader{st: st, o: o, b: Builder{Limits: o.Limits}, stats: &w.mine}
		p.loaders = append(p.loaders, w)
		p.workers.Go(w.run)
	}
	buf := make([]byte, max(blockSize, len(s.buf)))
	s.w = copy(buf, s.buf[s.r:s.w])
	s.base += int64(s.r)
	s.buf, s.r, s.crcAt, s.pipe = buf, 0, 0, p
	s.scratch = new(mem.Scratch)
	return p
}

// maxHeld returns the length of the longest record for a worker. It grows with the data that is loaded, so
// that buffers stay a small part of it.
func (p *pipeline) maxHeld() int {
	return cmp.Or(p.o.held, int(min(max(p.st.Heap.Booked()/64, leastHeld), mostHeld)))
}

// bigRoom returns how many bytes the blocks longer than blockSize may take that wait or are worked on.
func (p *pipeline) bigRoom() int64 { return cmp.Or(p.o.room, 2*int64(p.maxHeld())) }

// close waits for the workers, adds their counts to s, and returns their error.
func (p *pipeline) close(s *LoadStats) error {
	if len(p.records) > 0 {
		p.hand(p.src.r, true) // the rest of a file that ends without a trailer or with an error
	}
	close(p.work)
	p.workers.Wait()
	p.src.scratch.Free()
	p.src.pipe, p.src.scratch = nil, nil
	for _, w := range p.loaders {
		s.Keys += w.mine.Keys
		s.Expired += w.mine.Expired
		s.Empty += w.mine.Empty
		s.nameEmpty(w.mine.EmptyKeys...)
		s.Modules += w.mine.Modules
		s.Recounted += w.mine.Recounted
		if w.mine.Module != "" {
			s.Module = w.mine.Module
		}
	}
	return p.err
}

// add adds a record to the present block.
func (p *pipeline) add(at, end int, k *Key) {
	p.records = append(p.records, extent{at: uint32(at), end: uint32(end), db: uint32(k.DB), expireAtMs: k.ExpireAtMs, idleSec: k.IdleSec, freq: int16(k.Freq), noEvict: k.NoEvict})
}

// exchange hands over the present block up to from. It returns a buffer for the next
// block, with room for the bytes after from.
func (p *pipeline) exchange(from int) []byte {
	rest := p.src.w - from
	b := p.hand(from, false)
	if b != nil && len(b.buf) >= rest {
		p.records = b.records[:0]
		return b.buf
	}
	size := blockSize
	for size < rest {
		size *= 2
	}
	p.records = nil
	return make([]byte, size)
}

// hand gives the present block up to from to the workers. It returns a block that they
// have finished, if there is one.
func (p *pipeline) hand(from int, kept bool) (used *block) {
	s := p.src
	sum := s.buf[min(s.crcAt, from):from]
	if !s.checksum {
		sum = nil
	}
	if len(s.buf) > p.maxHeld() { // part of a big value: do not hold another one as well
		p.sums = append(p.sums, &blockSum{crc: CRC64(0, sum), n: int64(len(sum))})
		p.sums[len(p.sums)-1].done.Store(true)
		sum = nil
	}
	s.crcAt = from
	if len(sum) > 0 || len(p.records) > 0 {
		b := &block{buf: s.buf, base: s.base, records: p.records, sum: sum, crc: &blockSum{n: int64(len(sum))}, kept: kept}
		p.records = nil
		p.join()
		p.sums = append(p.sums, b.crc)
		p.pending.Add(1)
		if n := b.bigBytes(); n > 0 {
			for p.big.Load() > 0 && p.big.Load()+n > p.bigRoom() {
				<-p.room
			}
			p.big.Add(n)
		}
		p.work <- b
	}
	select {
	case used = <-p.free:
	default:
	}
	return used
}

// bigBytes returns how many bytes of a block count in pipeline.big.
func (b *block) bigBytes() int64 {
	if len(b.buf) > blockSize {
		return int64(len(b.buf))
	}
	return 0
}

// join adds the checksums of the first blocks to crc, up to the first that is not done.
func (p *pipeline) join() {
	n := 0
	for n < len(p.sums) && p.sums[n].done.Load() {
		p.crc = crcJoin(p.crc, p.sums[n].crc, p.sums[n].n)
		n++
	}
	p.sums = p.sums[:copy(p.sums, p.sums[n:])]
}

// total hands over what has been read and returns the checksum of the whole input.
func (p *pipeline) total() uint64 {
	p.hand(p.src.r, true)
	p.pending.Wait()
	p.join()
	return p.crc
}

// fail records the error of the record at an offset.
func (p *pipeline) fail(at int64, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.err == nil || at < p.errAt {
		p.err, p.errAt = err, at
	}
	p.failed.Store(true)
}

// behind reports whether an offset comes after an error.
func (p *pipeline) behind(at int64) bool {
	if !p.failed.Load() {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return at > p.errAt
}

// worker decodes blocks and stores their records.
type worker struct {
	recordLoader
	p     *pipeline
	mine  LoadStats
	src   source
	value Value
	names []byte // names of keys that had to be expanded
	group [groupSize]struct {
		name  []byte
		value int // place in the block
	}
	touch [groupSize]store.Touch
	_     [64]byte // keeps the next worker out of the last cache line
}

func (w *worker) run() {
	p := w.p
	defer w.src.scratch.Free()
	for b := range p.work {
		b.crc.crc = CRC64(0, b.sum)
		b.crc.done.Store(true)
		keys := w.mine.Keys
		if len(b.records) > 0 && !p.behind(b.base) {
			w.block(b)
		}
		p.keys.Add(int64(w.mine.Keys - keys))
		p.pending.Done()
		if n := b.bigBytes(); n > 0 {
			w.forget()
			p.big.Add(-n)
			select {
			case p.room <- struct{}{}:
			default:
			}
		}
		if !b.kept && len(b.buf) == blockSize {
			select {
			case p.free <- b:
			default:
			}
		}
	}
}

// forget drops the worker's views of a block, which would otherwise keep it in memory
// until the next one.
func (w *worker) forget() {
	w.src.resetBytes(nil)
	w.value.open(&w.src, 0)
	clear(w.group[:])
}

// block stores the records of b, up to the first with an error.
func (w *worker) block(b *block) {
	s := &w.src
	s.resetBytes(b.buf)
	s.base = b.base
	// The reader writes next to these fields all the time, so they are not read from there for each record.
	s.templates, s.valkey, s.redisTypes = w.p.src.templates, w.p.src.valkey, w.p.src.redisTypes
	reserved := -1 // a slot
	for records := b.records; len(records) > 0; {
		n := w.lookAhead(b, records[:min(len(records), groupSize)])
		for i := range n {
			if err := w.record(b, &records[i], i); err != nil {
				w.p.fail(b.base+int64(records[i].at), err)
				return
			}
			if slot := w.touch[i].Slot; int(slot) != reserved && i+leastRun < n && w.touch[i+1].Slot == slot && w.touch[i+leastRun].Slot == slot {
				reserved = int(slot)
				w.reserveRun(b, records[i+1:], slot)
			}
		}
		records = records[n:]
	}
}

// lookAhead finds the names of some records, all of one database, and brings into the
// cache what storing them will read. It returns their number, which is at least 1.
func (w *worker) lookAhead(b *block, records []extent) int {
	s := &w.src
	s.w = len(b.buf)
	w.names = w.names[:0]
	n := 0
	for ; n < len(records) && records[n].db == records[0].db; n++ {
		s.r = int(records[n].at) + 1
		packed := b.buf[s.r]&special == special
		name := s.str()
		if s.err != nil { // damaged: reported when it is the first of a group
			if n > 0 {
				s.err = nil
			}
			break
		}
		if packed {
			w.names = append(w.names, name...)
			name = w.names[len(w.names)-len(name):]
		}
		w.group[n].name, w.group[n].value = name, s.r
		w.touch[n] = store.Touch{Hash: store.Hash(name), Slot: w.st.DB(int(records[n].db)).SlotOf(name)}
	}
	if n > 0 {
		w.st.DB(int(records[0].db)).TouchAhead(w.touch[:n])
	}
	return max(n, 1)
}

// record stores one record, number i of the group.
func (w *worker) record(b *block, x *extent, i int) error {
	s := &w.src
	if s.err != nil {
		return s.err // about the name, as it is the first of a group
	}
	g := &w.group[i]
	s.r, s.w = g.value, int(x.end)
	w.value.open(s, s.typeOf(b.buf[x.at]))
	k := Key{Name: g.name, DB: int(x.db), ExpireAtMs: x.expireAtMs, IdleSec: x.idleSec, Freq: int(x.freq), NoEvict: x.noEvict}
	if err := w.load(s, &w.value, &k, w.touch[i].Slot, w.touch[i].Hash); err != nil {
		return err
	}
	if s.r != int(x.end) {
		s.corrupt("the value ends %d bytes early", int(x.end)-s.r)
	}
	return s.err
}
