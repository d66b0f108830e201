package changelog

import (
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/rdb"
)

// Position says which point of which replication stream a data set corresponds to. The
// append-only file records it. The zero value means that there is no position.
type Position struct {
	State PositionState

	// The other fields are set only if State is Known.
	ID     string
	Offset int64
	DB     int // selected in the stream at Offset
	// PrevID is the history that ID continues, "" if there is none. The two are the same up to
	// and including the byte at ForkOffset.
	PrevID     string
	ForkOffset int64
	// Importing says that slots were being moved to this replica's primary. The stream announces such
	// a move only once, so the position says how recent the data is, but needs a full sync.
	Importing bool
}

// Unserved reports whether the history was begun by a restarted primary that never served it. What that primary has
// changed after ForkOffset, such as functions or keys that had expired, must not count against a replica's writes.
func (p Position) Unserved() bool {
	return Generation(p.ID) != 0 && Generation(p.ID) == Generation(p.PrevID)
}

// PositionState says whether a data set has a position, or why not.
type PositionState uint8

const (
	Unknown      PositionState = iota
	Known                      // the data is exactly the stream up to the offset
	MissedWrites               // a replica could not apply something that its primary sent
	Unsynced                   // a replica has not received the data of its primary yet
	// Split is reported just before a script's effects go only to the replicas or only to the
	// tap (redis.set_repl). The data set keeps its position, but what the tap has collected has none.
	Split
)

// PositionOf returns the position that an RDB file records. at may be nil.
func PositionOf(at *rdb.ReplInfo) Position {
	if at == nil {
		return Position{}
	}
	return Position{State: Known, ID: at.ID, Offset: at.Offset, DB: max(at.DB, 0), Importing: at.Importing}
}

// Position returns the position of the data set. The caller holds the locks of Cut, or the
// data may be ahead of the result.
func (l *Log) Position() Position {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.position()
}

// position returns the position of the data set. The caller holds mu.
//
// A new history is not reported until it is used: until it has a write, or a replica knows its
// ID. A node that restarts several times in a row thus keeps the position that the others know.
func (l *Log) position() Position {
	switch {
	case !l.synced && (l.following || !l.used):
		return Position{State: Unsynced}
	case !l.whole:
		return Position{State: MissedWrites}
	case l.ownWrites || l.midBatch || !l.counting():
		return Position{}
	case !l.used:
		return l.inherited
	}
	p := Position{State: Known, ID: l.id, Offset: l.off, DB: max(l.db, 0), Importing: l.importing}
	if l.id2 != noID {
		p.PrevID, p.ForkOffset = l.id2, l.second-1
	}
	return p
}

// counting reports whether the offset counts the bytes of the stream. In a cluster it also
// does for the append-only file alone, because nodes compare their positions after a restart. A
// standalone primary without a backlog shares its history with no other node. The caller holds mu.
func (l *Log) counting() bool { return l.back.Active() || l.cluster && l.tap != nil }

// moved reports the position to the watcher. The caller holds mu.
func (l *Log) moved() {
	if l.tap != nil && l.watch != nil {
		l.watch(l.position())
	}
}

// use records that the current history is about to get a write, or that another node knows
// its ID. The caller holds mu.
func (l *Log) use() {
	if l.used {
		return
	}
	l.used = true
	if !l.following {
		l.ownWrites = false // they are part of the new history
	}
	l.moved()
}

// SetImporting records whether slots are being moved to this replica's primary (Position.Importing).
func (l *Log) SetImporting(is bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.importing != is {
		l.importing = is
		l.moved()
	}
}

// changesData reports whether cmds are more than the effects that clients of a read-only replica
// can have: published messages, and the cached result of PFCOUNT.
func changesData(cmds []byte) bool {
	var p resp.Parser
	var room [4][]byte
	for len(cmds) > 0 {
		argv, n, err := p.Next(cmds, room[:0])
		if err != nil || len(argv) == 0 {
			return true
		}
		is := func(name string) bool { return command.Word(argv[0], name) }
		if !is("publish") && !is("spublish") && !is("pfcount") && !is("multi") && !is("exec") && !is("select") {
			return true
		}
		cmds = cmds[n:]
	}
	return false
}
