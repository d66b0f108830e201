package archive

import (
	"cmp"
	"fmt"
	"slices"
)

// HoldBack returns views in which some slots are restored as a restore to the earlier time t would
// restore them. The views are sorted by time. It fails if the backup does not have the slots at t.
func (b *Backup) HoldBack(views []View, slots Slots, t Time) ([]View, error) {
	i := b.layoutAt(t)
	if i < 0 || slices.ContainsFunc(b.Gaps, func(g Gap) bool { return g.From < t && t < g.To }) {
		return nil, notHeld(slots, t)
	}
	views, missing := slices.Clone(views), slots
	for i := range views {
		views[i].Slots = views[i].Slots.Without(slots)
	}
	for _, p := range b.Layouts[i].Parts {
		has, err := parseSlots(p.Slots)
		if err != nil {
			return nil, fmt.Errorf("backup %s is %w: %v", b.ID, ErrDamaged, err)
		} else if has = has.Intersect(slots); has == (Slots{}) {
			continue
		}
		at := cmp.Or(p.At, t)
		s := b.SnapshotAt(p.Shard, at)
		if s == nil {
			return nil, notHeld(has, at)
		}
		missing = missing.Without(has)
		same := slices.IndexFunc(views, func(v View) bool { return v.Snapshot.Shard == p.Shard && v.Time == at && v.Overrides == p.Overrides })
		if same >= 0 {
			views[same].Slots = views[same].Slots.Union(has)
		} else {
			views = append(views, View{Snapshot: *s, Slots: has, Time: at, Overrides: p.Overrides})
		}
	}
	if missing != (Slots{}) {
		return nil, notHeld(missing, t)
	}
	slices.SortStableFunc(views, func(x, y View) int { return cmp.Compare(x.Time, y.Time) })
	return slices.DeleteFunc(views, func(v View) bool { return v.Slots == Slots{} }), nil
}

func notHeld(slots Slots, t Time) error {
	return fmt.Errorf("the backup does not have slots %s as of %s", &slots, t)
}

// NearestAtRest returns the restorable times before and after t that are nearest to it, and at which
// no slot was being moved. Either is zero if there is none.
func (b *Backup) NearestAtRest(t Time) (before, after Time) {
	for _, r := range b.Ranges() {
		for _, p := range b.Periods(r) {
			switch {
			case p.StaleFrom != 0:
			case p.To < t:
				before = p.To
			case p.From > t && after == 0:
				after = p.From
			}
		}
	}
	return before, after
}

// Period is a part of a Range in which slots were being moved all the time, or never.
type Period struct {
	Range
	// StaleFrom is the earliest time to which such slots are restored in place of the requested one. It is zero if there are none.
	StaleFrom Time
}

// Periods divides one of the backup's Ranges.
func (b *Backup) Periods(r Range) (periods []Period) {
	for i, l := range b.Layouts {
		p := Period{Range: Range{max(r.From, l.From+1), r.To}}
		if i+1 < len(b.Layouts) {
			p.To = min(p.To, b.Layouts[i+1].From)
		}
		for _, part := range l.Parts {
			if part.At != 0 {
				p.StaleFrom = min(cmp.Or(p.StaleFrom, part.At), part.At)
			}
		}
		switch last := len(periods) - 1; {
		case p.From > p.To:
		case last >= 0 && (periods[last].StaleFrom == 0) == (p.StaleFrom == 0):
			periods[last].To, periods[last].StaleFrom = p.To, min(periods[last].StaleFrom, p.StaleFrom)
		default:
			periods = append(periods, p)
		}
	}
	return periods
}
