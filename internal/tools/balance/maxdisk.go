package balance

import (
	"slices"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/data/valuefile"
	"github.com/skeindb/skein/internal/tools/keysize"
	"github.com/skeindb/skein/internal/types/hash"
)

// A node with maxdisk has two limits: one for all its data, and its memory for the part that cannot move to the disk.
// That part may be a single queue among millions of keys, so no sample can tell its size.

// addUnmovable counts that part of some keys, whose sizes it is given.
func (p *probe) addUnmovable(db int, keys, sizes []resp.Reply) error {
	measure := p.guessUnmovable
	if p.node.KnowsMaxDisk() {
		measure = p.askUnmovable
	}
	return measure(keys, sizes, func(i int, bytes int64) { p.usage[db].unmovable[p.slotOf(db, keys[i].Str)] += float64(bytes) })
}

func (p *probe) askUnmovable(keys, _ []resp.Reply, add func(key int, bytes int64)) error {
	commands := make([][]string, len(keys))
	for i, key := range keys {
		commands[i] = []string{"MEMORY", "UNMOVABLE", key.Text()}
	}
	replies, err := p.ask(commands)
	if err != nil {
		return err
	}
	for i, reply := range replies {
		add(i, reply.Int)
	}
	return nil
}

// guessUnmovable is for a source that does not know maxdisk, such as Redis, whose keys go to a node that uses it. It goes by the
// encodings of the larger keys, and takes all others to be movable.
func (p *probe) guessUnmovable(keys, sizes []resp.Reply, add func(key int, bytes int64)) error {
	const smallBytes = 8 << 10 // not worth two more commands
	if p.stubBytes == 0 {
		var err error
		p.stubBytes, err = keysize.StubBytes()
		if err != nil {
			return err
		}
	}
	addStub := func(i int) { add(i, min(sizes[i].Int, int64(len(keys[i].Str))+p.stubBytes)) }

	var commands [][]string
	var doubtful []int
	for i, key := range keys {
		switch size := sizes[i].Int; {
		case size > valuefile.MaxValue:
			add(i, size)
		case size > smallBytes:
			doubtful = append(doubtful, i)
			commands = append(commands, []string{"OBJECT", "ENCODING", key.Text()}, []string{"HLEN", key.Text()})
		default:
			addStub(i)
		}
	}
	replies, err := p.ask(commands)
	if err != nil {
		return err
	}

	for n, i := range doubtful {
		encoding, fields := replies[2*n].Text(), replies[2*n+1].Int
		inOneRecord := slices.Contains([]string{"raw", "listpack", "listpackex", "intset"}, encoding) || (fields > 0 && fields <= hash.MaxPackedFields)
		if inOneRecord {
			addStub(i)
		} else {
			add(i, sizes[i].Int)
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
