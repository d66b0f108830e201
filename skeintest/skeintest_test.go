package skeintest

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"
)

// failing is a test that fails, and keeps its log.
type failing struct {
	testing.TB
	log      strings.Builder
	cleanups []func()
}

func (f *failing) Cleanup(do func()) { f.cleanups = append(f.cleanups, do) }
func (f *failing) Failed() bool      { return true }
func (f *failing) Log(args ...any)   { fmt.Fprintln(&f.log, args...) }
func (f *failing) end()              { f.cleanups[0]() }

// The log of a failed test tells what the nodes did, by names that a reader can follow.
func TestStoryOfAFailedTest(t *testing.T) {
	t.Parallel()
	f := &failing{TB: t}
	c := Cluster(f, 3, 1)
	n := c.Owner("k")
	successor := n.Replicas()[0]
	n.Kill()
	f.end()
	log := f.log.String()
	for _, want := range []string{
		fmt.Sprintf("%v: this node is a primary now", successor),
		fmt.Sprintf("node suspected [node %d]", n.i),
	} {
		if !strings.Contains(log, want) {
			t.Errorf("the log does not say %q:\n%s", want, log)
		}
	}
	if strings.Contains(log, n.id.String()) {
		t.Errorf("the log has ids of nodes instead of names:\n%s", log)
	}
}

// A client can end a node too.
func TestShutdownByClient(t *testing.T) {
	t.Parallel()
	s := Server(t)
	conn, err := s.Dial(t.Context(), "", "")
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	fmt.Fprint(conn, "SHUTDOWN NOSAVE\r\n")
	<-s.run.Done()
	if _, err := s.Dial(t.Context(), "", ""); err == nil {
		t.Error("a server that was shut down lets clients in")
	}
	s.Restart()
	s.must("SET", "k", "v")
}

// BenchmarkCluster measures how long six nodes take to serve, a failover, and their memory.
func BenchmarkCluster(b *testing.B) {
	var failover time.Duration
	before, nodes := resident(), 0
	b.ReportAllocs()
	for b.Loop() {
		c := Cluster(b, 3, 1)
		b.StopTimer()
		nodes += 6
		began := time.Now()
		c.Owner("k").Kill()
		failover += time.Since(began)
		b.StartTimer()
	}
	b.ReportMetric(float64(failover.Microseconds())/1000/float64(b.N), "ms/failover")
	b.ReportMetric(float64(resident()-before)/1e6/float64(nodes), "MB/node")
}

func BenchmarkServer(b *testing.B) {
	for b.Loop() {
		Server(b)
	}
}

// resident returns this process's memory, 0 where that is unknown.
func resident() int64 {
	text, err := os.ReadFile("/proc/self/statm")
	if err != nil {
		return 0
	}
	pages, _ := strconv.ParseInt(strings.Fields(string(text))[1], 10, 64)
	return pages * int64(os.Getpagesize())
}
