package observe

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/skeindb/skein/internal/base/stats"
)

// TickInterval is how often a node does its periodic work and calls Tick, whatever hz is set to.
const TickInterval = 100 * time.Millisecond

// Rates are averages over the last samples, one for each Tick, as in Redis.
const samples = 16

// series is a counter that is read at intervals.
type series struct {
	last  int64
	rates [samples]float64 // per second
	n     int              // samples taken so far
}

func (s *series) add(now int64, since time.Duration) {
	s.rates[s.n%samples] = float64(max(now-s.last, 0)) / since.Seconds()
	s.last = now
	s.n++
}

// rate returns the average per second.
func (s *series) rate() float64 {
	sum := 0.0
	for _, r := range s.rates {
		sum += r
	}
	return sum / samples
}

// sampler keeps the rates for INFO's instantaneous fields.
type sampler struct {
	mu                                       sync.Mutex
	at                                       time.Time
	commands, netIn, netOut, replIn, replOut series
	appCommands, cycles, cycleNanos          series
	ticks                                    atomic.Int64
}

// Tick takes a sample; the server's cron calls it ten times a second.
func (ob *Observer) Tick() {
	now := ob.o.Engine.Clock.Now()
	ob.hot.tick()
	ob.notePeak(ob.used(ob.buffers()))
	t := ob.traffic()
	commands, appCommands := ob.o.Engine.Stats.Commands(), ob.o.Engine.Stats.AppCommands()
	s := &ob.sample
	s.ticks.Add(1)
	cycles, nanos, _ := ob.cycles(t.Reads)
	s.mu.Lock()
	defer s.mu.Unlock()
	since := now.Sub(s.at)
	first := s.at.IsZero()
	s.at = now
	if since <= 0 {
		return
	}
	for _, x := range []struct {
		s   *series
		now int64
	}{{&s.commands, commands}, {&s.netIn, t.BytesIn}, {&s.netOut, t.BytesOut}, {&s.replIn, t.ReplIn}, {&s.replOut, t.ReplOut},
		{&s.appCommands, appCommands}, {&s.cycles, cycles}, {&s.cycleNanos, nanos}} {
		if first {
			x.s.last = x.now
		} else {
			x.s.add(x.now, since)
		}
	}
}

// notePeak raises the peak of used memory to used, and returns the peak.
func (ob *Observer) notePeak(used int64) int64 {
	for {
		peak := ob.peak.Load()
		if used <= peak {
			return peak
		}
		if ob.peak.CompareAndSwap(peak, used) {
			ob.peakAt.Store(ob.o.Engine.Now())
			return used
		}
	}
}

func (s *sampler) reset() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, x := range []*series{&s.commands, &s.appCommands, &s.netIn, &s.netOut, &s.replIn, &s.replOut, &s.cycles, &s.cycleNanos} {
		*x = series{last: x.last}
	}
	s.commands.last, s.appCommands.last = 0, 0
	s.ticks.Store(0)
}

// cycles returns the number of event loop cycles, their duration and the commands' part of it, in
// nanoseconds. Dashboards show by these how busy a server is. Skein has no single event loop, so
// each read from a client and each tick counts as a cycle, and their duration is the time of
// commands and of expiry.
func (ob *Observer) cycles(reads int64) (n, nanos, inCommands int64) {
	st := ob.o.Engine.Stats
	inCommands = st.CommandNanos()
	return reads + ob.sample.ticks.Load(), inCommands + st.ExpireNanos.Load(), inCommands
}

// rates adds the fields that come from sampling.
func (ob *Observer) rates(s *stats.Set) {
	reads, commands := s.Value("total_reads_processed").Int(), ob.o.Engine.Stats.Commands()
	n, nanos, inCommands := ob.cycles(reads)
	r := &ob.sample
	r.mu.Lock()
	defer r.mu.Unlock()
	kbps := func(bytes float64) stats.Value { return stats.Float(bytes/1024, 2) }
	s.Gauge("instantaneous_ops_per_sec", stats.Int(int64(r.commands.rate()+0.5)), "Commands per second, averaged over the last 1.6 seconds.")
	s.Gauge("instantaneous_input_kbps", kbps(r.netIn.rate()+r.replIn.rate()), "KB received per second.")
	s.Gauge("instantaneous_output_kbps", kbps(r.netOut.rate()+r.replOut.rate()), "KB sent per second.")
	s.Gauge("instantaneous_input_repl_kbps", kbps(r.replIn.rate()), "KB received from the primary per second.")
	s.Gauge("instantaneous_output_repl_kbps", kbps(r.replOut.rate()), "KB sent to replicas per second.")
	s.Counter("eventloop_cycles", stats.Int(n), "Event loop cycles: reads from clients, plus runs of the periodic work.")
	s.Counter("eventloop_duration_sum", stats.Micros(nanos/1000), "Time spent on commands and expiry.")
	s.Counter("eventloop_duration_cmd_sum", stats.Micros(inCommands/1000), "Time spent on commands.")
	s.Gauge("instantaneous_eventloop_cycles_per_sec", stats.Int(int64(r.cycles.rate())), "Event loop cycles per second.")
	s.Gauge("instantaneous_eventloop_duration_usec", stats.Micros(int64(r.cycleNanos.rate()/max(r.cycles.rate(), 1)+999)/1000), "Average time spent on commands and expiry in one event loop cycle.")
	s.Counter("eventloop_cycles_with_clients_processing", stats.Int(reads), "Event loop cycles that were reads from clients.")
	s.Counter("total_client_processing_events", stats.Int(reads), "Reads from clients.")
	s.Counter("avg_pipeline_length_sum", stats.Int(commands), "Commands run.")
	s.Counter("avg_pipeline_length_cnt", stats.Int(reads), "Reads from clients.")
	s.Gauge("avg_pipeline_length", stats.Float(ratio(commands, reads), 2), "Commands run for each read from a client.")
}
