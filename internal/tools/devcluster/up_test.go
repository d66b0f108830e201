package devcluster

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/testkit/testport"
	"github.com/skeindb/skein/internal/testkit/testredis"
)

func TestPlan(t *testing.T) {
	got, err := newPlan(3, 1, 7000)
	want := []place{
		{7000, 0, 0, 0, 5460}, {7001, 0, 1, 5461, 10921}, {7002, 0, 2, 10922, 16383},
		{7003, 0, 0, 0, 0}, {7004, 0, 1, 0, 0}, {7005, 0, 2, 0, 0},
	}
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("newPlan(3, 1, 7000) = %v, %v, want %v", got, err, want)
	}
	for _, n := range []int{1, 7, 100, 1000} { // all slots, each once
		plan, err := newPlan(n, 0, 1000)
		if err != nil {
			t.Fatal(err)
		}
		next := 0
		for _, p := range plan {
			if p.lo != next || p.hi < p.lo {
				t.Fatalf("%d primaries: %d-%d after slot %d", n, p.lo, p.hi, next)
			}
			next = p.hi + 1
		}
		if next != slots {
			t.Errorf("%d primaries cover %d slots", n, next)
		}
	}
	for _, bad := range [][3]int{{0, 1, 7000}, {3, -1, 7000}, {3, 1, 0}, {3, 1, 55531}, {20000, 0, 1}, {16384, 1 << 40, 1}} {
		if _, err := newPlan(bad[0], bad[1], bad[2]); err == nil {
			t.Errorf("newPlan(%v) accepts", bad)
		}
	}
}

func TestParse(t *testing.T) {
	var o Options
	cmd := command(func(parsed Options, _ io.Writer) error { o = parsed; return nil })
	cmd.SetArgs(strings.Fields("--primaries 5 --replicas 0 --port 9000 --dashboard-port 9100 --dir d --fresh --server x -- --maxmemory 1gb"))
	want := Options{5, 0, 9000, 0, 9100, "d", true, []string{"x"}, false, []string{"--maxmemory", "1gb"}}
	if err := cmd.Execute(); err != nil || !reflect.DeepEqual(o, want) {
		t.Errorf("options = %+v, %v, want %+v", o, err, want)
	}
	for args, want := range map[string]string{
		"--bogus 1":   "Bad directive",
		"--hz x":      "couldn't be parsed",
		"maxmemory 1": "unexpected argument",
	} {
		o.Args = strings.Fields(args)
		if _, err := New(o, io.Discard); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("New with %q: %v, want %s", args, err, want)
		}
	}
}

func TestNodesGetASecretOnlyIfTheyNeedOne(t *testing.T) {
	for args, want := range map[string]bool{
		"--requirepass p":                             false,
		"--bind *":                                    false,
		"--requirepass p --bind *":                    true,
		"--requirepass p --bind 127.0.0.1 -::1":       false,
		"--requirepass p --bind * --cluster-secret s": false,
		"--requirepass p --bind * --cluster-bus-port-protected-mode no": false,
	} {
		c, err := New(Options{Primaries: 1, Port: 7000, Server: []string{"skein"}, OwnServer: true, Args: strings.Fields(args)}, io.Discard)
		if err != nil {
			t.Fatal(err)
		}
		if line := c.command(c.nodes[0]).String(); strings.Contains(line, secretVariable) != want {
			t.Errorf("%s: the command is %s", args, line)
		}
	}
}

func TestOnlyANewClusterGetsTheDefaults(t *testing.T) {
	const all = "[appendonly yes shutdown-on-sigterm failover cluster-safe-writes yes cluster-safe-alone yes]"
	o := Options{Primaries: 1, Replicas: 1, Port: testport.FreeRange(t, 3), Dir: t.TempDir(), OwnServer: true}
	run := func(args, want string) {
		t.Helper()
		o.Args = strings.Fields(args)
		c, err := New(o, io.Discard)
		if err == nil {
			err = c.prepare()
		}
		if err == nil {
			err = os.WriteFile(filepath.Join(c.nodes[0].dir, "nodes.conf"), nil, 0o644)
		}
		if err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(c.defaults); got != want {
			t.Errorf("with %q: %s, want %s", args, got, want)
		}
	}

	run("", all)
	run("--appendonly yes", all)
	run("--appendonly no", strings.Replace(all, "appendonly yes ", "", 1))
	run("", strings.Replace(all, "appendonly yes ", "", 1))

	older := "skein up --fresh deletes the data and logs of the node in this directory.\n"
	if err := os.WriteFile(filepath.Join(o.Dir, strconv.Itoa(o.Port), markerFile), []byte(older), 0o644); err != nil {
		t.Fatal(err)
	}
	run("", "[]")

	o.Fresh = true
	run("", all)
	o.Replicas = 2
	run("", strings.Replace(all, " cluster-safe-alone yes", "", 1))
	o.OwnServer = false
	run("", "[]")
	o.OwnServer, o.Replicas = true, 0
	run("", "[appendonly yes]")
}

// --fresh deletes the files of its own nodes, also those of a release that wrote no marker, and
// nothing else.
func TestFreshDeletesOnlyItsOwnFiles(t *testing.T) {
	dir, port := t.TempDir(), testport.FreeRange(t, 4)
	in := func(i int, name string) string { return filepath.Join(dir, strconv.Itoa(port+i), name) }
	deleted := []string{in(0, "dump.rdb"), in(0, "dump.rdb.tmp"), in(0, "temp-repl-12.rdb"),
		in(0, "appendonlydir/appendonly.aof.1.base.rdb"), in(1, "appendonlydir/appendonly.aof.manifest"), in(1, "output.log"), in(1, "node.log"), in(1, "nodes.conf"),
		in(1, "nodes.conf.definitions"), in(1, "nodes.conf.definitions.log"), in(1, "nodes.conf.definitions.lines"), in(1, "nodes.conf.databases"),
		in(2, markerFile), in(2, "dump.rdb"), filepath.Join(dir, formedFile)}
	kept := []string{in(0, markerFile), in(0, "backup.rdb"), in(0, "dump.rdb.2024.tmp.bak"), in(0, "temp-mine.rdb"), in(0, "appendonlydir/backup.tar"),
		in(3, "dump.rdb"), in(3, "nodes.conf"), filepath.Join(dir, "2024", "invoices.txt")}
	for _, path := range append(deleted, kept...) {
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte("6\n"), 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	fresh := func(port int) error {
		c, err := New(Options{Primaries: 1, Port: port, Dir: dir, Fresh: true}, io.Discard)
		if err != nil {
			t.Fatal(err)
		}
		return c.prepare()
	}
	exist := func(want bool, paths ...string) {
		t.Helper()
		for _, path := range paths {
			if _, err := os.Stat(path); (err == nil) != want {
				t.Errorf("%s: exists = %v, want %v", path, err == nil, want)
			}
		}
	}
	if err := fresh(port + 3); err == nil {
		t.Error("a node may start in the directory of another server")
	}
	running, err := net.Listen("tcp", "127.0.0.1:"+strconv.Itoa(port+2))
	if err != nil {
		t.Fatal(err)
	}
	if err := fresh(port); err == nil {
		t.Error("--fresh succeeds while a node is running")
	}
	running.Close()
	exist(true, deleted...)
	if err := fresh(port); err != nil {
		t.Fatal(err)
	}
	exist(true, kept...)
	exist(false, append(deleted, in(1, ""), in(2, ""))...)
}

// output is a console's writer that can be waited on.
type output struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (o *output) Write(b []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.Write(b)
}

func (o *output) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.String()
}

func (o *output) await(t *testing.T, pattern string) {
	t.Helper()
	re := regexp.MustCompile(pattern)
	for deadline := time.Now().Add(60 * time.Second); time.Now().Before(deadline); time.Sleep(10 * time.Millisecond) {
		if re.MatchString(o.String()) {
			return
		}
	}
	t.Fatalf("never printed %q:\n%s", pattern, o)
}

// session is a Cluster under way.
type session struct {
	c    *Cluster
	out  *output
	stop context.CancelFunc
	done chan error
}

func start(t *testing.T, o Options) *session {
	t.Helper()
	s := &session{out: new(output), done: make(chan error, 1)}
	var err error
	if s.c, err = New(o, s.out); err != nil {
		t.Fatal(err)
	}
	s.c.every = 100 * time.Millisecond
	var ctx context.Context
	ctx, s.stop = context.WithCancel(t.Context())
	go func() { s.done <- s.c.Run(ctx) }()
	return s
}

// end stops the session and checks that it leaves in peace and no process behind.
func (s *session) end(t *testing.T) {
	t.Helper()
	s.stop()
	select {
	case err := <-s.done:
		if err != nil {
			t.Errorf("Run: %v", err)
		}
	case <-time.After(time.Minute):
		t.Fatalf("Run does not end:\n%s", s.out)
	}
	for _, n := range s.c.nodes {
		if pid, _ := n.process(); pid != 0 {
			t.Errorf("node %d still runs as %d", n.port, pid)
		}
		if err := portFree(n.host, n.port); err != nil {
			t.Error(err)
		}
	}
}

// With redis-server as the node: a cluster is formed, a node that dies comes
// back, and the next run finds the same nodes and the data.
func TestCluster(t *testing.T) {
	redis := testredis.Need(t, "redis-server")
	o := Options{Primaries: 3, Replicas: 1, Port: testport.FreeRange(t, 6), Dir: t.TempDir(), Server: []string{redis}, Args: []string{"--requirepass", "secret"}}
	s := start(t, o)
	s.out.await(t, `cluster is ready after .*redis-cli -c -p `+strconv.Itoa(o.Port)+` -a <password>\n`)
	ids := readyNodes(s.out.String())
	if len(ids) != 6 {
		t.Fatalf("%d nodes are said to be ready:\n%s", len(ids), s.out)
	}
	for i := range 3 {
		if want := fmt.Sprintf("node %d ready: primary of slots %d-%d ", o.Port+i, s.c.nodes[i].lo, s.c.nodes[i].hi); !strings.Contains(s.out.String(), want) {
			t.Errorf("output lacks %q:\n%s", want, s.out)
		}
		if want := fmt.Sprintf("node %d ready: replica of %s ", o.Port+3+i, ids[strconv.Itoa(o.Port+i)][:8]); !strings.Contains(s.out.String(), want) {
			t.Errorf("output lacks %q:\n%s", want, s.out)
		}
	}
	user := dialNode(t, o.Port)
	if _, err := user.do("SET", "foo{bar}", "v"); err != nil { // slot 5061, the first primary's
		t.Fatal(err)
	}

	victim := s.c.nodes[5]
	victim.mu.Lock()
	if victim.proxy != "" {
		t.Error("the dashboard would wait for Redis to answer on an inherited socket")
	}
	victim.mu.Unlock()
	pid, _ := victim.process()
	if err := syscall.Kill(pid, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	s.out.await(t, fmt.Sprintf(`node %d ended \(signal: killed\) and restarts in 200ms`, victim.port))
	s.out.await(t, `state ok \| slots 16384/16384 \| 6/6 nodes up, 3 primaries \| \d+ ops/s`)
	if again, _ := victim.process(); again == pid || again == 0 {
		t.Errorf("process of the killed node: %d, was %d", again, pid)
	}
	s.end(t)

	wrong := o
	wrong.Replicas = 0
	if c, err := New(wrong, new(output)); err != nil {
		t.Error(err)
	} else if err := c.Run(t.Context()); err == nil || !strings.Contains(err.Error(), "has a cluster of 6 nodes, not 3") {
		t.Errorf("another number of nodes: %v", err)
	}

	s = start(t, o)
	s.out.await(t, `cluster is ready`)
	if again := readyNodes(s.out.String()); !reflect.DeepEqual(again, ids) {
		t.Errorf("the second time the ids are %v, were %v", again, ids)
	}
	if v, err := dialNode(t, o.Port).do("GET", "foo{bar}"); v != "v" || err != nil {
		t.Errorf("the second time GET = %q, %v", v, err)
	}
	if c, err := New(o, new(output)); err != nil {
		t.Error(err)
	} else if err := c.Run(t.Context()); err == nil || !strings.Contains(err.Error(), "another cluster may be running") {
		t.Errorf("a second cluster on the same ports: %v", err)
	}
	s.end(t)
}

func dialNode(t *testing.T, port int) *nodeConn {
	t.Helper()
	c, err := dial("127.0.0.1:"+strconv.Itoa(port), "secret")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.close)
	return c
}

// readyNodes returns port -> id of the "ready" lines.
func readyNodes(text string) map[string]string {
	ids := make(map[string]string)
	for _, m := range regexp.MustCompile(`node (\d+) ready: .*  id ([0-9a-f]{40})\n`).FindAllStringSubmatch(text, -1) {
		ids[m[1]] = m[2]
	}
	return ids
}

// A node that cannot start ends the run with a word on where to look.
func TestHopeless(t *testing.T) {
	s := start(t, Options{Primaries: 1, Port: testport.FreeRange(t, 1), Dir: t.TempDir(), Server: []string{"/bin/false"}})
	select {
	case err := <-s.done:
		if err == nil || !strings.Contains(err.Error(), "does not start; see the logs in ") {
			t.Errorf("Run = %v", err)
		}
	case <-time.After(time.Minute):
		t.Fatalf("Run does not give up:\n%s", s.out)
	}
	s.stop()
}

func TestAnotherPortOnOldData(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{"7000/" + markerFile, "7000/nodes.conf"} {
		os.MkdirAll(filepath.Join(dir, "7000"), 0o755)
		if err := os.WriteFile(filepath.Join(dir, name), nil, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	for port, want := range map[int]string{7000: "<nil>", 9000: "was created with --port 7000"} {
		c, err := New(Options{Primaries: 1, Port: port, Dir: dir}, io.Discard)
		if err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(c.checkPorts()); !strings.Contains(got, want) {
			t.Errorf("--port %d: %s, want %q", port, got, want)
		}
	}
}
