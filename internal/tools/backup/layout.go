package backup

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/skeindb/skein/internal/base/hashslot"
	"github.com/skeindb/skein/internal/tools/archive"
)

// sources returns the answers of the nodes to be followed, and the owner of each slot among them.
// The owner is nil for an unassigned slot, and inTransit if its last owner has let it go and the
// next has not claimed it yet. The caller holds mu.
func (r *recorder) sources(answers []*answer) (sources, owners []*answer, err error) {
	owners = make([]*answer, hashslot.Count)
	if !r.cluster {
		a := r.standalone(answers)
		if i := slices.IndexFunc(answers, func(a *answer) bool { return a.addr == r.seed }); a == nil && i >= 0 {
			return nil, nil, fmt.Errorf("%s is a replica without a link to its primary, so it has no changes to follow", r.seed)
		} else if a == nil {
			return nil, nil, errors.New("the server does not answer, and no replica has taken over")
		}
		for slot := range owners {
			owners[slot] = a
		}
		return []*answer{a}, owners, nil
	}
	answered := map[string]bool{}
	slices.SortFunc(answers, func(a, b *answer) int { // of two claims, that with the higher epoch counts
		return cmp.Or(cmp.Compare(b.self.Epoch, a.self.Epoch), cmp.Compare(a.addr, b.addr))
	})
	for _, a := range answers {
		if answered[a.self.ID] || !a.self.Primary || a.witness || a.info["role"] != "master" {
			continue
		}
		answered[a.self.ID] = true
		won := len(a.self.Slots) == 0
		for _, span := range a.self.Slots {
			for slot := span[0]; slot <= span[1]; slot++ {
				if owners[slot] == nil {
					owners[slot], won = a, true
				}
			}
		}
		if won && !slices.ContainsFunc(sources, func(s *answer) bool { return s.info["master_replid2"] == a.info["master_replid"] }) {
			sources = append(sources, a)
		}
	}
	if len(sources) == 0 && (len(r.orphans) == 0 || len(answers) == 0) {
		return nil, nil, errNoPrimary
	}
	for _, a := range answers {
		for _, n := range a.nodes {
			for _, span := range n.Slots {
				for slot := span[0]; slot <= span[1]; slot++ {
					if down := owners[slot] == nil && !answered[n.ID]; down && r.partial {
						r.skipped.Add(slot)
					} else if down {
						return sources, nil, fmt.Errorf("%s %w %d", n.Addr, errShardDown, slot)
					} else if owners[slot] == nil && a.self.Primary { // a replica may not know that a slot was deleted
						owners[slot] = inTransit
					}
				}
			}
		}
	}
	if len(r.orphans) == 0 && !slices.ContainsFunc(owners, func(a *answer) bool { return a != nil }) {
		return nil, nil, noSlots(sources[0].addr)
	}
	return sources, owners, nil
}

var (
	errShardDown = errors.New("does not answer as the primary of slot")
	errNoPrimary = errors.New("no primary answers")
)

var inTransit = &answer{}

// standalone returns the server that is being followed or, if that is gone or has handed over, the
// primary that has its history.
func (r *recorder) standalone(answers []*answer) *answer {
	s := &stream{addr: r.seed}
	if len(r.streams) > 0 {
		s = r.streams[0]
	}
	var followed, successor, seed *answer
	for _, a := range answers {
		switch primary := a.info["role"] == "master"; {
		case !primary && a.info["master_link_status"] != "up":
		case a.addr == s.addr:
			followed = a
		case s.id != "" && primary && (a.info["master_replid"] == s.id || a.info["master_replid2"] == s.id):
			successor = a
		case a.addr == r.seed:
			seed = a
		}
	}
	if followed != nil && s.primary && followed.info["role"] != "master" {
		return cmp.Or(successor, followed)
	}
	return cmp.Or(followed, successor, seed)
}

// state is where the keys of a slot are in one poll.
type state struct {
	owner, other *stream // other has keys too, because the slot is open
	restores     int64   // changes while keys are being moved
	moving       bool
}

// span is the period between two complete polls.
type span struct {
	from, to archive.Time
	parts    []archive.Part
	marks    []*mark // the streams must reach these
	gap      string  // why the span cannot be restored, or ""
	keys     *int64  // of all shards, if that is known
}

// layouter turns polls into spans. A slot is at rest in a span if its state is the same in the
// polls at both ends and in the next one: a shard that is cut anywhere in the span then has all of
// the slot's keys. Any other slot is restored as it was at the end of the last span in which it was
// at rest. This needs no knowledge of how slots are moved.
type layouter struct {
	polls [3]struct { // oldest first
		time   archive.Time
		states []state
		keys   *int64
		marks  map[*stream]*mark
	}
	rests [hashslot.Count]struct {
		state
		until archive.Time
	}
	movedAt archive.Time // the end of the last span in which a slot was being moved
	keys    *int64       // of the last span
}

// earliest returns the first time to which a later span may restore slots of a stream.
func (l *layouter) earliest(s *stream) archive.Time {
	first := archive.Time(math.MaxInt64)
	for i := range l.rests {
		if rest := &l.rests[i]; rest.owner == s || rest.other == s {
			first = min(first, rest.until)
		}
	}
	return first
}

const noSnapshotYet = "a shard had no snapshot yet"

// add takes a complete poll, and returns the span that ended with the poll before, if any.
func (l *layouter) add(now archive.Time, sources, owners []*answer) *span {
	p := l.polls[0]
	p.time, p.states, p.marks = now, p.states[:0], map[*stream]*mark{}
	for _, a := range owners {
		if a == nil {
			p.states = append(p.states, state{})
		} else {
			p.states = append(p.states, state{owner: a.stream, moving: a.stream == nil})
		}
	}
	open := func(slot int, a *answer) {
		st := &p.states[slot]
		if st.restores += a.restores; a.stream != st.owner && st.owner != nil {
			st.moving = st.moving || st.other != nil && st.other != a.stream
			st.other = a.stream
		}
	}
	p.keys = new(int64)
	for _, a := range sources {
		if a.keys == nil {
			p.keys = nil
		} else if p.keys != nil {
			*p.keys += *a.keys
		}
		p.marks[a.stream] = a.stream.lastMark
		for slot := range a.self.Importing {
			open(slot, a)
		}
		for slot, id := range a.self.Migrating {
			open(slot, a)
			if i := slices.IndexFunc(sources, func(t *answer) bool { return t.self.ID == id }); i >= 0 {
				open(slot, sources[i])
			}
		}
	}
	l.polls[0], l.polls[1], l.polls[2] = l.polls[1], l.polls[2], p
	if l.polls[0].time == 0 {
		return nil
	}
	return l.span()
}

func (l *layouter) span() *span {
	first, last, next := &l.polls[0], &l.polls[1], &l.polls[2]
	s := &span{from: first.time, to: last.time, keys: last.keys}
	ready := func(st *stream) bool { return st == nil || st.ready(s.from) && last.marks[st] != nil }
	parts := map[archive.Part]*archive.Slots{}
	add := func(slot int, st *stream, at archive.Time, overrides bool) {
		if st == nil {
			return
		}
		key := archive.Part{Shard: st.shard, At: at, Overrides: overrides}
		if parts[key] == nil {
			parts[key] = new(archive.Slots)
			if m := last.marks[st]; m != nil {
				s.marks = append(s.marks, m)
			}
		}
		parts[key].Add(slot)
	}
	for slot, st := range last.states {
		rest, at := &l.rests[slot], archive.Time(0)
		switch same := !st.moving && st == first.states[slot] && st == next.states[slot]; {
		case same && ready(st.owner) && ready(st.other):
			rest.state, rest.until = st, s.to
		case rest.until == 0 && same:
			s.gap = cmp.Or(s.gap, noSnapshotYet)
		case rest.until == 0:
			s.gap = "a slot was being moved when the backup began, and the move has to end or pause first"
		case rest.owner != nil && rest.owner.broke != "":
			s.gap = rest.owner.broke
		case rest.owner != nil && rest.owner.retired && (!ready(next.states[slot].owner) || s.to.Sub(s.from) > maxUncertainty):
			// This is no move. What the old owner did after its last answer is unknown.
			s.gap = "a shard was restarted or replaced, and its replication stream could not be continued"
		case rest.other != nil && !rest.other.ready(rest.until),
			rest.owner != nil && (rest.owner.lost || rest.owner.retired && same || !rest.owner.ready(rest.until)), same && st == rest.state:
			s.gap = "a shard needed a new snapshot, because its replication stream could not be continued"
		default:
			at, l.movedAt = rest.until, s.to
		}
		add(slot, rest.owner, at, rest.other != nil)
		add(slot, rest.other, at, false)
	}
	if s.gap != "" {
		l.movedAt = 0
	} else if l.movedAt != 0 && s.to.Sub(l.movedAt) < countEvery+pollWait {
		s.keys = l.keys // shards are counted at different times, so the sum may miss moved keys or have them twice
	}
	l.keys = s.keys
	for p, slots := range parts {
		p.Slots = slots.String()
		s.parts = append(s.parts, p)
	}
	slices.SortFunc(s.parts, func(a, b archive.Part) int {
		return cmp.Or(cmp.Compare(a.Shard, b.Shard), cmp.Compare(a.At, b.At), cmp.Compare(a.Slots, b.Slots))
	})
	return s
}
