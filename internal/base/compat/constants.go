package compat

import "github.com/skeindb/skein/internal/base/stats"

// Constant is an INFO field that never changes. It describes something that Skein does not
// have, and is printed because programs that parse INFO expect it.
type Constant struct {
	Section stats.Section
	Name    string
	Kind    stats.Kind
	Value   stats.Value
	Reason  string
}

const (
	noFork       = "Skein does not fork."
	noIOThreads  = "Skein has no separate I/O threads."
	noMainThread = "Skein has no main thread."
	noModules    = "Skein loads no modules."
	noResizing   = "Skein does not resize reply buffers periodically."
)

var (
	zero      = stats.Int(0)
	zeroBytes = stats.Bytes(0)
	zeroCPU   = stats.Float(0, 6).In(stats.UnitSeconds)
)

// Constants are all constant INFO fields.
var Constants = []Constant{
	{stats.Server, "valkey_release_stage", stats.Text, stats.String("ga"), "It belongs to valkey_version, which names a final release."},
	{stats.Server, "redis_git_dirty", stats.Gauge, zero, "Skein does not report uncommitted changes in its build."},
	{stats.Server, "gcc_version", stats.Text, stats.String("0.0.0"), "Skein is not built with GCC."},
	{stats.Server, "io_threads_active", stats.Gauge, zero, noIOThreads},

	{stats.Memory, "allocator_muzzy", stats.Gauge, zeroBytes, "Pages that the kernel may reclaim count as released."},
	{stats.Memory, "mem_clients_normal_shared", stats.Gauge, zeroBytes, "Replies share no memory with values."},

	{stats.Persistence, "current_cow_peak", stats.Gauge, zeroBytes, noFork},
	{stats.Persistence, "current_cow_size", stats.Gauge, zeroBytes, noFork},
	{stats.Persistence, "current_cow_size_age", stats.Gauge, stats.Seconds(0), noFork},
	{stats.Persistence, "rdb_last_cow_size", stats.Gauge, zeroBytes, noFork},
	{stats.Persistence, "aof_last_cow_size", stats.Gauge, zeroBytes, noFork},
	{stats.Persistence, "module_fork_in_progress", stats.Gauge, zero, noModules},
	{stats.Persistence, "module_fork_last_cow_size", stats.Gauge, zeroBytes, noModules},

	{stats.Stats, "latest_fork_usec", stats.Gauge, stats.Micros(0), noFork},
	{stats.Stats, "dump_payload_sanitizations", stats.Counter, zero, "Skein checks every payload, and does not count the checks."},
	{stats.Stats, "io_threaded_reads_processed", stats.Counter, zero, noIOThreads},
	{stats.Stats, "io_threaded_writes_processed", stats.Counter, zero, noIOThreads},
	{stats.Stats, "io_threaded_total_prefetch_batches", stats.Counter, zero, noIOThreads},
	{stats.Stats, "io_threaded_total_prefetch_entries", stats.Counter, zero, noIOThreads},
	{stats.Stats, "reply_buffer_shrinks", stats.Counter, zero, noResizing},
	{stats.Stats, "reply_buffer_expands", stats.Counter, zero, noResizing},

	{stats.CPU, "used_cpu_sys_children", stats.Counter, zeroCPU, noFork},
	{stats.CPU, "used_cpu_user_children", stats.Counter, zeroCPU, noFork},
	{stats.CPU, "used_cpu_sys_main_thread", stats.Counter, zeroCPU, noMainThread},
	{stats.CPU, "used_cpu_user_main_thread", stats.Counter, zeroCPU, noMainThread},
	{stats.CPU, "used_active_time_main_thread", stats.Counter, zeroCPU, noMainThread},

	{stats.Debug, "eventloop_duration_aof_sum", stats.Counter, stats.Micros(0), "The append-only file is not written by an event loop."},
}

var constantHelp = func() (help []string) {
	for _, c := range Constants {
		help = append(help, "Always 0. "+c.Reason)
	}
	return help
}()

// CollectConstants adds the constant fields to s.
func CollectConstants(s *stats.Set) {
	for i := range Constants {
		c := &Constants[i]
		if !s.Begin(c.Section) {
			continue
		}
		switch help := constantHelp[i]; c.Kind {
		case stats.Gauge:
			s.Gauge(c.Name, c.Value, help)
		case stats.Counter:
			s.Counter(c.Name, c.Value, help)
		default:
			s.Text(c.Name, c.Value.String())
		}
	}
}
