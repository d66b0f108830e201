// Package progress tells a slow connection from a dead one. A deadline limits elapsed time, so a large
// value or a full link exceeds it although nothing is broken. A Conn fails only when no byte has moved in
// either direction for its limit.
//
// Read progress.go (Conn), queue.go and arrived.go (bytes that wait in the kernel), and mark.go (for code that polls).
package progress

import (
	"net"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// Part is the most that is written at once, so that a long write shows its progress.
	Part = 64 << 10

	// checks is how often a waiting connection is examined within its limit. Silence is counted in checks,
	// so a pause of this process is not blamed on the peer.
	checks = 10
)

// Conn is a connection whose Read and Write fail with os.ErrDeadlineExceeded once they have waited for the limit
// while no byte moved, or at most a tenth later. Bytes move when they are read, when they are written, and when they
// leave the kernel's send buffer. Time in which no call waits does not count.
//
// The kernel accepts small writes even if the peer hangs, so heartbeats keep a Read waiting. A protocol with
// heartbeats should have them answered, and give its reads a deadline.
//
// A Conn works above or below TLS. One goroutine may read while another writes.
type Conn struct {
	net.Conn
	transfers atomic.Int64

	mu      sync.Mutex
	limit   time.Duration
	in, out direction
	timer   *time.Timer
	armed   bool // the timer will call check
	moved   bool // since the last check
	queued  int  // at the last check
	silent  int  // checks in a row that found no progress
}

// direction is the state of reading or of writing.
type direction struct {
	setDeadline func(net.Conn, time.Time) error
	limited     bool // the limit applies, and no deadline of the caller
	waiting     bool // a call is under way
	interrupted bool // check has set a deadline in the past, to end that call
}

// New returns a Conn that uses conn. With a limit of 0, conn keeps the deadlines that it has.
func New(conn net.Conn, limit time.Duration) *Conn {
	c := &Conn{Conn: conn}
	c.in.setDeadline = net.Conn.SetReadDeadline
	c.out.setDeadline = net.Conn.SetWriteDeadline
	if limit > 0 {
		c.SetLimit(limit) // fails only if conn is closed, which its first use reports
	}
	return c
}

// NetConn returns the underlying connection.
func (c *Conn) NetConn() net.Conn { return c.Conn }

// SetLimit replaces the limit and both deadlines, also for calls that are waiting. 0 means no limit.
func (c *Conn) SetLimit(limit time.Duration) error {
	c.mu.Lock()
	defer c.mu.Unlock()

	if limit != c.limit && c.armed {
		c.armed = !c.timer.Stop()
	}
	c.limit, c.moved = limit, true
	c.in.limited, c.out.limited = limit > 0, limit > 0
	c.arm()
	return c.Conn.SetDeadline(time.Time{})
}

// SetDeadline replaces the limit with a deadline.
func (c *Conn) SetDeadline(t time.Time) error {
	if err := c.SetReadDeadline(t); err != nil {
		return err
	}
	return c.SetWriteDeadline(t)
}

// SetReadDeadline replaces the limit with a deadline for Read. Write keeps the limit.
func (c *Conn) SetReadDeadline(t time.Time) error { return c.setDeadline(&c.in, t) }

// SetWriteDeadline replaces the limit with a deadline for Write. Read keeps the limit.
func (c *Conn) SetWriteDeadline(t time.Time) error { return c.setDeadline(&c.out, t) }

func (c *Conn) setDeadline(d *direction, t time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	d.limited, d.interrupted = false, false
	return d.setDeadline(c.Conn, t)
}

func (c *Conn) Read(b []byte) (int, error) {
	c.begin(&c.in)
	defer c.end(&c.in)
	return c.Conn.Read(b)
}

func (c *Conn) Write(b []byte) (written int, err error) {
	for written < len(b) && err == nil {
		var n int
		c.begin(&c.out)
		n, err = c.Conn.Write(b[written:min(written+Part, len(b))])
		c.end(&c.out)
		written += n
	}
	return written, err
}

func (c *Conn) begin(d *direction) {
	c.mu.Lock()
	defer c.mu.Unlock()
	d.waiting, c.moved = true, true
	c.arm()
}

func (c *Conn) end(d *direction) {
	c.transfers.Add(1)
	c.mu.Lock()
	defer c.mu.Unlock()
	d.waiting, c.moved = false, true
	if d.interrupted { // the call may have succeeded just in time
		d.interrupted = false
		d.setDeadline(c.Conn, time.Time{})
	}
}

func (d *direction) watched() bool { return d.limited && d.waiting }

// arm schedules the next check if a call is waiting under the limit.
func (c *Conn) arm() {
	if c.armed || !(c.in.watched() || c.out.watched()) {
		return
	}

	c.armed = true
	if c.timer == nil {
		c.timer = time.AfterFunc(c.limit/checks, c.check)
	} else {
		c.timer.Reset(c.limit / checks)
	}
}

// check interrupts the waiting calls after too long a silence. They cannot poll with short deadlines
// instead, because TLS does not survive a write that has timed out.
func (c *Conn) check() {
	queued := Queued(c.Conn)

	c.mu.Lock()
	defer c.mu.Unlock()
	c.silent++
	if c.moved || queued != c.queued {
		c.silent = 0
	}
	c.armed, c.moved, c.queued = false, false, queued
	if c.silent < checks {
		c.arm()
		return
	}

	for _, d := range []*direction{&c.in, &c.out} {
		if d.watched() {
			d.interrupted = true
			d.setDeadline(c.Conn, time.Unix(1, 0))
		}
	}
}
