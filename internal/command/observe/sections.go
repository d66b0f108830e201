package observe

import (
	"runtime"
	"strconv"
	"strings"
	"time"

	"github.com/skeindb/skein/internal/base/compat"
	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/base/procs"
	"github.com/skeindb/skein/internal/base/stats"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/engine"
)

// collectOwn adds the fields that belong to no other package: those about the process, and those
// that the observer computes from several parts. It runs after all other sources.
func (ob *Observer) collectOwn(s *stats.Set) {
	if s.Begin(stats.Server) {
		ob.server(s)
	}
	if s.Begin(stats.Clients) {
		ob.clients(s)
	}
	if s.Begin(stats.Memory) {
		ob.memory(s)
	}
	if s.Begin(stats.Stats) {
		ob.rates(s)
		ob.Slow.collect(s)
	}
	if s.Begin(stats.CPU) {
		system, user := cpuTimes()
		s.Counter("used_cpu_sys", stats.Float(system.Seconds(), 6).In(stats.UnitSeconds), "Processor time in the kernel.")
		s.Counter("used_cpu_user", stats.Float(user.Seconds(), 6).In(stats.UnitSeconds), "Processor time of the process itself.")
	}
	if s.Begin(stats.HotKeys) {
		ob.hot.collect(s)
	}
	if s.Begin(stats.LatencyStats) {
		ob.latencyStats(s)
	}
	if s.Begin(stats.Cluster) {
		s.Gauge("cluster_enabled", stats.Flag(ob.o.Config.ClusterEnabled.Get()), "1 in cluster mode.")
	}
	if s.Begin(stats.KeySizes) {
		keySizes(s, ob.o.Engine.Store, ob.o.Config.KeyMemoryHistograms.Get(), ob.o.Engine.Env.Busy)
	}
}

func (ob *Observer) server(s *stats.Set) {
	c := ob.o.Config
	mode := ob.o.Engine.View().Mode()
	supervised := "no"
	switch c.Supervised.Get() {
	case config.SupervisedSystemd:
		supervised = "systemd"
	case config.SupervisedUpstart:
		supervised = "upstart"
	}
	up := int64(s.Now.Sub(ob.start) / time.Second)
	process := ob.process()
	port := c.Port.Get()
	if port == 0 {
		port = c.TLSPort.Get()
	}
	s.Text("redis_version", c.RedisVersion.Get())
	s.Text("server_name", "skein")
	s.Text("valkey_version", compat.ValkeyVersion)
	s.Text("redis_git_sha1", ob.o.Commit)
	s.Text("redis_build_id", ob.o.Commit)
	s.Text("redis_mode", mode)
	s.Text("server_mode", mode)
	if ob.o.Config.ClusterEnabled.Get() {
		s.Text("configured_databases", strconv.FormatInt(ob.o.Config.Databases.Get(), 10))
	}
	s.Text("os", process.os)
	s.Text("arch_bits", strconv.Itoa(strconv.IntSize))
	s.Text("monotonic_clock", "Go runtime")
	s.Text("atomicvar_api", "Go sync/atomic")
	s.Gauge("process_id", stats.Int(process.id), "Process ID of the node.")
	s.Text("process_supervised", supervised)
	s.Text("run_id", ob.o.RunID)
	s.Text("tcp_port", strconv.FormatInt(port, 10))
	s.Gauge("server_time_usec", stats.Micros(s.Now.UnixMicro()), "The node's time.")
	s.Gauge("uptime_in_seconds", stats.Seconds(up), "Seconds since the start.")
	s.Gauge("uptime_in_days", stats.Int(up/(24*3600)), "Days since the start.")
	s.Gauge("hz", stats.Int(int64(time.Second/TickInterval)), "How many times a second periodic work runs.")
	s.Gauge("configured_hz", stats.Int(c.Hz.Get()), "The directive hz, which has no effect.")
	s.Gauge("lru_clock", stats.Seconds(s.Now.Unix()&(1<<24-1)), "The low 24 bits of the Unix time.")
	s.Text("executable", process.executable)
	s.Text("config_file", c.File)
	s.Text("availability_zone", c.AvailabilityZone.Get())
	ob.listeners(s)
	s.Text("skein_version", ob.o.Build)
	s.Text("skein_go_version", runtime.Version())
	s.Text("skein_command_revision", strconv.Itoa(int(command.LatestRevision)))
	s.Gauge("skein_cores", stats.Int(procs.Count()), "Processors that commands may use.")
}

// listeners adds a row for each kind of configured listener.
func (ob *Observer) listeners(s *stats.Set) {
	c, n := ob.o.Config, 0
	add := func(kind string, addrs []string, more ...stats.Column) {
		columns := []stats.Column{stats.Col("name", stats.String(kind))}
		for _, addr := range addrs {
			columns = append(columns, stats.Col("bind", stats.String(addr)))
		}
		s.Row("listener", strconv.Itoa(n), append(columns, more...)...)
		n++
	}
	if port := c.Port.Get(); port != 0 {
		add("tcp", c.Bind.Get(), stats.Col("port", stats.Int(port)))
	}
	if path := c.UnixSocket.Get(); path != "" {
		add("unix", []string{path})
	}
	if port := c.TLSPort.Get(); port != 0 {
		add("tls", c.Bind.Get(), stats.Col("port", stats.Int(port)))
	}
}

// clientMemory sums up the connections and their buffers.
type clientMemory struct {
	engine.Census
	clientBuffers
}

type clientBuffers struct {
	in, out      int   // the largest buffers
	active       int   // sent a command within activeWindow
	unsent       int64 // replies, without those for replicas
	normalBytes  int64
	replicaBytes int64
}

// activeWindow is for how long after a command a client counts in active_clients. Source: Redis 8.8.
const activeWindow = 512 * time.Millisecond

// manyClients is the number of connections from which their buffers are measured only once in a TickInterval.
const manyClients = 32

func (ob *Observer) clientMemory() clientMemory {
	n := ob.o.Engine.Census()
	if n.Clients < manyClients {
		ob.clientBuffers.forget()
		return clientMemory{n, ob.measureClients()}
	}
	return clientMemory{n, ob.clientBuffers.get(ob.measureClients)}
}

func (ob *Observer) measureClients() (m clientBuffers) {
	for _, s := range ob.o.Engine.Clients() {
		if s.Client.Killed() {
			continue
		}
		_, in := s.Client.Conn().QueryBuffer()
		m.in, m.out = max(m.in, in), max(m.out, s.Client.Conn().OutputPending())
		if s.Client.Idle() < activeWindow {
			m.active++
		}
		if s.Client.IsReplica() {
			m.replicaBytes += s.Client.MemUsed()
		} else {
			m.unsent += int64(s.Client.Conn().OutputPending())
			m.normalBytes += s.Client.MemUsed()
		}
	}
	return m
}

func (ob *Observer) clients(s *stats.Set) {
	m := ob.clientMemory()
	s.Gauge("connected_clients", stats.Int(m.Clients), "Connections of clients, without replicas.")
	s.Gauge("maxclients", stats.Int(ob.o.Config.MaxClients.Get()), "The value of maxclients.")
	if ob.o.FileRoom != nil {
		s.Gauge("skein_maxclients_by_files", stats.Int(ob.o.FileRoom()), "The number of clients for which the limit on open files has room. The lower of this and maxclients applies.")
	}
	s.Gauge("client_recent_max_input_buffer", stats.Bytes(m.in), "Largest input buffer.")
	s.Gauge("client_recent_max_output_buffer", stats.Bytes(m.out), "Largest output buffer.")
	s.Gauge("pubsub_clients", stats.Int(m.Subscribers), "Clients that have subscriptions.")
	s.Gauge("watching_clients", stats.Int(m.Watching), "Clients that watch keys.")
	s.Gauge("clients_in_timeout_table", stats.Int(m.Timed), "Blocked clients with a time limit.")
	s.Gauge("active_clients", stats.Int(m.active), "Clients that have sent a command in the last half second.")

	pause := ob.o.Engine.PauseStatus()
	if pause.LeftNanos == 0 && ob.o.SlotsPaused != nil && ob.o.SlotsPaused() {
		pause.Reason, pause.Actions = "slot_migration_in_progress", "write"
	}
	if len(pause.Databases) > 0 {
		s.Text("paused_databases", joinNumbers(pause.Databases))
	}
	s.Text("paused_reason", pause.Reason)
	s.Text("paused_actions", pause.Actions)
	s.Gauge("paused_timeout_milliseconds", stats.Millis(pause.LeftNanos/1e6), "Time until the pause ends.")
}

// joinNumbers returns a list such as "0,3".
func joinNumbers(numbers []int) string {
	texts := make([]string, len(numbers))
	for i, n := range numbers {
		texts[i] = strconv.Itoa(n)
	}
	return strings.Join(texts, ",")
}

func (ob *Observer) memory(s *stats.Set) {
	c, u := ob.o.Config, ob.usage()
	s.Size("used_memory", u.used, "Memory of the data with its index, and of buffers.")
	s.Size("used_memory_rss", u.rss, "Resident memory of the process.")
	s.Size("used_memory_peak", u.peak, "The highest value of used_memory.")
	s.Gauge("used_memory_peak_time", stats.Seconds(ob.peakAt.Load()/1000), "When the peak was reached.")
	s.Gauge("used_memory_peak_perc", stats.Float(percent(u.used, u.peak), 2).In(stats.UnitPercent), "Memory used, as a share of the peak.")
	s.Gauge("used_memory_overhead", stats.Bytes(u.overhead), "Part of the memory used that holds no data.")
	s.Gauge("used_memory_startup", stats.Bytes(u.startup), "Memory used right after the start.")
	s.Gauge("used_memory_dataset", stats.Bytes(u.dataset), "Part of the memory used that holds data.")
	s.Gauge("used_memory_dataset_perc", stats.Float(percent(u.dataset, u.used-u.startup), 2).In(stats.UnitPercent), "The data's share of used_memory, not counting used_memory_startup.")
	s.Gauge("allocator_allocated", stats.Bytes(u.data), "Memory of keys, values and their index, exactly.")
	s.Gauge("allocator_active", stats.Bytes(u.held), "Memory in pages that hold data.")
	s.Gauge("allocator_resident", stats.Bytes(u.held+u.retained), "Memory in pages that have not been returned to the operating system.")
	s.Size("total_system_memory", ob.process().systemMemory, "Memory of the machine.")
	s.Size("maxmemory", c.MaxMemory.Get(), "The directive maxmemory; 0 means no limit.")
	s.Text("maxmemory_policy", c.PolicyOf(s.DB).String())
	if own := c.DatabaseMaxMemoryPolicy.Get(); len(own) > 0 {
		s.Text("default_maxmemory_policy", c.MaxMemoryPolicy.Get().String())
		s.Text("database_maxmemory_policy", own.String())
	}
	s.Gauge("allocator_frag_ratio", stats.Float(ratio(u.held, u.data), 2), "allocator_active_bytes divided by allocator_allocated_bytes.")
	s.Gauge("allocator_frag_bytes", stats.Bytes(u.held-u.data), "Unused space in pages that hold data.")
	s.Gauge("allocator_rss_ratio", stats.Float(ratio(u.held+u.retained, u.held), 2), "allocator_resident_bytes divided by allocator_active_bytes.")
	s.Gauge("allocator_rss_bytes", stats.Bytes(u.retained), "Empty pages that have not been returned to the operating system.")
	s.Gauge("rss_overhead_ratio", stats.Float(ratio(u.rss, u.held+u.retained), 2), "used_memory_rss divided by allocator_resident.")
	s.Gauge("rss_overhead_bytes", stats.Bytes(u.rss-u.held-u.retained), "Resident memory outside the allocator.")
	s.Gauge("mem_fragmentation_ratio", stats.Float(ratio(u.rss, u.used), 2), "Resident memory divided by memory used.")
	s.Gauge("mem_fragmentation_bytes", stats.Bytes(u.rss-u.used), "Resident memory beyond memory used.")
	s.Gauge("mem_not_counted_for_evict", stats.Bytes(u.buffers.uncounted()+u.buffers.Excused), "Memory that does not count towards maxmemory.")
	s.Gauge("mem_replication_backlog", stats.Bytes(u.buffers.Backlog), "Memory of the backlog. The part that counts against maxmemory is at most a quarter of that limit, or 1 MB if that is more.")
	s.Gauge("mem_total_replication_buffers", stats.Bytes(u.buffers.Backlog+u.buffers.Replicas+u.buffers.Ahead), "The backlog, the writes that replicas have not received, and what a replica buffers during its full sync.")
	s.Gauge("mem_replicas_repl_buffer", stats.Bytes(u.buffers.Ahead), "Memory in which this replica buffers the primary's writes during a full sync.")
	s.Gauge("mem_replica_full_sync_buffer", stats.Bytes(u.buffers.Ahead), "The name that Redis has for mem_replicas_repl_buffer.")
	s.Gauge("mem_overhead_db_hashtable_rehashing", stats.Bytes(ob.o.Heap.Resizing.Bytes.Load()), "Memory of key indexes that are being resized.")
	s.Gauge("mem_clients_slaves", stats.Bytes(u.clients.replicaBytes), "Writes that replicas have not received, beyond the backlog.")
	s.Gauge("mem_clients_normal", stats.Bytes(u.clients.normalBytes), "Memory of connections: buffers, queued transactions, blocked commands and subscriptions.")
	s.Gauge("mem_clients_normal_unshared", stats.Bytes(u.clients.unsent), "Replies that clients have yet to receive.")
	s.Gauge("mem_cluster_links", stats.Bytes(u.buffers.Links), "Memory of the connections of the cluster bus.")
	s.Gauge("mem_aof_buffer", stats.Bytes(u.buffers.AOF), "Memory of the append-only file's write buffer.")
	s.Text("mem_allocator", "skein-"+ob.o.Build)
	s.Gauge("mem_go_heap", stats.Bytes(u.goHeap), "Live memory of Go's heap, which holds all buffers.")
	s.Gauge("mem_go_goroutines", stats.Int(runtime.NumGoroutine()), "Goroutines of the process.")
	s.Gauge("mem_go_total", stats.Bytes(u.goTotal), "Memory that Go's runtime has from the system.")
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

func (ob *Observer) latencyStats(s *stats.Set) {
	percentiles := ob.o.Config.LatencyTrackingInfoPercentiles.Get()
	if !ob.o.Config.LatencyTracking.Get() || len(percentiles) == 0 {
		return
	}
	names := make([]string, len(percentiles))
	for i, p := range percentiles {
		names[i] = "p" + strconv.FormatFloat(p, 'g', -1, 64)
	}

	for spec := range ob.o.Engine.Stats.Used {
		h := histogramOf(ob.o.Engine.Stats.Command(spec))
		if h.calls == 0 {
			continue
		}
		columns := make([]stats.Column, len(percentiles))
		for i, p := range percentiles {
			micros := stats.Float(float64(h.percentile(p))/1000, 3).In(stats.UnitMicros)
			columns[i] = stats.Col(names[i], micros)
		}
		s.Row("latency_percentiles_usec_", spec.Full, columns...)
	}
}
