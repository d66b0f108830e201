// Package memnet is a TCP network in memory, for use inside a testing/synctest bubble. Hosts
// lose power and change their addresses, processes pause and die, and links between hosts are
// cut or slow in either direction.
//
// As in TCP, bytes arrive in order or not at all: what is sent across a cut arrives when the
// cut is repaired. Only hosts with a limited rate have send buffers (rate.go). There are no keepalive probes.
//
// Read memnet.go (hosts and processes), then conn.go. All methods may be called from any
// goroutine.
package memnet

import (
	"context"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"sync"
	"syscall"
	"time"
)

const (
	minLatency = 100 * time.Microsecond // one way; the maximum is four times as much
	retransmit = 200 * time.Millisecond // the least that TCP waits before it sends again
	synTimeout = 127 * time.Second      // Linux gives up connecting after this time
)

// Network connects hosts.
type Network struct {
	// Tap, if set, is called by a running process with what it is about to write. It may block.
	Tap func(from *Process, data []byte)

	mu    sync.Mutex // guards the network and all of its hosts, processes and connections
	rnd   *rand.Rand
	hosts []*Host
	cut   map[route]bool
	ports map[portRoute]bool // that are cut
	lag   map[route]time.Duration
	conns []*conn // in order of creation, without those that are finished
}

type route struct{ from, to *Host }

// portRoute stands for the connections that one host makes to a port of another.
type portRoute struct {
	route
	port uint16
}

// New returns a network whose latencies are drawn from rnd.
func New(rnd *rand.Rand) *Network {
	return &Network{rnd: rnd, cut: map[route]bool{}, ports: map[portRoute]bool{}, lag: map[route]time.Duration{}}
}

// Cut holds back everything that one host sends to another.
func (n *Network) Cut(from, to *Host) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.cut[route{from, to}] = true
}

// CutPort holds back both directions of all connections from one host to a port of another.
func (n *Network) CutPort(client, server *Host, port uint16) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.ports[portRoute{route{client, server}, port}] = true
}

// passes reports whether packets get from one host to another.
func (n *Network) passes(from, to *Host) bool {
	return from == to || !n.cut[route{from, to}] && !from.unplugged && !to.unplugged
}

// Obstructed reports whether any packets between two hosts are held back, in either direction.
func (n *Network) Obstructed(a, b *Host) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	for p := range n.ports {
		if p.route == (route{a, b}) || p.route == (route{b, a}) {
			return true
		}
	}
	return !n.passes(a, b) || !n.passes(b, a)
}

// Repair ends all cuts, and plugs all hosts in.
func (n *Network) Repair() {
	n.mu.Lock()
	defer n.mu.Unlock()
	clear(n.cut)
	clear(n.ports)
	for _, h := range n.hosts {
		h.unplugged = false
	}
	for _, c := range n.conns {
		c.releaseHeld()
	}
}

// Lag adds d to the latency from one host to another.
func (n *Network) Lag(from, to *Host, d time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.lag[route{from, to}] = d
}

func (n *Network) latency(from, to *Host) time.Duration {
	return minLatency + time.Duration(n.rnd.Int64N(int64(3*minLatency))) + n.lag[route{from, to}]
}

// Host is a machine with one address.
type Host struct {
	net       *Network
	ip        netip.Addr
	off       bool
	unplugged bool
	uplink    *uplink // nil: its rate has no limit
	listeners map[uint16]*listener
	lastPort  uint16
}

// AddHost adds a running machine.
func (n *Network) AddHost(ip netip.Addr) *Host {
	n.mu.Lock()
	defer n.mu.Unlock()
	h := &Host{net: n, ip: ip, listeners: map[uint16]*listener{}}
	n.hosts = append(n.hosts, h)
	return h
}

// SetIP changes the address of a host on which no process runs. Nothing answers at the old one.
func (h *Host) SetIP(ip netip.Addr) {
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	h.ip = ip
}

// Unplug cuts the host off from all others.
func (h *Host) Unplug() {
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	h.unplugged = true
}

// Plug undoes Unplug. Other cuts stay.
func (h *Host) Plug() {
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	h.unplugged = false
	for _, c := range h.net.conns {
		if c.receives() {
			c.releaseHeld()
		}
	}
}

// PowerOff makes the host silent until the next Start. Call it before Kill, so that the peers
// of the host's process are not told that their connections have ended.
func (h *Host) PowerOff() {
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	h.off = true
}

// Process owns listeners and connections on a host.
type Process struct {
	host    *Host
	stopped chan struct{} // nil while the process runs; closed when it resumes
	dead    bool
	dials   map[uint16]int
}

// Start starts a process, and the host if it is off.
func (h *Host) Start() *Process {
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	h.off = false
	for _, c := range h.net.conns {
		if c.unanswered && c.peer.proc.host == h {
			c.resetIfReachable(retransmit)
		}
	}
	return &Process{host: h, dials: map[uint16]int{}}
}

// Pause blocks every call that the process makes until Resume. Its host still accepts
// connections and data.
func (p *Process) Pause() {
	p.host.net.mu.Lock()
	defer p.host.net.mu.Unlock()
	if p.stopped == nil {
		p.stopped = make(chan struct{})
	}
}

// Resume ends a pause.
func (p *Process) Resume() {
	p.host.net.mu.Lock()
	defer p.host.net.mu.Unlock()
	if p.stopped != nil && !p.dead {
		close(p.stopped)
		p.stopped = nil
	}
}

// Kill closes the listeners and connections of the process, and blocks its calls for ever.
func (p *Process) Kill() {
	n := p.host.net
	n.mu.Lock()
	defer n.mu.Unlock()
	p.dead, p.stopped = true, make(chan struct{})
	for port, l := range p.host.listeners {
		if l.proc == p {
			delete(p.host.listeners, port)
		}
	}
	for _, c := range slices.Clone(n.conns) {
		if c.proc == p {
			c.close()
		}
	}
}

// Wait returns once the process is running. A simulated disk calls it to stop with the process.
func (p *Process) Wait() {
	p.lock()
	p.host.net.mu.Unlock()
}

// lock takes the network's lock at a moment when the process is running.
func (p *Process) lock() {
	mu := &p.host.net.mu
	for mu.Lock(); p.stopped != nil; mu.Lock() {
		stopped := p.stopped
		mu.Unlock()
		<-stopped
	}
}

// Dials returns how often the process has tried to connect to a port, on any host.
func (p *Process) Dials(port uint16) int {
	p.host.net.mu.Lock()
	defer p.host.net.mu.Unlock()
	return p.dials[port]
}

// ConnectedTo reports whether the process has connections to a port of other's host, and other
// has the far end of each of them open.
func (p *Process) ConnectedTo(other *Process, port uint16) bool {
	p.host.net.mu.Lock()
	defer p.host.net.mu.Unlock()
	found := false
	for _, c := range p.host.net.conns {
		if c.proc == p && !c.closed && c.peer.proc.host == other.host && c.peer.local.Port() == port {
			if c.peer.closed {
				return false
			}
			found = true
		}
	}
	return found
}

// Dial connects to "ip:port". It keeps trying while the host does not answer.
func (p *Process) Dial(ctx context.Context, addr string) (net.Conn, error) {
	fail := func(err error) (net.Conn, error) { return nil, &net.OpError{Op: "dial", Net: "tcp", Err: err} }
	to, err := netip.ParseAddrPort(addr)
	if err != nil {
		return fail(err)
	}
	n := p.host.net
	p.lock()
	p.dials[to.Port()]++
	n.mu.Unlock()
	for began := time.Now(); time.Since(began) < synTimeout; {
		p.lock()
		wait, h := time.Second, p.host.reach(to)
		if h != nil {
			wait = n.latency(p.host, h) + n.latency(h, p.host)
		}
		n.mu.Unlock()
		select {
		case <-time.After(wait):
		case <-ctx.Done():
			p.Wait()
			return fail(ctx.Err())
		}
		p.lock()
		if h == nil || h != p.host.reach(to) {
			n.mu.Unlock()
			continue
		}
		defer n.mu.Unlock()
		l := h.listeners[to.Port()]
		if l == nil || len(l.backlog) == cap(l.backlog) {
			return fail(syscall.ECONNREFUSED)
		}
		p.host.lastPort++
		near, far := n.connect(p, netip.AddrPortFrom(p.host.ip, 32768+p.host.lastPort%32768), l.proc, to)
		l.backlog <- far
		return near, nil
	}
	return fail(syscall.ETIMEDOUT)
}

// reach returns the host at addr if packets pass in both directions, else nil.
func (h *Host) reach(addr netip.AddrPort) *Host {
	for _, other := range h.net.hosts {
		if other.ip == addr.Addr() && !other.off && h.net.passes(h, other) && h.net.passes(other, h) && !h.net.ports[portRoute{route{h, other}, addr.Port()}] {
			return other
		}
	}
	return nil
}

type listener struct {
	proc    *Process
	addr    netip.AddrPort
	backlog chan *conn
	closed  chan struct{}
}

// Listen opens a port of the process's host.
func (p *Process) Listen(port uint16) net.Listener {
	p.lock()
	defer p.host.net.mu.Unlock()
	l := &listener{proc: p, addr: netip.AddrPortFrom(p.host.ip, port), backlog: make(chan *conn, 511), closed: make(chan struct{})}
	p.host.listeners[port] = l
	return l
}

func (l *listener) Accept() (net.Conn, error) {
	defer l.proc.Wait()
	select {
	case c := <-l.backlog:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *listener) Close() error {
	l.proc.lock()
	h := l.proc.host
	defer h.net.mu.Unlock()
	if h.listeners[l.addr.Port()] == l {
		delete(h.listeners, l.addr.Port())
		close(l.closed)
	}
	return nil
}

func (l *listener) Addr() net.Addr { return net.TCPAddrFromAddrPort(l.addr) }
