package feed

import (
	"slices"
	"strconv"
	"time"

	"github.com/skeindb/skein/internal/base/stats"
	"github.com/skeindb/skein/internal/command"
)

// CollectReplicas adds a row for each replica of this node, and for each tool that follows it. A tool confirms
// nothing, so it must not be in connected_slaves, which lock libraries pass to WAIT.
func (r *Replicas) CollectReplicas(s *stats.Set, now time.Time) {
	settings := r.node.Settings()
	r.mu.Lock()
	defer r.mu.Unlock()
	// Redis leaves out connections that carry only a snapshot. Valkey shows them.
	peers := slices.DeleteFunc(slices.Clone(r.peers), func(p *peer) bool { return p.observer || (p.isSide && p.way == redisWay) })
	s.Gauge("connected_slaves", stats.Int(len(peers)), "Replicas that are connected.")
	if settings.MinReplicas > 0 && settings.MinReplicasMaxLag > 0 {
		s.Gauge("min_slaves_good_slaves", stats.Int(r.goodReplica), "Replicas within min-replicas-max-lag.")
	}
	for i, p := range peers {
		s.Row("slave", strconv.Itoa(i), r.columnsLocked(p, now)...)
	}

	tools := slices.DeleteFunc(slices.Clone(r.peers), func(p *peer) bool { return !p.observer })
	s.Gauge("connected_tools", stats.Int(len(tools)), "Backups and imports that read the replication stream.")
	for i, p := range tools {
		s.Row("tool", strconv.Itoa(i), r.columnsLocked(p, now)...)
	}

	r.dropped.collect(s, now)

	if r.e.Env.Valkey {
		s.Gauge("replicas_waiting_psync", stats.Int(len(r.places)), "Replicas that get a snapshot and have not asked for the stream yet.")
	}
}

// columnsLocked returns the row of a replica or a tool. The caller holds r.mu.
func (r *Replicas) columnsLocked(p *peer, now time.Time) []stats.Column {
	ip, port := p.addrLocked()
	lag := int64(0)
	if p.state.shownOnline() {
		lag = max(int64(now.Sub(p.ackAt.Time())/time.Second), 0)
	}

	columns := []stats.Column{
		stats.Col("ip", stats.String(ip)),
		stats.Col("port", stats.Int(port)),
		stats.Col("state", stats.String(p.stateLocked())),
		stats.Col("offset", stats.Int(p.ackOff.Load())),
		stats.Col("lag", stats.Seconds(lag)),
	}
	if r.e.Env.Valkey {
		columns = append(columns, stats.Col("type", stats.String(p.kindLocked())))
	}
	return columns
}

// stateLocked returns a replica's state as INFO shows it. The caller holds r.mu.
func (p *peer) stateLocked() string {
	switch p.state {
	case peerWaitSide, peerWaitStart, peerWaitEnd:
		return "wait_bgsave"
	case peerSendBulk:
		return "send_bulk"
	case peerBeside:
		if p.overflows { // nobody has asked for two connections, so monitoring may not know their states
			return "wait_bgsave"
		}
		if p.way == valkeyWay {
			return "bg_transfer"
		}
		return "send_bulk_and_stream"
	}
	return "online"
}

// kindLocked returns what Valkey calls the type of a replica's connection. The caller holds r.mu.
func (p *peer) kindLocked() string {
	switch {
	case p.isSide:
		return "rdb-channel"
	case p.state == peerBeside:
		return "main-channel"
	}
	return "replica"
}

// CollectPace adds how much writers are slowed.
func (r *Replicas) CollectPace(s *stats.Set) {
	s.Gauge("repl_write_limit_bytes_per_sec", stats.Int(r.pace.limit()), "Rate to which writers are slowed for a replica that cannot keep up, or 0 if there is no limit.")
	s.Counter("repl_write_limit_waits", stats.Int(r.pace.waits.Load()), "Times that writers were slowed.")
	s.Counter("repl_write_limit_wait_msec", stats.Millis(r.pace.waited.Load()/1e6), "Time for which writers were slowed.")
}

// ReplyRole replies with the last element of ROLE: the replicas that are online.
func (r *Replicas) ReplyRole(c *command.Ctx) {
	r.mu.Lock()
	defer r.mu.Unlock()
	mark, n := c.Defer(), 0
	for _, p := range r.peers {
		if p.observer || !p.state.shownOnline() {
			continue
		}
		ip, port := p.addrLocked()
		c.Array(3)
		c.BulkString(ip)
		c.BulkString(strconv.Itoa(port))
		c.BulkString(strconv.FormatInt(p.ackOff.Load(), 10))
		n++
	}
	c.EndArray(mark, n)
}
