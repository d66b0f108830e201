package skeintest

import (
	"io/fs"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/skeindb/skein/internal/base/clock"
	"github.com/skeindb/skein/internal/base/disk"
)

// Loading is an error for Fail: what a server answers while it reads its data.
const Loading = "LOADING Redis is loading the dataset in memory"

// faults are what the test does to the commands of clients, and what it remembers of them.
type faults struct {
	clock *clock.Clock
	mu    sync.Mutex
	down  chan struct{} // closed when the node is to end
	rules []*rule
	calls [][]string // the last ones
}

// rule is one fault.
type rule struct {
	command string // "": every one
	about   string // a key or another argument that the command must have; "": any
	times   int    // negative: until it is ended
	reply   string
	delay   time.Duration
}

// mostCalls is how many calls a node remembers.
const mostCalls = 10_000

// watch is Env.Watch.
func (f *faults) watch(name string, args []string) (refuse string) {
	f.mu.Lock()
	if len(f.calls) == mostCalls {
		f.calls = slices.Delete(f.calls, 0, mostCalls/10)
	}
	f.calls = append(f.calls, args)
	var hit *rule
	for i, r := range f.rules {
		if r.command != "" && r.command != name || r.about != "" && !slices.Contains(args[1:], r.about) {
			continue
		}
		if hit = r; r.times > 0 {
			if r.times--; r.times == 0 {
				f.rules = slices.Delete(f.rules, i, i+1)
			}
		}
		break
	}
	down := f.down
	var due <-chan time.Time
	if hit != nil && hit.delay > 0 { // the delay begins before Calls shows the command, so that no Advance is missed
		t := f.clock.NewTimer(hit.delay)
		defer t.Stop()
		due = t.C
	}
	f.mu.Unlock()
	if hit == nil {
		return ""
	}
	if due != nil {
		select {
		case <-due:
		case <-down:
		}
	}
	return hit.reply
}

func (f *faults) add(r *rule) (end func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.rules = append(f.rules, r)
	return func() {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.rules = slices.DeleteFunc(f.rules, func(o *rule) bool { return o == r })
	}
}

// Fail makes the next commands of this name get an error reply, such as "ERR no" or Loading,
// instead of being run. times is how many, negative for all until end is called. An empty
// name means every command.
func (n *Node) Fail(command, reply string, times int) (end func()) {
	return n.faults.add(&rule{command: strings.ToLower(command), reply: reply, times: times})
}

// Delay makes the next commands of this name wait before they run; otherwise it is like Fail.
// The time is that of the test's clock, so Advance ends the wait.
func (n *Node) Delay(command string, d time.Duration, times int) (end func()) {
	return n.faults.add(&rule{command: strings.ToLower(command), delay: d, times: times})
}

// MovedLoop sends clients in a circle until end is called: the owner of the key says that
// another node has it, and that one names the owner.
func (c *Nodes) MovedLoop(key string) (end func()) {
	c.w.t.Helper()
	owner := c.Owner(key)
	for _, n := range c.w.nodes {
		if s := n.server(); n != owner && s != nil && !s.Bus().InForce().Mine.Empty() {
			return owner.faults.add(&rule{about: key, reply: movedTo(key, n), times: -1})
		}
	}
	c.w.t.Fatalf("skeintest: MovedLoop: there is no other primary than %v", owner)
	return nil
}

// drive is where a node's files are: on the disk, but nothing waits for that, and it can be
// full.
type drive struct {
	disk.OS
	full atomic.Bool
}

// FullDisk makes everything that the node writes to its disk fail, or ends that. Without an
// append-only file or a save nothing is written.
func (n *Node) FullDisk(full bool) {
	n.drive.full.Store(full)
	if s := n.server(); !full && s != nil {
		n.w.awaitReal(func() bool { return !s.AOFFailing() }) // it tries again ten times a second
	}
}

func (d *drive) OpenFile(path string, flag int, perm fs.FileMode) (disk.File, error) {
	if flag&os.O_CREATE != 0 && d.full.Load() {
		return nil, &fs.PathError{Op: "open", Path: path, Err: syscall.ENOSPC}
	}
	f, err := d.OS.OpenFile(path, flag, perm)
	if err != nil {
		return nil, err
	}
	return &file{f, d}, nil
}

func (d *drive) SyncDir(path string) error { return nil }

type file struct {
	disk.File
	d *drive
}

func (f *file) Write(b []byte) (int, error) {
	if f.d.full.Load() {
		return 0, &fs.PathError{Op: "write", Path: f.Name(), Err: syscall.ENOSPC}
	}
	return f.File.Write(b)
}

func (f *file) Sync() error { return nil }
