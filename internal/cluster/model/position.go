package model

// Position says how recent a node's data is: how far it has come in which replication history.
// A history is the stream of one primary between its promotion or restart and the next one.
type Position struct {
	ID     string // replication ID; "" if unknown
	Offset uint64
	// Changed is the offset of the last write. It is below Offset if only PINGs have come since.
	Changed uint64
	// Generation orders the histories of a shard: a later one has a greater number. 0 if unknown.
	// Its high bits are an epoch, and its low bits (generationTime) a time. Data without an ID may
	// have only the time.
	Generation uint64
	// PrevID is the history that ID continues from the offset Fork on; "" if there is none.
	PrevID  string
	Fork    uint64
	HasKeys bool
}

const generationTime = 1<<44 - 1

// Ahead reports whether the data at p has writes that the data at o lacks and should have.
func (p *Position) Ahead(o *Position) bool {
	known := p.Generation != 0 && o.Generation != 0
	switch {
	case o.ID != "" && p.ID == o.ID, known && p.Generation == o.Generation:
		return p.Changed > o.Offset
	case o.ID != "" && p.PrevID == o.ID:
		return p.Changed > min(o.Offset, p.Fork)
	case p.ID != "" && o.PrevID == p.ID && o.Changed <= o.Fork:
		return p.Changed > o.Fork
	case !p.HasKeys && (!known || o.ID == "" || p.Changed <= o.Offset):
		return false // p does not continue o, which may have been seeded with a file from elsewhere
	case known && o.ID == "":
		return p.Generation&generationTime > o.Generation&generationTime
	case known:
		return p.Generation > o.Generation
	case !o.HasKeys:
		return true
	case o.ID == "":
		return false // nothing says how old o is
	}
	return p.Changed > o.Offset // offsets continue across promotions
}

// ReplicaStatus is what a replica says about its data.
type ReplicaStatus struct {
	Position
	Keys         uint64 // known only with KeepsCopy
	Loading      bool   // the position is not known yet
	Unsynced     bool   // as in Local
	MissedWrites bool   // as in Local
	NoFailover   bool   // only an operator may promote it
	Restarted    bool   // its data comes from its files: it has had no link to a primary since its start
	Leftover     bool   // it has no persistence, so nothing has kept those files up to date
	KeepsCopy    bool   // a full sync would destroy nothing that it does not set aside; only the bus tells
	Promoted     bool   // it is loading, and has become a primary; only a probe can tell
}

// Origin says whose data a node's files hold: that of a shard, under the named primary. Both are
// recorded because a shard's ID can change while its primary stays, and the other way round. The
// zero value means that the files do not say, as those of Redis and of older releases do not.
type Origin struct{ Shard, Primary NodeID }

// DataVerdict says whether the data that a replica has loaded is its shard's. It is not if the
// node was moved to another primary, and stopped before that primary's data was on its disk.
type DataVerdict uint8

// The verdicts.
const (
	DataOwn      DataVerdict = iota
	DataForeign              // it counts as no copy at all
	DataDoubtful             // it is better than nothing, but the replica is not elected by itself
)

// Unchecked is a member of an in-sync set that was silent when a restarted node began to lead.
type Unchecked struct {
	ID   NodeID
	From Position // of that leader's data at the time
}
