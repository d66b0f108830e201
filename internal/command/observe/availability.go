package observe

import (
	"fmt"
	"slices"

	"github.com/skeindb/skein/internal/base/stats"
	"github.com/skeindb/skein/internal/command/gate"
)

// Membership is what a node knows about its place in a cluster.
type Membership struct {
	OwnsSlots bool
	// Unreachable is the number of other members that have the flag PFAIL or FAIL.
	Unreachable int
}

// availability returns the metrics that show an outage even if no client gets an error, because all are waiting or have given up.
func (ob *Observer) availability() []sampled {
	var all []sampled
	gates := ob.o.Engine.Gates.Load()
	responsible := gates&gate.Replica == 0
	if ob.o.Membership != nil {
		if m, inCluster := ob.o.Membership(); inCluster {
			responsible = responsible && m.OwnsSlots
			unreachable := metric{"skein_unreachable_nodes", gauge, "Members of the cluster that this node suspects, or that are marked as failed."}
			all = append(all, sampled{unreachable, []string{fmt.Sprint(" ", m.Unreachable)}})
		}
	}

	refusing := sampled{metric: metric{"skein_refusing", gauge, "1 while this primary refuses commands, or makes them wait, for this reason. Always 0 on a cluster node without slots."}}
	for _, r := range []struct {
		reason  string
		applies bool
	}{
		{"OOM", gates&gate.OOM != 0},
		{"MISCONF", gates&gate.Misconf != 0},
		{"NOREPLICAS", gates&gate.MinReplicas != 0},
		{"LOADING", gates&(gate.Loading|gate.Recovery) != 0},
		{"BUSY", gates&gate.Busy != 0},
		{"STUCK", gates&gate.Stuck != 0},
		{"paused", gates.LogPaused()},
		{"maxclients", ob.o.Connections != nil && int64(ob.o.Connections()) >= min(ob.o.Config.MaxClients.Get(), int64(ob.o.FileRoom()))},
	} {
		refusing.samples = append(refusing.samples, fmt.Sprintf("{reason=%q} %s", r.reason, number(stats.Flag(responsible && r.applies))))
	}
	return append(all, refusing)
}

// addRefusalCounters adds a row with 0 for each kind of refused write that has not occurred. Prometheus
// does not see the increase with which a counter first appears.
func addRefusalCounters(set *stats.Set) {
	set.Begin(stats.ErrorStats)
	for _, code := range []string{"OOM", "MISCONF", "NOREPLICAS"} {
		if !slices.ContainsFunc(set.Fields, func(f stats.Field) bool { return f.Family == errorFamily && f.Key == code }) {
			set.Row(errorFamily, code, stats.Col("count", stats.Int(0)))
		}
	}
}
