package observe

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/skeindb/skein/internal/base/procs"
	"github.com/skeindb/skein/internal/base/stats"
	"github.com/skeindb/skein/internal/command/clients"
	"github.com/skeindb/skein/internal/command/waits"
)

// This file shows who uses the node.

const userFamily = "userstat_"

// fieldName escapes what would end the name of an INFO field.
var fieldName = strings.NewReplacer("%", "%25", ":", "%3A", " ", "%20", "\r", "%0D", "\n", "%0A")

// collectUsers adds section Userstats.
func (ob *Observer) collectUsers(s *stats.Set) {
	if !s.Begin(stats.UserStats) {
		return
	}

	all := ob.o.Engine.Usage()
	for _, user := range slices.Sorted(maps.Keys(all)) {
		u := all[user]
		s.Row(userFamily, fieldName.Replace(user), stats.Col("connections", stats.Int(u.Connections)), stats.Col("commands", stats.Int(u.Commands)),
			stats.Col("usec", stats.Micros(u.Nanos/1000)), stats.Col("net_in", stats.Bytes(u.BytesIn)), stats.Col("net_out", stats.Bytes(u.BytesOut)))
	}
}

// loadReading has the totals from which a waits.Load is computed. The zero value is none.
type loadReading struct {
	at    time.Time
	cpu   time.Duration
	usage map[string]clients.Usage
}

func (ob *Observer) readLoad(now time.Time) loadReading {
	system, user := cpuTimes()
	return loadReading{now, system + user, ob.o.Engine.Usage()}
}

// since returns the load between an earlier reading and r.
func (r loadReading) since(old loadReading) waits.Load {
	seconds := r.at.Sub(old.at).Seconds()
	if old.at.IsZero() || seconds <= 0 {
		return waits.Load{}
	}

	load := waits.Load{Cores: int64(procs.Count())}
	load.BusyPercent = min(int64(100*(r.cpu-old.cpu).Seconds()/seconds)/load.Cores, 100)
	load.ByTime, _ = r.leader(old, func(u clients.Usage) int64 { return u.Nanos })
	var bytes int64
	load.ByBytes, bytes = r.leader(old, func(u clients.Usage) int64 { return u.BytesIn + u.BytesOut })
	load.BytesPerSecond = int64(float64(bytes) / seconds)
	return load
}

// leader returns the user for whom a counter has grown most since an earlier reading, and its growth for all.
func (r loadReading) leader(old loadReading, counter func(clients.Usage) int64) (top waits.Share, total int64) {
	most := int64(0)
	for user, u := range r.usage {
		grown := max(counter(u)-counter(old.usage[user]), 0)
		total += grown
		if grown > most {
			top.User, most = user, grown
		}
	}
	top.Percent = 100 * most / max(total, 1)
	return top, total
}
