package shutdown

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/skeindb/skein/internal/cluster/bus"
	"github.com/skeindb/skein/internal/command/admin"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/command/gate"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/durable/aof"
)

var (
	errAborted  = errors.New("Shutdown manually aborted.")
	errCantExit = errors.New("Errors trying to shut down the server. Check the logs for more information.")
)

// prepare does what must be done before the node may stop. An error says that it must not
// stop. If ctx ends, it stops waiting for replicas.
func (c *Coordinator) prepare(ctx context.Context, how admin.Shutdown, drain func()) error {
	timeout := time.Duration(c.o.Config.ShutdownTimeout.Get()) * time.Second
	// The proxy port is best drained while this node still takes writes, which its clients' last commands may need.
	// But during a long wait for replicas it stays open, so that SHUTDOWN ABORT works there.
	willRefuse := how.Safe && !how.Force && !how.Failover && c.o.Bus != nil && c.o.Bus.Leads() // see leaveCluster
	if !how.Now && timeout > 0 && c.o.HasProxyPort && c.pauseIfReplicasLag(ctx, how.Failover) {
		timeout -= lagTime
	} else if ctx.Err() == nil && !willRefuse {
		drain()
	}
	if how.Failover && !how.Now && c.o.Bus != nil && c.o.Bus.Leads() {
		release := c.o.Engine.HoldWatches(nil, engine.WatchTime)
		defer release()
	}
	c.o.Engine.BeginPause(gate.Shutdown, 1<<62, false) // first: a load or a recovery may end at any moment
	whole := c.o.Repl.BeginStop()
	if !whole {
		c.o.Log.Warn(notSaved)
		return nil
	}
	if c.o.Engine.Gates.Closed(gate.Recovery) {
		return nil // the data is as it was loaded, and a new file would hide its age
	}
	c.endScripts(c.o.Engine.Locks.Running())
	deadline := time.Now().Add(timeout)
	if !how.Now && timeout > 0 && !c.awaitReplicas(ctx, timeout, how.Failover) && ctx.Err() != nil {
		return errAborted
	}
	c.mu.Lock()
	aborted := c.abort == nil
	c.abort = nil // from here on the shutdown cannot be aborted
	c.mu.Unlock()
	if aborted {
		return errAborted
	}
	in, of, lagging := c.o.Repl.Feed.InSync()
	for _, l := range lagging {
		c.o.Log.Warn(fmt.Sprintf("Lagging replica %s reported offset %d behind master, lag=%d, state=%s.", l.Name, l.Bytes, int(l.ACK.Seconds()), l.State))
	}
	if of > 0 {
		c.o.Log.Info(fmt.Sprintf("%d of %d replicas are in sync when shutting down.", in, of))
	}
	led := c.o.Bus != nil && c.o.Bus.Leads()
	c.o.Engine.Gates.Set(gate.Leaving, led)
	if err := c.leaveCluster(ctx, how, deadline); err != nil {
		return err
	}
	var redirectUntil time.Time
	if led && !c.o.Bus.Leads() && !how.Now {
		c.o.Engine.Tracking.Flush(nil) // no invalidation will arrive here any more
		redirectUntil = time.Now().Add(min(redirectTime, time.Until(deadline)))
	}

	drain()
	if how.Now || time.Until(deadline) < flushTime {
		deadline = time.Now().Add(flushTime)
	}
	if c.o.Bus != nil && !c.o.Bus.Flush(deadline) {
		c.o.Log.Warn("Published messages are still queued for other nodes, and may be lost in the shutdown")
	}
	if err := c.saveForExit(how); err != nil {
		return err
	}

	c.keepRedirecting(ctx, redirectUntil)
	return nil
}

// savesUnasked reports whether a shutdown saves without the option SAVE. The data of a restarted primary
// that does not serve yet is as it was loaded, and a new file would hide its age.
func (c *Coordinator) savesUnasked() bool {
	e := c.o.Engine
	asLoaded := e.Gates.Closed(gate.Recovery) || (e.Gates.Closed(gate.Waiting) && e.Dirty() == 0)
	return len(c.o.Config.Save.Get()) > 0 && !asLoaded
}

// redirectTime is how long a node stays up after it has handed over. Many cluster clients reload the slots after
// MOVED, but not after a refused connection.
const redirectTime = 2 * time.Second

// keepRedirecting waits until the given time, or until no client is left to redirect.
func (c *Coordinator) keepRedirecting(ctx context.Context, until time.Time) {
	const poll = 50 * time.Millisecond
	for told := false; time.Now().Before(until) && ctx.Err() == nil && c.o.Engine.HasDirectClients(); told = true {
		if !told {
			c.o.Log.Info("Redirecting clients to the new primary before shutting down")
		}
		time.Sleep(min(poll, time.Until(until)))
	}
}

// flushTime is the least that a shutdown allows for the messages that are queued on the bus.
const flushTime = time.Second

// awaitIndexes lets a primary that will hand over keep serving while its replicas build their search indexes. It waits
// for only half of shutdown-timeout, because a supervisor may kill the process soon after the whole.
func (c *Coordinator) awaitIndexes(ctx context.Context, how admin.Shutdown) error {
	if !how.Failover || how.Now || c.o.Bus == nil || !c.o.IndexesBuilt() {
		return nil
	}
	const poll = 100 * time.Millisecond
	timeout := time.Duration(c.o.Config.ShutdownTimeout.Get()) * time.Second
	wait, cancel := context.WithTimeout(ctx, timeout/2)
	defer cancel()
	for told := false; wait.Err() == nil && c.o.Bus.Leads() && c.o.Bus.ReplicaBuildsIndexes(wait); told = true {
		if !told {
			c.o.Log.Info("Waiting for replicas to build their search indexes before handing over", "limit", timeout/2)
		}
		time.Sleep(poll)
	}
	if ctx.Err() != nil {
		return errAborted
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.late = time.Now().Add(timeout)
	return nil
}

// lagTime is how long healthy replicas may take to catch up.
const lagTime = time.Second

// pauseIfReplicasLag reports whether the replicas need more than lagTime. If so, writes stay paused.
func (c *Coordinator) pauseIfReplicasLag(ctx context.Context, handsOver bool) bool {
	c.o.Engine.BeginPause(gate.Shutdown, 1<<62, false)
	if !c.awaitReplicas(ctx, lagTime, handsOver) {
		c.o.Log.Info("The proxy port stays open while the shutdown waits for replicas")
		return true
	}
	c.o.Engine.Gates.Resume(gate.Shutdown)
	return false
}

// ackPoll is how often a node that is shutting down checks replicas that lag behind.
const ackPoll = 10 * time.Millisecond

// connectTime lets a replica try to connect at least twice.
const connectTime = 3 * time.Second

// awaitReplicas waits until the connected replicas have acknowledged everything, and reports whether they have.
// A primary that hands over needs only one successor, from which the others get the rest.
func (c *Coordinator) awaitReplicas(ctx context.Context, timeout time.Duration, handsOver bool) bool {
	began, late := time.Now(), time.After(timeout)
	for told := false; ; told = true {
		// A replica without a link matters only if no other can take this node's place.
		switch in, of, _ := c.o.Repl.Feed.InSync(); {
		case handsOver && c.o.Bus != nil && c.o.Bus.Leads() && c.o.Repl.Feed.CanHandOver():
			return true
		case in < of:
		case handsOver && of > 0 && c.awaitsMember() && time.Since(began) <= connectTime:
		case c.o.Bus == nil || !c.o.Bus.Leads() || !c.o.Repl.Feed.SuccessorLacksWrites():
			return true
		case time.Since(began) > connectTime:
			c.o.Log.Warn("No replica has connected before the shutdown. If one is elected, it may lack writes")
			return true
		}
		if !told {
			c.o.Log.Info("Waiting for replicas before shutting down.")
			c.o.Repl.Feed.AskAcks()
		}
		select {
		case <-ctx.Done():
			return false
		case <-late:
			return false
		case <-time.After(ackPoll):
		}
	}
}

// awaitsMember reports whether this primary has safe writes and no replica in its in-sync set. A replica that
// has just caught up joins the set within a few ticks, and only then can it take over.
func (c *Coordinator) awaitsMember() bool {
	if c.o.Bus == nil || !c.o.Bus.Leads() {
		return false
	}
	safe := c.o.Bus.View().Safe
	return safe.Holds() && len(safe.Must) == 0
}

// leaveCluster carries out the FAILOVER and SAFE options of SHUTDOWN. deadline ends the wait for replicas.
func (c *Coordinator) leaveCluster(ctx context.Context, how admin.Shutdown, deadline time.Time) error {
	if c.o.Bus == nil {
		return nil
	}
	if how.Failover {
		id, offset := c.o.Repl.Feed.Needed()
		var to bus.Successors
		to.Ordered, to.Preferred, to.LastResorts = c.o.Repl.Feed.Successors()
		if err := c.o.Bus.HandOver(ctx, to, c.o.Repl.Feed.Append, id, offset); err != nil {
			c.o.Log.Warn("No replica took over from this primary before the shutdown", "err", err)
			if in, of, _ := c.o.Repl.Feed.InSync(); in < of && !how.Now { // any of them may be elected now
				c.awaitReplicas(ctx, time.Until(deadline), false)
			}
		}
	}
	if how.Safe && c.o.Bus.Leads() {
		c.o.Log.Warn("This is a voting primary. Shutting down may cause the cluster to go down.")
		if !how.Force {
			return errCantExit
		}
	}
	return nil
}

const (
	shuttingDown = "the server is shutting down"
	notSaved     = "The data set is not completely loaded, so it is not saved. The files on disk stay as they are."
)

// firstBasePatience is how long a shutdown waits for the first rewrite of the append-only file.
const firstBasePatience = 3 * time.Second

// saveForExit makes the append-only file durable and writes the final RDB file. A full sync or
// a slot migration that is in the way is aborted. An error says that the node must not stop.
func (c *Coordinator) saveForExit(how admin.Shutdown) error {
	blocked := c.o.Engine.Store.Transferring()
	defer c.o.Engine.Store.Preempt(store.ForRewrite, shuttingDown)()
	if blocked { // a first base may have been waiting for that transfer, for any time
		c.o.AOF.AwaitFirstBase(context.Background())
	} else if !how.Force {
		ctx, cancel := context.WithTimeout(context.Background(), firstBasePatience)
		defer cancel()
		c.o.AOF.AwaitFirstBase(ctx)
	}
	var saved []string
	if c.o.AOF.Enabled() { // first: a refusal need not wait for the snapshot
		c.o.Log.Info("Calling fsync() on the AOF file.")
		if err := c.o.AOF.Flush(); err != nil {
			if errors.Is(err, aof.ErrFirstBase) {
				c.o.Log.Warn("Writing initial AOF, can't exit")
			} else {
				c.o.Log.Warn("The append-only file could not be synced to disk, can't exit.", "err", err)
			}
			if !how.Force {
				return errCantExit
			}
		} else {
			saved = append(saved, c.o.Config.Path(c.o.Config.AppendDirname.Get()))
		}
	}
	if how.Save || (!how.NoSave && c.savesUnasked()) {
		c.o.Saver.Stop() // a background save would be in the way
		c.o.Log.Info("Saving the final RDB snapshot before exiting.")
		if err := c.o.Saver.SaveNow(shuttingDown); errors.Is(err, store.ErrIncomplete) {
			c.o.Log.Warn(notSaved) // DEBUG RELOAD has begun meanwhile
		} else if err != nil {
			c.o.Log.Warn("Error trying to save the DB, can't exit.", "err", err)
			if !how.Force {
				return errCantExit
			}
		} else {
			saved = append(saved, c.o.Config.Path(c.o.Config.DBFilename.Get()))
		}
	}
	c.reportUnreplicated(saved)
	return nil
}
