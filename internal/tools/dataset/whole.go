package dataset

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/skeindb/skein/internal/base/hashslot"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/search/indexdefs"
	"github.com/skeindb/skein/internal/tools/archive"
)

// maxRounds bounds how often the log is read to keep transactions whole, and so the number of views.
const maxRounds = 32

// keepWhole returns views for the time to in which no unit of the log is split. A unit is split if
// some of its slots are restored to a time before it and others to a time after it, which happens
// because a slot that was being moved is restored to an earlier time.
//
// Each round finds the first split unit of each shard, and holds back to just before it all slots
// that the shard's units from there on connect with a split unit. A slot that is held back may have
// been on another shard or being moved at that time, so the rounds go on until nothing is split.
// Memory depends on the number of shards, and not on the length of the log.
//
// If the backup cannot go back far enough, keepWhole returns the given views, and the reason as partial.
func keepWhole(ctx context.Context, a *archive.Archive, b *archive.Backup, given []archive.View, to archive.Time) (views []archive.View, partial, err error) {
	var moving archive.Slots
	for _, v := range given {
		if v.Time != to {
			moving = moving.Union(v.Slots)
		}
	}
	if moving == (archive.Slots{}) {
		return given, nil, nil
	}
	views, table := given, newTable()
	for range maxRounds {
		r := &round{table: table, to: to, moving: moving, shards: map[int]*links{}}
		if err := r.read(ctx, a, b, views); err != nil {
			return nil, nil, err
		}
		whole := true
		for _, shard := range slices.Sorted(maps.Keys(r.shards)) {
			l := r.shards[shard]
			if l.firstSplit == 0 {
				continue
			}
			whole = false
			var slots archive.Slots
			for slot, t := range r.times {
				if t > l.firstSplit && l.split.Has(l.root(slot)) {
					slots.Add(slot)
				}
			}
			if slots == (archive.Slots{}) { // another shard has held them back already
				continue
			}
			if views, err = b.HoldBack(views, slots, l.firstSplit); err != nil {
				return given, partialError(b, to, err), nil
			}
			r.setTimes(views)
		}
		if whole {
			return views, uncheckedError(b, views, to), nil
		}
	}
	return given, partialError(b, to, errors.New("too many moves are connected by such writes")), nil
}

// uncheckedError returns an error if the backup has a gap between the times of the views. A unit in
// that gap is not in the log, so it may be split.
func uncheckedError(b *archive.Backup, views []archive.View, to archive.Time) error {
	for _, g := range b.Gaps {
		if g.From < to && slices.ContainsFunc(views, func(v archive.View) bool { return v.Time < g.To }) {
			return fmt.Errorf("at %s, a transaction or script might be restored in part: a slot was being moved during the gap from %s to %s; %s", to, g.From, g.To, nearestAtRest(b, to))
		}
	}
	return nil
}

func partialError(b *archive.Backup, to archive.Time, cause error) error {
	return fmt.Errorf("at %s, a transaction or script would be restored in part: it wrote to a slot that was being moved and to others, and %w; %s", to, cause, nearestAtRest(b, to))
}

func nearestAtRest(b *archive.Backup, to archive.Time) string {
	nearest := "this backup has no time at which no slot was being moved"
	switch before, after := b.NearestAtRest(to); {
	case before != 0 && after != 0:
		nearest = fmt.Sprintf("the nearest times at which no slot was being moved are %s and %s", before, after)
	case before != 0 || after != 0:
		nearest = fmt.Sprintf("the nearest time at which no slot was being moved is %s", max(before, after))
	}
	return nearest
}

// round is one reading of the log.
type round struct {
	table    *command.Table
	splitter archive.Splitter
	to       archive.Time
	moving   archive.Slots                // at the time to
	times    [hashslot.Count]archive.Time // to which each slot is restored; 0: it is not
	shards   map[int]*links
	slots    []int // of the present unit, each once
	seen     archive.Slots
}

// links is what a round knows about the units of one shard.
type links struct {
	// all has the slots that a command on a whole database may have changed: those of the shard, and
	// those that may have been moved to it.
	all archive.Slots
	// The units from this offset on have been read, and each wrote to one slot at most. -1: none was read.
	simpleFrom int64

	firstSplit archive.Time  // 0: no unit is split
	parents    []uint16      // a union-find forest of the slots, joined by the units from firstSplit on
	split      archive.Slots // the roots of the sets that have a split unit
}

func (r *round) setTimes(views []archive.View) {
	for i := range views {
		for slot := range views[i].Slots.All() {
			r.times[slot] = views[i].Time
		}
	}
}

func (r *round) shard(n int) *links {
	if r.shards[n] == nil {
		r.shards[n] = &links{all: r.moving, simpleFrom: -1}
	}
	return r.shards[n]
}

func (r *round) read(ctx context.Context, a *archive.Archive, b *archive.Backup, views []archive.View) error {
	r.setTimes(views)
	from := b.LogEnd
	for _, v := range views {
		l := r.shard(v.Snapshot.Shard)
		l.all, from = l.all.Union(v.Slots), min(from, v.Snapshot.LogStart)
	}
	unfinished := map[int]bool{} // the log is in the order of time only within each shard
	for _, s := range b.Snapshots {
		unfinished[s.Shard] = true
	}
	for _, s := range b.Streams {
		unfinished[s.Shard] = true
	}
	return a.ReadLog(ctx, b, from, r.to, func(rec archive.Record) error {
		if rec.Time >= r.to {
			if delete(unfinished, rec.Shard); len(unfinished) == 0 {
				return archive.ErrStop
			}
			return nil
		}
		l := r.shard(rec.Shard)
		if len(rec.Commands) == 0 {
			// A failover undoes units, but only in the slots that are restored to a time after it.
			if l.simpleFrom < 0 || rec.Offset < l.simpleFrom {
				r.reset()
				r.addAll(l)
				r.link(l, rec.Time)
				l.simpleFrom = rec.Offset
			}
			return nil
		} else if l.simpleFrom < 0 {
			l.simpleFrom = rec.Offset
		}
		return r.splitter.Units(rec, func(unit []byte, t archive.Time, offset int64) error {
			err := r.findSlots(l, unit)
			if len(r.slots) > 1 {
				l.simpleFrom = offset + int64(len(unit))
				r.link(l, t)
			}
			return err
		})
	})
}

// findSlots sets r.slots to the restored slots that a unit wrote to.
func (r *round) findSlots(l *links, unit []byte) error {
	r.reset()
	var databases, functions bool
	err := r.splitter.Commands(unit, func(argv [][]byte, _ []byte) error {
		switch is := func(name string) bool { return archive.Is(argv[0], name) }; {
		case archive.IsQuiet(argv):
		case archive.IsFlushSlot(argv):
			r.add(number(argv[2]) % hashslot.Count)
		case is("flushall"), is("flushdb"), is("swapdb"):
			databases = true
		case is("function"), indexdefs.IsCommand(argv[0]):
			functions = true
		default:
			if spec := r.table.Written(argv); spec != nil { // the replay refuses unknown commands
				spec.EachKey(argv, func(arg int, _ command.KeyFlags) { r.add(int(hashslot.Slot(argv[arg]))) })
			}
		}
		return nil
	})
	if databases || functions && len(r.slots) > 0 { // functions come from the shard's latest view
		r.addAll(l)
	}
	return err
}

func (r *round) reset() {
	for _, slot := range r.slots {
		r.seen.Remove(slot, slot)
	}
	r.slots = r.slots[:0]
}

func (r *round) add(slot int) {
	if r.times[slot] != 0 && !r.seen.Has(slot) {
		r.seen.Add(slot)
		r.slots = append(r.slots, slot)
	}
}

func (r *round) addAll(l *links) {
	for slot := range l.all.All() {
		r.add(slot)
	}
}

// link notes that a unit of the time t wrote to r.slots.
func (r *round) link(l *links, t archive.Time) {
	restored := 0
	for _, slot := range r.slots {
		if t < r.times[slot] {
			restored++
		}
	}
	split := restored < len(r.slots)
	if restored == 0 || !split && l.firstSplit == 0 {
		return
	}
	if l.firstSplit == 0 {
		l.firstSplit, l.parents = t, make([]uint16, hashslot.Count)
		for slot := range l.parents {
			l.parents[slot] = uint16(slot)
		}
	}
	first := l.root(r.slots[0])
	for _, slot := range r.slots[1:] {
		root := l.root(slot)
		l.parents[root], split = uint16(first), split || l.split.Has(root)
	}
	if split {
		l.split.Add(first)
	}
}

func (l *links) root(slot int) int {
	for int(l.parents[slot]) != slot {
		l.parents[slot] = l.parents[l.parents[slot]]
		slot = int(l.parents[slot])
	}
	return slot
}
