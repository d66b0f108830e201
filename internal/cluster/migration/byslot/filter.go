package byslot

import (
	"errors"
	"strconv"

	"github.com/skeindb/skein/internal/base/hashslot"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/command"
)

// filter picks from the log those effects that concern some slots. In a cluster all keys of
// a command are in one slot, so the first key decides. It leaves out the MULTI and EXEC
// around effects: nobody sees the target's copy before it is complete, and the hand-over
// never cuts a transaction. If there are several databases it writes SELECT commands of its
// own, because records that are sent in between also select databases.
type filter struct {
	table *command.Table
	slots *Slots
	pins  hashslot.Pins
	many  bool // there are several databases
	db    int  // selected in the log
	sent  int  // selected on the target; -1: unknown

	parser resp.Parser
	argv   [][]byte
	carry  []byte // start of a command whose end has not come yet
}

func newFilter(t *command.Table, slots *Slots, dbs int) *filter {
	f := &filter{table: t, slots: slots, many: dbs > 1, sent: -1}
	f.parser.MaxBulk = -1
	return f
}

// errLog says that the log contains something that is not a command.
var errLog = errors.New("byslot: the log of effects cannot be read")

var errPins = errors.New("byslot: a database was changed between sharded and unsharded")

// feed takes the next bytes of the log and appends to dst the commands for the target. It
// copies the bytes that it has to keep.
func (f *filter) feed(dst, p []byte) ([]byte, error) {
	in := p
	if len(f.carry) > 0 {
		f.carry = append(f.carry, p...)
		in = f.carry
	}
	for {
		f.argv = f.argv[:0]
		argv, n, err := f.parser.Next(in, f.argv)
		if errors.Is(err, resp.ErrMore) {
			in = in[n:]
			break
		}
		if err != nil {
			return dst, errLog
		}
		f.argv = argv
		switch {
		case f.wants(argv):
			if f.many && f.sent != f.db {
				dst, f.sent = resp.AppendCommandStrings(dst, "SELECT", strconv.Itoa(f.db)), f.db
			}
			dst = append(dst, in[:n]...)
		case command.Word(argv[0], "pindb"):
			return dst, errPins
		case len(argv) == 2 && command.Word(argv[0], "select"):
			db, ok := command.ParseInt(argv[1])
			if !ok {
				return dst, errLog
			}
			f.db = int(db)
		}
		in = in[n:]
	}
	f.carry = append(f.carry[:0], in...) // in may be part of carry
	if cap(f.carry) > 1<<20 && len(f.carry) == 0 {
		f.carry = nil
	}
	return dst, nil
}

// wants reports whether a command changes keys of the slots.
func (f *filter) wants(argv [][]byte) bool {
	spec := f.table.Written(argv)
	if spec == nil || spec.Flags&(command.Write|command.ReplicatedRead) == 0 {
		return false
	}
	slot := -1
	if first, _, _, simple := spec.KeyRange(len(argv)); simple {
		if first > 0 && first < len(argv) {
			slot = int(f.pins.Slot(f.db, argv[first]))
		}
	} else {
		spec.EachKey(argv, func(arg int, _ command.KeyFlags) {
			if slot < 0 {
				slot = int(f.pins.Slot(f.db, argv[arg]))
			}
		})
	}
	return slot >= 0 && f.slots.Has(slot)
}
