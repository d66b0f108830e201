package repl

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/base/stats"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/clientcmd"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/data/mem"
	"github.com/skeindb/skein/internal/data/rdb"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/durable/changelog"
	"github.com/skeindb/skein/internal/durable/repl/local"
	"github.com/skeindb/skein/internal/durable/role"
	"github.com/skeindb/skein/internal/durable/snapshot"
	"github.com/skeindb/skein/internal/server/netio"
	"github.com/skeindb/skein/internal/testkit/testlimit"
	"github.com/skeindb/skein/internal/testkit/testport"
	"github.com/skeindb/skein/internal/types"
)

type Settings = local.Settings

// patience bounds every wait for something that must happen.
const patience = testlimit.Patience

// eventually polls until ok, and fails with what state says otherwise.
func eventually(t testing.TB, what string, ok func() bool, state func() string) {
	t.Helper()
	for end := time.Now().Add(patience); time.Now().Before(end); time.Sleep(2 * time.Millisecond) {
		if ok() {
			return
		}
	}
	t.Fatalf("%s: not within %v; last state:\n%s", what, patience, state())
}

// node is a server in this process, on a port of its own.
type node struct {
	t     testing.TB
	st    *store.Store
	e     *engine.Engine
	net   *netio.Server
	repl  *Repl
	port  int
	logs  *logBook
	links *links

	mu    sync.Mutex
	set   Settings
	conns []*netio.Conn // all that were accepted, in order
	asked atomic.Int64  // how often for them
}

// links are the connections that a follower made, so that tests can cut them.
type links struct {
	mu    sync.Mutex
	conns []net.Conn
	deny  bool
	open  atomic.Int32 // how many of them the follower has not closed
}

// countedConn counts in links.open.
type countedConn struct {
	net.Conn
	closed func()
}

func (c countedConn) Close() error {
	c.closed()
	return c.Conn.Close()
}

func (l *links) dial(ctx context.Context, host string, port int) (io.ReadWriteCloser, error) {
	l.mu.Lock()
	deny := l.deny
	l.mu.Unlock()
	if deny {
		return nil, fmt.Errorf("test: no route")
	}
	var d net.Dialer
	c, err := d.DialContext(ctx, "tcp", net.JoinHostPort(host, strconv.Itoa(port)))
	if err != nil {
		return nil, err
	}
	l.mu.Lock()
	l.conns = append(l.conns, c)
	l.mu.Unlock()
	l.open.Add(1)
	return countedConn{c, sync.OnceFunc(func() { l.open.Add(-1) })}, nil
}

// cut closes all links, and refuses new ones while deny is set.
func (l *links) cut(deny bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, c := range l.conns {
		c.Close()
	}
	l.conns, l.deny = nil, deny
}

// logBook keeps log messages.
type logBook struct {
	mu    sync.Mutex
	lines []string
}

func (b *logBook) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.lines = append(b.lines, string(p))
	return len(p), nil
}

func (b *logBook) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return strings.Join(b.lines, "")
}

// retry is the time between a node's attempts to connect.
const retry = 20 * time.Millisecond

func newNode(t testing.TB, change func(*Settings), more ...*command.Spec) *node {
	t.Helper()
	return newNodeWith(t, func(*Options) {}, change, more...)
}

// newNodeWith is newNode with other options.
func newNodeWith(t testing.TB, options func(*Options), change func(*Settings), more ...*command.Spec) *node {
	t.Helper()
	heap, err := mem.New(mem.Options{Reserve: 160 << 20})
	if err != nil {
		t.Fatal(err)
	}
	n := &node{t: t, st: store.New(heap, types.Table(), 16), logs: &logBook{}, links: &links{}, set: local.DefaultSettings()}
	n.set.Timeout = 10 * time.Second
	if change != nil {
		change(&n.set)
	}
	n.e = engine.New(engine.Options{Store: n.st, Env: &command.Env{}})
	log := slog.New(slog.NewTextHandler(n.logs, nil))
	n.net = netio.New(netio.Options{Open: func(c *netio.Conn) netio.Handler {
		n.mu.Lock()
		n.conns = append(n.conns, c)
		n.mu.Unlock()
		return n.e.Open(c)
	}})
	n.port = testport.Free(t)
	n.set.AnnouncePort = n.port
	dir := t.TempDir()
	o := Options{Data: newDataset(n.e), Log: log, Retry: retry, Dial: n.links.dial, Settings: func() Settings {
		n.asked.Add(1)
		n.mu.Lock()
		defer n.mu.Unlock()
		return n.set
	}, NewSpool: func() (local.Spool, error) { return os.CreateTemp(dir, "spool") }, DiskFree: func() int64 { return 1 << 40 }}
	options(&o)
	n.repl = New(o)
	n.e.SetTable(command.NewTable(engine.Specs(), clientcmd.Specs(), types.Specs(), n.repl.Specs(), more))
	if _, err := n.net.ListenTCP([]string{"127.0.0.1"}, n.port, 128, nil); err != nil { // last: sessions need all of it
		t.Fatal(err)
	}
	n.repl.Start()
	t.Cleanup(n.close)
	return n
}

func (n *node) close() {
	n.repl.Close()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	n.net.Shutdown(ctx)
	n.st.Close()
	n.st.Heap.Close()
}

func (n *node) change(f func(*Settings)) {
	n.mu.Lock()
	f(&n.set)
	n.mu.Unlock()
	n.repl.Refresh()
}

// accepted returns the node's end of a connection. The first is 0.
func (n *node) accepted(i int) *netio.Conn {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.conns[i]
}

// testClient is a connection of a test to any server.
type testClient struct {
	t testing.TB
	c net.Conn
	r *resp.Reader
}

func dialPort(t testing.TB, port int) *testClient {
	t.Helper()
	c, err := net.Dial("tcp", "127.0.0.1:"+strconv.Itoa(port))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return &testClient{t, c, resp.NewReader(c)}
}

func (n *node) client() *testClient { return dialPort(n.t, n.port) }

// do sends a command, words split at blanks, and returns the reply as text.
func (c *testClient) do(line string) string {
	c.t.Helper()
	c.c.SetDeadline(time.Now().Add(patience))
	v, err := c.r.Do(c.c, strings.Fields(line)...)
	if err != nil {
		c.t.Fatalf("%s: %v", line, err)
	}
	return v.String()
}

// want does a command and checks the reply.
func (c *testClient) want(line, reply string) {
	c.t.Helper()
	if got := c.do(line); got != reply {
		c.t.Fatalf("%s = %s, want %s", line, got, reply)
	}
}

// info returns a field of INFO replication.
func (n *node) infoText() string { return stats.Lines(n.repl, stats.Replication) }

func (n *node) info(field string) string { return infoField(n.infoText(), field) }

func infoField(text, field string) string {
	for _, line := range strings.Split(text, "\r\n") {
		if v, ok := strings.CutPrefix(line, field+":"); ok {
			return v
		}
	}
	return ""
}

// content is every key of a node with its value as DUMP would show it.
func (n *node) content() map[string]string {
	m := map[string]string{}
	n.st.LockGlobal()
	defer n.st.UnlockGlobal()
	for i := range n.st.DBs() {
		db := n.st.DB(i)
		for slot := db.NextOccupied(0); slot < store.Slots; slot = db.NextOccupied(slot + 1) {
			for pos := uint64(0); ; {
				pos = db.ScanSlot(uint16(slot), pos, 100, func(o *store.Obj) {
					m[fmt.Sprintf("%d/%s", i, o.Key())] = string(rdb.AppendRecord(nil, o, &rdb.RecordOptions{}))
				})
				if pos == 0 {
					break
				}
			}
		}
	}
	return m
}

// waitForSync waits until replica has all that primary logged, and compares the data.
func waitForSync(t testing.TB, primary *node, replicas ...*node) {
	t.Helper()
	for _, r := range replicas {
		eventually(t, "replica in sync", func() bool {
			s := r.repl.Replica.Status()
			return s.LinkUp && s.Offset == primary.repl.Offset()
		}, func() string {
			return fmt.Sprintf("primary offset %d\n%s\nreplica:\n%s\n%s\nprimary log:\n%s", primary.repl.Offset(), primary.infoText(), r.infoText(), r.logs, primary.logs)
		})
		want, got := primary.content(), r.content()
		if !maps.Equal(want, got) {
			t.Fatalf("%d keys at the primary, %d at the replica: %s", len(want), len(got), difference(want, got))
		}
	}
}

func difference(want, got map[string]string) string {
	var out []string
	for _, k := range slices.Sorted(maps.Keys(want)) {
		if got[k] != want[k] {
			out = append(out, fmt.Sprintf("%s: %q, want %q", k, got[k], want[k]))
		}
	}
	for _, k := range slices.Sorted(maps.Keys(got)) {
		if _, ok := want[k]; !ok {
			out = append(out, k+": should not be there")
		}
	}
	return strings.Join(out[:min(len(out), 10)], "\n")
}

func newDataset(e *engine.Engine) *snapshot.Dataset {
	return snapshot.New(context.Background(), e, changelog.New(e, false), slog.New(slog.DiscardHandler))
}

// fakeCluster makes a node behave as in cluster mode.
type fakeCluster struct{}

func (fakeCluster) NodeID() string    { return "" }
func (fakeCluster) PrimaryID() string { return "" }
func (fakeCluster) Message([]byte)    {}

// primaryWatcher is a RoleObserver that passes on changes of the primary.
type primaryWatcher struct {
	changed func(host string, port int)
}

func (w primaryWatcher) RoleChanged(s role.State) { w.changed(s.Primary.Host, s.Primary.Port) }
