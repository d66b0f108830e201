package archive

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"slices"
)

// shapeMemo is the last result of Shape, with a copy of what it was computed from. Each commit asks several times.
type shapeMemo struct {
	lists
	from   Time
	digest string
}

// Shape returns a digest that changes when a manifest changes in more than the end of its log and its last time.
// It is not safe for concurrent use.
func (b *Backup) Shape() string {
	now := b.lists()
	now.Layouts = b.Layouts[max(len(b.Layouts)-1, 0):]
	if b.shape != nil && b.shape.from == b.From && b.shape.equal(now) {
		return b.shape.digest
	}

	h, l := sha256.New(), now.clone()
	for i := range l.Snapshots {
		l.Snapshots[i].Memory = Memory{} // releases that do not know it must get the same digest
	}
	json.NewEncoder(h).Encode([]any{b.From, l.Gaps, l.Snapshots, l.Topology, l.Users, l.Runs, l.Layouts}) // cannot fail
	b.shape = &shapeMemo{l, b.From, hex.EncodeToString(h.Sum(nil)[:6])}
	return b.shape.digest
}

func (l lists) clone() lists {
	return lists{slices.Clone(l.Gaps), slices.Clone(l.Snapshots), slices.Clone(l.Topology), slices.Clone(l.Users), slices.Clone(l.Runs), slices.Clone(l.Layouts)}
}

func (l lists) equal(other lists) bool {
	sameSnapshot := func(a, b Snapshot) bool { return a.Name == b.Name && a.Until == b.Until && a.Missing == b.Missing }
	sameLayout := func(a, b Layout) bool { return a.From == b.From && slices.Equal(a.Parts, b.Parts) }
	return slices.Equal(l.Gaps, other.Gaps) && slices.Equal(l.Topology, other.Topology) && slices.Equal(l.Users, other.Users) &&
		slices.Equal(l.Runs, other.Runs) && slices.EqualFunc(l.Snapshots, other.Snapshots, sameSnapshot) && slices.EqualFunc(l.Layouts, other.Layouts, sameLayout)
}
