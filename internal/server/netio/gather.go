package netio

import (
	"runtime"
	"sync"
	"sync/atomic"
	"syscall"

	"github.com/skeindb/skein/internal/server/uring"
)

// maxGather is the most transfers in one system call. The second transfer saves much, the
// twentieth little, and meanwhile the goroutine keeps its processor: a round trip over
// loopback is 2 to 4 us of work for the kernel.
const maxGather = 32

// maxGatherBytes is the largest transfer that is gathered. For a larger one the cost of the
// system call hardly matters, and it would delay the others. Replies of more than maxGatherSend
// leave while they are in the processor's cache.
const (
	maxGatherBytes = 64 << 10
	maxGatherSend  = 24 << 10
)

// maxBetween is the most transfers between two reads of a connection whose transfers are gathered.
// With more, which means some 500 busy connections, its goroutine has left the processor's caches,
// and to put it to sleep and wake it costs more than its own system call.
const maxBetween = 1000

// rhythm tells how often a connection reads.
type rhythm struct {
	last uint64 // gatherer.turns at its last read
	rare bool
}

// maxAlone limits how many transfers are made singly before another one tries to gather.
const maxAlone = 31

// gatherer carries out the reads and writes of many connections with few system calls. It
// gathers the transfers of goroutines that are runnable at the same time. The first one
// opens a batch and yields to all others that are runnable on its processor. They run, come
// to their own transfers, join the batch and sleep. Then it is the first one's turn again,
// and it carries out the batch with one call. Nobody waits for a goroutine that is not
// already runnable, so a single connection is not delayed, and a transfer never waits for
// its socket.
//
// A full batch is carried out at once by the goroutine that filled it. While nobody joins,
// most transfers are made singly, without yielding. With a single processor yielding is
// cheap, and nobody must have joined for a long time before that happens. With several it
// may wake an idle one.
type gatherer struct {
	mu     sync.Mutex // guards what follows; nothing is acquired under it
	open   *batch     // nil: the next transfer opens one, or goes alone
	opened uint64     // batches so far
	misses int        // batches with one transfer since the last larger one
	alone  int        // how many transfers to make singly
	turns  uint64     // transfers so far
	spare  *batch     // an empty batch for reuse
	free   *transfer

	run  sync.Mutex // held while the ring is in use
	ring *uring.Ring
	dead atomic.Bool // the ring has failed, or is closed

	received func([][]byte) // Options.Received

	patience int  // misses before transfers are made singly
	always   bool // for tests: use the ring even for one transfer

	calls, moved atomic.Int64 // system calls for several transfers, and their transfers
}

// transfer is one read or write.
type transfer struct {
	uring.Op
	done chan struct{} // receives a token when another goroutine has run the Op
	next *transfer
}

// batch holds the transfers that are carried out together.
type batch struct {
	n    int
	of   [maxGather]*transfer
	ops  [maxGather]*uring.Op
	got  [maxGather][]byte // for announce
	next *batch
}

// newGatherer returns an error where there is no io_uring.
func newGatherer(o *Options, processors int) (*gatherer, error) {
	open := uring.New
	if o.newRing != nil {
		open = o.newRing
	}
	r, err := open(maxGather)
	if err != nil {
		return nil, err
	}
	g := &gatherer{ring: r, always: o.alwaysRing, received: o.Received}
	if processors == 1 {
		g.patience = 32
	}
	return g, nil
}

// close closes the ring. No transfer may be running or follow.
func (g *gatherer) close() {
	g.run.Lock()
	defer g.run.Unlock()
	if !g.dead.Swap(true) {
		g.ring.Close()
	}
}

// count adds the gatherer's counts to t.
func (g *gatherer) count(t *Stats) {
	if !g.dead.Load() {
		t.Rings++
	}
	t.RingCalls += g.calls.Load()
	t.RingMoves += g.moved.Load()
}

// do is moveFD through a batch, if that is worthwhile. r is the connection's own.
func (g *gatherer) do(fd int, p []byte, send bool, r *rhythm) (int, error) {
	if len(p) > maxGatherBytes || send && len(p) > maxGatherSend || len(p) == 0 {
		return moveFD(fd, p, send)
	}
	g.mu.Lock()
	g.turns++
	if !send {
		r.last, r.rare = g.turns, g.turns-r.last > maxBetween
	}
	if r.rare && !g.always {
		g.mu.Unlock()
		return moveFD(fd, p, send)
	}
	if g.open == nil && g.alone > 0 {
		g.alone--
		g.mu.Unlock()
		return moveFD(fd, p, send)
	}
	t := g.take()
	t.FD, t.Buf, t.Send = fd, p, send
	b := g.open
	mine := b == nil
	if mine {
		b = g.openBatch()
		turn := g.opened
		b.add(t)
		g.mu.Unlock()
		runtime.Gosched()
		g.mu.Lock()
		if mine = g.opened == turn && g.open == b; mine && b.n == 1 && !g.always {
			g.missed()
			g.end(b)
			g.put(t)
			g.mu.Unlock()
			return moveFD(fd, p, send)
		} // if not mine, it became full and another goroutine carries it out
	} else {
		b.add(t)
		mine = b.n == maxGather
	}
	if mine {
		g.open = nil
		g.misses, g.alone = 0, 0
	}
	g.mu.Unlock()
	if mine {
		g.carry(b, t)
	} else {
		<-t.done
	}
	n, errno := t.N, t.Err
	g.mu.Lock()
	if mine {
		g.end(b)
	}
	g.put(t)
	g.mu.Unlock()
	if errno != 0 {
		return -1, errno
	}
	return n, nil
}

// missed records that nobody has joined. The caller holds mu.
func (g *gatherer) missed() {
	if g.misses++; g.misses > g.patience {
		g.alone = min(1<<min(g.misses-g.patience, 8)-1, maxAlone)
	}
}

// take returns a transfer for use. The caller holds mu.
func (g *gatherer) take() *transfer {
	t := g.free
	if t == nil {
		return &transfer{done: make(chan struct{}, 1)}
	}
	g.free, t.next = t.next, nil
	return t
}

// put takes back a transfer that has ended. The caller holds mu.
func (g *gatherer) put(t *transfer) {
	t.Buf = nil
	t.next, g.free = g.free, t
}

// openBatch opens a batch. The caller holds mu.
func (g *gatherer) openBatch() *batch {
	b := g.spare
	if b == nil {
		b = new(batch)
	} else {
		g.spare, b.next = b.next, nil
	}
	g.open = b
	g.opened++
	return b
}

func (b *batch) add(t *transfer) {
	b.of[b.n], b.ops[b.n] = t, &t.Op
	b.n++
}

// end empties a batch for reuse. The caller holds mu.
func (g *gatherer) end(b *batch) {
	if g.open == b {
		g.open = nil
	}
	clear(b.of[:b.n])
	clear(b.ops[:b.n])
	b.n = 0
	b.next, g.spare = g.spare, b
}

// carry carries out a batch that is no longer open, and wakes all goroutines that wait for
// it. own is the transfer of the caller, which does not wait.
func (g *gatherer) carry(b *batch, own *transfer) {
	n := 0
	if !g.dead.Load() {
		n = g.together(b.ops[:b.n])
	}
	for _, o := range b.ops[n:b.n] {
		var err error
		o.N, err = moveFD(o.FD, o.Buf, o.Send)
		o.Err, _ = err.(syscall.Errno)
	}
	g.announce(b)
	for _, t := range b.of[:b.n] {
		if t != own {
			t.done <- struct{}{}
		}
	}
}

// announce shows Options.Received what the reads of a batch have brought.
func (g *gatherer) announce(b *batch) {
	got := b.got[:0]
	for _, o := range b.ops[:b.n] {
		if !o.Send && o.N > 0 {
			got = append(got, o.Buf[:o.N])
		}
	}
	if len(got) > 1 && g.received != nil {
		g.received(got)
	}
	clear(got)
}

// together runs ops on the ring and returns how many it has run.
func (g *gatherer) together(ops []*uring.Op) int {
	g.run.Lock()
	defer g.run.Unlock()
	if g.dead.Load() {
		return 0
	}
	n, err := g.ring.Do(ops)
	g.calls.Add(1)
	g.moved.Add(int64(n))
	if err != nil { // very unlikely: it has worked before
		g.dead.Store(true)
		g.ring.Close()
	}
	return n
}

// moveFD makes a single transfer.
func moveFD(fd int, p []byte, send bool) (int, error) {
	if send {
		return writeFD(fd, p)
	}
	return readFD(fd, p)
}
