package stalls

import (
	"bytes"
	"crypto/tls"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/test/bench/rig"
)

// clients send a pipeline at fixed times, but only after they have the replies to the last one. They skip the times that they have missed.
type clients struct {
	nodes   nodes
	conns   []net.Conn
	stop    chan struct{}
	running sync.WaitGroup

	completed, errors atomic.Int64
}

// connect starts a load.
func connect(n nodes, l load) *clients {
	c := &clients{nodes: n, stop: make(chan struct{})}
	for range l.clients {
		conn := rig.Must(net.Dial("tcp", "127.0.0.1:"+n.port))
		if n.tls {
			secured := tls.Client(conn, &tls.Config{InsecureSkipVerify: true})
			rig.Check(secured.Handshake())
			conn = secured
		}
		c.conns = append(c.conns, conn)
	}

	for client := range c.conns {
		c.running.Go(func() { c.run(l, client) })
	}
	return c
}

func (c *clients) run(l load, client int) {
	var pipeline []byte
	for i := range l.depth {
		pipeline = resp.AppendCommandStrings(pipeline, l.command(client, i)...)
	}

	var due <-chan time.Time
	if l.rate > 0 {
		period := time.Second * time.Duration(l.clients*l.depth) / time.Duration(l.rate)
		time.Sleep(period * time.Duration(client) / time.Duration(l.clients))
		tick := time.NewTicker(period)
		defer tick.Stop()
		due = tick.C
	}

	buf := make([]byte, 16*l.depth)
	for c.exchange(c.conns[client], pipeline, buf, l.depth) {
		if due == nil {
			continue
		}
		select {
		case <-due:
		case <-c.stop:
			return
		}
	}
	c.errors.Add(1)
}

// exchange sends a pipeline and reads its replies, which are one line each. It reports whether all have succeeded.
func (c *clients) exchange(conn net.Conn, pipeline, buf []byte, replies int) bool {
	if _, err := conn.Write(pipeline); err != nil {
		return false
	}
	for replies > 0 {
		n, err := conn.Read(buf)
		if err != nil || bytes.IndexByte(buf[:n], '-') >= 0 {
			return false
		}
		got := bytes.Count(buf[:n], []byte("\n"))
		c.completed.Add(int64(got))
		replies -= got
	}
	return true
}

// A sample describes some period of a load.
type sample struct {
	rate      float64 // requests a second
	cpuMicros float64 // of the servers, for each request
}

// observe returns how the load fares until period returns.
func (c *clients) observe(period func()) sample {
	began, completed, cpu := time.Now(), c.completed.Load(), c.nodes.cpuNanos()
	period()
	requests := float64(c.completed.Load() - completed)
	return sample{requests / time.Since(began).Seconds(), (c.nodes.cpuNanos() - cpu) / 1000 / requests}
}

func (c *clients) close() {
	close(c.stop)
	for _, conn := range c.conns {
		conn.Close()
	}
	c.running.Wait()
}
