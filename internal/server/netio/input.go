package netio

import (
	"bytes"
	"math/bits"
	"sync"
	"sync/atomic"
)

// A socket of a loop borrows its input buffer for one read, so that all connections work with a few buffers
// that are in the processor's cache. It holds one for longer while a request has come in part, while it
// is parked, and if its requests are bigger than any that is lent. Other connections wait within a read, and
// have a buffer of their own.
const (
	firstBuffer = 4 << 10  // of those
	keepBuffer  = 16 << 10 // the smallest that is lent; a connection that had to hold it does so until it is idle
	readAhead   = 64 << 10 // a full buffer grows to this size without further checks
	lentSizes   = 5        // each twice the one before
	mostLent    = keepBuffer << (lentSizes - 1)
	mostTrusted = 1<<20 + keepBuffer // a request of up to this size gets its room when it is announced
	smallReads  = 64                 // this many reads of less than a quarter shrink a big buffer

	roomForOptions = 256 // behind a big argument, which would otherwise double the buffer
)

// inputPools hold a server's buffers that are not lent, as *[]byte.
type inputPools [lentSizes]sync.Pool

func poolOf(size int) int { return bits.Len(uint(size-1) / keepBuffer) }

func (p *inputPools) get(size int) *[]byte {
	if b, ok := p[poolOf(size)].Get().(*[]byte); ok {
		return b
	}
	b := make([]byte, keepBuffer<<poolOf(size))
	return &b
}

// input is what a connection has received.
type input struct {
	in    []byte // in[r:w] is not yet used
	r, w  int
	lent  *[]byte // in, if that is borrowed
	next  int     // the size to borrow
	small int     // successive reads that would have fitted in a quarter of the buffer
	grown bool    // for the present request

	due atomic.Int64 // its part of Server.DueInput
}

// resize moves what is not yet used to the front of a buffer of at least size bytes; 0: none.
func (c *Conn) resize(size int) {
	rest, old := c.in[c.r:c.w], c.lent
	c.in, c.lent = nil, nil
	switch {
	case size == 0:
		c.setCap(0)
	case c.sock != nil && size <= mostLent:
		c.lent = c.s.inputs.get(size)
		if c.in = *c.lent; c.inCap.Load() != 0 {
			c.setCap(len(c.in))
		}
	default:
		c.in = make([]byte, size)
		c.setCap(size)
	}
	c.r, c.w = 0, copy(c.in, rest)
	if old != nil && !c.inputInUse() {
		c.s.inputs[poolOf(len(*old))].Put(old)
	}
}

// inputInUse reports whether whoever wakes a parked command may look at its arguments in the input buffer.
func (c *Conn) inputInUse() bool {
	if !c.parked.Load() {
		return false
	}
	h, ok := c.h.(copier)
	return !ok || !h.ParkedWithCopy()
}

// wanted returns how long the unfinished request is at least.
func (c *Conn) wanted() int {
	if c.need == nil {
		return 0
	}
	return c.w - c.r + c.need.Need()
}

// readRoom returns the part of the buffer for the next read. It ends soon after the request that is arriving. Otherwise a
// pipeline would fill the buffer of a big request again, and count towards maxmemory beside the value that this has brought.
func (c *Conn) readRoom() []byte {
	if c.w == len(c.in) {
		c.grow()
	}
	room := c.in[c.w:]
	if len(room) > mostLent && c.need != nil {
		return room[:min(len(room)-mostLent, c.need.Need())+mostLent]
	}
	return room
}

// grow makes room after w, by moving unused bytes to the front or by getting a larger
// buffer.
func (c *Conn) grow() {
	switch size := len(c.in); {
	case size == 0:
		c.resize(max(c.next, firstBuffer))
	case size < readAhead:
		c.resize(min(4*size, readAhead)) // the last read filled it, so there may be much more
	case c.w-c.r <= size/2:
		c.r, c.w = 0, copy(c.in, c.in[c.r:c.w])
		return
	case c.wanted() > 8*size: // the length is only a claim
		c.resize(min(max(c.wanted()/8+1, 2*size), 8*size)) // no more than the last step needs
	case c.wanted() > size+size/4:
		c.resize(c.wanted() + roomForOptions)
	case size > mostTrusted && !c.grown: // it was made for an earlier request, and this one may be only a little longer
		c.resize(max(c.wanted(), c.w-c.r) + roomForOptions)
	default:
		// What is missing of a small argument says nothing about those that follow, and each growth copies.
		// The buffer stops at the query limit, where the handler can still refuse the request with an error.
		c.resize(int(min(int64(2*size), max(c.queryLimit(), int64(size+readAhead)))))
	}
	c.grown = true
}

// endBig gives a big buffer up when a read of n bytes has brought only a small request, against whose
// client it must not count.
func (c *Conn) endBig(n int) {
	if len(c.in) > mostLent && n > 0 && c.w == n && n < firstBuffer && !announces(c.in[:n]) {
		c.resize(keepBuffer)
	}
}

// announces reports whether b, which is not empty, seems to end with the length of an argument. Many
// clients send the head of a big request apart.
func announces(b []byte) bool { return b[bytes.LastIndexByte(b[:len(b)-1], '\n')+1] == '$' }

// fit adapts the buffer after the handler has had its turn. n is the size of the last read, 0 after a kick.
func (c *Conn) fit(n int) {
	size, have, idle := len(c.in), c.w-c.r, n == 0 && c.idle.Load()
	switch {
	case have == 0:
		c.fitEmpty(n, idle)
		return
	case idle && size > max(4*have, keepBuffer):
		c.resize(2 * have)
	case n > 0 && !c.parked.Load() && c.wanted() > size+size/4 && c.wanted() <= mostTrusted:
		c.resize(c.wanted())
	}
	c.setCap(len(c.in))
}

func (c *Conn) fitEmpty(n int, idle bool) {
	size, filled := len(c.in), c.w
	c.r, c.w = 0, 0
	switch {
	case idle && c.sock != nil:
		c.next = 0
		c.resize(0)
		return
	case n == size && size < readAhead: // the client sends more at once than fits
		size = min(4*size, readAhead)
	case size <= keepBuffer || n >= size/4 || filled >= size/4 && size <= mostTrusted:
		c.small = 0
	case n == 0: // a kick, by the sweep if the buffer is this big
		size = firstBuffer
	case c.small+1 < smallReads && size <= mostLent:
		c.small++
	default:
		c.small, size = 0, keepBuffer
	}
	if c.next = min(size, mostLent); size != len(c.in) {
		c.resize(size)
	}
	c.giveBack()
}

// giveBack returns a borrowed buffer that is empty, unless the connection is to hold it.
func (c *Conn) giveBack() {
	switch {
	case c.lent == nil || c.w > 0 || c.inCap.Load() == keepBuffer:
	case c.inputInUse() && !c.idle.Load():
		c.setCap(len(c.in))
	default:
		c.resize(0)
	}
}

// setCap records the size of the buffer that the connection holds.
func (c *Conn) setCap(n int) {
	if was := c.inCap.Load(); int64(n) != was {
		c.s.input.Add(int64(n) - was)
		c.inCap.Store(int64(n))
		c.countDue()
	}
}

// countDue updates the connection's part of Server.DueInput.
func (c *Conn) countDue() {
	n := c.inCap.Load()
	if n > mostLent {
		n = int64(c.w - c.r)
	}
	c.setDue(n)
}

// SpendInput says that what has arrived is about to run. It is no longer due until Feed returns.
func (c *Conn) SpendInput() {
	if c.inCap.Load() > mostLent {
		c.setDue(0)
	}
}

func (c *Conn) setDue(n int64) {
	if n != c.due.Load() {
		c.s.dueInput.Add(n - c.due.Swap(n))
	}
}
