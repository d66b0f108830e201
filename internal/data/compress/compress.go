// Package compress keeps string values small in memory. One value hardly compresses alone, but the values
// of a database resemble each other, so each is encoded with a dictionary of sampled values.
//
// A Set holds the dictionaries of a server, and expands values. A Compressor belongs to one database, and
// decides which dictionary its new values get. Neither a compressed value nor a dictionary ever leaves the
// process, so the format can change freely:
//
//	| marker + dictionary's ID, u16 big endian | length of the text, uvarint | S2 elements |
//
// Read compress.go, dictionary.go, learn.go, kinds.go and encode.go. All methods are safe for concurrent use, also under
// slot locks. The order of locks is Compressor.learning, Compressor.mu, Set.mu, and then those of the heap.
package compress

import (
	"bytes"
	"encoding/binary"
	"math/bits"
	"math/rand/v2"
	"sync"
	"sync/atomic"
)

const (
	// MinLen and MaxLen bound the length of the values that are compressed. Each read expands a whole value.
	MinLen = 64
	MaxLen = 128 << 10

	idBytes = 2
	// marker keeps a compressed value from beginning like an integer or a HyperLogLog. The commands for those
	// can therefore reject it without expanding it.
	marker = 0x8000

	// When this many values of a similar length in a row have gained too little, the data may have changed, so more of it is sampled.
	changedFailures = 256
	// After this many, only the sampled values are tried.
	maxFailures = 1024
	// Lengths are similar if they have as many bits.
	lengthClasses = 19
)

// Source says where a value comes from.
type Source uint8

const (
	// Client is the source of a new value, which is compressed quickly.
	Client Source = iota
	// Transfer is the source of a value that a server has held before: it comes from a file, a primary or a slot
	// move. It has to fit again although the dictionary differs, so it is compressed harder.
	Transfer
	// Leftover is the source of a value that an earlier dictionary did not suit. Such values are not typical
	// of their database, so they are not sampled.
	Leftover
)

// Compressor compresses the values of one database.
type Compressor struct {
	set  *Set
	keys func() int

	stride   atomic.Uint32               // one in this many values is sampled; 0 counts as 1
	losses   atomic.Int32                // rounds since the last new dictionary
	failures [lengthClasses]atomic.Int32 // values in a row that gained too little
	revisit  atomic.Bool                 // see TakeRevisit
	owned    []*dictionary               // guarded by Set.mu

	mu      sync.RWMutex  // held for reading while an index is in use
	current *dictionary   // changed with both locks
	extra   []*dictionary // likewise; see kinds.go

	learning sync.Mutex
	round    round
	lengths  lengths
}

// NewCompressor returns a Compressor for a database. keys returns the number of its keys.
func (s *Set) NewCompressor(keys func() int) *Compressor {
	return &Compressor{set: s, keys: keys, current: &s.empty}
}

// Compress returns the compressed form of text, or nil if text should stay plain. The caller releases the
// buffer, and calls Set.Free when the value is gone.
func (c *Compressor) Compress(text []byte, from Source) *Buffer {
	if !Eligible(text) {
		return nil
	}
	sampled := c.picks(text) || from == Transfer && c.losses.Load() < hurriedRounds
	failures := &c.failures[bits.Len(uint(len(text)))]
	futile := failures.Load() >= maxFailures
	if futile && !sampled && from != Leftover {
		return nil
	}
	b := NewBuffer()
	if sampled && from != Leftover {
		c.learn(text, from, b)
	}
	e := quick
	if from == Transfer {
		e = thorough
	}

	c.mu.RLock()
	d, size := c.encode(b, text, e)
	gains := size < len(text)
	if gains {
		d.retain(b.Bytes)
	}
	c.mu.RUnlock()

	if gains {
		if failures.Load() != 0 {
			failures.Store(0)
		}
		return b
	}
	if !futile && from != Leftover && failures.Add(1) == changedFailures {
		c.pace(min(c.stride.Load(), firstStride))
	}
	b.Release()
	return nil
}

// picks decides whether to sample a value. It picks at random, so that it follows no pattern of the writers.
func (c *Compressor) picks(text []byte) bool {
	stride := c.stride.Load()
	if len(text) > pieceBytes { // only a piece is used, so a round would take too many bytes
		stride /= 2
	}
	return stride <= 1 || rand.Uint32N(stride) == 0
}

// Eligible reports whether text has a length that is compressed, and is neither a HyperLogLog nor a number.
func Eligible(text []byte) bool {
	return len(text) >= MinLen && len(text) <= MaxLen && !bytes.HasPrefix(text, []byte("HYLL")) && !decimal(text)
}

func decimal(text []byte) bool {
	const longest = 5 << 10 // that INCRBYFLOAT accepts
	if len(text) > longest {
		return false
	}
	for i, b := range text {
		if b-'0' > 9 && b != '.' && (b != '-' || i > 0) {
			return false
		}
	}
	return true
}

// Len returns the length of the text of a compressed value.
func Len(value []byte) int {
	n, _ := binary.Uvarint(value[idBytes:])
	return int(n)
}

// TakeRevisit reports whether the database's values are worth another look since the last call, because
// compression has become much better or a dictionary should go.
func (c *Compressor) TakeRevisit() bool { return c.revisit.Swap(false) }

func (c *Compressor) askRevisit() {
	c.revisit.Store(true)
	select {
	case c.set.revisits <- struct{}{}:
	default:
	}
}

// Outdated reports whether another dictionary may suit a compressed value much better than its own. With must,
// its dictionary takes more memory than it saves or is of another database, so the value should leave it even if it grows.
func (c *Compressor) Outdated(value []byte) (outdated, must bool) {
	d := c.set.of(value)
	c.mu.RLock()
	defer c.mu.RUnlock()
	if d == c.current {
		return len(c.extra) > 0 && 5*len(value) > Len(value), false
	}
	must = d.wasteful() || d.owner != nil && d.owner != c
	return must || d == &c.set.empty || 3*len(value) > Len(value), must
}

// Reset forgets the samples, and retires the dictionaries, which then go with their last values.
func (c *Compressor) Reset() {
	c.learning.Lock()
	defer c.learning.Unlock()
	c.endRound()
	c.stride.Store(0)
	c.use(&c.set.empty, nil)
	c.dropExtra(func(*dictionary) bool { return true })
}

// use sets the current dictionary, and adds an extra one unless that is nil. The caller holds c.learning.
func (c *Compressor) use(current, extra *dictionary) {
	c.mu.Lock()
	old := c.current
	if c.current = current; extra != nil {
		c.extra = append(c.extra, extra)
	}
	c.mu.Unlock()
	c.losses.Store(0)
	for i := range c.failures {
		c.failures[i].Store(0)
	}
	if old != &c.set.empty && old != current && old != extra {
		c.set.retire(old)
	}
}

// Buffer is pooled memory for one value, compressed or expanded.
type Buffer struct {
	Bytes []byte
	seen  recent
}

var buffers = sync.Pool{New: func() any { return new(Buffer) }}

// NewBuffer returns a buffer with undefined content.
func NewBuffer() *Buffer { return buffers.Get().(*Buffer) }

// Release ends the use of b and its bytes. b may be nil.
func (b *Buffer) Release() {
	if b != nil {
		buffers.Put(b)
	}
}
