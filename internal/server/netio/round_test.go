package netio

import (
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/server/uring"
	"github.com/skeindb/skein/internal/testkit/testlimit"
)

// serving changes the options of start, if it is set.
var serving func(*Options)

// needRing skips a test where there is no io_uring.
func needRing(t testing.TB) {
	t.Helper()
	r, err := uring.New(maxRound)
	if err != nil {
		t.Skip("no io_uring here: ", err)
	}
	r.Close()
}

// What holds of connections holds on a busy server with rings, and where each has a goroutine, as on other
// systems than Linux.
func TestWaysOfServing(t *testing.T) {
	defer func() { serving = nil }()
	serving = func(o *Options) { o.Ring = true }
	t.Run("in rounds", testConnections)
	serving = func(o *Options) { o.loops = -1 }
	t.Run("by goroutines", testConnections)
}

func testConnections(t *testing.T) {
	for _, tt := range []struct {
		name string
		f    func(*testing.T)
	}{
		{"Pipeline", TestPipeline},
		{"RoundTripDoesNotAllocate", TestRoundTripDoesNotAllocate},
		{"IdleConnectionMemory", TestIdleConnectionMemory},
		{"BigArgument", TestBigArgument},
		{"IdleBufferShrinks", TestIdleBufferShrinks},
		{"QueryLimit", TestQueryLimit},
		{"WholePipelineBeforeReading", TestWholePipelineBeforeReading},
		{"PushOrder", TestPushOrder},
		{"PushBeforeReply", TestPushBeforeReply},
		{"HardLimit", TestHardLimit},
		{"HardLimitOfReplies", TestHardLimitOfReplies},
		{"SoftLimit", TestSoftLimit},
		{"Kick", TestKick},
		{"BlockTimesOut", TestBlockTimesOut},
		{"BlockedClientGoesAway", TestBlockedClientGoesAway},
		{"Linger", TestLinger},
		{"CloseFromElsewhere", TestCloseFromElsewhere},
		{"MaxClients", TestMaxClients},
		{"IdleTimeout", TestIdleTimeout},
		{"UnixSocket", TestUnixSocket},
		{"ProtectedMode", TestProtectedMode},
		{"TLS", TestTLS},
	} {
		t.Run(tt.name, tt.f)
	}
}

// Many clients, each with a request under way all the time, get their own replies,
// and share system calls. Some are killed in the midst of it.
func TestConnectionsShareCalls(t *testing.T) {
	needRing(t)
	for _, procs := range []int{1, 4} {
		t.Run(fmt.Sprintf("%d processors", procs), func(t *testing.T) {
			defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(procs))
			w := start(t, Options{Ring: true, loops: procs})
			if n := w.s.Stats().Rings; n != procs {
				t.Fatalf("%d rings for %d processors", n, procs)
			}
			var all sync.WaitGroup
			for i := range 50 {
				c := w.dial()
				doomed := i%5 == 4
				all.Go(func() {
					for round := range 300 {
						word := fmt.Sprintf("%d of %d", round, i)
						reply := fmt.Sprintf("$%d\r\n%s\r\n", len(word), word)
						if doomed && round == 150 {
							c.h.c.Close()
						}
						req := fmt.Sprintf("*2\r\n$4\r\nECHO\r\n%s", reply)
						c.Conn.Write([]byte(req))
						got := make([]byte, len(reply))
						c.Conn.SetReadDeadline(time.Now().Add(testlimit.Patience))
						for n := 0; n < len(got); {
							k, err := c.Conn.Read(got[n:])
							if n += k; err != nil {
								if !doomed || isTimeout(err) {
									t.Errorf("client %d, round %d: %v", i, round, err)
								}
								return
							}
						}
						if string(got) != reply {
							t.Errorf("client %d: got %q, want %q", i, got, reply)
							return
						}
					}
					if doomed {
						t.Errorf("client %d outlives its connection", i)
					}
				})
			}
			all.Wait()
			st := w.s.Stats()
			if st.RingCalls == 0 || st.RingMoves < 2*st.RingCalls {
				t.Errorf("%d calls for %d of %d transfers", st.RingCalls, st.RingMoves, st.ReadCalls+st.SendCalls)
			}
		})
	}
}

// inOneRound has each client send what send says, while the server's only loop is held up, so that it finds them
// all waiting.
func (w *world) inOneRound(clients []*client, send func(i int, c *client)) {
	l := w.s.loops[0]
	poll(w.t, "the workers rest", func() bool {
		l.mu.Lock()
		defer l.mu.Unlock()
		if l.called || slices.ContainsFunc(clients, func(c *client) bool { return c.h.c.sock.busy }) {
			return false
		}
		l.called = true // but nobody comes
		return true
	})
	for i, c := range clients {
		send(i, c)
	}
	poll(w.t, "all are in the line", func() bool {
		l.mu.Lock()
		defer l.mu.Unlock()
		if l.waiting.n < len(clients) {
			return false
		}
		l.called = false
		l.call()
		return true
	})
}

// oneLoop starts a busy server with one processor, one loop and n clients.
func oneLoop(t *testing.T, o Options, n int) (w *world, clients []*client) {
	needRing(t)
	procs := runtime.GOMAXPROCS(1)
	t.Cleanup(func() { runtime.GOMAXPROCS(procs) })
	o.Ring, o.loops, o.manualSweep = true, 1, true
	w = start(t, o)
	for range n {
		clients = append(clients, w.dial())
	}
	return w, clients
}

// More connections than a round holds get their own replies, with few system calls, and Options.Received sees
// each request once.
func TestFullRounds(t *testing.T) {
	var mu sync.Mutex
	seen := map[string]int{}
	w, clients := oneLoop(t, Options{Received: func(reads [][]byte) {
		mu.Lock()
		defer mu.Unlock()
		for _, b := range reads {
			seen[string(b)]++
		}
	}}, 3*maxRound+5)
	w.inOneRound(clients, func(i int, c *client) { c.send("ECHO", strconv.Itoa(i)) })
	for i, c := range clients {
		c.want(strconv.Quote(strconv.Itoa(i)))
	}
	mu.Lock()
	defer mu.Unlock()
	once := 0
	for i := range clients {
		if seen[string(resp.AppendCommandStrings(nil, "ECHO", strconv.Itoa(i)))] == 1 {
			once++
		}
	}
	if once != len(clients) || once != len(seen) {
		t.Errorf("%d of %d requests were shown once, of %d reads", once, len(clients), len(seen))
	}
	if st := w.s.Stats(); st.RingCalls == 0 || st.RingMoves < st.RingCalls*maxRound/4 {
		t.Errorf("%d transfers in %d calls", st.RingMoves, st.RingCalls)
	}
}

// A worker that is held up while it reads, as by preemption, does not make the others serve each client alone.
func TestRoundsGoOnBesideAWorkerThatIsHeldUp(t *testing.T) {
	var rounds atomic.Int32
	release := make(chan struct{})
	w, clients := oneLoop(t, Options{Received: func([][]byte) {
		if round := rounds.Add(1); round == 1 {
			<-release
		}
	}}, 3*maxRound)
	defer close(release)

	w.inOneRound(clients, func(_ int, c *client) { c.send("PING") })
	poll(t, "two more rounds are read", func() bool { return rounds.Load() == 3 })
}

// Handlers that wait hold up neither the replies before them nor the requests behind them, and the workers that
// this took go again.
func TestWaitingHandlersHoldNobodyUp(t *testing.T) {
	w, clients := oneLoop(t, Options{}, 2*maxRound)
	w.inOneRound(clients, func(i int, c *client) { c.send([]string{"PING", "STALL"}[i%2]) })
	for i := 0; i < len(clients); i += 2 {
		clients[i].want("+PONG")
	}
	close(w.stall)
	for _, c := range clients {
		c.want("+PONG", "PING")
	}
	l := w.s.loops[0]
	poll(t, "workers go", func() bool {
		w.s.sweep(time.Now())
		l.mu.Lock()
		defer l.mu.Unlock()
		return len(l.idle) <= 2
	})
}

// The poller's own goroutine serves a lonely request. If that waits, others are served all the same.
func TestLonelyHandlerThatWaits(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(2))
	w := start(t, Options{loops: 1})
	stalled, quick := w.dial(), w.dial()
	for range 20 {
		feeds := stalled.h.feeds.Load()
		stalled.send("STALL")
		poll(t, "the Handler waits", func() bool { return stalled.h.feeds.Load() > feeds })
		quick.want("+PONG", "PING")
		w.stall <- struct{}{}
		stalled.want("+PONG", "PING")
	}
}

// Replies of a round that a socket takes in part, or not at all, arrive whole and before what follows them.
func TestRoundMeetsFullSocket(t *testing.T) {
	w, clients := oneLoop(t, Options{}, 2)
	slow := clients[0]
	slow.h.c.control(func(fd int) { syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_SNDBUF, 1) })
	word := func(i int) string { return strconv.Itoa(i) + strings.Repeat("x", maxRoundReply-100) }
	sent := 0
	for ; slow.h.c.OutputPending() == 0; sent++ {
		w.inOneRound(clients, func(_ int, c *client) { c.send("ECHO", word(sent)) })
		clients[1].want(strconv.Quote(word(sent)))
	}
	slow.send("PING")
	for i := range sent {
		slow.want(strconv.Quote(word(i)))
	}
	slow.want("+PONG")
}

// What is pushed while a reply waits for the end of its round comes behind all of that reply.
func TestRestOfReplyGoesFirst(t *testing.T) {
	c := start(t, Options{}).dial()
	conn, reply := c.h.c, []byte("+reply\r\n")
	conn.out.wr.Lock()
	conn.out.pending.Add(int64(len(reply)))
	conn.Push([]byte("+pushed\r\n"))
	conn.posted(&uring.Op{Buf: reply, N: -1, Err: syscall.EAGAIN})
	c.want("+reply")
	c.want("+pushed")
	poll(t, "nothing is pending", func() bool { return conn.OutputPending() == 0 })
}

// A ring that fails while it is in use is given up, and nothing is lost.
func TestRingFails(t *testing.T) {
	w, clients := oneLoop(t, Options{}, 10)
	g := &w.s.loops[0].ring
	g.mu.Lock()
	g.r.Close() // Do fails
	g.mu.Unlock()
	w.inOneRound(clients, func(_ int, c *client) { c.send("PING") })
	for _, c := range clients {
		c.want("+PONG")
	}
	if w.s.Stats().Rings != 0 {
		t.Error("the ring counts as in use")
	}
}

// Without io_uring connections are served as ever, and the log says so once.
func TestNoRing(t *testing.T) {
	needRing(t)
	var log strings.Builder
	w := start(t, Options{Ring: true, Log: slog.New(slog.NewTextHandler(&log, nil)),
		newRing: func(int) (*uring.Ring, error) { return nil, errors.New("not here") }})
	if n := strings.Count(log.String(), "io_uring"); n != 1 || !strings.Contains(log.String(), "not here") {
		t.Errorf("log: %s", log.String())
	}
	w.dial().want("+PONG", "PING")
	if st := w.s.Stats(); st.Rings != 0 || st.RingCalls != 0 {
		t.Errorf("%+v", st)
	}
}

// Where the system gives fewer rings than there are processors those are used.
func TestFewRings(t *testing.T) {
	needRing(t)
	left := 1
	w := start(t, Options{Ring: true, loops: 3, newRing: func(n int) (*uring.Ring, error) {
		if left--; left < 0 {
			return nil, errors.New("no more")
		}
		return uring.New(n)
	}})
	if n := w.s.Stats().Rings; n != 1 {
		t.Errorf("%d rings, want 1", n)
	}
	w.dial().want("+PONG", "PING")
}

// After Shutdown no descriptor of a ring is left.
func TestRingsAreClosed(t *testing.T) {
	needRing(t)
	w := start(t, Options{Ring: true})
	w.dial().want("+PONG", "PING")
	w.s.Shutdown(t.Context())
	if n := w.s.Stats().Rings; n != 0 {
		t.Errorf("%d rings", n)
	}
	for _, l := range w.s.loops {
		if n, err := l.ring.r.Do([]*uring.Op{}); n != 0 || err == nil {
			t.Error("a ring is open")
		}
	}
}
