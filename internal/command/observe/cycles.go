package observe

// There is no event loop. The fields of INFO about it, by which boards show how busy a server is, count
// each read from a client and each tick as a cycle, and the time of commands and of expiry as theirs.

// cycles returns their number, their duration and the commands' part of it, in nanoseconds.
func (ob *Observer) cycles(reads int64) (n, nanos, inCommands int64) {
	st := ob.o.Engine.Stats
	inCommands = st.CommandNanos()
	return reads + ob.sample.ticks.Load(), inCommands + st.ExpireNanos.Load(), inCommands
}

func (ob *Observer) cycleLines(t *text, reads int64) {
	n, nanos, inCommands := ob.cycles(reads)
	r := ob.sample.rates()
	t.line("eventloop_cycles", n)
	t.line("eventloop_duration_sum", nanos/1000)
	t.line("eventloop_duration_cmd_sum", inCommands/1000)
	t.line("instantaneous_eventloop_cycles_per_sec", int64(r.cycles))
	t.line("instantaneous_eventloop_duration_usec", int64(r.cycleNanos/max(r.cycles, 1)+999)/1000)
}

// cycleDetails is the section "debug". The greatest figures are those of a connection's batch.
func (ob *Observer) cycleDetails(t *text, _ bool) {
	st := ob.o.Engine.Stats
	t.line("eventloop_duration_aof_sum", 0) // a goroutine of its own writes the file
	t.line("eventloop_duration_cron_sum", st.CronNanos.Load()/1000)
	t.line("eventloop_duration_max", (st.LongestBatch.Load()+999)/1000)
	t.line("eventloop_cmd_per_cycle_max", st.LargestBatch.Load())
}
