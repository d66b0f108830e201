package bus_test

import (
	"testing"

	"github.com/skeindb/skein/internal/base/journal"
	"github.com/skeindb/skein/internal/cluster/bus"
	"github.com/skeindb/skein/internal/cluster/commands"
	"github.com/skeindb/skein/internal/command"
)

func TestMain(m *testing.M) {
	bus.NewCommands = func(o bus.Options) (bus.Commands, func() []*command.Spec) {
		cl := commands.New(commands.Options{Engine: o.Engine, Config: o.Config, Log: o.Log, Repl: o.Repl.(commands.Replication)})
		return cl, func() []*command.Spec { return commands.Specs(cl, journal.New(1)) }
	}
	m.Run()
}
