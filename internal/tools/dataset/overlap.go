package dataset

import (
	"cmp"
	"context"
	"fmt"
	"hash/maphash"

	"github.com/skeindb/skein/internal/base/hashslot"
	"github.com/skeindb/skein/internal/tools/archive"
)

// maxCompared is how many keys CheckDisjoint holds in memory at a time, unless one slot has more.
const maxCompared = 2 << 20

// CheckDisjoint returns an error if two prepared files are copies of one server, or have a key in
// common. Mixing them would bring back old values and deleted keys. The files of a cluster's shards have
// no slot in common, and are not read again.
func (s *Source) CheckDisjoint(ctx context.Context) error {
	if len(s.Parts) < 2 || !s.Parts[0].plain {
		return nil
	}
	for i, p := range s.Parts {
		for _, q := range s.Parts[:i] {
			if p.replID != "" && p.replID == q.replID {
				return overlapError(q, p, "are copies of the same server or shard")
			}
		}
	}
	var shared archive.Slots
	var keys int64
	for slot := range hashslot.Count {
		var sum, most int64
		for _, p := range s.Parts {
			sum, most = sum+p.keysBySlot[slot], max(most, p.keysBySlot[slot])
		}
		if sum > most {
			shared.Add(slot)
			keys += sum
		}
		if keys >= maxCompared || keys > 0 && slot == hashslot.Count-1 {
			if err := s.compareKeys(ctx, shared); err != nil {
				return err
			}
			shared, keys = archive.Slots{}, 0
		}
	}
	return nil
}

func (s *Source) compareKeys(ctx context.Context, slots archive.Slots) error {
	seeds := [2]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()}
	owners := map[[2]uint64]*Part{}
	for _, p := range s.Parts {
		var overlap error
		again := *p
		again.Slots, again.release, again.replay = p.Slots.Intersect(slots), nil, nil
		err := again.Scan(ctx, "", func(k *Key) error {
			id := [2]uint64{maphash.Bytes(seeds[0], k.Name), maphash.Bytes(seeds[1], k.Name) + uint64(k.DB)}
			if other := owners[id]; other != nil && other != p {
				overlap = overlapError(other, p, fmt.Sprintf("both have the key %.100q", k.Name))
			}
			owners[id] = p
			return overlap
		})
		if again.close(); err != nil {
			return cmp.Or(overlap, err)
		}
	}
	return nil
}

func overlapError(p, q *Part, how string) error {
	return fmt.Errorf("%s and %s %s; name only one of them, or restore one after the other with --merge", p.Name, q.Name, how)
}
