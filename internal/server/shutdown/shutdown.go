// Package shutdown decides what must happen before a node stops, and whether it may stop.
//
// SHUTDOWN or a signal calls Begin, which drains the proxy port, pauses writes, waits for the replicas, saves the data if
// the settings ask for that, and only then stops the node. If something cannot be saved, the node
// keeps serving, unless the shutdown is forced. However the node was stopped, package server then
// calls Finish before it closes connections and files.
//
// Read shutdown.go, prepare.go, scripts.go. A Coordinator is safe for concurrent use.
package shutdown

import (
	"context"
	"errors"
	"log/slog"
	"math"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/base/stats"
	"github.com/skeindb/skein/internal/cluster/bus"
	"github.com/skeindb/skein/internal/cluster/ondisk"
	"github.com/skeindb/skein/internal/command/admin"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/command/function"
	"github.com/skeindb/skein/internal/command/gate"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/durable/aof"
	"github.com/skeindb/skein/internal/durable/persist"
	"github.com/skeindb/skein/internal/durable/repl"
)

// Options are the parts of the node that a shutdown involves.
type Options struct {
	Config     *config.Config
	Log        *slog.Logger
	Engine     *engine.Engine
	Scripts    *function.Libraries
	Saver      *persist.Saver
	AOF        *aof.AOF
	Repl       *repl.Repl
	Durability *ondisk.Tracker
	Bus        *bus.Bus // nil on a standalone node
	// Drain closes the clients of the proxy port, once they have the replies to their forwarded commands.
	Drain        func() (resume func())
	HasProxyPort bool
	// IndexesBuilt reports whether the node has search indexes, all of which are built.
	IndexesBuilt func() bool

	// Context ends when the node is to stop, and Stop ends it.
	Context context.Context
	Stop    context.CancelCauseFunc
	// Embedded says that the process belongs to another program.
	Embedded bool
}

// Coordinator runs the shutdown of one node.
type Coordinator struct {
	// Exit ends the process at once, and Exec replaces it by a new one of the same program. Set them
	// before the node starts. Both are nil for an embedded node.
	Exit func()
	Exec func() error

	o       Options
	restart atomic.Bool // see Restarting

	mu      sync.Mutex
	running bool               // a shutdown is under way
	abort   context.CancelFunc // nil once it can no longer be aborted
	late    time.Time          // when to stop waiting for replicas
	failed  []func()           // each is called once if the shutdown fails
	certain []func()           // to call once it can no longer fail
}

// New returns the Coordinator of a node.
func New(o Options) *Coordinator { return &Coordinator{o: o} }

// ErrOrdered is the cause with which a node is stopped if nothing is left to save.
var ErrOrdered = errors.New("server: ordered to stop")

// ordered reports whether the node was stopped with ErrOrdered.
func (c *Coordinator) ordered() bool { return errors.Is(context.Cause(c.o.Context), ErrOrdered) }

// Begin starts to shut the node down and returns at once. It calls certain once the node is sure to stop, or
// failed if the node goes on; both may be nil. Only one shutdown runs at a time: if one is
// already under way, Begin returns true, and the two wait for the outcome of that one.
func (c *Coordinator) Begin(how admin.Shutdown, certain, failed func()) (again bool) {
	if how.NoSave && c.o.Engine.ScriptBusy() && c.Exit != nil {
		// Whatever waits for this script would wait for ever. Nobody sees its half-done
		// work: its keys are locked, and its effects enter the log only when it ends.
		c.o.Log.Warn("A script is still running at shutdown. It is aborted, and its writes are discarded")
		if certain != nil {
			certain()
		}
		c.flushBesideScript()
		c.Exit()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if certain != nil {
		c.certain = append(c.certain, certain)
	}
	if failed != nil {
		c.failed = append(c.failed, failed)
	}
	if c.running {
		return true
	}
	ctx, abort := context.WithCancel(c.o.Context)
	c.running, c.abort = true, abort
	c.late = time.Now().Add(time.Duration(c.o.Config.ShutdownTimeout.Get()) * time.Second)
	go func() {
		defer abort()
		resume, err := func() {}, c.awaitIndexes(ctx, how)
		if err == nil {
			err = c.prepare(ctx, how, sync.OnceFunc(func() { resume = c.o.Drain() }))
		}
		if err != nil {
			if err != errAborted {
				c.o.Log.Warn(err.Error())
			}
			resume()
			c.o.Repl.CancelStop()
			c.o.Engine.Gates.Set(gate.Leaving, false)
			c.o.Engine.Gates.Resume(gate.Shutdown)
			c.mu.Lock()
			tell := c.failed
			c.running, c.abort, c.certain, c.failed = false, nil, nil, nil
			c.mu.Unlock()
			for _, f := range tell {
				f()
			}
			return
		}
		c.mu.Lock()
		tell := c.certain
		c.mu.Unlock()
		for _, f := range tell {
			f()
		}
		if c.o.Bus != nil {
			c.o.Bus.LeaveVoters(c.o.Context)
		}
		c.o.Stop(ErrOrdered)
	}()
	return false
}

// Signal shuts the node down in the way that shutdown-on-sigterm or shutdown-on-sigint
// says. again reports whether a shutdown is already under way.
func (c *Coordinator) Signal(sig os.Signal) (again bool) {
	flags := c.o.Config.ShutdownOnSIGTERM.Get()
	if sig == syscall.SIGINT {
		flags = c.o.Config.ShutdownOnSIGINT.Get()
	}
	has := func(f config.ShutdownFlags) bool { return flags&f != 0 }
	return c.Begin(admin.Shutdown{Save: has(config.ShutdownSave), NoSave: has(config.ShutdownNosave), Now: has(config.ShutdownNow), Force: has(config.ShutdownForce),
		Safe: has(config.ShutdownSafe), Failover: has(config.ShutdownFailover)}, nil, nil)
}

// Abort ends a shutdown that waits for replicas, and reports whether there was one.
func (c *Coordinator) Abort() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.abort == nil {
		return false
	}
	c.o.Log.Warn(errAborted.Error())
	c.abort()
	c.abort = nil
	return true
}

// Restart carries out DEBUG RESTART, or DEBUG CRASH-AND-RECOVER if it is not orderly.
func (c *Coordinator) Restart(orderly bool, delay time.Duration, failed func()) {
	time.AfterFunc(delay, func() {
		switch {
		case c.Exec == nil:
			c.o.Log.Warn("An embedded node cannot restart its process")
			failed()
		case orderly:
			if err := c.o.Config.Rewrite(); err != nil {
				c.o.Log.Warn("Changed settings cannot be saved, and will be lost in the restart", "err", err)
			}
			c.restart.Store(true)
			c.Begin(admin.Shutdown{}, nil, func() {
				c.restart.Store(false)
				failed()
			})
		default:
			c.o.Log.Warn("Can't restart", "err", c.Exec())
			failed()
		}
	})
}

// Restarting reports whether the process is to start again once the node has stopped.
func (c *Coordinator) Restarting() bool { return c.restart.Load() }

// Collect implements stats.Source. It reports how long a shutdown will still wait for replicas.
func (c *Coordinator) Collect(set *stats.Set) {
	if !set.Begin(stats.Server) {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.running {
		set.Gauge("shutdown_in_milliseconds", stats.Millis(max(time.Until(c.late), 0).Milliseconds()), "Time until the shutdown stops waiting for replicas.")
	}
}

// Finish is called once the node's context has ended. It waits for the running commands, saves the
// data unless Begin has dealt with that, and records a clean shutdown if the files have every write.
// It returns whether they have, and the error of the save.
func (c *Coordinator) Finish() (onDisk bool, unsaved error) {
	c.o.Saver.Stop()
	c.o.Engine.BeginPause(gate.Shutdown, math.MaxInt64, false) // writes acknowledged from here on would not be saved
	whole := c.o.Repl.BeginStop()
	c.awaitCommands(c.o.Engine.Locks.Running())
	c.o.Repl.Replica.Silence(true) // of what a primary still sends, too
	if !c.ordered() && whole && c.savesUnasked() {
		if unsaved = c.o.Saver.SaveNow(shuttingDown); errors.Is(unsaved, store.ErrIncomplete) {
			unsaved = nil // DEBUG RELOAD has just begun
		} else if unsaved != nil {
			c.o.Log.Warn("Error trying to save the DB at exit", "err", unsaved)
		}
	}
	onDisk = c.o.AOF.Enabled() && c.o.AOF.Flush() == nil || !c.o.AOF.Enabled() && c.o.Engine.Dirty() == 0 && !c.o.Engine.Store.Incomplete()
	if onDisk {
		c.o.Durability.RecordCleanShutdown()
	}
	return onDisk, unsaved
}
