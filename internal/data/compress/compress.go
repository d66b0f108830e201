// Package compress keeps values small in memory. One value hardly compresses alone, but the values
// of a database resemble each other, so each is encoded with a dictionary of sampled values.
//
// A Set holds the dictionaries of a server, and expands values. A Compressor belongs to one database, and
// decides which dictionary its new values get. A compressed value never leaves the process, so its format
// can change freely:
//
//	| marker + dictionary's ID, u16 big endian | length of the text, uvarint | S2 elements |
//
// Read compress.go, dictionary.go, choose.go, learn.go, kinds.go, tidy.go, carry.go, effort.go and encode.go. All methods are safe for
// concurrent use, also under slot locks. The order of locks is Compressor.learning, Compressor.mu, Set.mu, and then those of the heap.
package compress

import (
	"bytes"
	"encoding/binary"
	"math/bits"
	"slices"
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

	// When this many values of a similar length in a row have gained too little, only the sampled ones are tried.
	maxFailures = 1024
	// Lengths are similar if they have as many bits.
	lengthClasses = 19
)

// Compressor compresses the values of one database.
type Compressor struct {
	set  *Set
	keys func() int

	hurry    atomic.Int64                // bytes for which all values are sampled
	failures [lengthClasses]atomic.Int32 // values in a row that gained too little
	revisit  atomic.Uint32               // a Revisit
	carried  atomic.Bool                 // a load is under way that has brought the dictionaries
	studied  atomic.Bool                 // the stored values have nothing more to teach
	owned    []*dictionary               // active and retired, oldest first; guarded by Set.mu

	mu     sync.RWMutex  // held for reading while an index is in use
	active []*dictionary // oldest first; changed with both locks
	groups []*group      // of the active ones, if there are several; likewise

	learning sync.Mutex
	learner  learner
}

// NewCompressor returns a Compressor for a database. keys returns the number of its keys.
func (s *Set) NewCompressor(keys func() int) *Compressor {
	c := &Compressor{set: s, keys: keys}
	c.hurry.Store(hurryBytes)
	return c
}

// Compress returns the compressed form of text, or nil if text should stay plain. The caller releases the
// buffer, and calls Set.Free when the value is gone. keyHash tells similar values from versions of one value.
func (c *Compressor) Compress(text []byte, keyHash uint64) *Buffer {
	return c.compress(text, keyHash, newValue, c.set.effortFrom(OnAll))
}

// Receive is Compress for a value that a server has held before, and that has to fit again.
func (c *Compressor) Receive(text []byte, keyHash uint64) *Buffer {
	e := c.set.effortFrom(OnReceived)
	b := c.compress(text, keyHash, newValue, e)
	if b != nil && e == Quick && !c.set.loose.Load() {
		c.set.loose.Store(true)
	}
	return b
}

// Revise is Compress for an eligible value that a walk has found in the database.
func (c *Compressor) Revise(text []byte, keyHash uint64, which Revisit) *Buffer {
	switch which {
	case LooseValues:
		return c.encode(text, Thorough)
	case StrandedValues: // without learning, or else the retired dictionary might come again
		return c.encode(text, c.set.effortFrom(OnReceived))
	}
	return c.compress(text, keyHash, storedValue, c.set.effortFrom(OnAll))
}

// Again is Compress for a value that was compressed until a command changed it. It teaches nothing, and is always tried.
func (c *Compressor) Again(text []byte) *Buffer {
	if !Eligible(text) {
		return nil
	}
	return c.encode(text, c.set.effortFrom(OnReceived))
}

// Force is Compress for tests. It takes any text that is not empty, even if that grows.
func (c *Compressor) Force(text []byte, keyHash uint64) *Buffer {
	b := c.Compress(text, keyHash)
	if b == nil {
		b = NewBuffer()
		c.set.empty.encode(b, text, search{step: quickStep})
		c.set.Retain(b.Bytes)
	}
	return b
}

// Eager reports whether the Compressor has begun to learn, and samples every value that it gets.
func (c *Compressor) Eager() bool {
	left := c.hurry.Load()
	return left > 0 && left < hurryBytes
}

// Walked takes the result of a walk over AllValues: the bytes of the values before it, and how many it has freed, less
// those of new dictionaries. A dictionary asks for a walk, and a walk can find a dictionary. To end that, walks learn
// nothing after one that has freed little, until new values come.
func (c *Compressor) Walked(storedBytes, freedBytes int64) {
	if freedBytes <= storedBytes/32 {
		c.studied.Store(true)
	}
}

// age says whether the learner may have seen a value before.
type age uint8

const (
	newValue age = iota
	storedValue
)

func (c *Compressor) compress(text []byte, keyHash uint64, a age, e Effort) *Buffer {
	if !Eligible(text) {
		return nil
	}
	failures := &c.failures[bits.Len(uint(len(text)))]
	futile := failures.Load() >= maxFailures
	picked := c.picks(text)
	if futile && !picked {
		return nil
	}
	if picked && !c.carried.Load() && (a == newValue || !c.studied.Load()) {
		c.studied.Store(false)
		c.learn(text, keyHash)
	}

	b := c.encode(text, e)
	if b == nil && !futile {
		failures.Add(1)
	} else if b != nil && failures.Load() != 0 {
		failures.Store(0)
	}
	return b
}

// encode is Compress for an eligible text from which nothing is to be learned.
func (c *Compressor) encode(text []byte, e Effort) *Buffer {
	b := NewBuffer()
	c.mu.RLock()
	defer c.mu.RUnlock()

	var size int
	if d := c.choose(text, &b.sketch); len(c.active) > 1 && d.unpaid.Load() {
		size = c.contest(d, b, text, e)
	} else {
		size = d.encode(b, text, c.set.searchFor(d, e))
	}
	if size == len(text) {
		b.Release()
		return nil
	}
	c.set.Retain(b.Bytes)
	return b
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

// Revisit says which values of a database are worth another look. Each has the bits of those that it includes.
type Revisit uint32

// The values of Revisit.
const (
	NoValues       Revisit = 0b00
	StrandedValues Revisit = 0b01  // a dictionary has been retired
	AllValues      Revisit = 0b11  // a new dictionary compresses much better
	LooseValues    Revisit = 0b101 // memory is short, so all are compressed thoroughly
)

// TakeRevisit returns what has become worth another look since the last call.
func (c *Compressor) TakeRevisit() Revisit { return Revisit(c.revisit.Swap(0)) }

func (c *Compressor) askRevisit(which Revisit) {
	c.revisit.Or(uint32(which))
	select {
	case c.set.revisits <- struct{}{}:
	default:
	}
}

// Stranded reports whether the dictionary of a compressed value is retired or of another database. The value
// should then leave it, even if it grows.
func (c *Compressor) Stranded(value []byte) bool {
	d := c.set.of(value)
	return d != &c.set.empty && (d.retired() || d.owner != c)
}

// Outdated reports whether a newer dictionary than its own may suit a compressed value much better.
func (c *Compressor) Outdated(value []byte) bool {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return len(value) > MinLen/2 && (len(c.active) == 0 || c.set.of(value) != c.active[len(c.active)-1])
}

// WorthRevising reports whether a walk over some values may make a compressed one smaller.
func (c *Compressor) WorthRevising(value []byte, which Revisit) bool {
	return which == LooseValues || (which == AllValues && c.Outdated(value))
}

// Reset forgets the samples, and retires the dictionaries, which then go with their last values.
func (c *Compressor) Reset() {
	c.learning.Lock()
	defer c.learning.Unlock()

	c.forget()
	c.studied.Store(false)
	c.hurry.Store(hurryBytes)

	for len(c.active) > 0 {
		c.remove(c.active[0])
	}
}

// add makes a dictionary with a copy of text. It returns nil if the database has that one already, has limit
// others, or if there is no room. The caller holds c.learning.
func (c *Compressor) add(text []byte, limit int) *dictionary {
	if slices.ContainsFunc(c.active, func(d *dictionary) bool { return bytes.Equal(d.text, text) }) {
		return nil
	}
	d := c.set.newDictionary(text, c, limit)
	if d == nil {
		return nil
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	usable := len(c.active) == 0 || (c.join(c.active[0]) && c.join(d))
	if !usable {
		c.set.retire(d)
		return nil
	}
	c.active = append(c.active, d)
	return d
}

// Buffer is pooled memory for one value, compressed or expanded.
type Buffer struct {
	Bytes  []byte
	seen   recent
	sketch sketch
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
