package devcluster

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"time"
)

// node is one server process and what is known about it.
type node struct {
	place
	host string // IP address
	dir  string

	mu     sync.Mutex
	proc   *os.Process   // nil while it is not running
	proxy  string        // where the running process forwards the commands of the dashboard
	starts int           // how often it was started
	held   chan struct{} // not nil while the user keeps it down; closed when that ends

	conn *nodeConn // for Run's goroutine
}

// A node that dies is started again after a pause. The pause doubles from minPause to
// maxPause, and is reset once the node has run for as long as steady.
const (
	minPause = 200 * time.Millisecond
	maxPause = 10 * time.Second
	steady   = 30 * time.Second
)

// launcher starts processes on one thread, which must live as long as they do: a child gets
// its death signal when the thread that started it ends, not only when the process does.
type launcher chan func()

func newLauncher() launcher {
	l := make(launcher)
	go func() {
		runtime.LockOSThread()
		for f := range l {
			f()
		}
	}()
	return l
}

func (l launcher) start(cmd *exec.Cmd) (err error) {
	done := make(chan struct{})
	l <- func() {
		err = cmd.Start()
		close(done)
	}
	<-done
	return err
}

// secretVariable keeps Cluster.secret off the nodes' command lines.
const secretVariable = "SKEIN_UP_CLUSTER_SECRET"

// command returns the command that starts n. The user's options can override the options
// before them, but not those after them.
func (c *Cluster) command(n *node) *exec.Cmd {
	args := append([]string{}, c.opts.Server[1:]...)
	args = append(args,
		"--bind", "127.0.0.1",
		"--logfile", filepath.Join(n.dir, "node.log"),
		"--cluster-node-timeout", "5000",
		"--enable-debug-command", "local", // for the dashboard's Disconnect button
		"--repl-diskless-sync-delay", "0")
	for _, d := range c.defaults {
		args = append(args, "--"+d.name, d.value)
	}
	if c.share > 0 {
		args = append(args, "--memory-reserve", strconv.FormatInt(c.share, 10))
	}
	args = append(args, c.opts.Args...)
	if c.secret != "" {
		args = append(args, "--from-env", "cluster-secret", secretVariable)
	}
	if n.proxyPort != 0 {
		args = append(args, "--proxy-port", strconv.Itoa(n.proxyPort))
	}
	args = append(args,
		"--port", strconv.Itoa(n.port),
		"--dir", n.dir,
		"--cluster-enabled", "yes",
		"--cluster-config-file", "nodes.conf",
		"--daemonize", "no")
	cmd := exec.Command(c.opts.Server[0], args...)
	cmd.SysProcAttr = childAttr(c.stopSignal())
	if c.secret != "" {
		cmd.Env = append(cmd.Environ(), secretVariable+"="+c.secret)
	}
	return cmd
}

// keep keeps n's process running until ctx ends, and starts it again if it dies. Then it
// asks the process to stop and waits for its end.
func (c *Cluster) keep(ctx context.Context, n *node) {
	pause := minPause
	for ctx.Err() == nil {
		began := time.Now()
		err := c.runOnce(ctx, n)
		if ctx.Err() != nil {
			return
		}
		if held := n.heldDown(); held != nil {
			c.out.Linef("node %d was killed from the dashboard, and stays down until it is started there", n.port)
			select {
			case <-ctx.Done():
			case <-held:
			}
			continue
		}
		if time.Since(began) > steady {
			pause = minPause
		}
		c.out.Linef("node %d ended (%v) and restarts in %v; its log is %s", n.port, err, pause, filepath.Join(n.dir, "node.log"))
		select {
		case <-ctx.Done():
		case <-time.After(pause):
		}
		pause = min(2*pause, maxPause)
	}
}

// runOnce starts n's process and waits for its end. When ctx ends it asks the process to
// stop. What the process prints before it opens its log is also written to a file.
func (c *Cluster) runOnce(ctx context.Context, n *node) error {
	cmd := c.command(n)
	output, err := os.OpenFile(filepath.Join(n.dir, "output.log"), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o644)
	if err != nil {
		return err
	}
	defer output.Close()
	cmd.Stdout, cmd.Stderr = output, output
	socket, proxy, err := c.dashboardSocket(cmd)
	if err != nil {
		return err
	}
	err = c.launch.start(cmd)
	if socket.Close(); err != nil {
		return err
	}
	n.mu.Lock()
	n.proc, n.proxy = cmd.Process, proxy
	n.starts++
	n.mu.Unlock()
	defer context.AfterFunc(ctx, func() { n.signal(c.stopSignal()) })()
	err = cmd.Wait()
	n.mu.Lock()
	n.proc, n.proxy = nil, ""
	n.mu.Unlock()
	if err == nil {
		return fmt.Errorf("exit status 0")
	}
	return err
}

// stopSignal returns the signal that stops a node together with all others, so without a handover.
func (c *Cluster) stopSignal() syscall.Signal {
	if slices.Contains(c.defaults, handover) {
		return syscall.SIGINT
	}
	return syscall.SIGTERM
}

// signal sends sig to n's process if it is running.
func (n *node) signal(sig syscall.Signal) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.proc != nil {
		n.proc.Signal(sig) // an error means that it has just ended
	}
}

// holdDown kills n's process, which then stays down until release. It reports whether the process was running.
func (n *node) holdDown() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.proc == nil || n.held != nil {
		return false
	}
	n.held = make(chan struct{})
	n.proc.Kill() // an error means that it has just ended
	return true
}

// release ends holdDown, and reports whether that was in force.
func (n *node) release() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.held == nil {
		return false
	}
	close(n.held)
	n.held = nil
	return true
}

func (n *node) heldDown() <-chan struct{} {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.held
}

// process returns the id of n's process, 0 if it is not running, and the number of starts
// so far.
func (n *node) process() (pid, starts int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.proc != nil {
		pid = n.proc.Pid
	}
	return pid, n.starts
}

// A node saves its data before it ends. It is killed if that takes longer than this.
const stopTimeout = 60 * time.Second

// waitStopped waits for all goroutines that run keep, whose context has ended.
func (c *Cluster) waitStopped(wg *sync.WaitGroup) {
	stopped := make(chan struct{})
	go func() {
		wg.Wait()
		close(stopped)
	}()
	select {
	case <-stopped:
	case <-time.After(stopTimeout):
		c.out.Linef("killing the nodes that did not stop within %v", stopTimeout)
		for _, n := range c.nodes {
			n.signal(syscall.SIGKILL)
		}
		<-stopped
	}
}

// portFree returns an error if something already listens on the port.
func portFree(host string, port int) error {
	l, err := net.Listen("tcp", net.JoinHostPort(host, strconv.Itoa(port)))
	if err != nil {
		return err
	}
	return l.Close()
}
