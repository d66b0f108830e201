package observe

import "github.com/skeindb/skein/internal/base/stats"

// collectApps adds section Appstats, which has the node's load without the commands of dashboards.
func (ob *Observer) collectApps(s *stats.Set) {
	if !s.Begin(stats.AppStats) {
		return
	}

	ob.sample.mu.Lock()
	rate := ob.sample.appCommands.rate()
	ob.sample.mu.Unlock()
	s.Gauge("app_ops_per_sec", stats.Int(int64(rate+0.5)), "The same as instantaneous_ops_per_sec, without the dashboard's commands, and without those about the server, the cluster or the connection that write no data.")

	st := ob.o.Engine.Stats
	hits, misses := st.AppLookups()
	s.Counter("app_keyspace_hits", stats.Int(hits), "The same as keyspace_hits, without the dashboard's commands.")
	s.Counter("app_keyspace_misses", stats.Int(misses), "The same as keyspace_misses, without the dashboard's commands.")
	for spec := range st.Used {
		if c := st.AppCommand(spec); c.Calls > 0 {
			s.Row("appstat_", spec.Full, stats.Col("calls", stats.Int(c.Calls)), stats.Col("usec", stats.Micros(c.Nanos/1000)))
			s.Row("apphist_", spec.Full, bucketColumns(c.Hist[:])...)
		}
	}
}
