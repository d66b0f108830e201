package aof

import (
	"time"

	"github.com/skeindb/skein/internal/base/stats"
)

// Collect implements stats.Source.
func (a *AOF) Collect(s *stats.Set) {
	if !s.Begin(stats.Persistence) {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	c := &a.ctl
	rewriting := c.running || c.due()
	scheduled := stats.Flag(c.scheduled || c.wanted && !rewriting)
	took, current := int64(-1), int64(-1)
	if c.lastTook >= 0 {
		took = int64(c.lastTook / time.Second)
	}
	if c.running {
		current = int64(time.Since(c.began) / time.Second)
	}
	s.Gauge("aof_enabled", stats.Flag(a.Enabled()), "1 if the append-only file is switched on.")
	s.Gauge("aof_rewrite_in_progress", stats.Flag(rewriting), "1 during a rewrite of the append-only file.")
	s.Gauge("aof_rewrite_scheduled", scheduled, "1 if a rewrite waits for a save.")
	s.Gauge("aof_last_rewrite_time_sec", stats.Seconds(took), "Duration of the last rewrite.")
	s.Gauge("aof_current_rewrite_time_sec", stats.Seconds(current), "Duration of the running rewrite, or -1 if none is running.")
	s.Gauge("aof_last_bgrewrite_status", stats.State(!c.lastFailed, "ok", "err"), "Whether the last rewrite of the append-only file succeeded.")
	s.Counter("aof_rewrites", stats.Int(c.rewrites), "Rewrites of the append-only file.")
	s.Gauge("aof_rewrites_consecutive_failures", stats.Int(c.failures), "Rewrites that have failed since the last success.")
	s.Gauge("aof_last_write_status", stats.State(a.err == nil, "ok", "err"), "Whether the last write to the append-only file succeeded.")
	if a.Enabled() {
		s.Gauge("aof_current_size", stats.Bytes(a.sizes.others+a.sizes.incr), "Size of the append-only file.")
		s.Gauge("aof_base_size", stats.Bytes(a.sizes.atBase), "Size of the append-only file after the last rewrite.")
		s.Gauge("aof_pending_rewrite", scheduled, "The same as aof_rewrite_scheduled.")
		s.Gauge("aof_buffer_length", stats.Bytes(len(a.buf)+a.outLen), "Bytes that have yet to be written to the append-only file.")
		s.Gauge("aof_pending_bio_fsync", stats.Flag(a.syncing.Load()), "1 during an fsync.")
		s.Counter("aof_delayed_fsync", stats.Int(a.sizes.delayed), "Times that writers have waited for an fsync that took more than two seconds.")
	}
}

// Failing reports whether the log is enabled and cannot be written.
func (a *AOF) Failing() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.Enabled() && a.err != nil
}

// ResetStat zeroes what INFO has counted (CONFIG RESETSTAT).
func (a *AOF) ResetStat() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.sizes.delayed = 0
}
