package gate

import (
	"cmp"
	"slices"
)

// Status is what INFO shows of the pauses.
type Status struct {
	Reason    string // paused_reason
	Actions   string // what is paused on the whole server: none, write or all
	LeftNanos int64  // until that ends
	Databases []int  // those that are paused, in ascending order
}

// Status describes the strictest pause, and of several such the longest.
func (t *Table) Status(nowNanos int64) Status {
	t.mu.Lock()
	defer t.mu.Unlock()

	st := Status{Reason: none, Actions: none}
	var shown Pause
	for _, p := range t.pauses {
		if p.UntilNanos <= nowNanos {
			continue
		}
		if p.gates()&databasePaused != 0 {
			st.Databases = append(st.Databases, int(p.ID))
		}
		outranks := cmp.Or(cmp.Compare(p.gates()&logPaused, shown.gates()&logPaused), cmp.Compare(p.UntilNanos, shown.UntilNanos)) > 0
		if outranks && rules[p.Reason].info != none {
			shown, st.Reason = p, rules[p.Reason].info
		}
	}
	slices.Sort(st.Databases)

	if shown.gates().LogPaused() {
		st.Actions, st.LeftNanos = "write", shown.UntilNanos-nowNanos
	}
	if shown.All {
		st.Actions = "all"
	}
	return st
}
