package backup

import (
	"cmp"
	"context"
	"slices"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/tools/archive"
)

// orphan is a shard of a cluster that a single backup has copied from a replica, because its primary is down.
type orphan struct {
	archive.Stream
	slots archive.Slots
	time  archive.Time // of its snapshot
}

func slotsOf(n client.Node) (slots archive.Slots) {
	for _, span := range n.Slots {
		for slot := span[0]; slot <= span[1]; slot++ {
			slots.Add(slot)
		}
	}
	return slots
}

// saveOrphans copies each shard whose primary is not among the answers from its most advanced replica that can be read.
func (r *recorder) saveOrphans(ctx context.Context, answers []*answer) {
	var covered archive.Slots
	for _, a := range answers {
		covered = covered.Union(slotsOf(a.self))
	}
	slices.SortFunc(answers, func(a, b *answer) int {
		return cmp.Or(cmp.Compare(b.self.Epoch, a.self.Epoch), cmp.Compare(b.number("master_repl_offset"), a.number("master_repl_offset")))
	})
	for _, a := range answers {
		i := slices.IndexFunc(a.nodes, func(n client.Node) bool { return n.ID == a.self.PrimaryID })
		if a.self.Primary || i < 0 {
			continue
		}
		slots := slotsOf(a.nodes[i])
		if slots = slots.Without(covered); slots == (archive.Slots{}) {
			continue
		}
		r.mu.Lock()
		r.shards++
		shard, place := r.shards, archive.Place{ID: r.id, Seq: r.seq}
		r.mu.Unlock()
		snap, at, err := r.copyReplica(ctx, place, a.addr, shard)
		if err != nil {
			r.out.Linef("Warning: %v.", err)
			continue
		}
		r.out.Linef("Copied slots %s from the replica %s.", &slots, a.addr)
		covered = covered.Union(slots)
		r.edit(func(b *archive.Backup) { b.Detached, b.Snapshots = true, append(b.Snapshots, snap) })
		r.mu.Lock()
		r.orphans = append(r.orphans, orphan{at, slots, snap.Time})
		r.mu.Unlock()
	}
}

// addOrphans gives the orphans those of their slots that no primary has in the newest span. The caller holds mu.
func (r *recorder) addOrphans(s *span) {
	for _, o := range r.orphans {
		var slots archive.Slots
		for slot := range o.slots.All() {
			if r.layouter.rests[slot].owner == nil {
				slots.Add(slot)
			}
		}
		if slots != (archive.Slots{}) && o.time <= s.to {
			s.parts = append(s.parts, archive.Part{Shard: o.Shard, Slots: slots.String()})
		}
	}
}

// noteDivided records the slots that were being moved to or from a primary that is down. The backup has
// only the keys on their owner's side. The caller holds mu.
func (r *recorder) noteDivided(sources []*answer) {
	for _, a := range sources {
		for _, open := range []map[int]string{a.self.Importing, a.self.Migrating} {
			for slot, id := range open {
				if !slices.ContainsFunc(sources, func(other *answer) bool { return other.self.ID == id }) {
					r.divided.Add(slot)
				}
			}
		}
	}
}
