package server

import (
	"net"
	"os"
	"strings"

	"github.com/skeindb/skein/internal/base/journal"
	"github.com/skeindb/skein/internal/cluster/bus"
	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/gate"
	"github.com/skeindb/skein/internal/command/rights"
	"github.com/skeindb/skein/internal/durable/repl/follow"
	"github.com/skeindb/skein/internal/durable/repl/local"
	"github.com/skeindb/skein/internal/server/shutdown"
)

// This file has what package skeintest and the fault tests need to control and inspect a node.

// Kill ends the node at once: its data is not saved.
func (s *Server) Kill() { s.stop(shutdown.ErrOrdered) }

// Freeze stops the node as if its process were stopped, until the returned function is
// called: connections stay, and nothing answers.
func (s *Server) Freeze() (thaw func()) {
	frozen, over, ended := make(chan struct{}), make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		s.engine.Sleep(func() {
			defer s.freezeBus()()
			close(frozen)
			<-over
		}, false)
	}()
	<-frozen
	return func() {
		close(over)
		<-ended
	}
}

// RunTimers does the periodic work that depends on the time: keys that have expired are deleted,
// and idle clients are found. It returns at once if the node is stopping.
func (s *Server) RunTimers() {
	done := make(chan struct{})
	select {
	case s.timers <- done:
	case <-s.ctx.Done():
		return
	}
	select {
	case <-done:
	case <-s.ctx.Done():
	}
	s.net.Sweep()
}

// Events returns the journal.
func (s *Server) Events() *journal.Journal { return s.events }

// WithDataLocked calls f under the global lock, as if it were a command on all keys.
func (s *Server) WithDataLocked(f func()) {
	s.store.LockGlobal()
	defer s.store.UnlockGlobal()
	f()
}

// Bus returns the node's part in the cluster, nil outside one.
func (s *Server) Bus() *bus.Bus { return s.bus }

// AskReplicas makes the replicas report their offsets at once.
func (s *Server) AskReplicas() { s.repl.Feed.AskAcks() }

// InSync reports whether every connected replica has all writes.
func (s *Server) InSync() bool {
	in, of, _ := s.repl.Feed.InSync()
	return in == of
}

// AOFFailing reports whether the append-only file cannot be written.
func (s *Server) AOFFailing() bool { return s.aof.Failing() }

// BusSettled waits until the cluster bus has handled what is pending, and reports
// whether it is running. On a standalone node it returns true.
func (s *Server) BusSettled() bool { return s.bus == nil || s.bus.Settle() }

// HasData reports whether the node has loaded its data and, as a replica, got that of its
// primary, whose stream it follows.
func (s *Server) HasData() bool {
	if s.engine.Gates.Closed(gate.Loading | gate.Recovery) {
		return false
	}
	v, st := s.bus.InForce(), s.repl.Replica.Status()
	return v != nil && v.Myself().Flags.Has(model.FlagReplica) == st.Replica && (!st.Replica || st.LinkUp)
}

// State is what a test can see of a cluster node without sending it a command.
type State struct {
	View *model.View
	// Loading is set while the node reads its data, or checks whether a replica has
	// newer data.
	Loading bool
	Repl    follow.Status
	// Unapplied counts the commands of a primary or of the AOF that failed here.
	Unapplied int64
	// AOFCurrent is set while a restart would load the present data set from the AOF: the
	// first rewrite is complete, and the last write succeeded.
	AOFCurrent bool
}

// State returns the node's state. The node must be in cluster mode.
func (s *Server) State() State {
	durable, logging := s.aof.Durable()
	v := s.bus.View()
	return State{View: v, Loading: s.engine.Gates.Closed(gate.Loading|gate.Recovery) || s.engine.Gates.Paused(gate.Definitions) || v.Recovery.Active, Repl: s.repl.Replica.Status(),
		Unapplied: s.engine.Stats.Unexpected.Load(), AOFCurrent: logging && durable >= 0 && !s.engine.Gates.Closed(gate.Misconf)}
}

// SlotKeys returns how many keys of a slot the node stores, and whether it hides them from clients,
// as it does during an import.
func (s *Server) SlotKeys(slot int) (keys int, hidden bool) {
	return s.store.SlotKeys(uint16(slot)), s.store.SlotHidden(uint16(slot))
}

// simulatedSpool returns a file of Env.FS that holds the snapshot of a full sync until it is closed.
func (s *Server) simulatedSpool() (local.Spool, error) {
	path := s.Config.Path("temp-repl.rdb")
	f, err := s.env.FS.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return nil, err
	}
	s.env.FS.Remove(path) // if this fails, the next spool reuses the file
	return f, nil
}

// DialUnrestricted returns a client connection that may do everything, whatever the users' rights, and
// that Env.Watch does not see.
func (s *Server) DialUnrestricted() (net.Conn, error) { return s.net.Dial(true) }

// interceptor makes an engine.Interceptor of Env.Watch.
type interceptor func(name string, args []string) (refuse string)

func (watch interceptor) Intercept(spec *command.Spec, argv [][]byte) string {
	words := make([]string, len(argv))
	for i, a := range argv {
		words[i] = string(a)
	}
	return watch(strings.Split(spec.Full, "|")[0], words)
}

// insider is the account of the program that the node is in.
type insider struct{}

func (insider) Name() string          { return "default" }
func (insider) Rights() rights.Rights { return nil }
