package server

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"syscall"
	"time"

	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/base/stats"
	"github.com/skeindb/skein/internal/command/admin"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/durable/aof"
)

// ending is the state of a shutdown by SHUTDOWN or a signal. Writes are paused, the
// replicas get what they lack, the data is saved if it has to be, and only then does the
// node stop. If something cannot be saved the node goes on as before, unless the shutdown
// is forced.
type ending struct {
	mu     sync.Mutex
	under  bool // a shutdown is under way
	abort  context.CancelFunc
	late   time.Time // when to stop waiting for replicas
	failed []func()  // each is called once if the shutdown fails
}

// An exitOrder is the cause of a stop that was ordered; what had to be saved has been
// saved.
type exitOrder struct{}

func (exitOrder) Error() string { return "server: ordered to stop" }

// ackPoll is how often a node that is shutting down checks replicas that lag behind.
const ackPoll = 10 * time.Millisecond

// shutdown begins to shut the node down and returns at once. failed, which may be nil, is
// called if the shutdown fails and the node goes on. Only one runs at a time: if one is
// already under way, shutdown returns true, and failed waits for the outcome of that one.
func (s *Server) shutdown(how admin.Shutdown, failed func()) (again bool) {
	if how.NoSave && s.engine.ScriptBusy() && s.Exit != nil {
		// Whatever waits for this script would wait for ever. Nobody sees its half-done
		// work: its keys are locked, and its effects enter the log only when it ends.
		s.Log.Warn("A script is still running at shutdown. It is aborted, and its writes are discarded")
		s.flushBesideScript()
		s.listeners.Close() // who sees the connection end must not get another
		s.Exit()
	}
	e := &s.ending
	e.mu.Lock()
	defer e.mu.Unlock()
	if failed != nil {
		e.failed = append(e.failed, failed)
	}
	if e.under {
		return true
	}
	ctx, abort := context.WithCancel(s.ctx)
	e.under, e.abort = true, abort
	e.late = time.Now().Add(time.Duration(s.Config.ShutdownTimeout.Get()) * time.Second)
	go func() {
		defer abort()
		if err := s.bringDown(ctx, how); err != nil {
			if err != errAborted {
				s.Log.Warn(err.Error())
			}
			s.repl.HoldStream(false)
			s.engine.Unpause("shutdown")
			e.mu.Lock()
			tell := e.failed
			e.under, e.abort, e.failed = false, nil, nil
			e.mu.Unlock()
			for _, f := range tell {
				f()
			}
			return
		}
		s.stop(exitOrder{})
	}()
	return false
}

// flushPatience is how long SHUTDOWN NOSAVE waits for the append-only file while a script is stuck.
const flushPatience = 2 * time.Second

// flushBesideScript syncs the append-only file if it can. A rewrite that waits for the stuck
// script holds the file for ever; all acknowledged writes have reached the kernel even then.
func (s *Server) flushBesideScript() {
	flushed := make(chan error, 1)
	go func() { flushed <- s.aof.Flush() }() // ends with the process at the latest
	var err error
	select {
	case err = <-flushed:
	case <-time.After(flushPatience):
		err = errors.New("server: timed out waiting for fsync")
	}
	if err != nil {
		s.Log.Warn("The append-only file could not be synced to disk", "err", err)
	}
}

// restart carries out DEBUG RESTART, or DEBUG CRASH-AND-RECOVER if it is not orderly.
func (s *Server) restart(orderly bool, delay time.Duration, failed func()) {
	time.AfterFunc(delay, func() {
		switch {
		case s.exec == nil:
			s.Log.Warn("An embedded node cannot restart its process")
			failed()
		case orderly:
			if err := s.Config.Rewrite(); err != nil {
				s.Log.Warn("Changed settings cannot be saved, and will be lost in the restart", "err", err)
			}
			s.again.Store(true)
			s.shutdown(admin.Shutdown{}, func() {
				s.again.Store(false)
				failed()
			})
		default:
			s.Log.Warn("Can't restart", "err", s.exec())
			failed()
		}
	})
}

// collectShutdown reports how long a shutdown will still wait for replicas.
func (s *Server) collectShutdown(set *stats.Set) {
	if !set.Begin(stats.Server) {
		return
	}
	e := &s.ending
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.under {
		set.Gauge("shutdown_in_milliseconds", stats.Millis(max(time.Until(e.late), 0).Milliseconds()), "Time until the shutdown stops waiting for replicas.")
	}
}

// abortShutdown ends a shutdown that waits for replicas, and reports whether there was one.
func (s *Server) abortShutdown() bool {
	e := &s.ending
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.abort == nil {
		return false
	}
	s.Log.Warn(errAborted.Error())
	e.abort()
	e.abort = nil
	return true
}

var (
	errAborted  = errors.New("Shutdown manually aborted.")
	errCantExit = errors.New("Errors trying to shut down the server. Check the logs for more information.")
)

// bringDown does what must be done before the node may stop. An error says that it must not
// stop. If ctx ends, it stops waiting for replicas.
func (s *Server) bringDown(ctx context.Context, how admin.Shutdown) error {
	if s.store.Incomplete() {
		s.Log.Warn(notSaved)
		return nil
	}
	if s.engine.Gate(engine.GateRecovery) {
		return nil // the data is as it was loaded, and a new file would hide its age
	}
	s.engine.BeginPause("shutdown", 1<<62, false)
	s.endScripts(s.engine.Running())
	s.repl.HoldStream(true) // pauses what a primary writes here too
	if timeout := time.Duration(s.Config.ShutdownTimeout.Get()) * time.Second; !how.Now && timeout > 0 {
		if err := s.awaitReplicas(ctx, timeout); err != nil {
			return err
		}
	}
	s.ending.mu.Lock()
	aborted := s.ending.abort == nil
	s.ending.abort = nil // from here on the shutdown cannot be aborted
	s.ending.mu.Unlock()
	if aborted {
		return errAborted
	}
	in, of, lagging := s.repl.InSync()
	for _, l := range lagging {
		s.Log.Warn(fmt.Sprintf("Lagging replica %s reported offset %d behind master, lag=%d, state=online.", l.Name, l.Bytes, int(l.ACK.Seconds())))
	}
	if of > 0 {
		s.Log.Info(fmt.Sprintf("%d of %d replicas are in sync when shutting down.", in, of))
	}
	if err := s.leaveCluster(ctx, how); err != nil {
		return err
	}
	return s.saveForExit(how)
}

const (
	shuttingDown = "the server is shutting down"
	notSaved     = "The data set is not completely loaded, so it is not saved. The files on disk stay as they are."
)

// firstBasePatience is how long a shutdown waits for the first rewrite of the append-only file.
const firstBasePatience = 3 * time.Second

// saveForExit makes the append-only file durable and writes the final RDB file. A full sync or
// a slot migration that is in the way is aborted. An error says that the node must not stop.
func (s *Server) saveForExit(how admin.Shutdown) error {
	blocked := s.store.Transferring()
	defer s.store.Preempt(store.ForRewrite, shuttingDown)()
	if blocked { // a first base may have been waiting for that transfer, for any time
		s.aof.AwaitFirstBase(context.Background())
	} else if !how.Force {
		ctx, cancel := context.WithTimeout(context.Background(), firstBasePatience)
		defer cancel()
		s.aof.AwaitFirstBase(ctx)
	}
	if s.aof.Enabled() { // first: a refusal need not wait for the snapshot
		s.Log.Info("Calling fsync() on the AOF file.")
		if err := s.aof.Flush(); err != nil {
			if errors.Is(err, aof.ErrFirstBase) {
				s.Log.Warn("Writing initial AOF, can't exit")
			} else {
				s.Log.Warn("The append-only file could not be synced to disk, can't exit.", "err", err)
			}
			if !how.Force {
				return errCantExit
			}
		}
	}
	if how.Save || !how.NoSave && len(s.Config.Save.Get()) > 0 {
		s.saver.Stop() // a background save would be in the way
		s.Log.Info("Saving the final RDB snapshot before exiting.")
		if err := s.saver.SaveNow(shuttingDown); errors.Is(err, store.ErrIncomplete) {
			s.Log.Warn(notSaved) // a full sync has begun to load meanwhile
		} else if err != nil {
			s.Log.Warn("Error trying to save the DB, can't exit.", "err", err)
			if !how.Force {
				return errCantExit
			}
		}
	}
	return nil
}

// endScripts waits until all running commands have ended, which closes over. It ends
// scripts that take too long, except for those that have written something.
func (s *Server) endScripts(over <-chan struct{}) {
	for told := false; ; {
		select {
		case <-over:
			return
		case <-time.After(cronEvery):
		}
		if s.engine.ScriptBusy() && !s.functions.KillOldest() && !told {
			told = true
			s.Log.Warn("Waiting for a script that has written. SHUTDOWN NOSAVE aborts the script and discards its writes.")
		}
	}
}

// awaitCommands waits until all running commands have ended, which closes over. In a process
// of its own a node waits for scripts that do not end until somebody kills it. A guest cannot
// be killed, so it ends them: at once those that have written nothing, the others after
// shutdown-timeout, or at once if the node is killed.
func (s *Server) awaitCommands(over <-chan struct{}) {
	if !s.env.Guest {
		<-over
		return
	}
	patience := time.Duration(s.Config.ShutdownTimeout.Get()) * time.Second
	if errors.As(context.Cause(s.ctx), new(exitOrder)) {
		patience = 0
	}
	for began := time.Now(); ; {
		select {
		case <-over:
			return
		case <-time.After(cronEvery):
		}
		if !s.functions.KillOldest() && time.Since(began) >= patience && s.functions.CutOldest() {
			s.Log.Warn("A running script was aborted. The writes that it had already made are kept")
		}
	}
}

// leaveCluster carries out the FAILOVER and SAFE options of SHUTDOWN.
func (s *Server) leaveCluster(ctx context.Context, how admin.Shutdown) error {
	if s.bus == nil {
		return nil
	}
	if how.Failover {
		id, offset := s.repl.Place()
		if err := s.bus.HandOver(ctx, s.repl.Successor(), s.repl.Append, id, offset); err != nil {
			s.Log.Warn("No replica took over from this primary before the shutdown", "err", err)
		}
	}
	if how.Safe && s.bus.Leads() {
		s.Log.Warn("This is a voting primary. Shutting down may cause the cluster to go down.")
		if !how.Force {
			return errCantExit
		}
	}
	return nil
}

// awaitReplicas waits until the replicas have received everything.
func (s *Server) awaitReplicas(ctx context.Context, timeout time.Duration) error {
	late := time.After(timeout)
	for told := false; ; told = true {
		if in, of, _ := s.repl.InSync(); in == of {
			return nil
		}
		if !told {
			s.Log.Info("Waiting for replicas before shutting down.")
			s.repl.AskAcks()
		}
		select {
		case <-ctx.Done():
			return errAborted
		case <-late:
			return nil
		case <-time.After(ackPoll):
		}
	}
}

// Signal shuts the node down in the way that shutdown-on-sigterm or shutdown-on-sigint
// says. again reports whether a shutdown is already under way.
func (s *Server) Signal(sig os.Signal) (again bool) {
	flags := s.Config.ShutdownOnSIGTERM.Get()
	if sig == syscall.SIGINT {
		flags = s.Config.ShutdownOnSIGINT.Get()
	}
	has := func(f config.ShutdownFlags) bool { return flags&f != 0 }
	return s.shutdown(admin.Shutdown{Save: has(config.ShutdownSave), NoSave: has(config.ShutdownNosave), Now: has(config.ShutdownNow), Force: has(config.ShutdownForce),
		Safe: has(config.ShutdownSafe), Failover: has(config.ShutdownFailover)}, nil)
}

// saveAtExit reports whether the data set is saved when the node stops for the
// given reason.
func (s *Server) saveAtExit(cause error) bool {
	return !errors.As(cause, new(exitOrder)) && !s.store.Incomplete() && !s.engine.Gate(engine.GateRecovery) && len(s.Config.Save.Get()) > 0
}
