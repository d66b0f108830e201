package netio

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/skeindb/skein/internal/command/engine"
)

// A program that sends SUBSCRIBE on one connection and at once PUBLISH on another gets its message from
// Redis, which serves sockets as they became readable. Here several workers serve them at once. So under
// low load, connections ask the kernel who came before them and let those go first. That is no
// promise: nobody waits long, and a busy server gives the order up to work on all processors.
const (
	orderPatience = 2 * time.Millisecond // the longest wait for earlier connections
	orderWaits    = 200                  // if so many turns between two sweeps have others waiting, that makes a server busy
	lowLoadReads  = 2000                 // with fewer reads between two sweeps, the load counts as low again
)

// arrivals is the line of connections that have input, oldest first.
type arrivals struct {
	lowLoad  atomic.Bool // connections are served in the order of arrival
	patience time.Duration

	mu    sync.Mutex    // guards what follows
	ready *poller       // nobody waits for it; nil: the system has none
	conns map[int]*Conn // by descriptor
	moved sync.Cond     // somebody has left the line
	line  []arrival
	waits int // since the last sweep
}

type arrival struct {
	c     *Conn
	begun bool // what it receives from now on needs another place in the line
}

func (a *arrivals) init() {
	a.patience, a.conns, a.moved.L = orderPatience, map[int]*Conn{}, &a.mu
	a.ready, _ = newPoller(false)
	a.lowLoad.Store(a.ready != nil)
}

// await returns when it is c's turn to read, which lasts until leave.
func (a *arrivals) await(c *Conn) {
	if !a.lowLoad.Load() || c.s.live.Load() < 2 || !queues(c) {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	var room [64]report
	for _, r := range a.ready.take(room[:]) { // those that have received something and not read it
		if o := a.conns[r.fd()]; o != nil && queues(o) && a.place(o) < 0 {
			a.line = append(a.line, arrival{c: o})
		}
	}
	if a.waits > orderWaits || len(a.line) > orderWaits {
		a.lowLoad.Store(false)
		a.drop(len(a.line))
	}
	if a.place(c) > 0 {
		a.wait(c)
	}
	if c.first = a.place(c) == 0; c.first {
		a.line[0].begun = true
		a.waits += min(len(a.line)-1, 1)
	}
}

// queues reports whether c takes part. Clients may be waiting for the word of a replica.
func queues(c *Conn) bool { return c.Class() != engine.ClassReplica }

func (a *arrivals) place(c *Conn) int { return slices.Index(a.line, arrival{c: c}) }

// wait returns when c is first in the line, or no longer in it. The caller holds mu.
func (a *arrivals) wait(c *Conn) {
	late := time.AfterFunc(a.patience, func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		a.waits += orderWaits / 10
		a.drop(max(a.place(c), 0))
	})
	defer late.Stop()
	for a.place(c) > 0 {
		a.moved.Wait()
	}
}

// drop takes the first n out of the line. The caller holds mu.
func (a *arrivals) drop(n int) {
	a.line = slices.Delete(a.line, 0, n)
	a.moved.Broadcast()
}

// leave ends c's turn, unless others have lost their patience with it.
func (a *arrivals) leave(c *Conn) {
	if !c.first {
		return
	}
	c.first = false
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.line) > 0 && a.line[0] == (arrival{c, true}) {
		a.drop(1)
	}
}

// add lets a plain socket take part until forget is called.
func (a *arrivals) add(c *Conn) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.ready != nil && a.ready.add(c.sock.fd, readable) == nil {
		a.conns[c.sock.fd] = c
	}
}

func (a *arrivals) forget(c *Conn) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.conns, c.sock.fd)
	a.line = slices.DeleteFunc(a.line, func(o arrival) bool { return o.c == c })
	a.moved.Broadcast()
}

// swept takes the number of reads since the last sweep.
func (a *arrivals) swept(reads int64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.waits = 0; reads < lowLoadReads && a.ready != nil {
		a.lowLoad.Store(true)
	}
}

// close is called when all connections have ended.
func (a *arrivals) close() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.ready != nil {
		a.ready.close()
		a.ready = nil
	}
}
