package overload

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/skeindb/skein/test/bench/rig"
)

const (
	okReply   = "+OK\r\n"
	batchSize = 32 << 10 // bytes of one write, at most
	sendEvery = 10 * time.Millisecond
)

// clients send one request over and over.
type clients struct {
	conns   []net.Conn
	batch   []byte // the request, depth times
	depth   int
	running sync.WaitGroup

	rate                atomic.Int64 // requests a second of all clients; negative: stop
	completed, failures atomic.Int64
}

func connect(addr string, n int, request []byte) *clients {
	c := &clients{depth: batchSize / len(request)}
	c.batch = bytes.Repeat(request, c.depth)
	for range n {
		c.conns = append(c.conns, rig.Must(net.Dial("tcp", addr)))
	}
	return c
}

// capacity returns the requests a second of a few clients that wait for the replies to each batch.
func (c *clients) capacity(duration time.Duration) float64 {
	var total atomic.Int64
	began, want := time.Now(), bytes.Repeat([]byte(okReply), c.depth)
	rig.Together(c.conns[:8], func(_ int, conn net.Conn) {
		conn.SetDeadline(began.Add(duration + time.Minute))
		defer conn.SetDeadline(time.Time{})

		got := make([]byte, len(want))
		for time.Since(began) < duration {
			rig.Must(conn.Write(c.batch))
			rig.Must(io.ReadFull(conn, got))
			if !bytes.Equal(got, want) {
				rig.Check(fmt.Errorf("unexpected replies: %q", got))
			}
			total.Add(int64(c.depth))
		}
	})
	return float64(total.Load()) / time.Since(began).Seconds()
}

// start begins the open loop, at a rate of 0.
func (c *clients) start() {
	for i, conn := range c.conns {
		c.running.Go(func() { c.send(conn, float64(i)/float64(len(c.conns))) })
		c.running.Go(func() { c.receive(conn) })
	}
}

// send writes requests as they become due, without regard to replies. Those that the socket does not take stay due.
// The first value of due staggers the clients.
func (c *clients) send(conn net.Conn, due float64) {
	for last := time.Now(); c.rate.Load() >= 0; {
		now := time.Now()
		due += now.Sub(last).Seconds() * float64(c.rate.Load()) / float64(len(c.conns))
		last = now

		if n := min(int(due), c.depth); n > 0 {
			if _, err := conn.Write(c.batch[:n*len(c.batch)/c.depth]); err != nil {
				return // receive counts the failure
			}
			due -= float64(n)
		}
		if due < 1 {
			time.Sleep(sendEvery)
		}
	}
}

// receive counts replies. It does not parse them, which would cost nearly as much as serving them.
func (c *clients) receive(conn net.Conn) {
	buf, kept := make([]byte, 64<<10), 0
	for {
		n, err := conn.Read(buf[kept:])
		if err != nil {
			c.failures.Add(1)
			return
		}

		got := buf[:kept+n]
		lines := got[:bytes.LastIndexByte(got, '\n')+1]
		ok := bytes.Count(lines, []byte(okReply))
		c.completed.Add(int64(ok))
		c.failures.Add(int64(bytes.Count(lines, []byte("\n")) - ok))
		kept = copy(buf, got[len(lines):])
	}
}

// offer sets the rate, and returns how many requests a second are then completed. Replies may come in bursts, so
// the step ends with the first reply after its time.
func (c *clients) offer(rate float64, step time.Duration) float64 {
	c.rate.Store(int64(rate))
	began, before := time.Now(), c.completed.Load()
	time.Sleep(step)

	for seen := c.completed.Load(); c.completed.Load() == seen && time.Since(began) < 2*step; {
		time.Sleep(time.Millisecond)
	}
	time.Sleep(2 * sendEvery) // for the rest of that burst
	return float64(c.completed.Load()-before) / time.Since(began).Seconds()
}

func (c *clients) close() {
	c.rate.Store(-1)
	for _, conn := range c.conns {
		conn.Close()
	}
	c.running.Wait()
}
