package rounds

import (
	"bytes"
	"math"

	"github.com/skeindb/skein/internal/base/hashslot"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/store"
)

// All cores scan the input. It is cut into pieces where a command seems to begin. That may be inside a value, so a piece
// counts only if the one before it has ended exactly there. Otherwise it is scanned again.

const (
	pieceBytes = 16 << 10
	// mostBytes is how far a scan looks. A longer command runs serially.
	mostBytes = 4 << 20
)

// step is what planning needs to know of a command. It is small and has no pointers, because one goroutine reads all steps.
type step struct {
	end   uint32 // of the command in the input
	words uint32 // where piece.words has the rest
	db    int32  // that it selects or, once it is planned, writes to
	spec  uint16 // command.Spec.ID
	slot  uint16 // of its first key, in a sharded database; noSlot if it has no keys
	piece uint8
	role  Role
	links linkUse
	keys  keyCount
}

const noSlot = store.Slots

// keyCount says how many keys and locks a command has.
type keyCount uint8

const (
	anyKeys keyCount = iota // under one lock, or none
	oneKey                  // at the position that command.Spec.KeyRange gives
	severalLocks
)

// linkUse says what a write has to do with values that name other keys (command.Linked).
type linkUse uint8

const (
	ignoresLinks linkUse = iota
	followsLinks
	bringsLinks
)

// piece is a part of the input, and the commands that begin in it.
type piece struct {
	from, to int
	next     int // where the command after its last one begins; -1 if that one is incomplete or malformed

	steps []step
	// words has for each command the number of its arguments, and where each begins and ends in the input. With severalLocks, the
	// slots of its further keys follow, and then noSlot.
	words []uint32

	// These are scratch. noteKey appends to keys; a new closure for each command would be allocated.
	argv    [][]byte
	keys    []int
	noteKey func(arg int, _ command.KeyFlags)

	_ [64]byte // a cache line
}

func newPiece() *piece {
	p := new(piece)
	p.noteKey = func(arg int, _ command.KeyFlags) { p.keys = append(p.keys, arg) }
	return p
}

// appendArgs appends the arguments of the command whose words begin a slice.
func appendArgs(argv [][]byte, in []byte, words []uint32) [][]byte {
	for bounds := words[1 : 1+2*words[0]]; len(bounds) >= 2; bounds = bounds[2:] {
		argv = append(argv, in[bounds[0]:bounds[1]:bounds[1]])
	}
	return argv
}

// Scan finds the well-formed commands at the start of in, for some milliseconds of work, and reports whether there are any.
// If so, it keeps in until End.
func (b *Backlog) Scan(in []byte) (found bool) {
	in = in[:min(len(in), mostBytes)]
	if !b.beginsWhole(in) { // or the pieces of a huge command would be scanned again for each part of it that arrives
		return false
	}

	b.in, b.workspace, b.next = in, workspaces.Get().(*workspace), 0
	b.o.Readers.backlogs.Add(1)
	b.manners.requests.Heard() // the input itself may have come as a request
	pieces := b.cut()
	b.crew.Share(len(pieces), func(_, i int) { b.scanPiece(i) })

	b.steps = b.steps[:0]
	for i, next := 0, 0; i < len(pieces) && next >= 0; i++ {
		p := pieces[i]
		if p.from != next {
			p.from = next
			b.scanPiece(i)
		}
		b.steps, next = append(b.steps, p.steps...), p.next
	}
	return true
}

func (b *Backlog) beginsWhole(in []byte) bool {
	var few [32]uint32
	_, end := cutCommand(in, 0, few[:0])
	return end > 0 || b.annotation(in) > 0
}

func (b *Backlog) annotation(in []byte) (size int) {
	if b.o.Annotation == nil || len(in) == 0 || in[0] == '*' {
		return 0
	}
	return b.o.Annotation(in)
}

// cut divides as much of the input into pieces as is to be scanned.
func (b *Backlog) cut() []*piece {
	each, all := pieceBytes, max(b.pace.bytesFor(scanTime*int64(b.o.Cores)), pieceBytes)
	if b.forced > 0 {
		each, all = 1+b.chance.IntN(64*b.forced), mostBytes
	}
	in := b.in[:min(len(b.in), all)]

	n := 0
	for from := 0; from < len(in) && n < maxTasks; n++ {
		if n == len(b.pieces) {
			b.pieces = append(b.pieces, newPiece())
		}
		p := b.pieces[n]
		p.from, p.to = from, likelyCommand(in, from+each)
		from = p.to
	}
	return b.pieces[:n]
}

// likelyCommand returns the first place from a positive offset on at which a command seems to begin, or else len(in).
func likelyCommand(in []byte, from int) int {
	for ; from < len(in); from++ {
		skip := bytes.IndexByte(in[from:], '*')
		if skip < 0 {
			break
		}
		from += skip
		if count, next := cutNumber(in, from); count > 0 && in[from-1] == '\n' && next < len(in) && in[next] == '$' {
			return from
		}
	}
	return len(in)
}

func (b *Backlog) scanPiece(number int) {
	p, in := b.pieces[number], b.in
	p.steps, p.words, p.next = p.steps[:0], p.words[:0], -1
	var names recentNames
	at := p.from
	for at < p.to {
		words, end := cutCommand(in, at, p.words)
		isCommand := end > 0
		if !isCommand {
			end = at + b.annotation(in[at:])
		}
		if end == at {
			return
		}

		p.steps = append(p.steps, step{})
		t := &p.steps[len(p.steps)-1] // filled in place: a literal would be built on the stack and copied
		t.end, t.words, t.slot, t.piece, t.role = uint32(end), uint32(len(p.words)), noSlot, uint8(number), Annotates
		if isCommand {
			p.words = words
			b.classify(p, t, &names)
		}
		at = end
	}
	p.next = at
}

// args returns the arguments of the piece's last command. They are valid until the next call.
func (p *piece) args(in []byte, t *step) [][]byte {
	p.argv = appendArgs(p.argv[:0], in, p.words[t.words:])
	return p.argv
}

// recentNames spares looking up a command that repeats.
type recentNames [16]struct {
	name []byte
	spec *command.Spec
}

// lookUp returns the piece's last command, or nil if that is unknown.
func (b *Backlog) lookUp(p *piece, t *step, names *recentNames) *command.Spec {
	name := b.in[p.words[t.words+1]:p.words[t.words+2]]
	if len(name) == 0 {
		return nil
	}

	last := &names[(uint(name[0])+3*uint(len(name)))%uint(len(names))]
	if bytes.Equal(last.name, name) {
		return last.spec
	}
	spec := b.o.Table.Written(p.args(b.in, t))
	if spec != nil && spec.Parent == nil && len(spec.Subs) == 0 {
		last.name, last.spec = name, spec
	}
	return spec
}

// classify finds the role and the locks of the piece's last command.
func (b *Backlog) classify(p *piece, t *step, names *recentNames) {
	spec := b.lookUp(p, t, names)
	t.role = Excluded
	if spec == nil || !spec.ArityOK(int(p.words[t.words])) {
		return
	}

	t.spec, t.role = uint16(spec.ID), b.roles[spec.ID]
	switch t.role {
	case Excluded:
		if b.o.Trails != nil && b.o.Trails(p.args(b.in, t)) {
			t.role = Trails
		}
	case EndsMulti:
		if p.words[t.words] > 1 { // it has conditions
			t.role = Excluded
		}
	case SelectsDB:
		db, ok := command.ParseInt(p.args(b.in, t)[1])
		t.db = int32(db)
		if !ok || db < 0 || db > math.MaxInt32 {
			t.role = Excluded
		}
	case Publishes:
		p.findSlots(b.in, t, spec) // of a shard channel
	case Writes:
		found := p.findSlots(b.in, t, spec)
		if !found {
			t.role = Excluded
		}
		if spec.Flags&command.Linked != 0 {
			t.links = followsLinks
		} else if spec.LoadsValue {
			t.links = bringsLinks
		}
	}
}

// findSlots records those of the keys of the piece's last command, and reports whether there are any and all were found.
func (p *piece) findSlots(in []byte, t *step, spec *command.Spec) bool {
	words := p.words[t.words:]
	if first, last, _, simple := spec.KeyRange(int(words[0])); simple && first == last && first < int(words[0]) {
		t.slot, t.keys = hashslot.Slot(in[words[1+2*first]:words[2+2*first]]), oneKey
		return true
	}

	return p.findEachSlot(p.args(in, t), t, spec)
}

func (p *piece) findEachSlot(argv [][]byte, t *step, spec *command.Spec) bool {
	p.keys = p.keys[:0]
	found := spec.EachKey(argv, p.noteKey)
	for _, arg := range p.keys {
		if slot := hashslot.Slot(argv[arg]); t.slot == noSlot {
			t.slot = slot
		} else if store.StripeOf(slot) != store.StripeOf(t.slot) {
			p.words, t.keys = append(p.words, uint32(slot)), severalLocks
		}
	}
	if t.keys == severalLocks {
		p.words = append(p.words, noSlot)
	}
	return found && t.slot != noSlot
}

// cutCommand appends the words (see piece) of the command at an offset, and returns where that ends. It takes only the form that servers
// write, which resp.Parser and the check of an append-only file both accept. For anything else, or an incomplete command, end is 0.
func cutCommand(in []byte, at int, words []uint32) (more []uint32, end int) {
	if at >= len(in) || in[at] != '*' {
		return nil, 0
	}
	count, at := cutNumber(in, at)
	if count <= 0 {
		return nil, 0
	}

	words = append(words, uint32(count))
	for range count {
		if len(in)-at < len("$0\r\n\r\n") || in[at] != '$' {
			return nil, 0
		}

		head := in[at : at+5]
		n, body := int(head[1]-'0'), at+4
		switch second := int(head[2] - '0'); {
		case n <= 9 && head[2] == '\r' && head[3] == '\n': // the usual cases of cutNumber
		case n >= 1 && n <= 9 && second <= 9 && head[3] == '\r' && head[4] == '\n':
			n, body = 10*n+second, at+5
		default:
			n, body = cutNumber(in, at)
		}

		at = body + n + 2
		if n < 0 || at > len(in) || string(in[at-2:at]) != "\r\n" {
			return nil, 0
		}
		words = append(words, uint32(body), uint32(body+n))
	}
	return words, at
}

// cutNumber reads the line after the byte at an offset, and returns where the next one begins. n is -1 unless the line is a number
// of at most eight digits, without leading zeros.
func cutNumber(in []byte, at int) (n, next int) {
	first := at + 1
	for at = first; at < len(in) && in[at]-'0' <= 9; at++ {
		n = 10*n + int(in[at]-'0')
	}

	digits := at - first
	if digits == 0 || digits > 8 || (digits > 1 && in[first] == '0') || at+1 >= len(in) || in[at] != '\r' || in[at+1] != '\n' {
		return -1, 0
	}
	return n, at + 2
}
