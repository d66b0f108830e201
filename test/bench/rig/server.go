package rig

import (
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/skeindb/skein/internal/base/resp"
)

// Server is a running server.
type Server struct {
	*Process
	Port      string
	busPort   string
	rig       *Rig
	name, log string
	conn      net.Conn
	in        *resp.Reader
}

// Start starts a server without persistence in a new folder, and waits until it serves. args are
// more directives, which may override those defaults.
func (r *Rig) Start(p Program, args ...string) *Server {
	s := r.Launch(p, args...)
	s.AwaitStart()
	return s
}

// Launch is Start without the wait.
func (r *Rig) Launch(p Program, args ...string) *Server {
	dir := Must(os.MkdirTemp(r.Dir, "server-"))
	s := &Server{Port: FreePort(), rig: r, name: p.Name, log: filepath.Join(dir, "log")}
	s.Process = r.Spawn(s.log, pinned(r.ServerCores, slices.Concat(p.argv,
		[]string{"--port", s.Port, "--bind", "127.0.0.1", "--dir", dir, "--save", "", "--appendonly", "no"}, args))...)
	return s
}

// AwaitStart waits until a server that has been launched serves.
func (s *Server) AwaitStart() {
	Await(s.name+" serves", func() bool {
		select {
		case <-s.done:
			Check(fmt.Errorf("%s does not start:\n%s", s.name, readFile(s.log)))
		default:
		}
		if s.conn == nil {
			conn, err := net.Dial("tcp", s.Addr())
			if err != nil {
				return false
			}
			s.conn, s.in = conn, resp.NewReader(conn)
		}
		reply, err := s.Try("PING")
		return err == nil && reply.Text() == "PONG"
	})
}

// Reconnect returns the same server with another connection, for another goroutine.
func (s Server) Reconnect() *Server {
	s.conn = nil
	s.AwaitStart()
	return &s
}

// FreePort returns a port on which nobody listens. It is below the range that the kernel gives to
// clients, of which a benchmark opens thousands.
func FreePort() string {
	for {
		port := strconv.Itoa(11000 + rand.IntN(10000))
		if _, again := givenPorts.LoadOrStore(port, true); again {
			continue
		}
		if l, err := net.Listen("tcp", "127.0.0.1:"+port); err == nil {
			l.Close()
			return port
		}
	}
}

// givenPorts holds what FreePort has returned, because a server may not listen there yet.
var givenPorts sync.Map

// Addr returns the server's address.
func (s *Server) Addr() string { return "127.0.0.1:" + s.Port }

// Try runs a command, and returns an error reply as an error.
func (s *Server) Try(args ...string) (resp.Reply, error) {
	if _, err := s.conn.Write(resp.AppendCommandStrings(nil, args...)); err != nil {
		return resp.Reply{}, err
	}
	return s.next()
}

func (s *Server) next() (resp.Reply, error) {
	r, err := s.in.Next()
	if err == nil && r.Kind == resp.Error {
		err = fmt.Errorf("%s replies %s", s.Addr(), r.Text())
	}
	return r, err
}

// Do runs a command that must succeed.
func (s *Server) Do(args ...string) resp.Reply { return Must(s.Try(args...)) }

// AwaitText waits until the reply to a command contains a text.
func (s *Server) AwaitText(text string, args ...string) {
	Await(fmt.Sprintf("%s has %q in %v", s.Addr(), text, args), func() bool {
		r, err := s.Try(args...)
		return err == nil && strings.Contains(r.Text(), text)
	})
}

// Fill runs the commands that generate sends, in pipelines.
func (s *Server) Fill(generate func(send func(args ...string))) { s.FillRefusable("", generate) }

// FillRefusable is Fill for commands that the server may refuse with an error code, unless that is empty.
func (s *Server) FillRefusable(code string, generate func(send func(args ...string))) {
	var out []byte
	n := 0
	flush := func() {
		Must(s.conn.Write(out))
		for out = out[:0]; n > 0; n-- {
			if r, err := s.next(); code == "" || r.Kind != resp.Error || !strings.HasPrefix(r.Text(), code+" ") {
				Check(err)
			}
		}
	}
	generate(func(args ...string) {
		out = resp.AppendCommandStrings(out, args...)
		if n++; n == 1000 {
			flush()
		}
	})
	flush()
}

// Info returns a number from INFO.
func (s *Server) Info(field string) float64 { return NumberAfter(s.Do("INFO").Text(), "\n"+field+":") }

// Resident returns the bytes of the process that are in RAM.
func (s *Server) Resident() float64 {
	return 1024 * NumberAfter(readFile(fmt.Sprintf("/proc/%d/status", s.PID)), "VmRSS:")
}

// ResidentData is Resident without the pages of files, such as the program. The kernel loads and drops
// those at any time, which would distort a difference.
func (s *Server) ResidentData() float64 {
	status := readFile(fmt.Sprintf("/proc/%d/status", s.PID))
	return 1024 * (NumberAfter(status, "VmRSS:") - NumberAfter(status, "RssFile:"))
}

// NumberAfter returns the number that follows a label in a text.
func NumberAfter(text, label string) float64 {
	_, rest, ok := strings.Cut(text, label)
	if !ok {
		Check(fmt.Errorf("no field %q", label))
	}
	return Must(strconv.ParseFloat(strings.Fields(rest)[0], 64))
}

// CPUNanos returns the time that the process has run so far, with its ended threads but without its
// children. Source: clock_getcpuclockid(3).
func (p *Process) CPUNanos() float64 {
	var t unix.Timespec
	Check(unix.ClockGettime(int32(^p.PID<<3|2), &t))
	return float64(t.Nano())
}

// Benchmark runs redis-benchmark against the server and returns its output.
func (s *Server) Benchmark(args ...string) string {
	return s.rig.Client(append([]string{"redis-benchmark", "-p", s.Port}, args...)...)
}

// SpawnBenchmark is Benchmark in the background.
func (s *Server) SpawnBenchmark(args ...string) *Process {
	return s.rig.Spawn("", pinned(s.rig.ClientCores, append([]string{"redis-benchmark", "-p", s.Port}, args...))...)
}

// Remove ends the server at once, and deletes its files.
func (s *Server) Remove() {
	s.Kill()
	s.conn.Close()
	Check(os.RemoveAll(filepath.Dir(s.log)))
}

// Shutdown stops the server without saving, and waits for its end.
func (s *Server) Shutdown() {
	s.Try("SHUTDOWN", "NOSAVE") // there is no reply
	<-s.done
	s.conn.Close()
}
