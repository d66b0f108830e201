package balance

import (
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/data/valuefile"
)

// A node with maxdisk has two limits: one for all its data, and its memory for the part that cannot move to the disk.
// That part may be a single queue among millions of keys, so no sample can tell its size.

// addUnmovable counts that part of some keys, whose sizes it is given. Of another server's keys it counts only those that are
// too large for the disk.
func (p *probe) addUnmovable(db int, keys, sizes []resp.Reply) error {
	least := int64(valuefile.MaxValue)
	if p.node.KnowsMaxDisk() {
		commands := make([][]string, len(keys))
		for i, key := range keys {
			commands[i] = []string{"MEMORY", "UNMOVABLE", key.Text()}
		}
		var err error
		sizes, err = p.ask(commands)
		if err != nil {
			return err
		}
		least = 0
	}

	for i, key := range keys {
		if sizes[i].Int > least {
			p.usage[db].unmovable[p.slotOf(db, key.Str)] += float64(sizes[i].Int)
		}
	}
	return nil
}

// unmovableBytes returns what cannot move to a disk of the node's keys. The probe may be nil.
func (p *probe) unmovableBytes() (bytes int64) {
	if p == nil {
		return 0
	}
	for _, u := range p.usage {
		bytes += int64(u.unmovable.total())
	}
	return bytes
}
