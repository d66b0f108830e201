package observe

import (
	"cmp"
	"slices"
	"strings"

	"github.com/skeindb/skein/internal/base/stats"
)

// fieldOrder is the order of fields in the sections that several packages contribute to. It is
// the order of Redis, which differs from any grouping by package.
//
// A new field need not be listed. It follows the field that its source added before it, or comes
// at the end of the section if there is none. Rows are listed by their family.
var fieldOrder = map[stats.Section]string{
	stats.Server: `
		redis_version server_name valkey_version valkey_release_stage redis_git_sha1 redis_git_dirty redis_build_id redis_mode
		server_mode os arch_bits monotonic_clock multiplexing_api atomicvar_api gcc_version process_id process_supervised run_id
		tcp_port server_time_usec uptime_in_seconds uptime_in_days hz configured_hz lru_clock executable config_file
		availability_zone io_threads_active shutdown_in_milliseconds listener tls_server_cert_serial skein_version skein_go_version skein_command_revision
		skein_cores`,
	stats.Clients: `
		connected_clients cluster_connections maxclients client_recent_max_input_buffer client_recent_max_output_buffer
		blocked_clients tracking_clients pubsub_clients watching_clients total_watched_keys clients_in_timeout_table
		total_blocking_keys total_blocking_keys_on_nokey paused_reason paused_actions paused_timeout_milliseconds skein_maxclients_by_files`,
	stats.Memory: `
		used_memory used_memory_rss used_memory_peak used_memory_peak_perc used_memory_overhead used_memory_startup
		used_memory_dataset used_memory_dataset_perc allocator_allocated allocator_active allocator_resident allocator_muzzy
		total_system_memory used_memory_lua used_memory_vm_eval used_memory_lua_human used_memory_scripts_eval
		number_of_cached_scripts number_of_functions number_of_libraries used_memory_vm_functions used_memory_vm_total
		used_memory_functions used_memory_scripts maxmemory maxmemory_policy allocator_frag_ratio allocator_frag_bytes
		allocator_rss_ratio allocator_rss_bytes rss_overhead_ratio rss_overhead_bytes mem_fragmentation_ratio
		mem_fragmentation_bytes mem_not_counted_for_evict mem_replication_backlog mem_total_replication_buffers
		mem_replicas_repl_buffer mem_replica_full_sync_buffer mem_overhead_db_hashtable_rehashing mem_clients_slaves
		mem_clients_normal mem_clients_normal_shared mem_clients_normal_unshared mem_cluster_slot_migration_output_buffer
		mem_cluster_slot_migration_input_buffer mem_cluster_slot_migration_input_buffer_peak
		mem_cluster_links mem_aof_buffer mem_allocator active_defrag_running lazyfree_pending_objects
		lazyfreed_objects mem_go_heap mem_go_total mem_go_goroutines mem_container_limit mem_container_room mem_room_withheld
		mem_defrag_wait_time mem_snapshot_wait_time mem_oom`,
	stats.Persistence: `
		loading async_loading current_cow_peak current_cow_size current_cow_size_age current_fork_perc rdb_last_cow_size
		rdb_last_load_keys_expired aof_enabled aof_last_cow_size module_fork_in_progress module_fork_last_cow_size aof_current_size
		skein_change_offset`,
	stats.Stats: `
		total_connections_received total_commands_processed instantaneous_ops_per_sec total_net_input_bytes total_net_output_bytes
		total_net_repl_input_bytes total_net_repl_output_bytes instantaneous_input_kbps instantaneous_output_kbps
		instantaneous_input_repl_kbps instantaneous_output_repl_kbps rejected_connections sync_full sync_partial_ok
		sync_partial_err expired_keys expired_subkeys expired_fields expired_stale_perc expired_time_cap_reached_count
		expire_cycle_cpu_milliseconds evicted_keys evicted_scripts evicted_clients total_eviction_exceeded_time
		current_eviction_exceeded_time keyspace_hits keyspace_misses pubsub_channels pubsub_patterns pubsubshard_channels
		latest_fork_usec total_forks migrate_cached_sockets slave_expires_tracked_keys active_defrag_hits active_defrag_misses
		active_defrag_key_hits active_defrag_key_misses total_active_defrag_time current_active_defrag_time tracking_total_keys
		tracking_total_items tracking_total_prefixes unexpected_error_replies total_error_replies dump_payload_sanitizations
		total_reads_processed total_writes_processed io_uring_rings io_uring_calls io_uring_reads_and_writes
		io_threaded_reads_processed io_threaded_writes_processed io_threaded_total_prefetch_batches
		io_threaded_total_prefetch_entries client_query_buffer_limit_disconnections
		client_output_buffer_limit_disconnections reply_buffer_shrinks reply_buffer_expands eventloop_cycles
		cluster_incompatible_ops acl_access_denied_auth acl_access_denied_cmd acl_access_denied_key acl_access_denied_channel
		acl_access_denied_tls_cert acl_access_denied_db`,
	stats.CPU: `
		used_cpu_sys used_cpu_user used_cpu_sys_children used_cpu_user_children used_cpu_sys_main_thread used_cpu_user_main_thread
		used_active_time_main_thread`,
	stats.Cluster: `
		cluster_enabled`,
	stats.Debug: `
		eventloop_duration_aof_sum`,
}

// fieldRanks gives each name in fieldOrder its position.
var fieldRanks = func() map[stats.Section]map[string]int {
	all := map[stats.Section]map[string]int{}
	for section, names := range fieldOrder {
		all[section] = map[string]int{}
		for i, name := range strings.Fields(names) {
			all[section][name] = i
		}
	}
	return all
}()

// fieldSorter finds the order in which INFO prints fields. It keeps the last one, since the fields seldom change.
type fieldSorter struct {
	fields []fieldID
	order  []uint32
}

type fieldID struct {
	section stats.Section
	name    string
}

// sort returns the indexes of the fields of s, in the order of its sections and of fieldOrder.
func (o *fieldSorter) sort(s *stats.Set) []uint32 {
	same := len(o.fields) == len(s.Fields)
	for i := 0; same && i < len(s.Fields); i++ {
		same = o.fields[i].name == s.Fields[i].Name && o.fields[i].section == s.Fields[i].Section
	}
	if same {
		return o.order
	}
	o.fields, o.order = o.fields[:0], o.order[:0]
	places, rank := make([]uint64, len(s.Fields)), 0
	for i := range s.Fields {
		f := &s.Fields[i]
		ranks := fieldRanks[f.Section]
		if listed, ok := ranks[cmp.Or(f.Family, f.Name)]; ok {
			rank = listed
		} else if f.First {
			rank = len(ranks)
		}
		o.fields = append(o.fields, fieldID{f.Section, f.Name})
		places[i] = uint64(slices.Index(s.Sections, f.Section))<<48 | uint64(rank)<<32 | uint64(i)
	}
	slices.Sort(places)
	for _, place := range places {
		o.order = append(o.order, uint32(place))
	}
	return o.order
}
