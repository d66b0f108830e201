package rounds

import (
	"github.com/skeindb/skein/internal/command"
)

// Role says how a command takes part in a round.
type Role uint8

const (
	Excluded    Role = iota // it ends the round, and runs serially
	Writes                  // it uses its keys and nothing else, and runs in their lane
	Publishes               // it runs with the round's keyspace events, in their order
	SelectsDB               // it only says in which database the next writes run
	BeginsMulti             // it and EndsMulti only say where the round may not end
	EndsMulti
	Trails    // it runs after the round; see Options.Trails
	Annotates // it is no command; see Options.Annotation
)

// roleOf returns the role of a command, as far as its declaration tells.
func roleOf(spec *command.Spec) Role {
	const message = command.PubSubFlag | command.MayReplicate
	switch f := spec.Flags; {
	case spec.Run == nil || len(spec.Subs) > 0:
		return Excluded
	case spec.Proxy == command.CommitsMulti:
		return EndsMulti
	case spec.Proxy == command.BeginsMulti:
		return BeginsMulti
	case f&command.SelectsDB != 0:
		return SelectsDB
	case f&message == message:
		return Publishes
	case f&(command.Write|command.ReplicatedRead|command.MayReplicate) != 0 && usesOnlyKeys(spec):
		return Writes
	}
	return Excluded
}

// usesOnlyKeys reports whether a command needs nothing but the keys that it names in the selected database, and those linked to them.
func usesOnlyKeys(spec *command.Spec) bool {
	const special = command.Global | command.OwnLocks | command.Session | command.Freezes | command.Admin | command.Blocking |
		command.LocksLate | command.TrimsSlots | command.SyncsSlots | command.AllDBs | command.KeepArgs | command.NoMulti
	reachesFurther := spec.GlobalIf != nil || spec.LocksLateIf != nil || spec.Program != nil || spec.DBArgs != nil
	keepsState := spec.Proxy == command.NeedsSession || (spec.Parent != nil && spec.Parent.Proxy == command.NeedsSession)
	return spec.NamesKeys() && spec.Flags&special == 0 && !reachesFurther && !keepsState
}
