package command

import "github.com/skeindb/skein/internal/data/rdb"

// DataType is all that a value type supplies. Each type is a package under internal/types, and has
// one line in that folder's types.go.
//
//	Info                     name, layouts (store.Layout) and RDB type bytes
//	Decode, Check, Rewrite   reading from an RDB file or a DUMP payload, and the AOF rewrite
//	Commands                 the commands, whose Group has the ACL category and the event class
type DataType interface {
	rdb.Codec
	// Commands returns the declarations of the type's commands. Each call returns new ones.
	Commands() []*Spec
}

// RestorePropagator is a DataType with values that have no DUMP payload that all servers accept: those with
// expiring elements, and streams with a borderline element (ds.Backlens). The RESTORE of such a value is propagated as commands.
type RestorePropagator interface {
	// PropagateRestore appends the commands that create v under key to the change log.
	PropagateRestore(c *Ctx, key []byte, v *rdb.Value)
}
