package rounds

import (
	"bytes"
	"cmp"
	"math/bits"
	"slices"
	"unsafe"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/mem"
	"github.com/skeindb/skein/internal/data/store"
)

const (
	lanesPerCore = 4
	mostCores    = maxTasks / lanesPerCore
	noLane       = 255
)

// Round is consecutive commands that run under one set of locks. They are known by their indexes.
// During Run, all members may ask about them.
type Round struct {
	From, To int
	Locks    store.StripeSet
	Messages bool // one of its commands may publish

	b      *Backlog
	facts  Facts
	limit  limit
	writes int
	work   int64 // estimated

	// Locks that one command needs together form a group. parent leads from each to its group's first, and is valid only if joined.
	parent [store.Stripes]uint16
	joined bool
}

func (r *Round) reset(f Facts) {
	r.From, r.To, r.Locks, r.Messages = r.b.next, r.b.next, store.StripeSet{}, false
	r.facts, r.writes, r.work, r.joined = f, 0, 0, false
}

// addLocks adds those of a write, and puts them into one group.
func (r *Round) addLocks(t *step) {
	first, pinned := r.firstLock(t)
	r.Locks.Add(first)
	if t.keys != severalLocks || pinned {
		return
	}

	if !r.joined {
		r.joined = true
		for i := range r.parent {
			r.parent[i] = uint16(i)
		}
	}
	words := r.b.words(t)
	for _, slot := range words[1+2*words[0]:] {
		if slot == noSlot {
			return
		}
		stripe := uint16(store.StripeOf(uint16(slot)))
		r.Locks.Add(stripe)
		r.parent[r.group(stripe)] = r.group(first)
	}
}

func (r *Round) firstLock(t *step) (stripe uint16, pinned bool) {
	if pin := r.facts.pin(t.db); pin != store.NoPin {
		return uint16(store.StripeOf(uint16(pin))), true
	}
	return uint16(store.StripeOf(t.slot)), false
}

func (r *Round) group(stripe uint16) uint16 {
	for r.joined && r.parent[stripe] != stripe {
		r.parent[stripe] = r.parent[r.parent[stripe]]
		stripe = r.parent[stripe]
	}
	return stripe
}

// Run calls run for each lane, on all cores, and returns when all calls have. member is below the size of the Crew, and is
// not the same for two calls at a time. The caller holds r.Locks.
func (r *Round) Run(run func(member int, lane Lane)) {
	lanes := r.divide()
	r.b.crew.Share(lanes, func(member, lane int) { run(member, Lane{r: r, number: uint8(lane)}) })
}

// divide gives each write its lane, and returns the number of lanes.
func (r *Round) divide() (lanes int) {
	b := r.b
	var laneOf [store.Stripes]uint8
	lanes = lanesPerCore << bits.Len(uint(b.o.Cores-1))
	switch locks := r.Locks.Len(); {
	case locks == 1 || b.o.Cores == 1:
		lanes = 1
	case locks <= min(8*lanes, maxTasks):
		lanes = r.rankGroups(&laneOf)
	default:
		r.Locks.Each(func(stripe int) { laneOf[stripe] = uint8(home(r.group(uint16(stripe))) & (lanes - 1)) })
	}

	steps := b.steps[r.From:r.To]
	b.lanes = slices.Grow(b.lanes[:0], len(steps))[:len(steps)]
	for i := range steps {
		lane := uint8(noLane)
		if t := &steps[i]; t.role == Writes {
			first, _ := r.firstLock(t)
			lane = laneOf[first]
		}
		b.lanes[i] = lane
	}
	return lanes
}

// home decides which member prefers a group. So each core keeps its slots from round to round, and seldom wants the same shard of
// the heap as another, since the lowest bits of a slot choose that. Two slots share a cache line.
func home(group uint16) int { return int(group >> 1) }

// rankGroups is for a round with few locks, which chance would spread badly. Each group becomes a lane, and each
// member begins with the one of its own that has the most work. Some lanes stay empty.
func (r *Round) rankGroups(laneOf *[store.Stripes]uint8) (lanes int) {
	var work [store.Stripes]int64
	var room [maxTasks]uint16
	groups := room[:0]
	for i := r.From; i < r.To; i++ {
		if t := &r.b.steps[i]; t.role == Writes {
			first, _ := r.firstLock(t)
			g := r.group(first)
			if work[g] == 0 {
				groups = append(groups, g)
			}
			work[g] += r.b.pace.costs[t.spec]
		}
	}

	slices.SortFunc(groups, func(a, b uint16) int { return cmp.Compare(work[b], work[a]) })
	var ranked [mostCores]int
	members := r.b.o.Cores
	for _, g := range groups {
		member := home(g) % members
		lane := (ranked[member]*members + member) % maxTasks
		laneOf[g], lanes = uint8(lane), max(lanes, lane+1)
		ranked[member]++
	}
	r.Locks.Each(func(stripe int) { laneOf[stripe] = laneOf[r.group(uint16(stripe))] })
	if len(groups) == 1 { // it needs no helper
		clear(laneOf[:])
		return 1
	}
	return lanes
}

// Lane is the writes of a round that one core runs, in their order.
type Lane struct {
	r      *Round
	number uint8
	at     int // in Backlog.lanes
}

// Batch is consecutive writes of a lane in one database.
type Batch struct {
	DB      int
	Indexes []int32
	room    [store.MaxTouch]int32
	lines   [3 * store.MaxTouch]uintptr // of those that do not follow each other; another core may have them in its cache
}

// Next fills b with the next writes of the lane, and reports whether there were any.
func (l *Lane) Next(b *Batch) bool {
	r, all := l.r, l.r.b
	lines, n := b.lines[:0], 0
	for ; n < len(b.room) && l.at < len(all.lanes); n++ {
		skip := 0
		if all.lanes[l.at] != l.number {
			skip = bytes.IndexByte(all.lanes[l.at:], l.number)
		}
		if skip < 0 {
			break
		}
		i := r.From + l.at + skip
		if db := int(all.steps[i].db); n == 0 {
			b.DB = db
		} else if db != b.DB {
			break
		}

		b.room[n], l.at = int32(i), l.at+skip+1
		if skip > 0 {
			text, words := uintptr(unsafe.Pointer(&all.in[all.start(i)])), uintptr(unsafe.Pointer(&all.words(&all.steps[i])[0]))
			lines = append(lines, words, text+16, text+80)
		}
	}

	mem.Prefetch(lines)
	b.Indexes = b.room[:n]
	return n > 0
}

// AppendArgs appends the arguments of command i to argv.
func (r *Round) AppendArgs(argv [][]byte, i int) [][]byte {
	return appendArgs(argv, r.b.in, r.b.words(&r.b.steps[i]))
}

// Spec returns the declaration of command i.
func (r *Round) Spec(i int) *command.Spec { return r.b.o.Table.All()[r.b.steps[i].spec] }

// OnlyKey returns the slot of the key's name in command i, if that has exactly one, at the position that Spec.KeyRange gives.
func (r *Round) OnlyKey(i int) (slot uint16, ok bool) {
	t := &r.b.steps[i]
	return t.slot, t.keys == oneKey
}

// Role returns the role of command i.
func (r *Round) Role(i int) Role { return r.b.steps[i].role }

// DB returns the database that command i selects or writes to.
func (r *Round) DB(i int) int { return int(r.b.steps[i].db) }

// Text returns the commands from one index up to another, as they are in the input.
func (r *Round) Text(from, to int) []byte { return r.b.text(from, to) }

// OnlyWrites returns the index after the single writes that begin at index i, or after the transaction of only writes that does.
// That is at most end. If there is neither, it returns i.
func (r *Round) OnlyWrites(i, end int) (next int, transaction bool) {
	steps := r.b.steps[:end]
	next, transaction = i, i < end && steps[i].role == BeginsMulti
	if transaction {
		next++
	}
	for next < end && steps[next].role == Writes {
		next++
	}

	switch {
	case !transaction:
		return next, false
	case next < end && next > i+1 && steps[next].role == EndsMulti:
		return next + 1, true
	}
	return i, false
}
