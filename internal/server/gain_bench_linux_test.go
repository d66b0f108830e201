package server

import (
	"cmp"
	"context"
	"crypto/sha1"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/base/rawio"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/server/netio"
)

// BenchmarkGain measures what a second core adds. One server has one processor and another has two, and they take turns.
// Each iteration is one turn of both. The median gain is reported apart for the times when the cores were near and far.
//
// A client in another process would take the second core. So a client here has no goroutine: when its session has read a
// pipeline, the same worker writes the next one to the socket. The sockets are Unix sockets, both ends of which together
// cost about as much as the server's end of a TCP connection. Everything else is the real server, with the rounds of netio.
func BenchmarkGain(b *testing.B) {
	if runtime.NumCPU() < 2 {
		b.Skip("needs two cores")
	}
	for _, load := range gainLoads() {
		for _, depth := range []int{1, 16, 1000} {
			b.Run(fmt.Sprintf("%s/%d", load.name, depth), func(b *testing.B) { measureGain(b, load, depth) })
		}
	}
}

func measureGain(b *testing.B, load gainLoad, depth int) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0))
	one, two := startSaturated(b, 1, load, depth), startSaturated(b, 2, load, depth)

	samples := map[string][]float64{}
	for b.Loop() {
		alone := one.rate()
		runtime.GOMAXPROCS(2)
		before := passLine(b)
		together := two.rate()
		after := passLine(b)

		samples["one-core/s"] = append(samples["one-core/s"], alone)
		if state := distance(before); state == distance(after) {
			samples[state+"-gain"] = append(samples[state+"-gain"], together/alone)
			samples[state+"-ns"] = append(samples[state+"-ns"], float64(before+after)/2)
		}
	}

	b.ReportMetric(0, "ns/op")
	for unit, values := range samples {
		slices.Sort(values)
		b.ReportMetric(values[len(values)/2], unit)
		if state, ok := strings.CutSuffix(unit, "-gain"); ok {
			b.ReportMetric(float64(len(values)), state+"-turns")
		}
	}
}

// gainLoad is a row of BenchmarkGain.
type gainLoad struct {
	name    string
	file    bool              // the server has an append-only file
	prepare [][]string        // these run once
	next    func() [][]string // returns what a client sends without waiting, even if it does not pipeline
}

func gainLoads() []gainLoad {
	const (
		keys    = 200_000
		limiter = "local n = redis.call('INCR', KEYS[1]) if n == 1 then redis.call('PEXPIRE', KEYS[1], 60000) end return n"
		job     = "local id = redis.call('INCR', KEYS[1]) % 100 redis.call('HSET', ARGV[1] .. id, 'data', ARGV[2]) return id"
	)
	random, value := rand.New(rand.NewPCG(1, 2)), strings.Repeat("v", 32)
	draw := func(prefix string, n int) string { return prefix + strconv.Itoa(random.IntN(n)) }
	set := func() [][]string { return [][]string{{"SET", draw("key:", keys), value}} }

	fill := []string{"MSET"}
	for i := range keys {
		fill = append(fill, "key:"+strconv.Itoa(i), value)
	}
	return []gainLoad{
		{"GET", false, [][]string{fill}, func() [][]string { return [][]string{{"GET", draw("key:", keys)}} }},
		{"SET", false, nil, set},
		{"SET with the file", true, nil, set},
		{"MULTI with the file", true, nil, func() [][]string { return [][]string{{"MULTI"}, {"INCR", draw("n:", keys)}, set()[0], {"EXEC"}} }},
		{"XADD with the file", true, nil, func() [][]string {
			return [][]string{{"XADD", draw("s:", 1000), "MAXLEN", "~", "200", "*", "f", value}}
		}},
		{"Script with declared keys and the file", true, [][]string{{"SCRIPT", "LOAD", limiter}}, func() [][]string {
			return [][]string{{"EVALSHA", scriptName(limiter), "1", draw("n:", keys)}}
		}},
		{"Indexed HSET", false, [][]string{strings.Fields("FT.CREATE i PREFIX 1 h: SCHEMA t TAG n NUMERIC")}, func() [][]string {
			return [][]string{{"HSET", draw("h:", keys), "t", draw("t", 100), "n", draw("", 10_000)}}
		}},
		{"INCR of one key", false, nil, func() [][]string { return [][]string{{"INCR", "hot"}} }},
		{"Script that builds key names", false, [][]string{{"SCRIPT", "LOAD", job}}, func() [][]string {
			queue := draw("queue:", 64) + ":"
			return [][]string{{"EVALSHA", scriptName(job), "1", queue + "id", queue, value}}
		}},
	}
}

func scriptName(source string) string { return fmt.Sprintf("%x", sha1.Sum([]byte(source))) }

// saturated is a server whose clients always have their next pipeline ready, while it is its turn.
type saturated struct {
	b          *testing.B
	processors int
	pipelines  [][]byte
	commands   int // in each of them
	clients    []*tirelessClient
	running    atomic.Bool
	resting    chan struct{} // gets an element from each client at the end of a turn
}

func startSaturated(b *testing.B, processors int, load gainLoad, depth int) *saturated {
	runtime.GOMAXPROCS(processors)
	s := startForGain(b, load)

	const commandsInAll = 160_000
	sat := &saturated{b: b, processors: processors, resting: make(chan struct{})}
	for len(sat.pipelines)*depth < commandsInAll {
		var pipeline []byte
		for sat.commands = 0; sat.commands < depth; {
			for _, args := range load.next() {
				pipeline = resp.AppendCommandStrings(pipeline, args...)
				sat.commands++
			}
		}
		sat.pipelines = append(sat.pipelines, pipeline)
	}

	clients := 50
	if depth > 16 {
		clients = 8
	}
	sat.connect(s, clients)
	sat.rate() // the keys come into being
	return sat
}

// startForGain starts a server, and prepares it for a load. At the end it checks that no command has failed.
func startForGain(b *testing.B, load gainLoad) *Server {
	cfg, socket := config.New(), socketPath(b)
	directives := map[string]string{"port": "0", "unixsocket": socket, "dir": b.TempDir(), "save": "", "auto-aof-rewrite-percentage": "0"}
	if load.file {
		directives["appendonly"] = "yes"
	}
	for name, value := range directives {
		if err := cfg.Assign(name, value); err != nil {
			b.Fatal(err)
		}
	}
	s, err := New(cfg, slog.New(slog.DiscardHandler))
	if err != nil {
		b.Fatal(err)
	}
	runUntilCleanup(b, s)

	conn, err := net.Dial("unix", socket)
	if err != nil {
		b.Fatal(err)
	}
	replies := resp.NewReader(conn)
	do := func(args ...string) string {
		_, errWrite := conn.Write(resp.AppendCommandStrings(nil, args...))
		reply, err := replies.Next()
		if err = cmp.Or(errWrite, err); err != nil {
			b.Fatal(err)
		}
		return reply.Text()
	}
	for _, args := range load.prepare {
		do(args...)
	}
	b.Cleanup(func() {
		defer conn.Close()
		if errors := do("INFO", "errorstats"); strings.Contains(errors, "errorstat_") {
			b.Errorf("commands have failed: %s", errors)
		}
	})
	return s
}

// socketPath returns a path that is short enough for a Unix socket.
func socketPath(b *testing.B) string {
	dir, err := os.MkdirTemp("", "gain")
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { os.RemoveAll(dir) })
	return filepath.Join(dir, "socket")
}

// connect gives the server a second set of network loops, whose sessions are also the clients.
func (sat *saturated) connect(s *Server, clients int) {
	opened, options := make(chan *tirelessClient, 1), s.netOptions()
	options.Open = func(c *netio.Conn) netio.Handler {
		client := &tirelessClient{Session: s.engine.Open(c), of: sat}
		opened <- client
		return client
	}
	loops, path := netio.New(options), socketPath(sat.b)
	sat.b.Cleanup(func() { loops.Shutdown(context.Background()) })
	_, err := loops.ListenUnix(path, 0)
	if err != nil {
		sat.b.Fatal(err)
	}

	for i := range clients {
		fd, err := syscall.Socket(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_NONBLOCK|syscall.SOCK_CLOEXEC, 0)
		if err == nil {
			sat.b.Cleanup(func() { syscall.Close(fd) })
			err = syscall.Connect(fd, &syscall.SockaddrUnix{Name: path})
		}
		if err != nil {
			sat.b.Fatal(err)
		}

		client := <-opened
		client.fd, client.next = fd, i*len(sat.pipelines)/clients
		sat.clients = append(sat.clients, client)
	}
}

// rate gives the server a turn, and returns the commands that it has run in a second.
func (sat *saturated) rate() float64 {
	const settling, measured = 60 * time.Millisecond, 200 * time.Millisecond // netio first chooses the number of loops
	runtime.GOMAXPROCS(sat.processors)
	sat.running.Store(true)
	for _, c := range sat.clients {
		c.send()
	}

	time.Sleep(settling)
	began, before := time.Now(), sat.served()
	time.Sleep(measured)
	rate := float64((sat.served()-before)*int64(sat.commands)) / time.Since(began).Seconds()

	sat.running.Store(false)
	for range sat.clients {
		<-sat.resting
	}
	return rate
}

func (sat *saturated) served() (pipelines int64) {
	for _, c := range sat.clients {
		pipelines += c.served.Load()
	}
	return pipelines
}

// tirelessClient is a session together with its client.
type tirelessClient struct {
	*engine.Session
	of      *saturated
	fd      int          // the client's end of the socket
	next    int          // index of the pipeline to send
	unread  atomic.Int64 // bytes of the last pipeline that the session has yet to run
	served  atomic.Int64
	replies [64 << 10]byte
}

// Feed implements netio.Handler.
func (c *tirelessClient) Feed(in []byte) (used int) {
	used = c.Session.Feed(in)
	if used == 0 || c.unread.Add(-int64(used)) > 0 {
		return used
	}

	c.served.Add(1)
	if c.of.running.Load() {
		c.send()
	} else {
		c.of.resting <- struct{}{}
	}
	return used
}

// send discards the replies that have come, and writes the next pipeline.
func (c *tirelessClient) send() {
	for n := len(c.replies); n == len(c.replies); {
		n, _ = rawio.Read(c.fd, c.replies[:])
	}

	pipeline := c.of.pipelines[c.next%len(c.of.pipelines)]
	c.next++
	c.unread.Store(int64(len(pipeline)))
	n, err := rawio.Write(c.fd, pipeline)
	if n != len(pipeline) {
		panic(fmt.Sprintf("the socket has taken %d of a pipeline's %d bytes: %v", n, len(pipeline), err))
	}
}

// distance names the state of two cores that pass a cache line in the given time. Cores that share a cache take about
// 50 ns, and others over 150 ns. A virtual machine's cores can change between the two within seconds.
func distance(pass time.Duration) string {
	if pass < 110*time.Nanosecond {
		return "near"
	}
	return "far"
}

// passLine returns the time in which a cache line passes between the first two cores that the process may use.
func passLine(b *testing.B) time.Duration {
	const trials, passes = 21, 400
	var allowed unix.CPUSet
	if err := unix.SchedGetaffinity(0, &allowed); err != nil {
		b.Fatal(err)
	}

	var count atomic.Int64 // the two threads raise it in turns
	var times [trials]time.Duration
	var threads sync.WaitGroup
	for core, side := 0, int64(0); side < 2; core++ {
		if !allowed.IsSet(core) {
			continue
		}
		var only unix.CPUSet
		only.Set(core)
		first := side
		side++

		threads.Go(func() {
			runtime.LockOSThread() // the thread ends with the goroutine
			if err := unix.SchedSetaffinity(0, &only); err != nil {
				b.Error(err)
			}
			for trial := range int64(trials) {
				began := time.Now()
				for mine := trial*passes + first; mine < (trial+1)*passes; mine += 2 {
					for count.Load() != mine {
					}
					count.Add(1)
				}
				if first == 0 {
					times[trial] = time.Since(began) / passes
				}
			}
		})
	}
	threads.Wait()
	slices.Sort(times[:])
	return times[trials/2]
}
