package skeintest

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"syscall"
	"time"

	"github.com/skeindb/skein/internal/base/journal"
	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/server"
	"github.com/skeindb/skein/internal/server/embedded"
)

// Node is a server, alone or in a cluster.
type Node struct {
	w            *group
	i            int // place in group.nodes
	id, shard    model.NodeID
	settings     Settings
	dir          string
	clients, bus *port
	proxy        *port
	drive        drive
	faults       faults

	mu   sync.Mutex
	made *server.Server // nil: down
	run  *embedded.Node // nil until the node serves
	thaw func()         // nil: not paused
	past []journal.Event
}

// newID returns a random id of a node or a shard.
func newID() model.NodeID {
	var b [model.IDLen / 2]byte
	rand.Read(b[:])
	id, _ := model.ParseID(hex.EncodeToString(b[:]))
	return id
}

func newClusterID() uint64 {
	var b [8]byte
	rand.Read(b[:])
	return binary.LittleEndian.Uint64(b[:]) | 1
}

func (n *Node) write(name string, text []byte) error {
	return os.WriteFile(filepath.Join(n.dir, name), text, 0o600)
}

// start starts the node and waits until it accepts connections.
func (n *Node) start() error {
	set := map[string]string{
		"dir": n.dir, "save": "", "memory-reserve": "1gb", "io-uring": "no", "huge-pages": "no",
		"cluster-crash-detection": "refused",
	}
	for name, value := range n.settings {
		set[name] = value
	}
	o := embedded.Options{Settings: set, Env: server.Env{
		Clock: &n.w.clock, Nodes: &n.w.between, FS: &n.drive, Dial: n.dial, Watch: n.faults.watch,
	}}
	var err error
	if o.Clients, err = n.clients.listen(); err != nil {
		return fmt.Errorf("%v: %w", n, err)
	}
	if set["cluster-enabled"] == "yes" {
		if o.Bus, err = n.bus.listen(); err != nil {
			o.Clients.Close()
			return fmt.Errorf("%v: %w", n, err)
		}
		if o.Proxy, err = n.proxy.listen(); err != nil {
			o.Clients.Close()
			o.Bus.Close()
			return fmt.Errorf("%v: %w", n, err)
		}
	}
	n.faults.mu.Lock()
	n.faults.down = make(chan struct{})
	n.faults.mu.Unlock()
	o.Made = func(s *server.Server) { n.set(s, nil) }
	run, err := embedded.Start(context.Background(), o)
	if err != nil {
		n.set(nil, nil)
		return fmt.Errorf("%v: %w", n, err)
	}
	n.set(run.Server, run)
	return nil
}

func (n *Node) set(made *server.Server, run *embedded.Node) {
	n.mu.Lock()
	n.made, n.run = made, run
	n.mu.Unlock()
}

// server returns the node that runs, or is about to, or nil.
func (n *Node) server() *server.Server {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.run != nil {
		select {
		case <-n.run.Done(): // a client has sent SHUTDOWN
			return nil
		default:
		}
	}
	return n.made
}

// up returns the running node, or ends the test.
func (n *Node) up() *server.Server {
	n.w.t.Helper()
	s := n.server()
	if s == nil {
		n.w.t.Fatalf("skeintest: %v is down", n)
	}
	return s
}

// Addr returns the node's address. It stays the same when the node is restarted.
func (n *Node) Addr() string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(n.clients.number)) }

// ProxyAddr returns the address of the node's proxy port, where a client without cluster support reaches
// the whole cluster. For a single server it is Addr.
func (n *Node) ProxyAddr() string {
	if !n.w.clustered() {
		return n.Addr()
	}
	return net.JoinHostPort("127.0.0.1", strconv.Itoa(n.proxy.number))
}

// Dial connects to the node through memory, without a socket. It ignores its arguments: they
// are those that client libraries pass to the function that they connect with.
func (n *Node) Dial(ctx context.Context, network, addr string) (net.Conn, error) {
	s := n.server()
	if s == nil {
		return nil, &net.OpError{Op: "dial", Net: "pipe", Err: syscall.ECONNREFUSED}
	}
	return s.Dial()
}

// Advance moves the clock of this server, and of its cluster if it has one: see
// Nodes.Advance.
func (n *Node) Advance(d time.Duration) { n.w.advance(d) }

// Pause stops the node as if its process were stopped: connections stay and are accepted, and
// nothing answers. Others notice when time passes: see Advance.
func (n *Node) Pause() {
	n.w.t.Helper()
	s := n.up()
	n.w.waitForSync()
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.thaw == nil {
		n.thaw = s.Freeze()
	}
}

// Resume ends Pause, and returns when the cluster has dealt with what the node missed.
func (n *Node) Resume() {
	if n.resume() {
		n.w.converge()
	}
}

func (n *Node) resume() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	thaw := n.thaw
	if n.thaw = nil; thaw != nil {
		thaw()
	}
	return thaw != nil
}

func (n *Node) paused() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.thaw != nil
}

// Kill ends the node as kill -9 does: connections break, and data in memory is lost. Its
// replicas have got all that clients were told is written.
//
// In a cluster Kill returns when the others have dealt with it: a replica of the node serves
// in its place or, if there is none, all know that it is gone.
func (n *Node) Kill() {
	n.w.t.Helper()
	n.up()
	n.resume()
	n.w.waitForSync()
	if err := n.end(); err != nil {
		n.w.t.Fatalf("skeintest: %v: %v", n, err)
	}
	n.w.converge()
}

// end ends the node, if it runs, and keeps what it told.
func (n *Node) end() error {
	n.resume()
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.run == nil {
		return nil
	}
	close(n.faults.down)
	n.run.Kill()
	err := n.run.Wait()
	n.past = append(n.past, n.run.Events().After(0, journal.Most)...)
	n.made, n.run = nil, nil
	return errors.Join(err, n.clients.release(), n.bus.release(), n.proxy.release())
}

// Restart starts the node again, after it was killed if it runs, and returns when it serves,
// if enough others are there for that.
// Without save points or an append-only file in its settings it has no data, but for what its
// primary sends it.
func (n *Node) Restart() {
	n.w.t.Helper()
	if n.server() != nil {
		n.Kill()
	}
	if err := n.end(); err != nil { // stopped by SHUTDOWN
		n.w.t.Fatalf("skeintest: %v: %v", n, err)
	}
	if err := n.w.start(n); err != nil {
		n.w.t.Fatalf("skeintest: %v", err)
	}
	n.w.converge()
}
