// Package labtest builds minimal nodes for tests of persistence and replication. A node has an engine,
// the value types, a change log and RDB files on a file system of the test's choice. It opens no
// sockets: its clients run commands through function calls. A test adds other parts, such as an
// append-only file, before it calls Serve.
//
// Read node.go, client.go.
package labtest

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/base/disk"
	"github.com/skeindb/skein/internal/base/disk/disktest"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/clientcmd"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/data/mem"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/durable/changelog"
	"github.com/skeindb/skein/internal/durable/persist"
	"github.com/skeindb/skein/internal/durable/repl"
	"github.com/skeindb/skein/internal/durable/repl/local"
	"github.com/skeindb/skein/internal/durable/snapshot"
	"github.com/skeindb/skein/internal/testkit/testlimit"
	"github.com/skeindb/skein/internal/types"
)

// Patience bounds every wait for something that must happen.
const Patience = testlimit.Patience

// Eventually polls until what returns "", and fails with what it says otherwise.
func Eventually(t testing.TB, what func() string) {
	t.Helper()
	last := ""
	for end := time.Now().Add(Patience); time.Now().Before(end); time.Sleep(time.Millisecond) {
		if last = what(); last == "" {
			return
		}
	}
	t.Fatalf("not within %v: %s", Patience, last)
}

// NewDisk is an empty file system with the directory "data", and with the one in
// which nodes have their data set.
func NewDisk() *disktest.FS {
	f := disktest.New()
	f.Mkdir("data")
	f.Mkdir(config.New().Dir.Get())
	return f
}

// Node is one node. The file of its data set is dump.rdb in the present directory.
type Node struct {
	T       testing.TB
	E       *engine.Engine
	Changes *changelog.Log
	Dataset *snapshot.Dataset
	Repl    *repl.Repl
	Saver   *persist.Saver
	Conf    *config.Config
	Book    *Book
	Log     *slog.Logger

	heap *mem.Heap
}

// Book keeps log messages.
type Book struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (b *Book) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.b.Write(p)
}

func (b *Book) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.b.String()
}

// New makes a node that holds nothing and runs no command yet. reserve is the
// memory that its data may take, in bytes.
func New(t testing.TB, fsys disk.FS, reserve int64) *Node {
	t.Helper()
	heap, err := mem.New(mem.Options{Shards: 4, Reserve: reserve})
	if err != nil {
		t.Fatal(err)
	}
	n := &Node{T: t, Book: &Book{}, Conf: config.New(), heap: heap}
	n.Log = slog.New(slog.NewTextHandler(n.Book, nil))
	env := &command.Env{}
	env.SetLimits(command.DefaultLimits())
	n.E = engine.New(engine.Options{Store: store.New(heap, types.Table(), 4), Env: env, Log: n.Log})
	n.Changes = changelog.New(n.E, false)
	n.Dataset = snapshot.New(context.Background(), n.E, n.Changes, n.Log)
	n.Dataset.SaveDelay, n.Dataset.LoadDelay = n.Conf.SaveDelay, n.Conf.LoadDelay
	n.Repl = repl.New(repl.Options{Data: n.Dataset, Log: n.Log, Settings: local.DefaultSettings})
	n.Set("dbfilename", "dump.rdb")
	n.NewSaver(fsys, nil)
	return n
}

// NewSaver gives the node another saver, with a clock that may be nil. Call it before Serve.
func (n *Node) NewSaver(fsys disk.FS, now func() time.Time) {
	n.Saver = persist.New(persist.Options{Data: n.Dataset, Config: n.Conf, Log: n.Log, FS: fsys, Now: now})
}

// Serve lets the node run commands: those of the data types, of saving, and more.
func (n *Node) Serve(more ...[]*command.Spec) {
	n.E.SetTable(command.NewTable(append([][]*command.Spec{engine.Specs(), clientcmd.Specs(), types.Specs(), n.Repl.Specs(), n.Saver.Specs()}, more...)...))
}

// Set gives a directive a value, as a configuration file does.
func (n *Node) Set(directive string, words ...string) {
	n.T.Helper()
	if err := n.Conf.Assign(directive, words...); err != nil {
		n.T.Fatal(err)
	}
}

// Close ends the node as well as it can. It drops what it holds: a test keeps its
// nodes to its end, and there may be hundreds of them.
func (n *Node) Close() {
	if n.E == nil {
		return
	}
	n.Saver.Stop()
	n.Repl.Close()
	n.E.Store.Close()
	n.heap.Close()
	n.E, n.Changes, n.Dataset, n.Repl, n.Saver, n.Conf, n.heap = nil, nil, nil, nil, nil, nil, nil
}

// Data is the whole data set as text.
func (n *Node) Data() string {
	var b strings.Builder
	c := n.Client()
	for db := range 3 {
		c.Do("SELECT " + fmt.Sprint(db))
		cursor := "0"
		for {
			r := c.Reply("SCAN " + cursor + " COUNT 1000")
			for _, k := range r.Elems[1].Elems {
				key := k.Text()
				fmt.Fprintf(&b, "%d %s %s %s\n", db, key, c.Do("PEXPIRETIME "+key), c.Do("DUMP "+key))
			}
			if cursor = r.Elems[0].Text(); cursor == "0" {
				break
			}
		}
	}
	return b.String() // SCAN's order is that of the hash, the same everywhere
}

// Fill writes values of all types in two databases.
func (n *Node) Fill(count int) {
	c := n.Client()
	for i := range count {
		c.Send(fmt.Sprintf("SET s%d value-%d", i, i), fmt.Sprintf("RPUSH l%d a b %d", i%7, i), fmt.Sprintf("SADD set%d %d m%d", i%5, i, i),
			fmt.Sprintf("ZADD z%d %d.5 m%d", i%3, i, i), fmt.Sprintf("HSET h%d f%d v%d", i%4, i, i), "INCR counter")
		if i%10 == 0 {
			c.Send("SELECT 2", fmt.Sprintf("SET other%d x PX 100000000", i), "MULTI", "INCR n", "SELECT 0", "INCR n", "EXEC")
		}
	}
	c.Take()
}

// Reset makes the node hold nothing again, for a fuzz target that takes the next
// input: no data, no log messages, no tap on the change log, no primary.
func (n *Node) Reset() {
	n.Changes.SetTap(nil)
	if n.Repl.IsReplica() {
		n.Repl.Promote()
	}
	n.E.Store.LockGlobal()
	for i := range n.E.Store.DBs() {
		if n.E.Store.DB(i).Keys() > 0 {
			n.E.FlushLocked(i, false)
		}
	}
	n.E.Store.UnlockGlobal()
	for n.E.Store.LazyfreePending() > 0 {
		runtime.Gosched()
	}
	n.Book.mu.Lock()
	n.Book.b.Reset()
	n.Book.mu.Unlock()
}
