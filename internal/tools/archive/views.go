package archive

import (
	"fmt"
	"slices"
)

// Range is a period in which every time can be restored.
type Range struct {
	From Time `json:"from"`
	To   Time `json:"to"`
}

// Ranges returns the times that can be restored.
func (b *Backup) Ranges() []Range {
	ranges := []Range{{b.From, b.To}}
	for _, g := range b.Gaps {
		ranges[len(ranges)-1].To = g.From
		ranges = append(ranges, Range{g.To, b.To})
	}
	return ranges
}

// AddGap records a gap that ends later than all others. It is merged with those that it overlaps.
// A single time between two gaps stays restorable.
func (b *Backup) AddGap(g Gap) {
	for n := len(b.Gaps); n > 0 && b.Gaps[n-1].To > g.From; n-- {
		last := b.Gaps[n-1]
		g, b.Gaps = Gap{min(last.From, g.From), max(last.To, g.To), last.Reason, last.LiveKeys}, b.Gaps[:n-1]
	}
	b.Gaps = append(b.Gaps, g)
}

// Choose returns the backup that can restore the time t, or the latest time if t is zero. If none
// can, the error names the nearest times that can be restored. A partial backup is the last choice.
func (c Contents) Choose(t Time) (*Backup, Time, error) {
	b, at, err := choose(slices.DeleteFunc(slices.Clone(c.Backups), func(b *Backup) bool { return b.MissingSlots != "" }), t)
	if err != nil {
		b, at, err = choose(c.Backups, t)
	}
	for id := range c.Unreadable {
		if err != nil || t == 0 && id > b.ID { // it may be the one that is wanted
			return nil, 0, fmt.Errorf("%w\nTo use another backup, name its folder; skein backup list shows them", c.Err())
		}
	}
	return b, at, err
}

func choose(backups []*Backup, t Time) (*Backup, Time, error) {
	var before, after Time
	for _, b := range slices.Backward(backups) {
		if t == 0 {
			return b, b.To, nil
		}
		for _, r := range b.Ranges() {
			switch {
			case r.To < t:
				before = max(before, r.To)
			case r.From <= t:
				return b, t, nil
			case after == 0 || r.From < after:
				after = r.From
			}
		}
	}
	switch {
	case after == 0:
		return nil, 0, fmt.Errorf("%s cannot be restored: the last restorable time is %s", t, before)
	case before == 0:
		return nil, 0, fmt.Errorf("%s cannot be restored: the first restorable time is %s", t, after)
	}
	return nil, 0, fmt.Errorf("%s cannot be restored, because it is in a gap: the nearest restorable times are %s and %s", t, before, after)
}

// View is some slots of one shard at one time: a snapshot, and the shard's changes that were logged
// after it and before Time.
type View struct {
	Snapshot  Snapshot
	Slots     Slots
	Time      Time
	Overrides bool // see Part
}

// Views returns the views that together hold the data at a restorable time.
func (b *Backup) Views(t Time) (views []View, err error) {
	i := b.layoutAt(t)
	if i < 0 {
		return nil, fmt.Errorf("backup %s is %w: it has no layout for %s", b.ID, ErrDamaged, t)
	}
	for _, p := range b.Layouts[i].Parts {
		v := View{Time: t, Overrides: p.Overrides}
		if p.At != 0 {
			v.Time = p.At
		}
		s := b.SnapshotAt(p.Shard, v.Time)
		if s == nil {
			return nil, fmt.Errorf("backup %s is %w: it has no snapshot of shard %d for %s", b.ID, ErrDamaged, p.Shard, v.Time)
		}
		v.Snapshot = *s
		if v.Slots, err = parseSlots(p.Slots); err != nil {
			return nil, fmt.Errorf("backup %s is %w: %v", b.ID, ErrDamaged, err)
		}
		views = append(views, v)
	}
	return views, nil
}

// layoutAt returns the index of the layout for t, or -1.
func (b *Backup) layoutAt(t Time) int {
	i := len(b.Layouts) - 1
	for i >= 0 && b.Layouts[i].From >= t {
		i--
	}
	return i
}

// SnapshotAt returns the latest snapshot from which a shard can be restored to t, or nil.
func (b *Backup) SnapshotAt(shard int, t Time) (best *Snapshot) {
	for i := range b.Snapshots {
		s := &b.Snapshots[i]
		if s.Shard == shard && s.Time <= t && (s.Until == 0 || t <= s.Until) && (best == nil || s.Time > best.Time) {
			best = s
		}
	}
	return best
}

// NoteAt returns the last of the notes that is not later than t, or else the first.
func NoteAt(notes []Note, t Time) (n Note, ok bool) {
	for i, next := range notes {
		if i == 0 || next.Time <= t {
			n, ok = next, true
		}
	}
	return n, ok
}
