package compress

import (
	"encoding/binary"
	"iter"
	"math"
	"slices"
)

// Snapshots and slot moves carry the dictionaries ahead of the plain values, so that those take the same memory
// again. A dictionary is only a hint: whatever its text is, values keep their content. It travels as
//
//	| number of the database, uvarint | text |

// Export yields the dictionaries that have values, oldest first, for a database with the number db. The bytes
// are valid until the next one. It yields nothing while compression is off.
func (c *Compressor) Export(db int) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		s := c.set
		s.mu.Lock()
		owned := slices.Clone(c.owned)
		s.mu.Unlock()

		var field []byte
		for _, d := range owned {
			s.mu.Lock() // which keeps the text from being freed
			needed := d.hasValues() && s.Enabled()
			if needed {
				field = d.appendTo(field[:0], db)
			}
			s.mu.Unlock()

			if needed && !yield(field) {
				return
			}
		}
	}
}

// Resume makes new dictionaries from those that Reset has retired, so that their values do not grow when they leave them.
func (c *Compressor) Resume() {
	for field := range c.Export(0) {
		Import(field, func(int) *Compressor { return c })
	}
}

// Exported remembers the dictionaries that one receiver has got. The zero value is empty. It is not safe for concurrent use.
type Exported struct{ serials map[uint64]bool }

// Next returns the dictionary of a compressed value of database db, or nil if the receiver does not need it.
func (e *Exported) Next(s *Set, db int, value []byte) []byte {
	d := s.of(value)
	if d == &s.empty || e.serials[d.serial] || !s.Enabled() {
		return nil
	}

	if e.serials == nil {
		e.serials = map[uint64]bool{}
	}
	e.serials[d.serial] = true
	return d.appendTo(nil, db)
}

func (d *dictionary) appendTo(dst []byte, db int) []byte {
	return append(binary.AppendUvarint(dst, uint64(db)), d.text...)
}

// Import adds an exported dictionary to the Compressor that find returns for its database, unless that is nil.
// It ignores one that is malformed, is there already, or finds no room.
func Import(field []byte, find func(db int) *Compressor) {
	db, n := binary.Uvarint(field)
	if n <= 0 || db > math.MaxInt32 || len(field)-n < MinLen || len(field)-n > maxText {
		return
	}
	c := find(int(db))
	if c == nil {
		return
	}

	c.learning.Lock()
	defer c.learning.Unlock()
	if c.set.Enabled() {
		c.add(field[n:], 2*c.set.maxPerDatabase) // the target of a slot move has its own too
	}
}

// BeginCarried suspends learning for a load that has brought the database's dictionaries. They were made from the same values.
func (c *Compressor) BeginCarried() {
	if c.set.Enabled() {
		c.carried.Store(true)
		c.studied.Store(true)
		c.hurry.Store(0)
	}
}

// EndCarried undoes BeginCarried, if that was called.
func (c *Compressor) EndCarried() { c.carried.Store(false) }
