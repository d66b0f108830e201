package observe

import (
	"fmt"
	"math/rand/v2"
	"os"
	"runtime"
	"strconv"
	"strings"
	"time"

	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/data/store"
)

func (ob *Observer) server(t *text, _ bool) {
	c, now := ob.o.Config, ob.o.Engine.Clock.Now()
	mode := "standalone"
	if c.ClusterEnabled.Get() {
		mode = "cluster"
	}
	supervised := "no"
	switch c.Supervised.Get() {
	case config.SupervisedSystemd:
		supervised = "systemd"
	case config.SupervisedUpstart:
		supervised = "upstart"
	}
	up := int64(now.Sub(ob.start) / time.Second)
	exe, _ := os.Executable()
	port := c.Port.Get()
	if port == 0 {
		port = c.TLSPort.Get()
	}
	t.line("redis_version", engine.Version)
	t.line("server_name", "skein")
	t.line("valkey_version", engine.ValkeyVersion)
	t.line("valkey_release_stage", "ga")
	t.line("redis_git_sha1", ob.o.Commit)
	t.line("redis_git_dirty", 0)
	t.line("redis_build_id", ob.o.Commit)
	t.line("redis_mode", mode)
	t.line("server_mode", mode)
	t.line("os", osName())
	t.line("arch_bits", 32<<(^uint(0)>>63))
	t.line("monotonic_clock", "Go runtime")
	t.line("multiplexing_api", "goroutines")
	t.line("atomicvar_api", "Go sync/atomic")
	t.line("gcc_version", "0.0.0")
	t.line("process_id", os.Getpid())
	t.line("process_supervised", supervised)
	t.line("run_id", ob.o.RunID)
	t.line("tcp_port", port)
	t.line("server_time_usec", now.UnixMicro())
	t.line("uptime_in_seconds", up)
	t.line("uptime_in_days", up/(24*3600))
	t.line("hz", c.Hz.Get())
	t.line("configured_hz", c.Hz.Get())
	t.line("lru_clock", now.Unix()&(1<<24-1))
	t.line("executable", exe)
	t.line("config_file", c.File)
	t.line("availability_zone", c.AvailabilityZone.Get())
	t.line("io_threads_active", 0)
	if ob.o.EndsIn != nil {
		if left, under := ob.o.EndsIn(); under {
			t.line("shutdown_in_milliseconds", left.Milliseconds())
		}
	}
	n := 0
	listener := func(kind, bind string, port int64) {
		t.format("listener"+strconv.Itoa(n), "name=%s,%s,port=%d", kind, bind, port)
		n++
	}
	var binds []string
	for _, addr := range c.Bind.Get() {
		binds = append(binds, "bind="+addr)
	}
	bind := strings.Join(binds, ",")
	if c.Port.Get() != 0 {
		listener("tcp", bind, c.Port.Get())
	}
	if path := c.UnixSocket.Get(); path != "" {
		t.format("listener"+strconv.Itoa(n), "name=unix,bind=%s", path)
		n++
	}
	if c.TLSPort.Get() != 0 {
		listener("tls", bind, c.TLSPort.Get())
	}
	ob.tls(t, false)
	t.line("skein_version", ob.o.Build)
	t.line("skein_go_version", runtime.Version())
	t.line("skein_cores", runtime.GOMAXPROCS(0))
}

func (ob *Observer) tls(t *text, _ bool) {
	now := ob.o.Engine.Clock.Now()
	var certs Certificates
	if ob.o.Certificates != nil {
		certs = ob.o.Certificates()
	}
	certificate := func(name string, c Certificate) {
		if c.Serial == "" {
			t.line("tls_"+name+"_cert_serial", "none")
			t.line("tls_"+name+"_cert_expires_in_seconds", 0)
			return
		}
		t.line("tls_"+name+"_cert_serial", c.Serial)
		t.line("tls_"+name+"_cert_expires_in_seconds", int64(c.Ends.Sub(now)/time.Second))
	}
	certificate("server", certs.Server)
	certificate("client", certs.Client)
	certificate("ca", certs.CA)
}

// clientMemory sums up the connections and their buffers.
type clientMemory struct {
	normal, replicas int // connections
	pubsub, watching int // connections with subscriptions, and with watched keys
	timed            int // blocked with a timeout
	in, out          int // the largest buffers
	normalBytes      int64
	replicaBytes     int64
}

func (ob *Observer) clientMemory() (m clientMemory) {
	for _, s := range ob.o.Engine.Clients() {
		if s.Killed() {
			continue
		}
		_, in := s.Conn().QueryBuffer()
		m.in, m.out = max(m.in, in), max(m.out, s.Conn().OutputPending())
		if !s.Deadline().IsZero() {
			m.timed++
		}
		subscribed, watches := s.Interests()
		if subscribed {
			m.pubsub++
		}
		if watches {
			m.watching++
		}
		if s.IsReplica() {
			m.replicas++
			m.replicaBytes += s.MemUsed()
		} else {
			m.normal++
			m.normalBytes += s.MemUsed()
		}
	}
	return m
}

func (ob *Observer) clients(t *text, _ bool) {
	m := ob.clientMemory()
	links := 0
	if ob.o.Links != nil {
		links = ob.o.Links()
	}
	blocked := ob.o.Engine.Stats.Blocked()
	t.line("connected_clients", m.normal)
	t.line("cluster_connections", links)
	t.line("maxclients", ob.o.Config.MaxClients.Get())
	t.line("client_recent_max_input_buffer", m.in)
	t.line("client_recent_max_output_buffer", m.out)
	t.line("blocked_clients", blocked)
	tracking, _, _, _ := ob.o.Engine.Tracking.Counts()
	t.line("tracking_clients", tracking)
	t.line("pubsub_clients", m.pubsub)
	t.line("watching_clients", m.watching)
	t.line("total_watched_keys", ob.o.Engine.Watches.Len())
	t.line("clients_in_timeout_table", m.timed)
	keys, gone := ob.o.Engine.BlockingKeys()
	t.line("total_blocking_keys", keys)
	t.line("total_blocking_keys_on_nokey", gone)
	reason, what, left := ob.o.Engine.WhyPaused()
	if _, paused := ob.moves(); paused && reason == "none" {
		reason, what = "slot_migration_in_progress", "write"
	}
	t.line("paused_reason", reason)
	t.line("paused_actions", what)
	t.line("paused_timeout_milliseconds", left.Milliseconds())
}

func (ob *Observer) moves() (kept int, paused bool) {
	if ob.o.Moves == nil {
		return 0, false
	}
	return ob.o.Moves()
}

func (ob *Observer) memory(t *text, _ bool) {
	c, u := ob.o.Config, ob.usage()
	t.size("used_memory", u.used)
	t.size("used_memory_rss", u.rss)
	t.size("used_memory_peak", u.peak)
	t.format("used_memory_peak_perc", "%.2f%%", percent(u.used, u.peak))
	t.line("used_memory_overhead", u.overhead)
	t.line("used_memory_startup", u.startup)
	t.line("used_memory_dataset", u.dataset)
	t.format("used_memory_dataset_perc", "%.2f%%", percent(u.dataset, u.used-u.startup))
	t.line("allocator_allocated", u.data)
	t.line("allocator_active", u.held)
	t.line("allocator_resident", u.held+u.retained)
	t.line("allocator_muzzy", 0)
	t.size("total_system_memory", systemMemory())
	s := ob.scriptMemory()
	t.line("used_memory_lua", s.scriptCode)
	t.line("used_memory_vm_eval", s.scriptCode)
	t.line("used_memory_lua_human", human(s.scriptCode))
	t.line("used_memory_scripts_eval", s.scriptText)
	t.line("number_of_cached_scripts", s.scripts)
	t.line("number_of_functions", s.functions)
	t.line("number_of_libraries", s.libraries)
	t.line("used_memory_vm_functions", s.functionCode)
	t.size("used_memory_vm_total", s.scriptCode+s.functionCode)
	t.line("used_memory_functions", s.functionText)
	t.size("used_memory_scripts", s.functionText+s.scriptText)
	t.size("maxmemory", c.MaxMemory.Get())
	t.line("maxmemory_policy", c.MaxMemoryPolicy.Get())
	t.format("allocator_frag_ratio", "%.2f", ratio(u.held, u.data))
	t.line("allocator_frag_bytes", u.held-u.data)
	t.format("allocator_rss_ratio", "%.2f", ratio(u.held+u.retained, u.held))
	t.line("allocator_rss_bytes", u.retained)
	t.format("rss_overhead_ratio", "%.2f", ratio(u.rss, u.held+u.retained))
	t.line("rss_overhead_bytes", u.rss-u.held-u.retained)
	t.format("mem_fragmentation_ratio", "%.2f", ratio(u.rss, u.used))
	t.line("mem_fragmentation_bytes", u.rss-u.used)
	t.line("mem_not_counted_for_evict", u.buffers.uncounted())
	t.line("mem_replication_backlog", u.buffers.Backlog)
	t.line("mem_total_replication_buffers", u.buffers.Backlog+u.buffers.Replicas+u.buffers.Ahead)
	t.line("mem_replicas_repl_buffer", u.buffers.Ahead)     // Valkey's name
	t.line("mem_replica_full_sync_buffer", u.buffers.Ahead) // Redis's
	t.line("mem_overhead_db_hashtable_rehashing", ob.o.Heap.Resizing.Bytes.Load())
	t.line("mem_clients_slaves", u.clients.replicaBytes)
	t.line("mem_clients_normal", u.clients.normalBytes)
	t.line("mem_cluster_links", u.buffers.Links)
	t.line("mem_aof_buffer", u.buffers.AOF)
	t.line("mem_allocator", "skein-"+ob.o.Build)
	t.line("active_defrag_running", 0)
	t.line("lazyfree_pending_objects", ob.o.Engine.Store.LazyfreePending())
	t.line("lazyfreed_objects", ob.o.Engine.Store.Lazyfreed())
	t.line("mem_go_heap", u.goHeap)
	t.line("mem_go_total", u.goTotal)
	var limit, room int64
	if ob.o.Container != nil {
		limit, room = ob.o.Container()
	}
	t.line("mem_container_limit", limit)
	t.line("mem_container_room", room)
	oom := 0
	if ob.o.Engine.Gate(engine.GateOOM) {
		oom = 1
	}
	t.line("mem_oom", oom)
}

func percent(part, whole int64) float64 {
	if whole <= 0 {
		return 0
	}
	return 100 * float64(part) / float64(whole)
}

func ratio(a, b int64) float64 {
	if b <= 0 {
		return 0
	}
	return float64(a) / float64(b)
}

// What INFO shows of the disk when nothing is saved there.
const (
	noRDB = "loading:0\r\nasync_loading:0\r\ncurrent_cow_peak:0\r\ncurrent_cow_size:0\r\ncurrent_cow_size_age:0\r\ncurrent_fork_perc:0.00\r\n" +
		"current_save_keys_processed:0\r\ncurrent_save_keys_total:0\r\nrdb_changes_since_last_save:%d\r\nrdb_bgsave_in_progress:0\r\n" +
		"rdb_last_save_time:%d\r\nrdb_last_bgsave_status:ok\r\nrdb_last_bgsave_time_sec:-1\r\nrdb_current_bgsave_time_sec:-1\r\nrdb_saves:0\r\n" +
		"rdb_last_cow_size:0\r\nrdb_last_load_keys_expired:0\r\nrdb_last_load_keys_loaded:0\r\n"
	noAOF = "aof_enabled:0\r\naof_rewrite_in_progress:0\r\naof_rewrite_scheduled:0\r\naof_last_rewrite_time_sec:-1\r\n" +
		"aof_current_rewrite_time_sec:-1\r\naof_last_bgrewrite_status:ok\r\naof_rewrites:0\r\naof_rewrites_consecutive_failures:0\r\n" +
		"aof_last_write_status:ok\r\naof_last_cow_size:0\r\nmodule_fork_in_progress:0\r\nmodule_fork_last_cow_size:0\r\n"
	noReplication = "role:master\r\nconnected_slaves:0\r\nmaster_failover_state:no-failover\r\nmaster_replid:%s\r\n" +
		"master_replid2:0000000000000000000000000000000000000000\r\nmaster_repl_offset:0\r\nsecond_repl_offset:-1\r\nrepl_backlog_active:0\r\n" +
		"repl_backlog_size:%d\r\nrepl_backlog_first_byte_offset:0\r\nrepl_backlog_histlen:0\r\n"
)

func (ob *Observer) persistence(t *text, _ bool) {
	part := ""
	if ob.o.Persistence != nil {
		part = ob.o.Persistence()
	}
	if !strings.Contains(part, "rdb_changes_since_last_save:") {
		t.b = fmt.Appendf(t.b, noRDB, ob.o.Engine.Dirty(), ob.start.Unix())
	}
	t.b = append(t.b, part...)
	if !strings.Contains(part, "aof_enabled:") {
		t.b = append(t.b, noAOF...)
	}
}

func (ob *Observer) stats(t *text, _ bool) {
	st, n, r, rate := ob.o.Engine.Stats, ob.net(), ob.repl(), ob.sample.rates()
	channels, patterns, shard := ob.o.Engine.PubSub.Counts()
	t.line("total_connections_received", n.Accepted)
	t.line("total_commands_processed", st.Commands.Load())
	t.line("instantaneous_ops_per_sec", int64(rate.commands+0.5))
	t.line("total_net_input_bytes", n.BytesIn+r.BytesIn)
	t.line("total_net_output_bytes", n.BytesOut) // replicas are among the clients
	t.line("total_net_repl_input_bytes", r.BytesIn)
	t.line("total_net_repl_output_bytes", r.BytesOut)
	t.format("instantaneous_input_kbps", "%.2f", (rate.netIn+rate.replIn)/1024)
	t.format("instantaneous_output_kbps", "%.2f", (rate.netOut+rate.replOut)/1024)
	t.format("instantaneous_input_repl_kbps", "%.2f", rate.replIn/1024)
	t.format("instantaneous_output_repl_kbps", "%.2f", rate.replOut/1024)
	t.line("rejected_connections", n.Rejected)
	t.line("sync_full", r.Full)
	t.line("sync_partial_ok", r.PartialOK)
	t.line("sync_partial_err", r.PartialErr)
	t.line("expired_keys", st.Expired.Load())
	t.line("expired_subkeys", st.ExpiredFields.Load())
	t.line("expired_fields", st.ExpiredFields.Load())
	t.format("expired_stale_perc", "%.2f", st.StalePercent())
	t.line("expired_time_cap_reached_count", st.ExpireCapped.Load())
	t.line("expire_cycle_cpu_milliseconds", st.ExpireNanos.Load()/1e6)
	t.line("evicted_keys", st.Evicted.Load())
	if ob.o.Scripts != nil {
		_, _, evicted := ob.o.Scripts()
		t.line("evicted_scripts", evicted)
	}
	t.line("evicted_clients", st.EvictedClients.Load())
	total, current := st.OverLimit()
	t.line("total_eviction_exceeded_time", total.Milliseconds())
	t.line("current_eviction_exceeded_time", current.Milliseconds())
	t.line("keyspace_hits", st.Hits.Load())
	t.line("keyspace_misses", st.Misses.Load())
	t.line("pubsub_channels", channels)
	t.line("pubsub_patterns", patterns)
	t.line("pubsubshard_channels", shard)
	t.line("latest_fork_usec", 0)
	t.line("total_forks", st.Snapshots.Load())
	kept, _ := ob.moves()
	t.line("migrate_cached_sockets", kept)
	t.line("slave_expires_tracked_keys", ob.o.Engine.LocalKeys())
	t.line("active_defrag_hits", 0)
	t.line("active_defrag_misses", 0)
	t.line("active_defrag_key_hits", 0)
	t.line("active_defrag_key_misses", 0)
	t.line("total_active_defrag_time", 0)
	t.line("current_active_defrag_time", 0)
	_, keys, items, prefixes := ob.o.Engine.Tracking.Counts()
	t.line("tracking_total_keys", keys)
	t.line("tracking_total_items", items)
	t.line("tracking_total_prefixes", prefixes)
	t.line("unexpected_error_replies", st.Unexpected.Load())
	t.line("total_error_replies", st.ErrorReplies.Load())
	t.line("dump_payload_sanitizations", 0)
	t.line("total_reads_processed", n.Reads)
	t.line("total_writes_processed", n.Sends)
	t.line("io_uring_rings", n.Rings)
	t.line("io_uring_calls", n.RingCalls)
	t.line("io_uring_reads_and_writes", n.RingMoves)
	t.line("io_threaded_reads_processed", 0)
	t.line("io_threaded_writes_processed", 0)
	t.line("client_query_buffer_limit_disconnections", n.InputCuts)
	t.line("client_output_buffer_limit_disconnections", n.OutputCuts+r.CutOff)
	t.line("reply_buffer_shrinks", 0)
	t.line("reply_buffer_expands", 0)
	ob.cycleLines(t, n.Reads)
	if env := ob.o.Engine.Env; env.Limits().CrossSlotPercent > 0 {
		t.line("cluster_incompatible_ops", env.CrossSlot.Load())
	}
	t.line("acl_access_denied_auth", st.DeniedAuth.Load())
	t.line("acl_access_denied_cmd", st.DeniedCommand.Load())
	t.line("acl_access_denied_key", st.DeniedKey.Load())
	t.line("acl_access_denied_channel", st.DeniedChannel.Load())
	t.line("acl_access_denied_tls_cert", st.DeniedCertificate.Load())
	t.line("acl_access_denied_db", st.DeniedDatabase.Load())
}

func (ob *Observer) replication(t *text, _ bool) {
	if ob.o.Replication != nil {
		t.b = append(t.b, ob.o.Replication()...)
		return
	}
	t.b = fmt.Appendf(t.b, noReplication, ob.o.RunID, ob.o.Config.ReplBacklogSize.Get())
}

func (ob *Observer) cpu(t *text, _ bool) {
	system, user := cpuTimes()
	t.format("used_cpu_sys", "%.6f", system.Seconds())
	t.format("used_cpu_user", "%.6f", user.Seconds())
	t.line("used_cpu_sys_children", "0.000000")
	t.line("used_cpu_user_children", "0.000000")
	t.format("used_cpu_sys_main_thread", "%.6f", system.Seconds())
	t.format("used_cpu_user_main_thread", "%.6f", user.Seconds())
	t.format("used_active_time_main_thread", "%.6f", (system + user).Seconds()) // no thread is the main one, and none polls
}

func (ob *Observer) commandStats(t *text, _ bool) {
	st := ob.o.Engine.Stats
	for _, s := range ob.o.Engine.Table.All() {
		p := st.Command(s)
		calls, rejected, failed := p.Calls.Load(), p.Rejected.Load(), p.Failed.Load()
		if calls == 0 && rejected == 0 && failed == 0 {
			continue
		}
		micros := p.Nanos.Load() / 1000
		t.format("cmdstat_"+s.Full, "calls=%d,usec=%d,usec_per_call=%.2f,rejected_calls=%d,failed_calls=%d",
			calls, micros, ratio(micros, calls), rejected, failed)
	}
}

func (ob *Observer) errorStats(t *text, _ bool) {
	ob.o.Engine.Stats.Errors(func(kind string, n int64) { t.format("errorstat_"+kind, "count=%d", n) })
}

func (ob *Observer) latencyStats(t *text, _ bool) {
	percentiles := ob.o.Config.LatencyTrackingInfoPercentiles.Get()
	if !ob.o.Config.LatencyTracking.Get() || len(percentiles) == 0 {
		return
	}
	for _, s := range ob.o.Engine.Table.All() {
		h := histogramOf(ob.o.Engine.Stats.Command(s))
		if h.calls == 0 {
			continue
		}
		var parts []string
		for _, p := range percentiles {
			parts = append(parts, fmt.Sprintf("p%s=%.3f", strconv.FormatFloat(p, 'g', -1, 64), float64(h.percentile(p))/1000))
		}
		t.line("latency_percentiles_usec_"+s.Full, strings.Join(parts, ","))
	}
}

func (ob *Observer) cluster(t *text, _ bool) {
	t.flag("cluster_enabled", ob.o.Config.ClusterEnabled.Get())
	if ob.o.Slots != nil {
		t.b = append(t.b, ob.o.Slots()...)
	}
}

func (ob *Observer) keyspace(t *text, global bool) {
	st := ob.o.Engine.Store
	counts := make([]store.Count, st.DBs())
	st.Counts(counts, 0, global)
	for i, count := range counts {
		if db := st.DB(i); count.Keys > 0 {
			fielded := "" // many programs read three or four values only, and others not this one
			if n := db.HashesWithTTL(); ob.o.Config.Valkey() {
				fielded = ",keys_with_volatile_items=" + strconv.Itoa(n)
			} else if n > 0 {
				fielded = ",subexpiry=" + strconv.Itoa(n) + ",keys_with_volatile_items=" + strconv.Itoa(n) // Redis 8 and Valkey 9
			}
			t.format("db"+strconv.Itoa(i), "keys=%d,expires=%d,avg_ttl=%d%s", count.Keys, count.Volatile, db.AverageTTL(ob.o.Engine.Now(), rand.Uint64(), global), fielded)
		}
	}
}

func (ob *Observer) keySizes(t *text, global bool) {
	e := ob.o.Engine
	t.b = append(t.b, keySizes(e.Store, global, e.Env.Busy)...)
}
