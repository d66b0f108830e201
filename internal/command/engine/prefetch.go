package engine

import (
	"slices"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/store"
)

// touch prefetches the memory that the commands of a batch will need.
func (b *plans) touch(db *store.DB, cmds int) {
	var of [maxBatch]uint8 // the command of each touch
	n, members, further := 0, 0, 0
	for i := range b.batch[:cmds] {
		p := &b.batch[i]
		if !p.has {
			continue
		}
		if first, last, step := p.keyRange(); last > first && further+(last-first)/step <= len(b.further) {
			p.from = uint16(further)
			for arg := first + step; arg <= last; arg += step {
				b.further[further] = command.MakeKey(arg, p.argv[arg])
				further++
			}
			p.to = uint16(further)
		}
		if p.member() != nil {
			members++
		} else if n > 0 && b.touches[n-1].Hash == p.key.Hash {
			continue
		}
		b.touches[n].Hash, b.touches[n].Slot, of[n] = p.key.Hash, p.key.Slot, uint8(i)
		n++
	}
	if n > 1 {
		db.TouchAhead(b.touches[:n])
		if db.Store().HasValuesOnDisk() {
			b.noteInMemory(db, of[:n])
		}
	}
	if members > 1 {
		db.TouchMembers(b.touches[:n], func(i int) []byte { return b.batch[of[i]].member() })
	}
	for keys := range slices.Chunk(b.further[:further], len(b.touches)) {
		for i, k := range keys {
			b.touches[i].Hash, b.touches[i].Slot = k.Hash, k.Slot
		}
		db.TouchAhead(b.touches[:len(keys)])
	}
}

// touchLockAhead takes the cache line of a later command's lock from the other cores, while command i runs. touch has
// only read that line, and to take it for a whole batch would be too early, because the other cores need it too.
func (s *Session) touchLockAhead(i int) {
	if later := i + 2; later < s.plans.runsTo && s.plans.batch[later].key.Slot != s.plans.batch[i].key.Slot {
		s.e.Store.TouchLock(s.plans.batch[later].key.Slot)
	}
}

// member guesses which field or member of its key the command looks up, nil for none.
func (p *planned) member() []byte {
	switch at := p.spec.Group.Member; {
	case at == 0 || len(p.argv) < 3 || p.spec.Flags&command.Fast == 0:
		return nil
	case at < 0:
		return p.argv[len(p.argv)-1]
	default:
		return p.argv[at]
	}
}

// maxSingle is the longest request that PrefetchSingle looks at.
const maxSingle = 2 << 10

// PrefetchSingle prefetches keys for clients that do not pipeline. It takes the input that several
// connections have just received, and prefetches the key of each that has a single command, assuming
// database 0. The input need not be valid, and is neither kept nor changed. Any goroutine may call it.
func (e *Engine) PrefetchSingle(received [][]byte) {
	var touches [32]store.Touch
	var room [8][]byte
	n := 0
	for _, in := range received {
		// Only a RESP array whose arguments fit into the buffer is parsed.
		if len(in) < 4 || len(in) > maxSingle || in[0] != '*' || in[1] < '2' || in[1] > '0'+byte(len(room)) || in[2] != '\r' {
			continue
		}
		var parser resp.Parser
		argv, used, err := parser.Next(in, room[:0])
		if err != nil || used < len(in) {
			continue
		}
		if spec := e.Table.Lookup(argv); spec != nil {
			if first, _, _, simple := spec.KeyRange(len(argv)); simple && first > 0 && first < len(argv) && n < len(touches) {
				key := command.MakeKey(first, argv[first])
				touches[n].Hash, touches[n].Slot = key.Hash, key.Slot
				n++
			}
		}
	}
	if n > 1 {
		e.Store.DB(0).TouchAhead(touches[:n])
	}
}
