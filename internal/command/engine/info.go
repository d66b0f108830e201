package engine

import (
	"math/rand/v2"
	"strconv"

	"github.com/skeindb/skein/internal/base/stats"
	"github.com/skeindb/skein/internal/command/gate"
	"github.com/skeindb/skein/internal/data/store"
)

// Collect implements stats.Source.
func (e *Engine) Collect(s *stats.Set) {
	st := e.Stats
	if s.Begin(stats.Clients) {
		tracking, _, _, _ := e.Tracking.Counts()
		keys, gone := e.Waiters.Keys()
		s.Gauge("blocked_clients", stats.Int(st.Blocked()), "Clients in blocking commands.")
		s.Gauge("tracking_clients", stats.Int(tracking), "Clients with client-side caching.")
		s.Gauge("total_watched_keys", stats.Int(e.Watches.Len()), "Keys that clients watch.")
		s.Gauge("total_blocking_keys", stats.Int(keys), "Keys on which clients are blocked.")
		s.Gauge("total_blocking_keys_on_nokey", stats.Int(gone), "Keys whose blocked clients are also woken if the key is deleted, as in XREADGROUP.")
		s.Gauge("stuck_lock", stats.Flag(e.Gates.Closed(gate.Stuck)), "1 while a lock has been held for longer than stuck-lock-threshold.")
	}
	if s.Begin(stats.Memory) {
		s.Gauge("lazyfree_pending_objects", stats.Int(e.Store.LazyfreePending()), "Objects waiting to be freed in the background.")
		s.Gauge("lazyfreed_objects", stats.Int(e.Store.Lazyfreed()), "Objects freed in the background.")
		lists, listBytes := e.Store.Names.Size()
		s.Gauge("hash_name_lists", stats.Int(lists), "Distinct lists of field names that hashes refer to.")
		s.Gauge("hash_name_list_bytes", stats.Bytes(listBytes), "Memory of the lists of field names that hashes share. It is part of used_memory.")
		s.Gauge("hash_packing_saved_bytes", stats.Bytes(max(e.Store.Names.Saved()-listBytes, 0)), "About how much more memory hashes would take without shared names and packing.")
		s.Gauge("mem_oom", stats.Flag(e.Gates.Closed(gate.OOM)), "1 while writes are refused for lack of memory.")
	}
	if s.Begin(stats.Stats) {
		e.collectCounters(s)
		e.collectDatabases(s)
	}
	if s.Begin(stats.CommandStats) {
		e.collectCommands(s)
	}
	if s.Begin(stats.ErrorStats) {
		st.Errors(func(code string, n int64) { s.Row("errorstat_", code, stats.Col("count", stats.Int(n))) })
	}
	if s.Begin(stats.Keyspace) {
		e.collectKeyspace(s)
	}
	if s.Begin(stats.Debug) {
		s.Counter("eventloop_duration_cron_sum", stats.Micros(st.CronNanos.Load()/1000), "Time spent in periodic work.")
		s.Gauge("eventloop_duration_max", stats.Micros((st.LongestBatch.Load()+999)/1000), "Duration of the slowest batch of commands.")
		s.Gauge("eventloop_cmd_per_cycle_max", stats.Int(st.LargestBatch.Load()), "Commands in the largest batch.")
	}
}

func (e *Engine) collectCounters(s *stats.Set) {
	st := e.Stats
	s.Counter("total_commands_processed", stats.Int(st.Commands()), "Commands run.")
	s.Counter("expired_keys", stats.Int(st.Expired.Load()), "Keys that have expired.")
	s.Counter("expired_keys_active", stats.Int(st.ActiveExpired.Load()), "Expired keys that the periodic search has deleted.")
	fields := stats.Int(st.ExpiredFields.Load())
	s.Counter("expired_subkeys", fields, "Hash fields and set members that have expired.") // the name in Redis
	s.Counter("expired_fields", fields, "Hash fields and set members that have expired.")  // the name in Valkey
	s.Counter("expired_subkeys_active", stats.Int(st.ActiveExpiredFields.Load()), "Expired hash fields and set members that the periodic search has deleted.")
	s.Gauge("expired_stale_perc", stats.Float(st.StalePercent(), 2), "Estimated percentage of keys that have expired but are not deleted yet.")
	s.Counter("expired_time_cap_reached_count", stats.Int(st.ExpireCapped.Load()), "Searches for expired keys that ran out of time.")
	s.Counter("expire_cycle_cpu_milliseconds", stats.Millis(st.ExpireNanos.Load()/1e6), "Time spent on finding expired keys.")
	s.Counter("evicted_keys", stats.Int(st.Evicted()), "Keys evicted because of maxmemory.")
	s.Gauge("blessed_keys", stats.Int(e.Store.NoEvictKeys()), "Keys that BLESS protects from eviction.")
	s.Counter("evicted_clients", stats.Int(st.EvictedClients.Load()), "Clients disconnected because of maxmemory-clients.")
	total, current := st.OverLimit()
	s.Counter("total_eviction_exceeded_time", stats.Millis(total.Milliseconds()), "Total time for which memory has been over its limit.")
	s.Gauge("current_eviction_exceeded_time", stats.Millis(current.Milliseconds()), "For how long memory has been over its limit.")
	s.Counter("keyspace_hits", stats.Int(st.Hits()), "Keys looked up and found.")
	s.Counter("keyspace_misses", stats.Int(st.Misses()), "Keys looked up and not found.")
	channels, patterns, shard := e.PubSub.Counts()
	s.Gauge("pubsub_channels", stats.Int(channels), "Channels with subscribers.")
	s.Gauge("pubsub_patterns", stats.Int(patterns), "Patterns with subscribers.")
	s.Gauge("pubsubshard_channels", stats.Int(shard), "Shard channels with subscribers.")
	s.Counter("total_forks", stats.Int(st.Snapshots.Load()), "Snapshots taken.")
	s.Gauge("slave_expires_tracked_keys", stats.Int(e.Effects.LocalKeys.Len()), "Keys with an expiry that clients wrote to this replica.")
	_, keys, items, prefixes := e.Tracking.Counts()
	s.Gauge("tracking_total_keys", stats.Int(keys), "Keys that clients cache.")
	s.Gauge("tracking_total_items", stats.Int(items), "Pairs of a client and a key that it caches.")
	s.Gauge("tracking_total_prefixes", stats.Int(prefixes), "Key prefixes that clients track with CLIENT TRACKING BCAST.")
	s.Counter("unexpected_error_replies", stats.Int(st.Unexpected.Load()), "Commands from the primary or from the append-only file that have failed.")
	s.Counter("replay_rounds", stats.Int(st.Rounds.Load()), "Rounds in which all cores have applied a backlog from the primary, the append-only file or a slot move.")
	s.Counter("replay_round_commands", stats.Int(st.RoundCommands.Load()), "Commands in the rounds that replay_rounds counts.")
	s.Counter("given_up_writes", stats.Int(st.GivenUp.Load()), "Writes that were not run, because their client had waited and then closed its connection.")
	if e.View().Cluster {
		st.Hidden.Collect(s, e.since(0))
	}
	s.Counter("total_error_replies", stats.Int(st.ErrorReplies()), "Error replies.")
	if e.Env.Limits().CrossSlotPercent > 0 {
		s.Counter("cluster_incompatible_ops", stats.Int(e.Env.CrossSlot.Load()), "Commands that a cluster would refuse, if cluster-compatibility-sample-ratio is set.")
	}
	s.Counter("acl_access_denied_auth", stats.Int(st.DeniedAuth.Load()), "Logins refused.")
	s.Counter("acl_access_denied_cmd", stats.Int(st.DeniedCommand.Load()), "Commands refused for the user's rights.")
	s.Counter("acl_access_denied_key", stats.Int(st.DeniedKey.Load()), "Commands refused for their keys.")
	s.Counter("acl_access_denied_channel", stats.Int(st.DeniedChannel.Load()), "Commands refused for their channels.")
	s.Counter("acl_access_denied_tls_cert", stats.Int(st.DeniedCertificate.Load()), "TLS connections whose certificate named no existing user.")
	s.Counter("acl_access_denied_db", stats.Int(st.DeniedDatabase.Load()), "Commands refused for their database.")
}

// collectDatabases adds the counters of each database. They are not in the section Keyspace, whose
// columns many parsers take as fixed.
func (e *Engine) collectDatabases(s *stats.Set) {
	for db := range e.Store.DBs() {
		if n := e.Stats.EvictedFrom(db); n > 0 {
			s.Row("evicted_keys_db", strconv.Itoa(db), stats.Col("count", stats.Int(n)))
		}
		if n := e.Stats.CrossSlot(db); n > 0 {
			s.Row("cross_slot_commands_db", strconv.Itoa(db), stats.Col("count", stats.Int(n)))
		}
	}
}

func (e *Engine) collectCommands(s *stats.Set) {
	for spec := range e.Stats.Used {
		p := e.Stats.Command(spec)
		calls, rejected, failed := p.Calls, p.Rejected, p.Failed
		if calls == 0 && rejected == 0 && failed == 0 {
			continue
		}
		micros, perCall := p.Nanos/1000, 0.0
		if calls > 0 {
			perCall = float64(micros) / float64(calls)
		}
		s.Row("cmdstat_", spec.Full,
			stats.Col("calls", stats.Int(calls)),
			stats.Col("usec", stats.Micros(micros)),
			stats.Col("usec_per_call", stats.Float(perCall, 2).In(stats.UnitMicros)),
			stats.Col("rejected_calls", stats.Int(rejected)),
			stats.Col("failed_calls", stats.Int(failed)))
	}
}

func (e *Engine) collectKeyspace(s *stats.Set) {
	var few [16]store.Count
	counts := append(few[:0], make([]store.Count, e.Store.DBs())...)
	e.Store.Counts(counts, 0, s.GlobalLock)
	for i, count := range counts {
		if count.Keys <= 0 {
			continue
		}
		db, averageTTL := e.Store.DB(i), int64(0)
		if count.Volatile > 0 {
			averageTTL = db.AverageTTL(e.Now(), rand.Uint64(), s.GlobalLock)
		}
		columns := []stats.Column{
			stats.Col("keys", stats.Int(count.Keys)),
			stats.Col("expires", stats.Int(count.Volatile)),
			stats.Col("avg_ttl", stats.Millis(averageTTL)),
		}
		// Many parsers accept only three or four columns, so the dialect of Redis adds that of Redis 8 only if elements expire.
		expiring := stats.Int(db.HashesWithTTL())
		if e.Env.Valkey {
			columns = append(columns, stats.Col("keys_with_volatile_items", expiring))
		} else if expiring.Int() > 0 {
			columns = append(columns, stats.Col("subexpiry", expiring))
		}
		s.Row("db", strconv.Itoa(i), columns...)
	}
}

// ResetStats zeroes the counters (CONFIG RESETSTAT).
func (e *Engine) ResetStats() {
	e.Stats.Reset()
	e.Waits.Reset()
	e.clients.resetUsage()
	e.Store.ResetLazyfreed()
	e.SlotStats.Reset(func(int) bool { return true })
}
