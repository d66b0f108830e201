package byslot

import "github.com/skeindb/skein/internal/command"

// DebugSubcommands returns the subcommands of DEBUG that hold up slot migrations.
func (m *Mover) DebugSubcommands() []command.DebugSubcommand {
	return []command.DebugSubcommand{
		command.DebugSwitch("SLOTMIGRATION PREVENT-PAUSE", "With 1, the source of a slot migration does not pause writes for the hand-over.", m.NoPause.Store),
		command.DebugSwitch("SLOTMIGRATION PREVENT-FAILOVER", "With 1, the target of a slot migration does not take the slots.", m.NoTake.Store),
	}
}
