package netio

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/skeindb/skein/internal/command/engine"
)

// A program that sends SUBSCRIBE on one connection and at once PUBLISH on another gets its message from
// Redis, which serves sockets as they became readable. Go's poller wakes the last one first. So while a
// server is calm, its connections ask the kernel who came before them and let those go first. That is no
// promise: nobody waits long, and a busy server gives the order up to work on all processors.
const (
	orderPatience = 2 * time.Millisecond // the longest wait for earlier connections
	orderWaits    = 200                  // so many waits between two sweeps make a server busy
	calmReads     = 2000                 // it is calm again with fewer reads between two sweeps
)

// arrivals is the line of connections that have input, oldest first.
type arrivals struct {
	calm     atomic.Bool
	patience time.Duration
	ready    *readiness // nil: the system does not tell

	mu    sync.Mutex // guards what follows
	moved sync.Cond  // somebody has left the line
	line  []arrival
	waits int // since the last sweep
}

type arrival struct {
	c     *Conn
	begun bool // what it receives from now on needs another place in the line
}

func (a *arrivals) init() {
	a.patience, a.ready, a.moved.L = orderPatience, newReadiness(), &a.mu
	a.calm.Store(a.ready != nil)
}

// await returns when it is c's turn to read, which lasts until its next call of await or leave.
func (a *arrivals) await(c *Conn) {
	a.leave(c)
	if !a.calm.Load() || c.s.live.Load() < 2 || !queues(c) {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	for o := range a.ready.each {
		if queues(o) && a.place(o) < 0 {
			a.line = append(a.line, arrival{c: o})
		}
	}
	if a.place(c) > 0 {
		a.wait(c)
	}
	if c.first = a.place(c) == 0; c.first {
		a.line[0].begun = true
	}
}

// queues reports whether c takes part. Clients may be waiting for the word of a replica.
func queues(c *Conn) bool { return c.Class() != engine.ClassReplica }

func (a *arrivals) place(c *Conn) int { return slices.Index(a.line, arrival{c: c}) }

// wait returns when c is first in the line, or no longer in it. The caller holds mu.
func (a *arrivals) wait(c *Conn) {
	if a.waits++; a.waits > orderWaits || len(a.line) > orderWaits {
		a.calm.Store(false)
		a.drop(len(a.line))
		return
	}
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
	a.ready.add(c)
}

func (a *arrivals) forget(c *Conn) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.ready.forget(c)
	a.line = slices.DeleteFunc(a.line, func(o arrival) bool { return o.c == c })
	a.moved.Broadcast()
}

// swept takes the number of reads since the last sweep.
func (a *arrivals) swept(reads int64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.waits = 0; reads < calmReads && a.ready != nil {
		a.calm.Store(true)
	}
}

// close may be called again, when all connections have ended.
func (a *arrivals) close() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.ready.close()
	a.ready = nil
}
