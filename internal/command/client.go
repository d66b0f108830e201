package command

import "github.com/skeindb/skein/internal/data/store"

// Client is what a handler can ask about the connection that sent its command. The engine's
// Session implements it; handlers that need more of it use engine.SessionOf.
type Client interface {
	Locker
	// DBIndex returns the number of the selected database.
	DBIndex() int
	// ReachDB makes database n exist if this is a cluster node that adds databases on demand for the client.
	ReachDB(n int64)
	// DBRefusal returns the error reply if the running command may not use the keys of a database, or "".
	DBRefusal(db *store.DB) string
	// OneShard reports whether the client uses the proxy port of a cluster that can act as one server now.
	OneShard() bool
	// ShardRefusal returns the error reply if the running script would miss keys of a slot, or of hashslot.AnySlot,
	// that its client expects to find. Otherwise it returns "".
	ShardRefusal(slot int) string
	// CountNeedsOneShard counts a command, transaction or script that works only because the cluster has one shard.
	CountNeedsOneShard()
	// ReadsAll reports whether the client may read every key with the running command.
	ReadsAll() bool
	// Owns reports whether this node serves a slot, which the caller has locked.
	Owns(slot uint16) bool
	// LastServed returns the end of the run of slots, starting after slot, that this node
	// serves to the client. It returns -1 if the node is not in a cluster.
	LastServed(slot uint16) int
	// ExpireMet deletes the expired key that o is on, if this node may, and writes that to the
	// log. It is for commands that take slot locks themselves.
	ExpireMet(o *store.Obj)
	// SendValue tries to reply with a big string straight from the keyspace, and reports whether
	// it has.
	SendValue(v []byte) bool
	// MayRead reports whether the client may read a key with the running command.
	MayRead(key []byte) bool
	// Sees is MayRead for a command that leaves such a key out, which is not recorded as a refusal.
	Sees(key []byte) bool
	// LockMore adds slot locks to those of the running command. It fails rather than deadlock.
	LockMore(set store.StripeSet) bool
	// UnlockEarly releases the lock of a read command's key, if nothing needs it any longer.
	UnlockEarly()
	// Decline says that the command has had no effect, and has just got text as its error reply.
	Decline(text string)
}
