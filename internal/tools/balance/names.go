package balance

import (
	"fmt"
	"hash/maphash"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/resp"
)

// MEMORY USAGE divides a list of field names among the hashes that share it. The target of a move needs the whole list,
// even if it gets only one of them. That matters if there are many lists, as with records that have optional fields.

const (
	minSharedNames = 6        // a hash with fewer fields has its own names
	maxSharedBytes = 32 << 10 // and so has a larger one
	maxSampledKeys = 500_000  // beyond which only a part of the lists is counted, to bound the memory of the tool
	keptSlots      = 256      // for each list; few lists have more hashes
)

// nameUsage counts the hashes of one database by their lists of names.
type nameUsage struct {
	seed  maphash.Seed
	oneIn uint64 // of so many lists, one is counted
	lists map[uint64]*nameList

	refusal error // why some hash could not be read
}

type nameList struct {
	bytes int
	slots []uint16 // of its first hashes
}

// namesMatter reports whether the lists of a move's source could take a noticeable part of its target's memory.
func (s *survey) namesMatter(m Move) bool {
	to := s.p.ByID(m.To)
	return to.PacksHashes() && to.MemoryLimit() > 0 && s.p.ByID(m.From).NameListBytes() > to.MemoryLimit()/200
}

func (p *probe) newNameUsage() *nameUsage {
	return &nameUsage{seed: maphash.MakeSeed(), oneIn: uint64(1 + p.node.Keys/maxSampledKeys), lists: map[uint64]*nameList{}}
}

// addNames adds the hashes among some keys, whose memory is in sizes.
func (p *probe) addNames(db int, keys, sizes []resp.Reply) error {
	var commands [][]string
	for i, key := range keys {
		if sizes[i].Int <= maxSharedBytes {
			commands = append(commands, []string{"TYPE", key.Text()})
		}
	}
	types, err := p.conn.Pipeline(replyTime, commands)
	if err != nil {
		return err
	}

	var reads [][]string
	for i, kind := range types {
		p.usage[db].names.noteRefusal(kind)
		if kind.Text() == "hash" {
			reads = append(reads, []string{"HKEYS", commands[i][1]})
		}
	}
	lists, err := p.conn.Pipeline(replyTime, reads)
	if err != nil {
		return err
	}
	for i, names := range lists {
		p.usage[db].names.noteRefusal(names)
		p.usage[db].names.add(p.slotOf(db, []byte(reads[i][1])), names.Elems)
	}
	return nil
}

func (u *nameUsage) noteRefusal(r resp.Reply) {
	if err := r.Err(); client.HasCode(err, "NOPERM") {
		u.refusal = err
	}
}

// unreadNames returns an error if the lists of some hashes could not be counted.
func (s *survey) unreadNames() error {
	for _, m := range s.moves {
		pr := s.probes[m.From]
		for _, u := range pr.usage {
			if u.names != nil && u.names.refusal != nil {
				return fmt.Errorf("cannot measure the field names of %s: %w", pr.node.Addr, u.names.refusal)
			}
		}
	}
	return nil
}

// add counts a hash with these names.
func (u *nameUsage) add(slot uint16, names []resp.Reply) {
	if len(names) < minSharedNames {
		return
	}
	var h maphash.Hash
	h.SetSeed(u.seed)
	bytes := 0
	for _, name := range names {
		h.Write(name.Str)
		h.WriteByte(0)
		bytes += len(name.Str) + 1
	}
	id := h.Sum64()
	if id%u.oneIn != 0 {
		return
	}

	list := u.lists[id]
	if list == nil {
		list = &nameList{bytes: bytes}
		u.lists[id] = list
	}
	if len(list.slots) < keptSlots {
		list.slots = append(list.slots, slot)
	}
}

// growth returns how many more bytes the lists of some slots take on another node than MEMORY USAGE says.
func (u *nameUsage) growth(slots []int) (bytes float64) {
	var moves Weights
	for _, slot := range slots {
		moves[slot] = 1
	}
	for _, list := range u.lists {
		moved := 0.0
		for _, slot := range list.slots {
			moved += moves[slot]
		}
		if moved > 0 {
			bytes += float64(list.bytes) * (1 - moved/float64(len(list.slots)))
		}
	}
	return bytes * float64(u.oneIn)
}
