package clients

import (
	"time"

	"github.com/skeindb/skein/internal/command"
)

// Link holds what a session needs if another node is at the other end. A client's is empty.
type Link struct {
	// Replica is set once the peer has sent REPLCONF or PSYNC, or has begun to ask for slots
	// (package byslot). It does not change after BecomeReplica.
	Replica ReplicaPeer
	// Import is set by BecomeImport and OpenImport.
	Import Importer

	// The next fields are for the link from the primary; set them after OpenPrimary.

	// OnFailure is called by Replay for a command that could not be carried out, and
	// returns whether to run the next one; nil: always.
	OnFailure func(*Failure) bool
	// OnGetAck is for REPLCONF GETACK to call.
	OnGetAck func()
	// Tap may be nil.
	Tap     *ReplayTap
	Failure *Failure
}

func (l *Link) Closed() {
	if l.Replica != nil {
		l.Replica.Closed()
	}
	if l.Import != nil {
		l.Import.Closed()
	}
}

// ReplayTap learns of a primary's changes under their locks, for the append-only file and the readers of a replica.
type ReplayTap struct {
	// Safe says that the changes enter effects.RecentWrites. Offset is where the running command ends in the
	// stream. The caller of Replay sets both, and Replay advances Offset.
	Safe   bool
	Offset int64

	// BeforeDrop is called before a command deletes all keys of a slot without naming them.
	BeforeDrop func(slot uint16)
	// Changed gets a command and its size, as Replay's done does later, before anybody can learn of its change.
	// It may be called more than once for a command.
	Changed func(argv [][]byte, size int)

	argv [][]byte // of the running command
	size int
}

// Advance precedes each command of the stream. It keeps argv until the next.
func (t *ReplayTap) Advance(argv [][]byte, size int) {
	t.Offset += int64(size)
	t.argv, t.size = argv, size
}

// NoteFailure records one of the running command, or of a command of its transaction. The first counts, unless a later
// command was not understood.
func (l *Link) NoteFailure(f Failure) {
	if l.Failure == nil || (f.Unclear && !l.Failure.Unclear) {
		l.Failure = new(f)
	}
}

// TellChange calls Tap.Changed for the running command, unless that has failed.
func (l *Link) TellChange() {
	if l.Failure == nil {
		l.Tap.Changed(l.Tap.argv, l.Tap.size)
	}
}

// ReplicaPeer is the replication layer's record of a replica.
type ReplicaPeer interface {
	// Heard is called when the replica has sent anything.
	Heard()
	// Closed is called, perhaps more than once, when the connection is gone.
	Closed()
}

// Importer is told what an import session does.
type Importer interface {
	// ImportFailed is told of the first error. It is called without locks, and the session
	// closes.
	ImportFailed(errText string)
	// BeforeBatch is called without locks, and may let other threads run.
	BeforeBatch()
	// Drained is called when the session has run all that it was given.
	Drained()
	// Closed is called when the session has ended.
	Closed()
}

// Failure is a command of a primary's stream, or of a log, that could not be carried out.
// Its sender did carry it out, so the data here are not what they should be.
type Failure struct {
	Name string        // of the command
	Spec *command.Spec // nil: there is no such command
	Text string        // the error reply; for an unknown command without its arguments
	// Unclear says that the command was not understood or had no room, and so would fail
	// whatever the data are. If false, it met data that it could not work on.
	Unclear bool
}

// NoteSignOfLife tells replication that a replica has sent something. At the proxy port, that can only be an empty line.
func (cl *Client) NoteSignOfLife(in []byte) {
	if cl.IsReplica() && cl.Link.Replica != nil {
		cl.Link.Replica.Heard()
	} else if len(in) > 0 && in[0] == '\n' && cl.proxy.Load() != nil {
		cl.proxy.Load().Port.KeepAlive()
	}
}

// MarkSnapshotOnly makes CLIENT LIST show that a replica takes only its snapshot here. It is called
// before BecomeReplica.
func (cl *Client) MarkSnapshotOnly() { cl.Flags |= flagSnapshotOnly }

// EndImport makes an import session stop before its next command, and close once everything
// for the peer is sent. Any goroutine may call it.
func (cl *Client) EndImport() {
	cl.kill.Store(true)
	cl.countAs(censusGone)
	cl.conn.Kick()
}

// Linger returns how long the connection of a session that closes by itself waits for the
// peer to close. The source of an import keeps sending and has to hear why the import
// ended; other clients send and then wait for a reply.
func (cl *Client) Linger() time.Duration {
	if cl.IsImport() {
		return importLinger
	}
	return 0
}

const importLinger = time.Second
