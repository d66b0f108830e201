// Package admin holds the commands with which an operator runs one node: CONFIG, DEBUG,
// SHUTDOWN, TIME, MODULE, LOLWUT. Commands that report on the node's health are in observe.
// DEBUG dispatches to subcommands that other packages declare (command.DebugSubcommand), and
// to those here that inspect the keyspace.
//
// Read specs.go, config.go, debug.go, inspect.go, populate.go, digest.go, protocol.go, shutdown.go.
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

// Options are what the commands act on. ResetStat, Shutdown and Abort are required.
type Options struct {
	Config *config.Config
	Engine *engine.Engine
	Log    *slog.Logger

	// ResetStat zeroes the counters that the engine does not keep itself.
	ResetStat func()

	// Vet, if set, may refuse a CONFIG SET with these names and values.
	Vet func(c *command.Ctx, pairs []string) error
	// Configured, if set, is called after a CONFIG SET has succeeded, or after its transaction.
	Configured func()
	// PasswordSet is called in a cluster when a command has set requirepass.
	PasswordSet func(*command.Ctx)

	// Shutdown begins to stop the node and returns at once. Later it calls either certain or
	// failed, once, on any goroutine. Abort cancels a shutdown in progress, and reports whether
	// there was one.
	Shutdown func(how Shutdown, certain, failed func())
	Abort    func() bool

	// Debug are the subcommands of DEBUG that other packages declare.
	Debug []command.DebugSubcommand

	Now func() time.Time // nil: time.Now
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

type admin struct {
	Options
	debugTable []command.DebugSubcommand
}

// Specs returns the declarations of the package's commands.
func Specs(o Options) []*command.Spec {
	if o.ResetStat == nil || o.Shutdown == nil || o.Abort == nil {
		panic("admin: Options lacks ResetStat, Shutdown or Abort")
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	a := &admin{Options: o}
	a.debugTable = a.newDebugTable()
	return a.specs()
}
