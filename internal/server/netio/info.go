package netio

import (
	"runtime"

	"github.com/skeindb/skein/internal/base/stats"
)

// ResetStat makes Totals count from now (CONFIG RESETSTAT).
func (s *Server) ResetStat() {
	now := s.Stats()
	s.atReset.Store(&now)
}

// Totals is like Stats, but the counters that INFO shows begin at the last ResetStat.
func (s *Server) Totals() Stats {
	base := s.atReset.Load()
	t := s.Stats()
	if base != nil {
		t.Accepted -= base.Accepted
		t.Rejected -= base.Rejected
		t.BytesIn -= base.BytesIn
		t.BytesOut -= base.BytesOut
		t.ReadCalls -= base.ReadCalls
		t.SendCalls -= base.SendCalls
		t.RingCalls -= base.RingCalls
		t.RingMoves -= base.RingMoves
		t.QueryLimitCloses -= base.QueryLimitCloses
		t.OutputLimitCloses -= base.OutputLimitCloses
	}
	return t
}

// Collect implements stats.Source.
func (s *Server) Collect(set *stats.Set) {
	if set.Begin(stats.Server) {
		set.Text("multiplexing_api", multiplexingAPI())
	}
	if !set.Begin(stats.Stats) {
		return
	}
	t := s.Totals()
	set.Counter("total_connections_received", stats.Int(t.Accepted), "Connections accepted.")
	set.Counter("total_net_input_bytes", stats.Bytes(t.BytesIn), "Bytes received.")
	set.Counter("total_net_output_bytes", stats.Bytes(t.BytesOut), "Bytes sent.") // replicas are among the clients
	set.Counter("rejected_connections", stats.Int(t.Rejected), "Connections that were refused, for example because of maxclients.")
	if b := s.opt.Budget; b != nil {
		strangers, closed := b.Stats()
		set.Gauge("anonymous_connections", stats.Int(strangers), "Connections to the bus, metrics and Sentinel ports that have not logged in.")
		set.Counter("anonymous_connections_closed", stats.Int(closed), "Connections without a login that were closed after login-timeout, or to make room.")
	}
	set.Counter("total_reads_processed", stats.Int(t.ReadCalls), "Reads from sockets.")
	set.Counter("total_writes_processed", stats.Int(t.SendCalls), "Writes to sockets.")
	set.Gauge("io_uring_rings", stats.Int(t.Rings), "io_uring instances in use.")
	set.Counter("io_uring_calls", stats.Int(t.RingCalls), "System calls to io_uring.")
	set.Counter("io_uring_reads_and_writes", stats.Int(t.RingMoves), "Reads and writes made through io_uring.")
	set.Counter("client_query_buffer_limit_disconnections", stats.Int(t.QueryLimitCloses), "Clients disconnected over client-query-buffer-limit.")
	set.Counter("client_output_buffer_limit_disconnections", stats.Int(t.OutputLimitCloses), "Clients disconnected over client-output-buffer-limit.")
}

// multiplexingAPI names the system interface that reports which sockets are ready. The pollers
// of this package and of Go's runtime use the same one. io_uring only carries transfers.
func multiplexingAPI() string {
	switch runtime.GOOS {
	case "linux":
		return "epoll"
	case "darwin", "dragonfly", "freebsd", "netbsd", "openbsd":
		return "kqueue"
	}
	return "unknown"
}
