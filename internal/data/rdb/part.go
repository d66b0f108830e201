package rdb

import (
	"github.com/skeindb/skein/internal/data/store"
)

// part is a value that comes to a Collector in pieces:
//
//	head                 key and type
//	elements             in buf as they come, in out as they go
//	rest                 what follows the elements
//
// The value is written as it was when the part was begun.
type part struct {
	c          *Collector
	db         int
	head       []byte
	buf, out   []byte
	rest       []byte
	restIsText bool // rest is a string that is not encoded yet
	taken      int  // bytes that went into buf, before they were compressed
	begun      bool // the head has been written
}

// pieceSize is how many bytes are encoded each time a lock is taken.
const pieceSize = writerBuffer

var _ store.PartSink = (*Collector)(nil)

// Begin implements store.PartSink.
func (c *Collector) Begin(db int, o *store.Obj) (store.Part, store.Reader) {
	p := &part{c: c, db: db, head: appendKeyOf(nil, o, &c.opts)}
	c.inParts.Add(int64(len(p.head)))
	opt := c.opts.encode()
	opt.Key = o.Key()
	return p, o.Impl().BeginRead(o.Arena(), o.Bytes(), opt, p)
}

// Buffer implements store.PieceWriter, as do the next methods.
func (p *part) Buffer() []byte { return p.buf }

func (p *part) Extend(piece []byte, size int) {
	p.c.inParts.Add(int64(len(piece) - len(p.buf)))
	p.buf = piece
	p.taken += size
}

func (p *part) Tail(encoded []byte) {
	p.c.inParts.Add(int64(len(encoded)))
	p.rest = encoded
}

func (p *part) TailString(s []byte) {
	p.Tail(s)
	p.restIsText = true
}

// Full implements store.Part.
func (p *part) Full() bool { return max(len(p.buf), p.taken) >= pieceSize }

// Cut implements store.Part.
func (p *part) Cut() {
	p.out, p.buf, p.taken = p.buf, p.out[:0], 0
	if cap(p.buf) > keepWindow {
		p.buf = nil
	}
}

// Put implements store.Part.
func (p *part) Put(last bool) error {
	c := p.c
	if !p.begun {
		p.begun = true
		c.mu.Lock()
		c.enter(p.db) // the key stands between what has been collected so far and what follows
		before := c.exchange()
		c.mu.Unlock()
		c.put(before)
		c.write(p.head)
	}
	c.write(p.out)
	if last && p.restIsText {
		p.out = AppendString(p.out[:0], p.rest, c.opts.Compress)
		c.inParts.Add(int64(len(p.out) - len(p.rest)))
		c.write(p.out)
	} else if last {
		c.write(p.rest)
	}
	c.turns.Pass()
	return c.w.err
}
