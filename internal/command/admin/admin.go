// Package admin holds the commands with which an operator runs one node: CONFIG, DEBUG,
// SHUTDOWN, TIME, MODULE, LOLWUT. Commands that report on the node's health are in observe.
// What the commands here do to replication, disk and the bus is done by the functions in
// Options, which package server sets.
//
// Read specs.go, config.go, debug.go, populate.go, digest.go, protocol.go, shutdown.go.
// Handlers run in the goroutine of the session that sent the command and keep nothing after
// the call.
package admin

import (
	"log/slog"
	"time"

	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/engine"
)

// Options are what the commands act on. Functions about the bus are nil on a node without
// one; all others are required.
type Options struct {
	Config *config.Config
	Engine *engine.Engine
	Log    *slog.Logger

	// ResetStat zeroes the counters that the engine does not keep itself.
	ResetStat func()

	// Configured, if set, is called after a CONFIG SET has succeeded, or after its transaction.
	Configured func()

	// Shutdown begins to stop the node and returns at once. If that fails, failed is called
	// once, on any goroutine. Abort cancels a shutdown in progress, and reports whether
	// there was one.
	Shutdown func(how Shutdown, failed func())
	Abort    func() bool

	// Freeze and Thaw stop and restart what runs beside the commands: the bus, replication.
	// They are called under the global lock.
	Freeze, Thaw func()

	// Reload saves the data set to disk and loads it again (DEBUG RELOAD). It takes the
	// global lock itself. The text of its error is the reply.
	Reload func(o Reload) error
	// LoadAOF flushes the append-only file and loads it again (DEBUG LOADAOF).
	LoadAOF func() error
	// ChangeReplID gives the node a new replication id.
	ChangeReplID func()
	// PauseCron stops the expiry cycle.
	PauseCron func(on bool)
	// SyncStop turns a point on or off at which a full sync stops the process, and reports whether
	// it knows the name. SyncGrace sets how long a replica may take to ask for the stream behind
	// its snapshot.
	SyncStop  func(point string, on bool) bool
	SyncGrace func(time.Duration)
	// KillLink closes bus links to or from a node (DEBUG CLUSTERLINK KILL).
	KillLink func(to, from bool, node string) error
	// PacketFilter makes the bus drop received messages of one type; -1: none, -2: all.
	// CloseOnDrop makes it also close their links. RandomPing turns the bus's random pings
	// on or off (DEBUG DROP-CLUSTER-PACKET-FILTER and related subcommands).
	PacketFilter func(messageType int)
	CloseOnDrop  func(on bool)
	RandomPing   func(on bool)
	// Dialing lets the bus make connections or not (DEBUG DISABLE-CLUSTER-RECONNECTION).
	Dialing func(on bool)
	// Restart replaces the process after a delay, with a shutdown or as after a crash. It
	// returns at once.
	Restart func(orderly bool, delay time.Duration, failed func())
	// NoPause and NoTake hold slots on their way (DEBUG SLOTMIGRATION).
	NoPause, NoTake func(on bool)
	// Crash ends the process as a bug in it would; if nil, the command panics.
	Crash func(why string)
	// Fault ends the process by the signal of a segmentation fault, and does not return. If
	// nil, DEBUG SEGFAULT is like the other crashes.
	Fault func()

	Now func() time.Time // nil: time.Now
}

// Reload holds the options of DEBUG RELOAD.
type Reload struct {
	NoSave  bool // load the file that exists
	NoFlush bool // keep the present keys
	Merge   bool // keys in the file replace present ones
}

// Shutdown holds the options of SHUTDOWN. Zero values leave the choice to the
// configuration.
type Shutdown struct {
	Save   bool // save even without save points
	NoSave bool // do not save
	Now    bool // do not wait for replicas
	Force  bool // exit even if saving fails
	Safe   bool // do not exit while this is a cluster's primary with slots
	// Failover lets a replica take over first.
	Failover bool
}

// check panics if a function is missing and a command would therefore reply OK and do
// nothing.
func (o *Options) check() {
	for name, missing := range map[string]bool{
		"ResetStat": o.ResetStat == nil, "Shutdown": o.Shutdown == nil, "Abort": o.Abort == nil, "Freeze": o.Freeze == nil,
		"Thaw": o.Thaw == nil, "Reload": o.Reload == nil, "LoadAOF": o.LoadAOF == nil, "ChangeReplID": o.ChangeReplID == nil,
	} {
		if missing {
			panic("admin: Options." + name + " is missing")
		}
	}
}

type admin struct{ Options }

// Specs returns the declarations of the package's commands.
func Specs(o Options) []*command.Spec {
	o.check()
	if o.Now == nil {
		o.Now = time.Now
	}
	a := &admin{o}
	return a.specs()
}
