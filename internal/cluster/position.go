package cluster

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

// ahead reports whether the data at p has writes that the data at o lacks and should have.
func (p *Position) ahead(o *Position) bool {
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
