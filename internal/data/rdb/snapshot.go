package rdb

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/skeindb/skein/internal/base/hashslot"
	"github.com/skeindb/skein/internal/base/yield"
	"github.com/skeindb/skein/internal/data/compress"
	"github.com/skeindb/skein/internal/data/store"
)

// Collector takes the records of a snapshot from writers and from the walk. It encodes
// each at once, under the lock of its slot, and holds the bytes for a Writer. A keyspace
// is written to a file like this:
//
//	take the global lock;  c := NewCollector(st, opts);  snap := st.BeginSnapshot(c);  unlock
//	c.Write(snap, w, &info)  // long, in a goroutine of its own
//	w.Close()
//
// The walk pauses while the output is slow, so the Collector holds little more than what
// writers change meanwhile. A big value comes in pieces (part.go), which are written at
// once, after what was collected before them; what writers change meanwhile comes after
// them.
type Collector struct {
	pins hashslot.Pins
	// Functions are the sources of the function libraries at the cut.
	Functions [][]byte
	// Indexes are the encoded definitions of the search indexes at the cut.
	Indexes []byte
	// KeyDelay is the Delay.PerKey of Write.
	KeyDelay func() time.Duration

	opts    RecordOptions
	plain   RecordOptions // opts without compression
	imports []SlotImport
	sizes   []dbSize               // at the cut
	strings []*compress.Compressor // of the databases at the cut
	version int
	w       *Writer        // used by the walk
	turns   *yield.Yielder // likewise
	spare   []byte         // likewise

	mu        sync.Mutex
	buf       []byte
	encoders  []*encoder // those that are not in use
	db        int        // database at the end of buf, -1 for none
	announced []bool     // databases whose sizes are written
	keys      int
	taken     int64        // bytes that have left buf
	inParts   atomic.Int64 // bytes that came in parts
	written   atomic.Int64 // bytes that the output has taken
}

// dictionaryAux is the name of the AUX fields that each hold a dictionary of string-compression. Other servers
// and earlier releases ignore them.
const dictionaryAux = "skein-dictionary"

type dbSize struct{ keys, expiring int }

// NeededVersion returns the oldest version of Redis's format that holds the data of st. Without the global lock it may be a moment old.
func NeededVersion(st *store.Store) int {
	version := DefaultVersion
	for i := range st.MaxDBs() {
		db := st.DB(i)
		if db.Empty() {
			continue
		}
		if db.HashesWithTTL() > 0 {
			version = max(version, TypeHashTTL.MinVersion())
		}
		version = max(version, db.RDBVersion())
	}
	return version
}

// NewCollector returns a Collector that knows the present sizes of st's databases. The
// caller holds the global lock.
func NewCollector(st *store.Store, opts RecordOptions) *Collector {
	c := &Collector{pins: st.Pins(), opts: opts, db: -1, announced: make([]bool, st.MaxDBs()), sizes: make([]dbSize, st.MaxDBs()), version: NeededVersion(st)}
	c.plain = opts
	c.plain.Compress = false
	for i := range c.sizes {
		if st.DB(i).HashesWithTTL() > 0 && opts.Valkey {
			c.version = ValkeyVersion
		}
		c.sizes[i].keys, c.sizes[i].expiring = st.DB(i).Len(true)
		c.strings = append(c.strings, st.DB(i).Compressor())
	}
	return c
}

// Imports adds the slots that are on their way here to the file, which must be for a
// Valkey. Call it before Write.
func (c *Collector) Imports(all []SlotImport) {
	if len(all) > 0 {
		c.imports, c.version = all, ValkeyVersion
	}
}

var _ store.Sink = (*Collector)(nil)

// encoder is what one goroutine needs to encode records.
type encoder struct {
	buf   []byte
	keys  int // in buf
	trial compressionTrial
}

// Record implements store.Sink. It encodes outside c.mu, or every writer would wait while the
// walk compresses a value.
func (c *Collector) Record(db int, o *store.Obj) {
	e := c.takeEncoder()
	c.encode(e, o)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.collect(db, e)
	c.encoders = append(c.encoders, e)
}

// encode adds a record to those of e.
func (c *Collector) encode(e *encoder, o *store.Obj) {
	e.keys++
	e.buf = e.trial.append(e.buf, func(dst []byte, compress bool) []byte {
		if compress {
			return AppendRecord(dst, o, &c.opts)
		}
		return AppendRecord(dst, o, &c.plain)
	})
}

// collect takes the records of e, which are at least one. The caller holds c.mu.
func (c *Collector) collect(db int, e *encoder) {
	c.enter(db)
	c.buf, c.keys = append(c.buf, e.buf...), c.keys+e.keys-1
	e.buf, e.keys = e.buf[:0], 0
	if cap(e.buf) > keepWindow {
		e.buf = nil
	}
}

func (c *Collector) takeEncoder() *encoder {
	c.mu.Lock()
	defer c.mu.Unlock()
	last := len(c.encoders) - 1
	if last < 0 {
		return new(encoder)
	}
	e := c.encoders[last]
	c.encoders = c.encoders[:last]
	return e
}

// enter prepares for a key of database db.
func (c *Collector) enter(db int) {
	c.keys++
	if c.db == db {
		return
	}
	c.buf = AppendSelectDB(c.buf, db)
	c.db = db
	if !c.announced[db] {
		c.announced[db] = true
		c.buf = AppendSizes(c.buf, uint64(c.sizes[db].keys), uint64(c.sizes[db].expiring))
	}
}

// Version returns the version that the file must have: DefaultVersion, which every
// server since Redis 7.0 reads, unless a value needs more.
func (c *Collector) Version() int { return c.version }

// exchange returns what was collected and leaves an empty buffer. The caller holds c.mu.
func (c *Collector) exchange() []byte {
	full := c.buf
	c.taken += int64(len(full))
	c.buf, c.spare = c.spare[:0], nil
	return full
}

// put writes what exchange returned.
func (c *Collector) put(full []byte) {
	c.write(full)
	if cap(full) <= keepWindow { // otherwise a big value has enlarged it
		c.spare = full
	}
}

// write writes in steps, so that Buffered can tell a slow output from a stalled one.
func (c *Collector) write(p []byte) {
	for step := range slices.Chunk(p, keepWindow) {
		c.w.Write(step)
		c.written.Add(int64(len(step)))
	}
}

// Buffered implements store.BufferedSink.
func (c *Collector) Buffered() (bytes, progress int64) {
	collected := c.Bytes()
	written := c.written.Load()
	return max(collected-written, 0), written
}

// Keys returns how many keys have been collected so far.
func (c *Collector) Keys() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.keys
}

// Bytes returns how many bytes have been collected so far.
func (c *Collector) Bytes() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.taken + int64(len(c.buf)) + c.inParts.Load()
}

// Write walks the snapshot and writes it to w: AUX fields, libraries, dictionaries, then keys. The
// caller closes w. An error of the output ends the walk.
func (c *Collector) Write(s *store.Snapshot, w *Writer, info *Info) error {
	w.Info(info) // w remembers an error
	w.Pins(c.pins)
	for _, f := range c.Functions {
		w.Function(f)
	}
	if len(c.Indexes) > 0 {
		w.Aux(IndexesAux, string(c.Indexes))
	}
	for i := range c.imports {
		w.slotImport(&c.imports[i])
	}
	for db, strings := range c.strings {
		for field := range strings.Export(db) {
			w.Aux(dictionaryAux, string(field))
		}
	}
	c.w, c.spare = w, make([]byte, 0, 2*writerBuffer)
	c.turns = yield.NewWalk()
	defer c.turns.End()
	var core yield.Core
	var lull yield.Lull
	delay, delayed := Delay{PerKey: c.KeyDelay}, 0
	drain := func() error { return c.drain(writerBuffer) }
	err := s.Walk(func() error {
		if !lull.Lasts() {
			core.Offer()
			c.turns.Pass()
		}
		keys := c.Keys() - delayed
		delayed += keys
		if err := delay.Keys(keys, drain); err != nil {
			return err
		}
		return drain()
	})
	if err != nil {
		return err
	}
	return c.drain(1)
}

// drain writes what was collected, if that is at least enough bytes.
func (c *Collector) drain(enough int) error {
	c.mu.Lock()
	var full []byte
	if len(c.buf) >= enough {
		full = c.exchange()
	}
	c.mu.Unlock()
	if full != nil {
		c.put(full)
	}
	return c.w.err
}
