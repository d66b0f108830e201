package compress

import (
	"slices"
	"unsafe"
)

// A database may hold more kinds of values than one dictionary has room for. If they are written one kind after
// another, each gets its own. A load brings them mixed, and they must take no more memory then. So a database has
// extra dictionaries beside its current one, and a value finds the one that suits it by its anchors.

// anchor returns a hash of the word at a place, and whether that is an anchor. A sixteenth of all words are.
func anchor(text []byte, i int) (h uint64, is bool) {
	h = load(text, i) * multiplier
	return h, h>>60 == 0
}

// anchorSet has a bit for each anchor of a dictionary.
type anchorSet [1 << 16 / 8]byte

const anchorSetBytes = int(unsafe.Sizeof(anchorSet{}))

func anchorBit(h uint64) uint16 { return uint16(h >> 44) }

// count returns 1 if a bit is set, and otherwise 0.
func (s *anchorSet) count(bit uint16) int { return int(s[bit/8] >> (bit % 8) & 1) }

func (s *anchorSet) add(text []byte) {
	for i := 0; i+8 <= len(text); i++ {
		if h, is := anchor(text, i); is {
			s[anchorBit(h)/8] |= 1 << (anchorBit(h) % 8)
		}
	}
}

// sketch is some anchors from all parts of a value.
type sketch struct {
	bits [sketchParts * anchorsPerPart]uint16
	n    int
}

const sketchParts, anchorsPerPart = 32, 3

func (k *sketch) take(text []byte) {
	size := min(len(text), lastReference) - 7
	for part := range sketchParts {
		for i, most := part*size/sketchParts, k.n+anchorsPerPart; i < (part+1)*size/sketchParts && k.n < most; i++ {
			if h, is := anchor(text, i); is {
				k.bits[k.n] = anchorBit(h)
				k.n++
			}
		}
	}
}

// in returns how many of the anchors a dictionary has.
func (k *sketch) in(d *dictionary) (n int) {
	for _, bit := range k.bits[:k.n] {
		n += d.anchors.count(bit)
	}
	return n
}

// closest returns the dictionary that has the most of a value's anchors, and their number. The caller holds
// one of c's locks.
func (c *Compressor) closest(k *sketch) (best *dictionary, most int) {
	best, most = c.current, k.in(c.current)
	for _, d := range c.extra {
		if n := k.in(d); n > most {
			best, most = d, n
		}
	}
	return best, most
}

// encode is dictionary.encode with the current dictionary, or an extra one that does better. The caller holds
// one of c's locks.
func (c *Compressor) encode(b *Buffer, text []byte, e effort) (*dictionary, int) {
	size := c.current.encode(b, text, e)
	if len(c.extra) == 0 {
		return c.current, size
	}
	var k sketch
	k.take(text)
	d, _ := c.closest(&k)
	if d == c.current {
		return d, size
	}
	other := NewBuffer()
	defer other.Release()
	if less := d.encode(other, text, e); less < size {
		b.Bytes, other.Bytes = other.Bytes, b.Bytes
		return d, less
	}
	return c.current, size
}

// lengths describes the recent samples. A kind can be rare among the values, and still take most of the memory.
type lengths struct{ sum, squares int }

func (l *lengths) add(n int) {
	const recentBytes = 8 << 20
	if l.sum > recentBytes {
		l.sum, l.squares = l.sum/2, l.squares/2
	}
	l.sum, l.squares = l.sum+n, l.squares+n*n
}

// typical returns the mean length, weighted by length.
func (l *lengths) typical() int { return l.squares / l.sum }

// survey returns how many bytes of samples are likely to show each kind that matters.
func (l *lengths) survey() int { return max(64*l.typical(), 128<<10) }

// collectKind adds a whole value to the candidate if a tenth of it has occurred before, but is not in its closest dictionary.
// It reports whether the candidate is complete. The caller holds c.learning.
func (c *Compressor) collectKind(text []byte) (complete bool) {
	r, d := &c.round, c.round.candidate
	r.bytes += len(text)
	text = text[:min(len(text), len(d.text)+d.room())]
	var k sketch
	k.take(text)
	best, covered := c.closest(&k)
	if k.in(d) > covered {
		best = d
	}
	missed, all := d.recurring(text, best.anchors)
	wanted, fits := 10*missed > all, len(text) <= d.room()
	switch {
	case wanted && fits:
	case wanted && missed > 2*r.missed: // it is worth much more than all that has been collected
		d.text, *d.anchors, r.missed = d.text[:0], anchorSet{}, 0
	case wanted && 4*len(text) >= c.lengths.typical():
		return true
	default:
		return r.bytes >= c.lengths.survey()
	}
	d.extend(text)
	r.bytes, r.missed = 0, r.missed+missed
	return false
}

// Tidy retires the extra dictionaries that hardly any values use. It spares each once, because it may be new.
func (c *Compressor) Tidy() {
	c.learning.Lock()
	defer c.learning.Unlock()
	c.dropExtra(func(d *dictionary) bool {
		was := d.unused
		d.unused = d.saved.Load() < largeDictionary
		return was && d.unused
	})
}

// dropExtra retires some of the extra dictionaries. The caller holds c.learning.
func (c *Compressor) dropExtra(drop func(*dictionary) bool) {
	for i := len(c.extra) - 1; i >= 0; i-- {
		if d := c.extra[i]; drop(d) {
			c.mu.Lock()
			c.extra = slices.Delete(c.extra, i, i+1)
			c.mu.Unlock()
			c.set.retire(d)
		}
	}
}
