package devcluster

import (
	"cmp"
	"context"
	crand "crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/hashslot"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/tools/dashboard"
	"github.com/skeindb/skein/internal/tools/health"
)

// dashboardOffset is the difference between the first node's port and the dashboard's default.
const dashboardOffset = 1000

// bench carries out the actions of the dashboard's buttons: they break things, and show how the
// cluster repairs them.
type bench struct {
	c    *Cluster
	look *health.Watcher

	mu   sync.Mutex
	load context.CancelFunc // stops the load; nil: there is none
}

// listenDashboard opens the dashboard's port. Only clients on this machine can connect.
func (c *Cluster) listenDashboard() (net.Listener, error) {
	port := cmp.Or(c.opts.DashboardPort, c.nodes[0].port+dashboardOffset)
	l, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", port))
	if err != nil && c.opts.DashboardPort == 0 {
		l, err = net.Listen("tcp", "127.0.0.1:0")
	}
	if err != nil {
		return nil, fmt.Errorf("up: %w; choose another --dashboard-port", err)
	}
	return l, nil
}

// serveDashboard serves the dashboard, with buttons, until ctx ends. It returns the URL, which
// contains the token that the buttons need.
func (c *Cluster) serveDashboard(ctx context.Context, l net.Listener) string {
	var seeds []string
	for _, n := range c.nodes {
		seeds = append(seeds, n.addr())
	}
	b := &bench{c: c, look: health.New(health.Options{Seeds: seeds, Auth: func() (user, password string) { return "", c.auth },
		Dial: client.Dial, Name: resp.DashboardName})}
	secret := make([]byte, 16)
	crand.Read(secret)
	token := hex.EncodeToString(secret)
	p := dashboard.New(dashboard.Options{Watcher: b.look, Token: token, Data: &dashboard.Data{Dial: client.Dial, Proxy: b.dialProxy}, Private: func() bool { return c.auth != "" }, Actions: map[string]dashboard.Action{
		"kill": b.kill, "start": b.start, "pause": b.signal(syscall.SIGSTOP, "is paused"),
		"resume": b.signal(syscall.SIGCONT, "is running again"), "restart": b.signal(syscall.SIGTERM, "is restarting"),
		"cut": b.cut, "join": b.join,
		"failover": b.failover, "move": b.move, "load": b.startLoad, "quiet": b.stopLoad,
	}})
	srv := &http.Server{Handler: p, ReadHeaderTimeout: 10 * time.Second}
	go srv.Serve(l)
	go b.look.Run(ctx, func() bool { return p.Viewers() == 0 })
	context.AfterFunc(ctx, func() {
		b.stopLoad(nil)
		srv.Close()
	})
	return fmt.Sprintf("http://%s/#token=%s", l.Addr(), token)
}

// dashboardSocket gives a node's command a listening socket on this machine. The caller closes the file after the start.
// Other programs get none: they would keep it open without answering.
func (c *Cluster) dashboardSocket(cmd *exec.Cmd) (file *os.File, addr string, err error) {
	if !c.opts.OwnServer {
		return nil, "", nil
	}
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		return nil, "", err
	}
	defer l.Close()
	file, err = l.File()
	cmd.ExtraFiles, cmd.Env = []*os.File{file}, append(cmd.Environ(), dashboard.SocketVariable+"=3")
	return file, l.Addr().String(), err
}

// dialProxy is dashboard.Data.Proxy. It uses the first node that serves.
func (b *bench) dialProxy(ctx context.Context) (conn net.Conn, addr string, err error) {
	for _, seen := range b.look.Picture().Nodes {
		if n, err := b.node(map[string]string{"node": seen.Addr}); err == nil && seen.Up && !seen.Loading && seen.Refuses == "" {
			n.mu.Lock()
			proxy := n.proxy
			n.mu.Unlock()
			if proxy == "" {
				continue
			}
			if conn, err := client.Dial(ctx, proxy); err == nil {
				return conn, seen.Addr, nil
			}
		}
	}
	return nil, "", errors.New("no node serves")
}

func (n *node) addr() string { return net.JoinHostPort(n.host, strconv.Itoa(n.port)) }

// node returns the node that a button is about.
func (b *bench) node(args map[string]string) (*node, error) {
	for _, n := range b.c.nodes {
		if n.addr() == args["node"] {
			return n, nil
		}
	}
	return nil, fmt.Errorf("unknown node %q", args["node"])
}

func (b *bench) signal(sig syscall.Signal, what string) dashboard.Action {
	return func(args map[string]string) (string, error) {
		n, err := b.node(args)
		if err != nil {
			return "", err
		}
		if pid, _ := n.process(); pid == 0 {
			return "", fmt.Errorf("node %d is not running", n.port)
		}
		if sig == syscall.SIGTERM {
			n.signal(syscall.SIGCONT) // a stopped process would not get the other signal
		}
		n.signal(sig)
		return fmt.Sprintf("Node %d %s.", n.port, what), nil
	}
}

func (b *bench) kill(args map[string]string) (string, error) {
	n, err := b.node(args)
	if err != nil {
		return "", err
	}
	if !n.holdDown() {
		return "", fmt.Errorf("node %d is not running", n.port)
	}
	return fmt.Sprintf("Node %d was killed, and stays down until you start it.", n.port), nil
}

func (b *bench) start(args map[string]string) (string, error) {
	n, err := b.node(args)
	if err != nil {
		return "", err
	}
	if !n.release() {
		return "", fmt.Errorf("node %d was not killed; if it is paused, resume it", n.port)
	}
	return fmt.Sprintf("Node %d is starting.", n.port), nil
}

// ask sends one command to a node.
func (b *bench) ask(n *node, args ...string) (string, error) {
	conn, err := dial(n.addr(), b.c.auth)
	if err != nil {
		return "", err
	}
	defer conn.close()
	return conn.do(args...)
}

func (b *bench) cut(args map[string]string) (string, error) {
	n, err := b.node(args)
	if err != nil {
		return "", err
	}
	if _, err := b.ask(n, "DEBUG", "DROP-CLUSTER-PACKET-FILTER", "-2"); err != nil {
		return "", err
	}
	return fmt.Sprintf("Node %d drops all cluster bus messages from other nodes.", n.port), nil
}

// join undoes cut. It also closes the node's links, because a lost ping is repeated only on a new link.
func (b *bench) join(args map[string]string) (string, error) {
	n, err := b.node(args)
	if err != nil {
		return "", err
	}
	if _, err := b.ask(n, "DEBUG", "DROP-CLUSTER-PACKET-FILTER", "-1"); err != nil {
		return "", err
	}
	nodes, err := b.ask(n, "CLUSTER", "NODES")
	if err != nil {
		return "", err
	}
	for line := range strings.Lines(nodes) {
		id, _, _ := strings.Cut(line, " ")
		if _, err := b.ask(n, "DEBUG", "CLUSTERLINK", "KILL", "ALL", id); err != nil {
			return "", err
		}
	}
	return fmt.Sprintf("Node %d accepts cluster bus messages again.", n.port), nil
}

func (b *bench) failover(args map[string]string) (string, error) {
	n, err := b.node(args)
	if err != nil {
		return "", err
	}
	if _, err := b.ask(n, "CLUSTER", "FAILOVER"); err != nil {
		return "", err
	}
	return fmt.Sprintf("Replica %d has started a failover.", n.port), nil
}

// moveSlots is how many slots are moved by one press of the button.
const moveSlots = 1000

// move moves slots to the named primary from the one that has most.
func (b *bench) move(args map[string]string) (string, error) {
	p := b.look.Picture()
	var to *health.Node
	var from *health.Shard
	for i, s := range p.Shards {
		if n := p.Nodes[s.Primary]; n.Addr == args["node"] {
			to = n
		} else if n.Up && (from == nil || s.Count > from.Count) {
			from = &p.Shards[i]
		}
	}
	if to == nil || from == nil || from.Count == 0 {
		return "", errors.New("no other running primary has slots")
	}
	last := from.Slots[len(from.Slots)-1]
	first := max(last[0], last[1]-moveSlots+1)
	source, err := b.node(map[string]string{"node": p.Nodes[from.Primary].Addr})
	if err != nil {
		return "", err
	}
	if _, err := b.ask(source, "CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", strconv.Itoa(first), strconv.Itoa(last[1]), "NODE", to.ID); err != nil {
		return "", err
	}
	return fmt.Sprintf("Moving slots %d-%d from node %d to %s.", first, last[1], source.port, to.Addr), nil
}

// The load consists of loadBatch reads and writes every loadEvery.
const (
	loadEvery = 20 * time.Millisecond
	loadBatch = 50
	loadKeys  = 10_000
)

func (b *bench) startLoad(map[string]string) (string, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.load != nil {
		return "The test load is already running.", nil
	}
	ctx, cancel := context.WithCancel(context.Background())
	b.load = cancel
	go b.write(ctx)
	return fmt.Sprintf("Started a test load of up to %d commands per second.", int(loadBatch*time.Second/loadEvery)), nil
}

func (b *bench) stopLoad(map[string]string) (string, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.load != nil {
		b.load()
		b.load = nil
	}
	return "Stopped the test load.", nil
}

// write produces the load. It does not repeat a command that fails, since the dashboard is to show
// that.
func (b *bench) write(ctx context.Context) {
	conns := map[string]*nodeConn{}
	defer func() {
		for _, c := range conns {
			c.close()
		}
	}()
	t := time.NewTicker(loadEvery)
	defer t.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-t.C:
		}
		owners := b.owners()
		for range loadBatch {
			key := "load:" + strconv.Itoa(rand.IntN(loadKeys))
			addr := owners[hashslot.Slot([]byte(key))]
			if addr == "" {
				continue
			}
			c := conns[addr]
			if c == nil {
				var err error
				if c, err = dial(addr, b.c.auth); err != nil {
					break
				}
				conns[addr] = c
			}
			command := []string{"SET", key, "0123456789abcdef"}
			if rand.IntN(2) == 0 {
				command = []string{"GET", key}
			}
			if _, err := c.do(command...); err != nil && !client.Refused(err) {
				c.close()
				delete(conns, addr)
				break
			}
		}
	}
}

// owners returns, for each slot, the address of the primary that serves it.
func (b *bench) owners() (owners [health.SlotCount]string) {
	p := b.look.Picture()
	for _, s := range p.Shards {
		n := p.Nodes[s.Primary]
		if !n.Up {
			continue
		}
		for _, r := range s.Slots {
			for slot := r[0]; slot <= r[1]; slot++ {
				owners[slot] = n.Addr
			}
		}
	}
	return owners
}
