package sim

import (
	"bytes"
	"fmt"

	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/wire"
)

const (
	clientPort = 7000
	busPort    = 17000
)

// The network behaves like TCP between hosts. The bytes of a connection arrive in order or
// not at all. A direction that is cut holds them back and delivers them late. A connection
// attempt is repeated until it succeeds or gives up. A message is lost only if its
// connection is.
type network struct {
	w     *Simulation
	cuts  []uint8 // [from * nodes + to]: number of partitions that block this direction
	base  []int32 // [from * nodes + to]: shortest delay, µs
	slow  []int64 // extra delay of a host, µs
	held  []*pipe // pipes that hold something back
	conns []*conn // every connection with an open end; sometimes compacted
	gone  int

	lossy       *node // a host that loses packets in both directions; nil: none
	lossPercent int

	frames   int64 // sent
	bytes    int64 // sent while counting
	counting bool  // every message is encoded, to count its bytes
}

// conn is a connection. Side 0 dialled, side 1 accepted.
type conn struct {
	ends  [2]end
	pipes [2]pipe // index: the side that sends
	// Until the connection is open:
	target  string
	tries   int
	stands  bool
	pending []*frame
}

type end struct {
	node *node // nil for side 1 until accepted
	boot uint32
	link model.LinkID
	open bool
}

// pipe is one direction of a connection.
type pipe struct {
	conn   *conn
	side   uint8
	lastAt int64   // nothing may arrive before what was sent earlier
	sent   uint32  // number of messages sent,
	got    uint32  // and of those that arrived, to check the order
	held   []event // events held back while the direction is cut
}

// frame is a message in transit, perhaps to several nodes. It is kept either as its bytes
// or, usually, as the message that these bytes are known to decode to. See encode.
type frame struct {
	buf    []byte // empty unless the message is sent as bytes
	msg    model.Message
	briefs []brief // replaces msg.Gossip while the message is held back
	refs   int
}

// One message in bytesShare is sent as bytes.
const bytesShare = 16

// maxSpareFrames is how many unused frames are kept. More are in transit only when a
// cluster starts or has just healed, and keeping those would fill gigabytes with their
// gossip.
const maxSpareFrames = 1 << 13

func (nw *network) init(w *Simulation) {
	n := len(w.nodes)
	nw.w = w
	nw.cuts = make([]uint8, n*n)
	nw.base = make([]int32, n*n)
	nw.slow = make([]int64, n)
	spread := w.between(200, 4000)
	for i := range nw.base {
		nw.base[i] = int32(w.between(50, spread))
	}
}

func (nw *network) blocked(from, to *node) bool {
	return nw.cuts[from.i*len(nw.w.nodes)+to.i] != 0
}

// delay returns the time that one message takes: usually the base delay, rarely much more.
func (nw *network) delay(from, to *node) int64 {
	w := nw.w
	d := int64(nw.base[from.i*len(w.nodes)+to.i])
	r := w.rnd.Uint32()
	d += int64(r>>16) % (d/2 + 20)
	if r&0x3FF == 0 {
		d += w.between(0, 120*ms)
	}
	if from == nw.lossy || to == nw.lossy { // TCP sends again after 200 ms, and doubles that each time
		for wait := 200 * ms; w.rnd.IntN(100) < nw.lossPercent; wait = min(2*wait, 120*second) {
			d += wait
		}
	}
	return d + nw.slow[from.i] + nw.slow[to.i]
}

// dial starts a connection from n to an address.
func (nw *network) dial(n *node, d model.Dial) {
	c := &conn{target: d.IP}
	c.pipes[0] = pipe{conn: c, side: 0}
	c.pipes[1] = pipe{conn: c, side: 1}
	c.ends[0] = end{node: n, boot: n.boot, link: d.Link, open: true}
	n.addLink(d.Link, c)
	nw.track(c)
	at := nw.w.now + 2*ms
	if to := nw.w.byIP[d.IP]; to != nil {
		at = nw.w.now + nw.delay(n, to) + nw.delay(to, n)
	}
	nw.w.push(event{at: at, kind: evConnect, conn: c})
}

// peer returns the node at the other end. Before the connection is open, that is the node
// at the dialled address, nil if there is none.
func (c *conn) peer(side uint8) *node {
	if c.stands {
		return c.ends[1-side].node
	}
	return c.ends[0].node.w.byIP[c.target]
}

// connect makes one attempt to reach the other host.
func (nw *network) connect(c *conn) {
	w, a := nw.w, &c.ends[0]
	if !a.open {
		return
	}
	to := w.byIP[c.target]
	if to == nil || !to.hostUp || nw.blocked(a.node, to) || nw.blocked(to, a.node) {
		if c.tries++; c.tries > 5 { // like TCP's SYN: after 1, 3, 7, 15, 31 s
			nw.lose(c, 0, false)
			return
		}
		w.push(event{at: w.now + second<<(c.tries-1), kind: evConnect, conn: c})
		return
	}
	if !to.up {
		nw.lose(c, 0, true)
		return
	}
	c.stands = true
	to.accepts++
	b := &c.ends[1]
	*b = end{node: to, boot: to.boot, link: model.InboundLink(to.accepts), open: true}
	to.addLink(b.link, c)
	w.mix(uint64(evConnect), uint64(w.now), uint64(a.node.i), uint64(to.i))
	w.push(event{at: w.now, kind: evAccept, node: to, boot: to.boot, conn: c})
	w.push(event{at: w.now, kind: evUp, node: a.node, boot: a.boot, conn: c})
	for _, f := range c.pending {
		nw.transmit(c, 0, f)
	}
	c.pending = nil
}

// lose tells the owner of an end that its connection is gone.
func (nw *network) lose(c *conn, side uint8, refused bool) {
	e := &c.ends[side]
	if !e.open {
		return
	}
	n := e.node
	nw.drop(c, side)
	nw.w.push(event{at: nw.w.now, kind: evNode, node: n, boot: e.boot, fn: func() {
		n.step(model.LinkDown{Link: e.link, Refused: refused})
	}})
}

// drop closes an end without telling either side.
func (nw *network) drop(c *conn, side uint8) {
	e := &c.ends[side]
	e.open = false
	e.node.dropLink(e.link)
	for _, f := range c.pending {
		nw.w.release(f)
	}
	c.pending = nil
	if !c.ends[1-side].open {
		nw.gone++
	}
}

// close closes an end for its owner. The other side learns of it after everything that was
// sent.
func (nw *network) close(c *conn, side uint8) {
	if !c.ends[side].open {
		return
	}
	nw.drop(c, side)
	if c.stands {
		nw.transmit(c, side, nil)
	}
}

// send sends a frame, or keeps it until the connection is open. It takes over one
// reference.
func (nw *network) send(c *conn, side uint8, f *frame) {
	if !c.stands {
		c.pending = append(c.pending, f)
		return
	}
	nw.transmit(c, side, f)
}

// transmit sends a frame or, if f is nil, the end of the stream.
func (nw *network) transmit(c *conn, side uint8, f *frame) {
	p := &c.pipes[side]
	at := nw.w.now + nw.delay(c.ends[side].node, c.ends[1-side].node)
	at = max(at, p.lastAt+1)
	p.lastAt = at
	kind := evFrame
	if f == nil {
		kind = evFin
	} else {
		nw.frames++
	}
	p.sent++
	nw.w.push(event{at: at, kind: kind, conn: c, side: side, number: p.sent, sent: nw.w.now, frame: f})
}

// arrive delivers a frame or the end of a stream, unless the direction is cut.
func (nw *network) arrive(e event) {
	c, w := e.conn, nw.w
	p, to := &c.pipes[e.side], &c.ends[1-e.side]
	if !to.open {
		w.release(e.frame)
		return
	}
	if len(p.held) > 0 || nw.blocked(c.ends[e.side].node, to.node) {
		if len(p.held) == 0 {
			nw.held = append(nw.held, p)
		}
		w.shorthand.abridge(&w.ids, e.frame)
		p.held = append(p.held, e)
		return
	}
	if p.got++; p.got != e.number {
		panic(fmt.Sprintf("sim: message %d of a connection arrives in place %d", e.number, p.got))
	}
	w.shorthand.restore(e.frame)
	n := to.node
	e.node, e.boot = n, to.boot
	n.take(e)
}

// cut blocks the direction from one host to another, or unblocks it if by is -1.
func (nw *network) cut(from, to *node, by int) {
	i := from.i*len(nw.w.nodes) + to.i
	nw.cuts[i] = uint8(int(nw.cuts[i]) + by)
}

// retransmit delivers what was held back in directions that are open again, as the kernels'
// next retransmissions would. What arrives meanwhile is queued behind it.
func (nw *network) retransmit() {
	w := nw.w
	still := nw.held[:0]
	for _, p := range nw.held {
		if nw.blocked(p.conn.ends[p.side].node, p.conn.ends[1-p.side].node) {
			still = append(still, p)
			continue
		}
		w.after(w.between(ms, 400*ms), func() {
			held := p.held
			p.held = nil
			for _, e := range held {
				nw.arrive(e) // holds it back again if the direction has been cut again
			}
		})
	}
	clear(nw.held[len(still):])
	nw.held = still
}

// resetHalfOpen breaks the connections that other hosts still believed to have with a host
// that lost power. Now that it is back, it answers them with a reset.
func (nw *network) resetHalfOpen(host *node) {
	for _, c := range nw.conns {
		for side := range uint8(2) {
			far := &c.ends[1-side]
			if c.stands && c.ends[side].node == host && !c.ends[side].open && far.open {
				nw.w.after(nw.w.between(ms, second), func() {
					if far.open {
						nw.lose(c, 1-side, false)
					}
				})
			}
		}
	}
}

// track registers a connection, and removes the closed ones when there are many.
func (nw *network) track(c *conn) {
	if nw.gone > 64 && nw.gone > len(nw.conns)/2 {
		live := nw.conns[:0]
		for _, c := range nw.conns {
			if c.ends[0].open || c.ends[1].open {
				live = append(live, c)
			}
		}
		clear(nw.conns[len(live):])
		nw.conns, nw.gone = live, 0
	}
	nw.conns = append(nw.conns, c)
}

// encode makes the frame of a message, with one reference, and takes over the message. The
// codec would take more time than the machines themselves, and does not change the
// messages. So only one message in bytesShare is converted to bytes, and compared with the
// original. TestBytesOfEveryMessage shows that simulations are the same if all messages are.
func (w *Simulation) encode(m *model.Message, compact bool) *frame {
	var f *frame
	if n := len(w.frames); n > 0 {
		f, w.frames = w.frames[n-1], w.frames[:n-1]
	} else {
		f = new(frame)
	}
	if m.Type == taken {
		panic("sim: a message is sent again after another")
	}
	f.refs = 1
	if w.opt.Bytes || w.net.frames%bytesShare == 0 {
		if n := len(w.bufs); n > 0 {
			f.buf, w.bufs = w.bufs[n-1], w.bufs[:n-1]
		}
		f.buf = encodeFor(f.buf, m, compact)
	}
	spare := model.Message{Type: taken, Gossip: f.msg.Gossip[:0], PongTimes: f.msg.PongTimes[:0]}
	f.msg, *m = *m, spare
	return f
}

func encodeFor(dst []byte, m *model.Message, compact bool) []byte {
	if compact {
		return wire.EncodeCompact(dst, m)
	}
	return wire.Encode(dst, m)
}

// taken is the type of a message whose content has moved into a frame.
const taken = ^model.Type(0)

func (w *Simulation) release(f *frame) {
	if f == nil {
		return
	}
	if f.refs--; f.refs > 0 || len(w.frames) == maxSpareFrames {
		return
	}
	if f.buf != nil { // few frames have one at a time, and it is large
		w.bufs, f.buf = append(w.bufs, f.buf[:0]), nil
	}
	f.briefs = nil
	w.frames = append(w.frames, f)
}

// decode reads a frame. The frame must be kept until the message is no longer used. What a
// machine has sent must be well formed and mean what it was meant to, so some are
// encoded again and compared.
func (w *Simulation) decode(n *node, f *frame) *model.Message {
	if len(f.buf) == 0 {
		return &f.msg
	}
	m := &w.message // machines keep nothing of it but the sets
	if err := w.decoder.DecodeInto(m, f.buf); err != nil {
		w.fail(n, "23", "received %v", err)
		return nil
	}
	if w.res.Messages%64 == 0 && !bytes.Equal(wire.Encode(nil, m), wire.Encode(nil, &f.msg)) {
		w.fail(n, "23", "%v of %d bytes is encoded differently again", m.Type, len(f.buf))
	}
	return m
}
