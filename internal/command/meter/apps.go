package meter

import (
	"sync/atomic"

	"github.com/skeindb/skein/internal/command"
)

// A dashboard that shows its own scans as load would mislead its user. So its commands are counted in a lane of their own. All
// totals include that lane, as they would in Redis, except those of this file. The waits of its commands are not counted at all.

// SetDashboard says whether the next commands are a dashboard's. Call Publish first.
func (m *Meter) SetDashboard(on bool) { m.dashboard = on }

// Dashboard returns the argument of the last SetDashboard.
func (m *Meter) Dashboard() bool { return m.dashboard }

// AppCommand is Command without dashboards.
func (st *Stats) AppCommand(spec *command.Spec) CommandStats { return commandOver(st.appLanes(), spec) }

// AppLookups is Hits and Misses without dashboards.
func (st *Stats) AppLookups() (hits, misses int64) {
	hits = sumOver(st.appLanes(), func(l *Lane) *atomic.Int64 { return &l.hits })
	misses = sumOver(st.appLanes(), func(l *Lane) *atomic.Int64 { return &l.misses })
	return hits, misses
}

// AppCommands is Commands without dashboards, and without the commands that idle clients, nodes and monitoring tools send too.
// O(lanes × commands).
func (st *Stats) AppCommands() (n int64) {
	lanes := st.appLanes()
	for i := range lanes {
		for id := range lanes[i].perCmd {
			c := lanes[i].perCmd[id].Load()
			if c == nil || isHousekeeping(st.specs[id]) {
				continue
			}
			for k := range c.hist {
				n += c.hist[k].Load()
			}
		}
	}
	return n
}

func isHousekeeping(spec *command.Spec) bool {
	g := spec.Group
	return spec.Flags&command.Write == 0 && (g == command.Server || g == command.Cluster || g == command.Connection)
}
