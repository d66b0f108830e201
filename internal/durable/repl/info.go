package repl

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// ChangeInfo returns what a replica adds to the section "persistence" of INFO: the place in the stream
// at which its data last changed. PINGs may have come since.
func (r *Repl) ChangeInfo() string {
	f, st := r.shown()
	if f == nil {
		return ""
	}
	return fmt.Sprintf("skein_change_offset:%d\r\n", st.Offset-r.log.KeepAliveBytes())
}

// Info returns the section "replication" of INFO, without its heading.
func (r *Repl) Info() string {
	var b strings.Builder
	s := r.o.Settings()
	now := r.clock.Now()
	line := func(format string, args ...any) { fmt.Fprintf(&b, format+"\r\n", args...) }
	truth := func(v bool) int {
		if v {
			return 1
		}
		return 0
	}
	if f, st := r.shown(); f == nil {
		line("role:master")
	} else {
		line("role:slave")
		line("master_host:%s", f.host)
		line("master_port:%d", f.port)
		link := "down"
		if st.LinkUp {
			link = "up"
		}
		line("master_link_status:%s", link)
		io := int64(-1)
		if st.SinceIO >= 0 && st.LinkUp {
			io = int64(st.SinceIO / time.Second)
		}
		line("master_last_io_seconds_ago:%d", io)
		line("master_sync_in_progress:%d", truth(st.Sync))
		line("slave_read_repl_offset:%d", max(st.Offset, f.readTo.Load()))
		line("slave_repl_offset:%d", st.Offset)
		if s.RDBChannel || s.DualChannel {
			buffer := r.e.Env.Say("replica_full_sync_buffer", "replicas_repl_buffer")
			line("%s_size:%d", buffer, r.ahead.now.Load())
			line("%s_peak:%d", buffer, r.ahead.peak.Load())
		}
		if st.Sync {
			left, perc := int64(0), 0.0
			if st.SyncTotal > 0 {
				left, perc = st.SyncTotal-st.SyncRead, float64(st.SyncRead)/float64(st.SyncTotal)*100
			}
			line("master_sync_total_bytes:%d", st.SyncTotal)
			line("master_sync_read_bytes:%d", st.SyncRead)
			line("master_sync_left_bytes:%d", left)
			line("master_sync_perc:%.2f", perc)
			line("master_sync_last_io_seconds_ago:%d", int64(now.Sub(f.syncIO.Time())/time.Second))
		}
		if !st.LinkUp {
			down := int64(-1)
			if !st.NeverUp {
				down = int64(st.DownFor / time.Second)
			}
			line("master_link_down_since_seconds:%d", down)
		}
		priority := s.Priority
		if !r.log.Complete() || r.log.MissedWrites() {
			priority = 0 // so that Sentinel promotes others
		}
		line("slave_priority:%d", priority)
		line("slave_read_only:%d", truth(s.ReadOnly))
		line("replica_announced:%d", truth(s.Announced))
	}

	r.mu.Lock()
	// Redis leaves sides out, Valkey shows them.
	peers := slices.DeleteFunc(slices.Clone(r.peers), func(p *peer) bool { return p.isSide && p.way == redisWay })
	line("connected_slaves:%d", len(peers))
	if s.MinReplicas > 0 && s.MinReplicasMaxLag > 0 {
		line("min_slaves_good_slaves:%d", r.goodReplica)
	}
	for i, p := range peers {
		kind := ""
		if r.e.Env.Valkey {
			kind = ",type=" + p.kindLocked()
		}
		ip, port := p.addrLocked()
		lag := int64(0)
		if p.state == peerOnline {
			lag = max(int64(now.Sub(p.ackAt.Time())/time.Second), 0)
		}
		line("slave%d:ip=%s,port=%d,state=%s,offset=%d,lag=%d%s", i, ip, port, p.stateLocked(), p.ackOff.Load(), lag, kind)
	}
	if r.e.Env.Valkey {
		line("replicas_waiting_psync:%d", len(r.places))
	}
	line("master_failover_state:%s", r.failover.phase)
	r.mu.Unlock()
	line("repl_sync_buffer_bytes:%d", r.snapshotHeld())
	line("repl_write_limit_bytes_per_sec:%d", r.pace.limit())
	line("repl_write_limit_waits:%d", r.pace.waits.Load())
	line("repl_write_limit_wait_msec:%d", r.pace.waited.Load()/1e6)

	h := r.log.History()
	line("master_replid:%s", h.ID)
	line("master_replid2:%s", h.ID2)
	line("master_repl_offset:%d", h.Next-1)
	line("second_repl_offset:%d", h.Second)
	active, first, length := h.Backlog, h.First, int64(0)
	if active {
		length = h.Next - h.First
	}
	line("repl_backlog_active:%d", truth(active))
	line("repl_backlog_size:%d", s.BacklogSize)
	line("repl_backlog_first_byte_offset:%d", first)
	line("repl_backlog_histlen:%d", length)
	return b.String()
}

// stateLocked returns a replica's state as INFO shows it. The caller holds r.mu.
func (p *peer) stateLocked() string {
	switch p.state {
	case peerWaitSide, peerWaitStart, peerWaitEnd:
		return "wait_bgsave"
	case peerSendBulk:
		return "send_bulk"
	case peerBeside:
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
