package netio

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"os"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/base/rawio"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/command/clients"
	"github.com/skeindb/skein/internal/testkit/testlimit"
)

// echo is a Handler of a few commands:
//
//	PING, ECHO x, QUIT
//	BIG n        a reply of n bytes
//	VALUE n      the same by ReplyValue, of changing letters
//	BLOCK ms     waits for serve or for ms (0: for ever), then null
//	SUBSCRIBE    pushes, output class pubsub
//	NEXT         a number that counts up for all connections
//	STALL        holds its goroutine until the world's stall is closed
//	WAIT         the same, but announced
//	FLUSH        sends the replies so far
//	LAST, FILE   STALL after LastCommandRuns, or after AfterOthers
//	ATLOCK       STALL after BeforeLockWait
//	LOCK         loses its processor under a lock of the world
//	HOLD         holds its goroutine until the world's hold is closed
type echo struct {
	world  *world
	c      *Conn
	parser resp.Parser
	argv   [][]byte
	w      resp.Writer
	done   bool
	closed chan struct{}
	linger time.Duration
	feeds  atomic.Int64

	atLock, claimed atomic.Bool // see ClaimNow

	mu       sync.Mutex
	parked   bool
	deadline time.Time
}

func (h *echo) Feed(in []byte) (used int) {
	h.feeds.Add(1)
	if len(in) == 0 {
		h.argv = nil // it refers to the buffer
	}
	for !h.done && !h.Parked() {
		args, n, err := h.parser.Next(in[used:], h.argv[:0])
		used += n
		if err == resp.ErrMore {
			break
		}
		if err != nil {
			h.w.Error("ERR " + err.Error())
			h.done = true
			break
		}
		h.argv = args
		h.run(args)
		if len(h.w.Buf) > 64<<10 {
			h.flush()
		}
	}
	h.flush()
	return used
}

func (h *echo) flush() {
	if len(h.w.Buf) > 0 {
		kept, err := h.c.Reply(h.w.Buf)
		if err != nil {
			h.done = true
		}
		if kept {
			h.w.Buf = nil
		}
		h.w.Buf = h.w.Buf[:0]
	}
}

func (h *echo) run(args [][]byte) {
	switch string(args[0]) {
	case "PING":
		h.w.Simple("PONG")
	case "ECHO":
		h.w.Bulk(args[1])
	case "NEXT":
		h.w.Int(h.world.next.Add(1))
	case "STALL":
		<-h.world.stall
	case "OVER":
		<-h.world.stall
		over, _ := h.c.OverLimit()
		h.w.Simple(strconv.FormatBool(over))
	case "RESERVE":
		h.c.Reserve()
		h.w.OK()
	case "EXEMPT":
		h.c.Exempt()
		h.w.OK()
	case "HOLD":
		<-h.world.hold
	case "FLUSH":
		h.flush()
	case "LAST":
		h.c.LastCommandRuns()
		<-h.world.stall
	case "FILE":
		h.c.AfterOthers()
		<-h.world.stall
	case "ATLOCK":
		h.atLock.Store(true)
		h.c.BeforeLockWait()
		<-h.world.stall
	case "LOCK":
		h.world.holdLock()
		h.w.OK()
	case "WAIT":
		h.c.BeforeWait()
		<-h.world.stall
		h.c.AfterWait()
		h.c.Resumed()
	case "QUIT":
		h.w.OK()
		h.done = true
	case "BIG":
		n, _ := strconv.Atoi(string(args[1]))
		h.w.Bulk(make([]byte, n))
	case "VALUE":
		n, _ := strconv.Atoi(string(args[1]))
		v := letters(n)
		h.w.Buf = resp.AppendHeader(h.w.Buf, resp.Bulk, int64(n))
		if done, err := h.c.ReplyValue(h.w.Buf, v); done {
			h.w.Buf, h.done = h.w.Buf[:0], err != nil
			clear(v)
			return
		}
		h.w.Buf = append(append(h.w.Buf, v...), "\r\n"...)
	case "SUBSCRIBE":
		h.c.SetClass(clients.ClassPubSub)
		h.w.OK()
	case "BLOCK":
		ms, _ := strconv.Atoi(string(args[1]))
		h.flush()
		h.mu.Lock()
		h.parked = true
		if ms > 0 {
			h.deadline = time.Now().Add(time.Duration(ms) * time.Millisecond)
		}
		h.mu.Unlock()
	}
}

func letters(n int) []byte {
	b := make([]byte, n)
	for i := range b {
		b[i] = 'a' + byte(i/1000%26)
	}
	return b
}

func (h *echo) Parked() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.parked
}

func (h *echo) Deadline() time.Time {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.deadline
}

// ClaimNow pretends that a Handler with atLock waits for a lock.
func (h *echo) ClaimNow() bool {
	h.claimed.Store(h.atLock.Load())
	return h.claimed.Load()
}

func (h *echo) TimedOut() { h.serve("$-1\r\n") }

// serve ends a BLOCK, from any goroutine.
func (h *echo) serve(reply string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.parked {
		return false
	}
	h.parked, h.deadline = false, time.Time{}
	h.c.Push([]byte(reply))
	h.c.Kick()
	return true
}

func (h *echo) Finish()       {}
func (h *echo) Need() int     { return h.parser.Need() }
func (h *echo) Closing() bool { return h.done }
func (h *echo) Close()        { close(h.closed) }

func (h *echo) Linger() time.Duration { return h.linger }

// world is a server of echo handlers.
type world struct {
	t  *testing.T
	s  *Server
	g  *Group
	mu sync.Mutex
	hs []*echo

	next  atomic.Int64
	stall chan struct{}
	hold  chan struct{}

	lock               sync.Mutex   // of LOCK
	atLock, mostAtLock atomic.Int64 // Handlers that want or have it
}

func (w *world) holdLock() {
	n := w.atLock.Add(1)
	defer w.atLock.Add(-1)
	w.lock.Lock()
	defer w.lock.Unlock()
	w.mostAtLock.Store(max(w.mostAtLock.Load(), n))
	runtime.Gosched()
}

// last is the handler of the newest connection.
func (w *world) last() *echo {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.hs[len(w.hs)-1]
}

// busy makes the server behave as under high load.
func (w *world) busy() {
	w.useLoops(len(w.s.loops))
}

// useLoops fixes the number of loops in use.
func (w *world) useLoops(n int) {
	w.s.spread.mu.Lock()
	defer w.s.spread.mu.Unlock()
	w.s.spread.fixed = true
	w.s.spread.used.Store(uint32(max(n, 1)))
}

// looped reports whether the connections are served by loops.
func (w *world) looped() bool { return len(w.s.loops) > 0 }

func start(t *testing.T, o Options) *world {
	t.Helper()
	w := &world{t: t, stall: make(chan struct{}), hold: make(chan struct{})}
	o.Open = func(c *Conn) Handler {
		h := &echo{world: w, c: c, closed: make(chan struct{})}
		w.mu.Lock()
		w.hs = append(w.hs, h)
		w.mu.Unlock()
		return h
	}
	if serving != nil {
		serving(&o)
	}
	w.s = New(o)
	if o.Ring {
		w.busy()
	}
	g, err := w.s.ListenTCP([]string{"127.0.0.1"}, 0, 0, nil)
	if err != nil {
		t.Fatal(err)
	}
	w.g = g
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), testlimit.Patience)
		defer cancel()
		if err := w.s.Shutdown(ctx); err != nil {
			t.Errorf("shutdown: %v", err)
		}
		if n := w.s.Connections(); n != 0 {
			t.Errorf("%d connections after shutdown", n)
		}
		if n := w.s.Held(); n != 0 {
			t.Errorf("buffers of %d bytes are counted after shutdown", n)
		}
	})
	return w
}

// client is a test's end of a connection; the handler of the other end is h.
type client struct {
	net.Conn
	*resp.Reader
	t *testing.T
	h *echo
}

func (c *client) Read(b []byte) (int, error) { return c.Reader.Read(b) }

func (w *world) dial() *client {
	w.t.Helper()
	nc, err := net.Dial("tcp", w.g.Addrs()[0].String())
	if err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(func() { nc.Close() })
	nc.SetDeadline(time.Now().Add(testlimit.Patience))
	c := &client{Conn: nc, Reader: resp.NewReader(nc), t: w.t}
	c.want("+PONG", "PING")
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, h := range w.hs {
		if h.c.raw.RemoteAddr().String() == nc.LocalAddr().String() {
			c.h = h
		}
	}
	return c
}

// send writes a command; want also reads the reply.
func (c *client) send(args ...string) {
	c.t.Helper()
	if _, err := c.Write(resp.AppendCommandStrings(nil, args...)); err != nil {
		c.t.Fatal(err)
	}
}

func (c *client) want(reply string, args ...string) {
	c.t.Helper()
	if len(args) > 0 {
		c.send(args...)
	}
	v, err := c.Next()
	if err != nil || v.String() != reply {
		c.t.Fatalf("%q: %.100s, %v; want %s", args, v, err, reply)
	}
}

func (c *client) wantEnd() {
	c.t.Helper()
	v, err := c.Next()
	if err == nil || errors.Is(err, context.DeadlineExceeded) || isTimeout(err) {
		c.t.Fatalf("%.100s, %v; want the end of the connection", v, err)
	}
}

func isTimeout(err error) bool {
	var ne net.Error
	return errors.As(err, &ne) && ne.Timeout()
}

// poll waits until f says it is so.
func poll(t *testing.T, what string, f func() bool) {
	t.Helper()
	for end := time.Now().Add(testlimit.Patience); !f(); time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("still not: %s", what)
		}
	}
}

func TestPipeline(t *testing.T) {
	w := start(t, Options{})
	c := w.dial()
	const n = 10000
	go func() {
		var b []byte
		for i := range n {
			b = resp.AppendCommandStrings(b, "ECHO", strconv.Itoa(i))
		}
		c.Write(b)
	}()
	for i := range n {
		c.want(strconv.Quote(strconv.Itoa(i)))
	}
	if writes := w.s.Stats().SendCalls; writes > n/10 {
		t.Errorf("%d replies took %d writes", n, writes)
	}
	c.want("+OK", "QUIT")
	c.wantEnd()
	<-c.h.closed
	poll(t, "the closed connection is counted", func() bool { return w.s.Connections() == 0 })
	st := w.s.Stats()
	if st.Accepted != 1 || st.BytesIn < n*20 || st.BytesOut < n*7 || st.ReadCalls == 0 {
		t.Errorf("stats %+v", st)
	}
}

// The path of a request allocates nothing: neither reading, nor writing, nor
// a push once its buffers exist.
func TestRoundTripDoesNotAllocate(t *testing.T) {
	w := start(t, Options{manualSweep: true})
	c := w.dial()
	req := bytes.Repeat([]byte("*1\r\n$4\r\nPING\r\n"), 64)
	in := make([]byte, 64*7)
	trip := func() {
		c.Write(req)
		if _, err := io.ReadFull(c.Conn, in); err != nil {
			t.Fatal(err)
		}
	}
	trip()
	if n := testing.AllocsPerRun(200, trip); n > 0.5 {
		t.Errorf("%v allocations per round trip", n)
	}
	msg, got := []byte("+pushed\r\n"), make([]byte, 9)
	push := func() {
		c.h.c.Push(msg)
		if _, err := io.ReadFull(c.Conn, got); err != nil {
			t.Fatal(err)
		}
	}
	push()
	// A goroutine for a push to an idle connection: the runtime reuses its
	// stack, but the closure is new.
	if n := testing.AllocsPerRun(200, push); n > 3 {
		t.Errorf("%v allocations per push", n)
	}
}

// A connection that ends gives its borrowed buffer back. Both ends are counted.
func TestVisitLeavesNoBuffer(t *testing.T) {
	w := start(t, Options{manualSweep: true})
	if len(w.s.loops) == 0 {
		t.Skip("no buffers are lent on this system")
	}
	const visits = 200
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for range visits {
		c, err := net.Dial("tcp", w.g.Addrs()[0].String())
		if err != nil {
			t.Fatal(err)
		}
		c.SetDeadline(time.Now().Add(testlimit.Patience))
		c.(*net.TCPConn).CloseWrite()
		if n, err := c.Read(make([]byte, 1)); err != io.EOF {
			t.Fatal(n, err)
		}
		c.Close()
	}
	runtime.ReadMemStats(&after)
	if n := (after.TotalAlloc - before.TotalAlloc) / visits; n >= keepBuffer {
		t.Errorf("%d bytes for each connection", n)
	}
}

// An idle connection is cheap, with what its last command needed, and cheaper when the
// sweep has found it idle. Both ends are counted. Then it is as good as before.
func TestIdleConnectionMemory(t *testing.T) {
	w := start(t, Options{manualSweep: true})
	const n, bound, idleBound = 300, 16 << 10, 3 << 10
	var before, after runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&before)
	var conns []net.Conn // without the test's readers and their buffers
	pong := make([]byte, 7)
	for range n {
		nc, err := net.Dial("tcp", w.g.Addrs()[0].String())
		if err != nil {
			t.Fatal(err)
		}
		defer nc.Close()
		nc.Write([]byte("PING\r\n"))
		if _, err := io.ReadFull(nc, pong); err != nil {
			t.Fatal(err)
		}
		conns = append(conns, nc)
	}
	each := func() int64 {
		runtime.GC()
		runtime.GC() // what is in pools is no connection's
		runtime.ReadMemStats(&after)
		return (int64(after.HeapAlloc+after.StackInuse) - int64(before.HeapAlloc+before.StackInuse)) / int64(len(conns))
	}
	if got := each(); got > bound {
		t.Errorf("a connection takes %d bytes, more than %d", got, bound)
	}
	freed := w.s.Freed()
	for i := range 3 {
		w.s.sweep(time.Now().Add(time.Duration(i) * 2 * sweepEvery))
	}
	if w.looped() {
		// One that the sweep also sends back to its loop counts twice.
		poll(t, "all connections rest", func() bool { return w.s.Freed()-freed >= n*connBytes })
		poll(t, fmt.Sprint("an idle connection takes at most ", idleBound, " bytes"), func() bool { return each() <= idleBound })
	}
	for _, nc := range conns {
		nc.Write([]byte("PING\r\n"))
		if _, err := io.ReadFull(nc, pong); err != nil {
			t.Fatal(err)
		}
	}
}

// A connection that rests is woken by what any other is woken by: a command, the end of
// a wait, a message, its end.
func TestRestingConnectionWakes(t *testing.T) {
	w := start(t, Options{manualSweep: true})
	now := time.Now()
	rest := func(c *client) {
		t.Helper()
		freed := w.s.Freed()
		for range 3 {
			now = now.Add(2 * sweepEvery)
			w.s.sweep(now)
		}
		if w.looped() {
			poll(t, "the connection rests", func() bool { return w.s.Freed()-freed >= connBytes })
		}
	}
	c := w.dial()
	rest(c)
	c.want(`"x"`, "ECHO", "x")
	rest(c)
	c.h.c.Push([]byte("+pushed\r\n"))
	c.want("+pushed")
	c.send("BLOCK", "0")
	poll(t, "the client waits", c.h.Parked)
	rest(c)
	c.h.serve("+served\r\n")
	c.want("+served")
	c.want(`"y"`, "ECHO", "y")
	rest(c)
	c.Conn.Close()
	<-c.h.closed
}

// A big argument arrives whole, in a buffer of about its size, which is given
// up afterwards.
func TestBigArgument(t *testing.T) {
	w := start(t, Options{})
	c := w.dial()
	const size = 48 << 20
	big := bytes.Repeat([]byte("0123456789abcdef"), size/16)
	go c.Write(resp.AppendCommand(nil, []byte("ECHO"), big))
	most := 0
	seen := make(chan struct{})
	go func() {
		defer close(seen)
		for {
			used, capacity := c.h.c.QueryBuffer()
			most = max(most, capacity)
			if used == 0 && most > size {
				return
			}
			time.Sleep(100 * time.Microsecond)
		}
	}()
	v, err := c.Next()
	if err != nil || !bytes.Equal(v.Str, big) {
		t.Fatalf("reply of %d bytes, %v", len(v.Str), err)
	}
	<-seen
	if most > size+size/4 {
		t.Errorf("the buffer grew to %d bytes for %d", most, size)
	}
	c.want("+PONG", "PING")
	poll(t, "the buffer is small again", func() bool {
		_, capacity := c.h.c.QueryBuffer()
		return capacity <= keepBuffer
	})
}

// needs is a handler that says how much its command lacks.
type needs int

func (n needs) Need() int { return int(n) }

// A command of many small arguments is copied a few times while it arrives, not once
// an argument, although the rest of the last one is all that is known to be missing.
func TestManySmallArguments(t *testing.T) {
	for _, need := range []needs{1, 7, 30_000} {
		c := &Conn{s: new(Server), totals: new(traffic), need: need}
		size, copied := 100<<20, 0
		for len(c.in) < size {
			copied += c.w - c.r
			c.grow()
			c.w = len(c.in) // the next read fills it, and the command is not complete
		}
		if copied > 2*size {
			t.Errorf("%d bytes missing each time: %d copied for a command of %d", need, copied, size)
		}
	}
}

// What follows a big request in a pipeline would count towards maxmemory beside the value that the request has brought.
func TestABigBufferIsFilledOnlyForABigRequest(t *testing.T) {
	const size = 8 << 20
	for need, want := range map[needs]int{1: 1 + mostLent, size / 2: size/2 + mostLent, size: size, math.MaxInt: size} {
		c := &Conn{need: need, input: input{in: make([]byte, size)}}
		if got := len(c.readRoom()); got != want {
			t.Errorf("%d bytes are missing, and a read takes up to %d", need, got)
		}
	}
}

// A connection holds a buffer only for what has come in part, and one that is idle no more than it needs.
func TestIdleBufferShrinks(t *testing.T) {
	w := start(t, Options{})
	if !w.looped() {
		t.Skip("a connection that waits within a read needs a buffer for it")
	}
	c, other := w.dial(), w.dial()
	holds := func(least, most int) {
		t.Helper()
		poll(t, fmt.Sprint("a buffer of ", least, " to ", most), func() bool {
			_, capacity := c.h.c.QueryBuffer()
			return capacity >= least && capacity <= most
		})
	}
	c.want("+PONG", "PING")
	if _, capacity := c.h.c.QueryBuffer(); capacity != 0 {
		t.Errorf("%d bytes held after a whole request", capacity)
	}
	big := bytes.Repeat([]byte("0123456789"), 50_000)
	request := resp.AppendCommand(nil, []byte("ECHO"), big)
	c.Write(request[:100])
	holds(len(request), len(request))
	holds(1, keepBuffer)
	other.want("+PONG", "PING")
	go c.Write(request[100:])
	if v, err := c.Next(); err != nil || !bytes.Equal(v.Str, big) {
		t.Fatalf("reply of %d bytes, %v", len(v.Str), err)
	}
	holds(0, 0)
}

func TestQueryLimit(t *testing.T) {
	w := start(t, Options{QueryLimit: func() int64 { return 1 << 20 }})
	c := w.dial()
	go c.Write(resp.AppendCommand(nil, []byte("ECHO"), make([]byte, 8<<20)))
	c.wantEnd()
	if n := w.s.Stats().QueryLimitCloses; n != 1 {
		t.Errorf("QueryLimitCloses = %d", n)
	}
}

// A command that is too long does not run, even if all of it has come at once.
func TestQueryLimitBeforeCommand(t *testing.T) {
	w := start(t, Options{QueryLimit: func() int64 { return 1 << 20 }})
	raw, other := net.Pipe()
	defer raw.Close()
	defer other.Close()
	in := resp.AppendCommand(nil, []byte("ECHO"), make([]byte, 1<<20))
	c := &Conn{s: w.s, totals: new(traffic), raw: raw, input: input{in: in, w: len(in)}}
	if c.step(nil, len(in)) { // a handler that is fed panics
		t.Error("the connection goes on")
	}
}

// A client may send everything before it reads anything, and close its side then.
func TestWholePipelineBeforeReading(t *testing.T) {
	w := start(t, Options{})
	const n, size = 300, 200 << 10
	for _, half := range []bool{false, true} {
		c := w.dial()
		for range n { // each a segment of its own, 60 MB of replies
			c.send("BIG", strconv.Itoa(size))
		}
		c.send("ECHO", strings.Repeat("x", 20<<20)) // more than buffers of sockets hold
		if half {
			c.Conn.(*net.TCPConn).CloseWrite()
		}
		for range n {
			if v, err := c.Next(); err != nil || len(v.Str) != size {
				t.Fatalf("%d bytes, %v", len(v.Str), err)
			}
		}
		if v, err := c.Next(); err != nil || len(v.Str) != 20<<20 {
			t.Fatalf("%d bytes, %v", len(v.Str), err)
		}
		if half {
			c.wantEnd()
			<-c.h.closed
		}
	}
}

// Values that are sent from where they lie arrive whole and in order, also when the socket
// takes a part or nothing of them at first, and do not need their memory any more.
func TestReplyValue(t *testing.T) {
	w := start(t, Options{})
	c := w.dial()
	sizes := []int{0, 1, 100_000, 9_000_000, 20_000, 3_000_000}
	for i, n := range sizes {
		c.send("PING")
		c.send("VALUE", strconv.Itoa(n))
		c.send("ECHO", strconv.Itoa(i))
	}
	for i, n := range sizes {
		for _, want := range []string{"PONG", string(letters(n)), strconv.Itoa(i)} {
			if v, err := c.Next(); err != nil || string(v.Str) != want {
				t.Fatalf("value %d: %d bytes of %d are wrong, %v", i, len(v.Str), len(want), err)
			}
		}
	}
}

// A client is seen to leave at once that closes right behind its last command: one that
// asks for little, one that would be served, and one that has asked for much before.
func TestEndRightBehindTheLastCommand(t *testing.T) {
	w := start(t, Options{manualSweep: true})
	for i, commands := range []string{"PING\r\n", "PING\r\nBLOCK 0\r\n", "PING\r\n"} {
		if i == 2 && runtime.GOOS != "linux" {
			continue // the sweep sees it
		}
		for range 50 {
			c := w.dial()
			for range 10 * (i / 2) {
				c.Write([]byte("PING\r\n"))
				c.want("+PONG")
			}
			c.Write([]byte(commands))
			c.Conn.(*net.TCPConn).CloseWrite()
			c.want("+PONG")
			c.wantEnd()
			<-c.h.closed
		}
	}
}

// Pushes from many goroutines, mixed with replies: everything arrives whole,
// each pusher's in its order, and replies in theirs.
func TestPushOrder(t *testing.T) {
	w := start(t, Options{})
	c := w.dial()
	const pushers, each, replies = 8, 1000, 1000
	var wg sync.WaitGroup
	for p := range pushers {
		wg.Go(func() {
			for i := range each {
				pad := ""
				if i%100 == 0 {
					pad = strings.Repeat("x", 40<<10)
				}
				c.h.c.Push(resp.AppendBulkString(nil, fmt.Sprintf("%d %d %s", p, i, pad)))
			}
		})
	}
	go func() {
		for i := range replies {
			c.send("ECHO", "r "+strconv.Itoa(i)+" ")
		}
	}()
	next := map[string]int{}
	for range pushers*each + replies {
		v, err := c.Next()
		if err != nil {
			t.Fatal(err)
		}
		f := strings.SplitN(v.Text(), " ", 3)
		if f[1] != strconv.Itoa(next[f[0]]) {
			t.Fatalf("from %s: %s, want %d", f[0], f[1], next[f[0]])
		}
		next[f[0]]++
	}
	wg.Wait()
	poll(t, "nothing is pending", func() bool { return c.h.c.OutputPending() == 0 })
}

// What was pushed before a reply is written comes before it.
func TestPushBeforeReply(t *testing.T) {
	w := start(t, Options{})
	c := w.dial()
	for range 200 {
		c.h.c.Push([]byte("+pushed\r\n"))
		c.send("PING")
		c.want("+pushed")
		c.want("+PONG")
	}
	// Also when the connection ends with that reply.
	c.h.c.Push([]byte("+pushed\r\n"))
	c.send("QUIT")
	c.want("+pushed")
	c.want("+OK")
	c.wantEnd()
}

func TestHardLimit(t *testing.T) {
	w := start(t, Options{})
	w.s.SetLimits(Limits{clients.ClassPubSub: {Hard: 4 << 20}})
	c := w.dial()
	c.want("+OK", "SUBSCRIBE")
	other := w.dial()
	msg := make([]byte, 64<<10)
	done := make(chan struct{})
	go func() {
		defer close(done)
		for range 4000 { // 250 MB, far more than kernel buffers and limit
			c.h.c.Push(msg)
		}
	}()
	select {
	case <-done:
	case <-time.After(testlimit.Patience):
		t.Fatal("Push blocked")
	}
	<-c.h.closed
	if n := w.s.Stats().OutputLimitCloses; n != 1 {
		t.Errorf("OutputLimitCloses = %d, want 1", n)
	}
	other.want("+PONG", "PING")
}

func TestHardLimitOfReplies(t *testing.T) {
	w := start(t, Options{})
	w.s.SetLimits(Limits{clients.ClassNormal: {Hard: 1 << 20}})
	c := w.dial()
	c.send("BIG", "1000000")
	if v, err := c.Next(); err != nil || len(v.Str) != 1000000 {
		t.Fatalf("a reply below the limit: %d bytes, %v", len(v.Str), err)
	}
	c.send("BIG", "2000000")
	c.wantEnd()
	if n := w.s.Stats().OutputLimitCloses; n != 1 {
		t.Errorf("OutputLimitCloses = %d, want 1", n)
	}
}

// Over the soft limit a connection lives for the soft time, not longer, even if
// nobody pushes any more; one that recovers in time lives on.
func TestSoftLimit(t *testing.T) {
	w := start(t, Options{manualSweep: true})
	w.s.SetLimits(Limits{clients.ClassPubSub: {Soft: 1 << 20, SoftTime: time.Hour}})
	stuck, well := w.dial(), w.dial()
	for _, c := range []*client{stuck, well} {
		c.want("+OK", "SUBSCRIBE")
		c.h.c.Push(resp.AppendBulk(nil, make([]byte, 20<<20)))
	}
	now := time.Now()
	w.s.sweep(now.Add(50 * time.Minute))
	for i := range 2 { // a second time over the limit begins a new hour
		if v, err := well.Next(); err != nil || len(v.Str) != 20<<20 {
			t.Fatalf("%d bytes, %v", len(v.Str), err)
		}
		if i == 0 {
			poll(t, "nothing is pending", func() bool { return well.h.c.OutputPending() == 0 })
			w.s.sweep(now.Add(55 * time.Minute))
			well.h.c.Push(resp.AppendBulk(nil, make([]byte, 20<<20)))
		}
	}
	poll(t, "nothing is pending", func() bool { return well.h.c.OutputPending() == 0 })
	if n := w.s.Stats().OutputLimitCloses; n != 0 {
		t.Fatalf("OutputLimitCloses = %d within the soft time", n)
	}
	w.s.sweep(now.Add(2 * time.Hour))
	<-stuck.h.closed
	well.want("+PONG", "PING")
	if n := w.s.Stats().OutputLimitCloses; n != 1 {
		t.Errorf("OutputLimitCloses = %d, want 1", n)
	}
}

func TestKick(t *testing.T) {
	w := start(t, Options{})
	c := w.dial()
	for i := range 200 {
		// Served while the client waits; what it sent behind then runs.
		c.send("BLOCK", "0")
		if i%2 == 0 {
			c.send("PING")
		}
		poll(t, "served", func() bool { return c.h.serve("+served\r\n") })
		c.want("+served")
		if i%2 == 1 {
			c.send("PING")
		}
		c.want("+PONG")
	}
	// A kick without cause is harmless, alone or in a storm.
	before := c.h.feeds.Load()
	c.h.c.Kick()
	poll(t, "Feed was called", func() bool { return c.h.feeds.Load() > before })
	stop := make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() {
		for {
			select {
			case <-stop:
				return
			default:
				c.h.c.Kick()
			}
		}
	})
	for range 300 {
		c.want("+PONG", "PING")
	}
	close(stop)
	wg.Wait()
	c.want("+PONG", "PING")
}

func TestBlockTimesOut(t *testing.T) {
	w := start(t, Options{})
	c := w.dial()
	began := time.Now()
	c.send("BLOCK", "30")
	c.send("PING") // arrives meanwhile and must wait
	c.want("(nil)")
	if d := time.Since(began); d < 30*time.Millisecond {
		t.Errorf("timed out after %v", d)
	}
	c.want("+PONG")
	c.want("+PONG", "PING") // the deadline is gone
}

func TestBlockedClientGoesAway(t *testing.T) {
	w := start(t, Options{})
	c := w.dial()
	c.send("BLOCK", "0")
	poll(t, "parked", func() bool { return c.h.Parked() })
	c.Close()
	<-c.h.closed
}

// The last words reach a peer that goes on sending, and the connection does not
// wait for ever for one that never closes.
func TestLinger(t *testing.T) {
	w := start(t, Options{})
	c := w.dial()
	c.h.linger = 10 * time.Second
	more := make([]byte, 1<<20)
	for i := range more {
		more[i] = 'x'
	}
	if _, err := c.Write(append([]byte("QUIT\r\n"), more...)); err != nil {
		t.Fatal(err)
	}
	<-c.h.closed
	for range 20 { // far more than buffers hold: without lingering it meets a reset
		if _, err := c.Write(more); err != nil {
			t.Fatalf("sending on: %v", err)
		}
	}
	c.want("+OK")
	c.wantEnd()
	c.Close()
	poll(t, "the connection is gone", func() bool { return w.s.Connections() == 0 })

	c = w.dial()
	c.h.linger = 50 * time.Millisecond
	c.want("+OK", "QUIT")
	poll(t, "the connection is gone", func() bool { return w.s.Connections() == 0 })
}

func TestCloseFromElsewhere(t *testing.T) {
	w := start(t, Options{})
	idle, stuck := w.dial(), w.dial()
	stuck.send("BIG", strconv.Itoa(64<<20))
	poll(t, "the server is stuck in a write", func() bool { return stuck.h.c.OutputPending() > 0 })
	for _, c := range []*client{idle, stuck} {
		c.h.c.Close()
		c.h.c.Close()
		<-c.h.closed
	}
	idle.wantEnd()
	idle.h.c.Push([]byte("+late\r\n")) // harmless
}

func TestMaxClients(t *testing.T) {
	w := start(t, Options{Settings: func() Settings { return Settings{MaxClients: 2} }})
	a := w.dial()
	w.dial()
	third, err := net.Dial("tcp", w.g.Addrs()[0].String())
	if err != nil {
		t.Fatal(err)
	}
	defer third.Close()
	if b, err := io.ReadAll(third); err != nil || string(b) != "-ERR max number of clients reached\r\n" {
		t.Errorf("%q, %v", b, err)
	}
	a.want("+OK", "QUIT")
	poll(t, "a place is free", func() bool { return w.s.Connections() == 1 })
	w.dial()
	if n := w.s.Stats().Rejected; n != 1 {
		t.Errorf("Rejected = %d, want 1", n)
	}
}

// A handler asks more than once about a command. If the answer changed, it could refuse a SELECT or MULTI and then run what follows.
func TestPlaceIsTakenOnlyBetweenFeeds(t *testing.T) {
	w := start(t, Options{Settings: func() Settings { return Settings{MaxClients: 1} }})
	a, extra := w.dial(), w.dial()
	extra.send("OVER")
	poll(t, "stalled", func() bool { return extra.h.c.reads.Load() == 2 && extra.h.c.feeding.Load() })
	a.want("+OK", "QUIT")
	poll(t, "a place is free", func() bool { return w.s.Connections() == 1 })
	close(w.stall)
	extra.want("+true")
	extra.want("+false", "OVER")
}

// Only normal clients that wait for nothing are idle.
func TestIdleTimeout(t *testing.T) {
	w := start(t, Options{manualSweep: true, Settings: func() Settings { return Settings{IdleTimeout: time.Minute} }})
	idle, blocked, subscribed, busy := w.dial(), w.dial(), w.dial(), w.dial()
	blocked.send("BLOCK", "0")
	subscribed.want("+OK", "SUBSCRIBE")
	stalled := w.dial()
	stalled.send("STALL")
	poll(t, "parked", func() bool { return blocked.h.c.parked.Load() })
	poll(t, "stalled", func() bool { return stalled.h.c.reads.Load() == 2 && stalled.h.c.feeding.Load() })
	poll(t, "idle", func() bool { return idle.h.c.sends.Load() == 1 && !idle.h.c.feeding.Load() })
	now := time.Now()
	w.s.sweep(now)
	w.s.sweep(now.Add(time.Minute))
	if n := w.s.Stats().IdleCloses; n != 0 {
		t.Errorf("IdleCloses = %d after just a minute", n)
	}
	busy.want("+PONG", "PING")
	w.s.sweep(now.Add(time.Minute + time.Second))
	<-idle.h.closed
	idle.wantEnd()
	busy.want("+PONG", "PING")
	blocked.h.serve("+served\r\n")
	blocked.want("+served")
	w.s.sweep(now.Add(time.Minute + 2*time.Second)) // its idle time begins with the reply
	blocked.want("+PONG", "PING")
	close(w.stall)
	stalled.want("+PONG", "PING")
	subscribed.want("+PONG", "PING")
	if n := w.s.Stats().IdleCloses; n != 1 {
		t.Errorf("IdleCloses = %d, want 1", n)
	}
}

// A loop's memory depends on its own connections, not on how high their descriptors are. Otherwise
// it would grow with the number of processors times the number of clients.
func TestLoopMemoryWithHighDescriptors(t *testing.T) {
	const loops, files = 64, 3000
	w := start(t, Options{loops: loops, manualSweep: true})
	for range files {
		f, err := os.Open(os.DevNull)
		if err != nil {
			t.Skip(err)
		}
		defer f.Close()
	}
	live := func() int64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.GC() // empties the pools
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	before := live()
	for range loops {
		nc, err := net.Dial("tcp", w.g.Addrs()[0].String())
		if err != nil {
			t.Fatal(err)
		}
		defer nc.Close()
		nc.Write([]byte("PING\r\n"))
		if _, err := io.ReadFull(nc, make([]byte, 7)); err != nil {
			t.Fatal(err)
		}
	}
	if each := (live() - before) / loops; w.looped() && each > 8<<10 {
		t.Errorf("the first connection of a loop takes %d bytes", each)
	}
}

// A read stops at TCP's urgent mark, and what follows is read all the same.
func TestInputBehindUrgentByte(t *testing.T) {
	w := start(t, Options{})
	c := w.dial()
	c.send("STALL")
	poll(t, "stalled", func() bool { return c.h.c.reads.Load() == 2 })
	c.send("ECHO", "before")
	rawio.System(c.Conn).Control(func(fd uintptr) { syscall.Sendto(int(fd), []byte("!"), syscall.MSG_OOB, nil) })
	c.send("ECHO", "behind")
	close(w.stall)
	for _, want := range []string{"before", "behind"} {
		if v, err := c.Next(); err != nil || string(v.Str) != want {
			t.Fatalf("%q, %v; want %q", v.Str, err, want)
		}
	}
}

// A Handler that waits within Feed can learn that its client has gone.
func TestHangup(t *testing.T) {
	w := start(t, Options{})
	defer close(w.stall)
	c := w.dial()
	c.send("STALL")
	poll(t, "stalled", func() bool { return c.h.c.reads.Load() == 2 })
	hangup := c.h.c.Hangup()
	if c.h.c.Gone() {
		t.Error("gone while it is connected")
	}
	c.Close()
	poll(t, "gone", c.h.c.Gone)
	if w.looped() {
		<-hangup
	}
}
