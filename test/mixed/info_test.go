package mixed

import (
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/skeindb/skein/test/proc"
)

// INFO has every field that the servers at hand have, with their value in the same
// state, or infoDifferences says why not. Method: the same commands to both, among them
// clients that wait, watch and listen, a save and errors.
func TestInfoAlike(t *testing.T) {
	ours := infoOf(t, proc.Skein(t))
	for _, r := range proc.Reals {
		t.Run(r.Name, func(t *testing.T) { compareInfo(t, ours, r, infoDifferences) })
	}
}

func compareInfo(t *testing.T, ours map[string]string, r proc.Real, differences []infoDifference) {
	theirs := infoOf(t, r.Program(t))
	for _, field := range slices.Sorted(maps.Keys(theirs)) {
		got, has := ours[field]
		if !has {
			got = "(not there)"
		}
		if got == theirs[field] {
			continue
		}
		if !slices.ContainsFunc(differences, func(d infoDifference) bool { return d.covers(field, has) }) {
			t.Errorf("%s: %s, %s has %s", field, got, r.Name, theirs[field])
		}
	}
}

func infoOf(t *testing.T, p proc.Program) map[string]string {
	n := proc.StartNode(t, p, "--save", "")
	c := n.Raw(2)
	do := func(c *proc.Raw, line string) { c.Do(strings.Fields(line)...) }
	do(c, "CONFIG RESETSTAT") // the PING that waited for the start may have heard LOADING
	for _, line := range []string{"SET k v", "SET k2 v PX 100000", "HSET h f v", "GET k", "GET nosuch", "nosuch", "LPUSH k x", "GET", "SADD s a b",
		"CONFIG SET maxmemory 100mb", "CONFIG SET latency-tracking no", "SCRIPT LOAD return(1)", "SAVE", "SET k3 v"} {
		do(c, line)
	}
	listener, watcher, waiter := n.Raw(2), n.Raw(2), n.Raw(2)
	do(listener, "SUBSCRIBE news")
	do(watcher, "WATCH k k2 k")
	// wait lets a client wait; over is closed when it has its answer.
	wait := func(line string) (over chan struct{}) {
		over = make(chan struct{})
		go func() {
			defer close(over)
			do(waiter, line)
		}()
		proc.Wait(t, proc.Patience, "a client waits", func() string {
			if blocked := n.Info("clients")["blocked_clients"]; blocked != "1" {
				return blocked
			}
			return ""
		})
		return over
	}
	do(c, "XGROUP CREATE stream g $ MKSTREAM")
	over := wait("XREADGROUP GROUP g me BLOCK 0 STREAMS stream >")
	do(c, "XGROUP DESTROY stream g") // an error that comes late is counted as others
	<-over
	done := wait("BLPOP list 0.0")
	do(c, "CLIENT PAUSE 100000 WRITE")
	info := n.Info("everything")
	do(c, "CLIENT UNPAUSE")
	do(c, "RPUSH list x")
	<-done
	for field, value := range info {
		if strings.HasPrefix(field, "cmdstat_") || strings.HasPrefix(field, "listener") {
			info[field] = times.ReplaceAllString(value, "")
		}
	}
	return info
}

var times = regexp.MustCompile(`(usec|usec_per_call|port)=[\d.]+,?|,slowlog_.*`)

// infoDifference are fields that are meant to differ: names; one that ends in "*" is a
// beginning. absent: it is not there at all.
type infoDifference struct {
	absent bool
	fields string
	reason string
}

func (d infoDifference) covers(field string, has bool) bool {
	return d.absent != has && slices.ContainsFunc(strings.Fields(d.fields), func(f string) bool {
		begin, open := strings.CutSuffix(f, "*")
		return f == field || open && strings.HasPrefix(field, begin)
	})
}

var infoDifferences = []infoDifference{
	{false, "redis_version redis_build_id server_name valkey_version run_id master_replid process_id executable tcp_port gcc_version mem_allocator " +
		"redis_git_* atomicvar_api monotonic_clock multiplexing_api", "who it is"},
	{false, "server_time_usec uptime* lru_clock used_cpu* used_active_time* rdb_last_save_time rdb_last_bgsave* paused_timeout_milliseconds expire_cycle_cpu_milliseconds " +
		"total_net* total_connections_received total_reads_processed total_writes_processed total_commands_processed cmdstat_config|get cmdstat_info", "the moment, and what the test asks until all is ready"},
	{false, "used_memory* allocator* mem_* rss* total_system_memory* client_recent_max* maxmemory_human", "memory is another's, and counted"},
	{false, "eventloop* instantaneous*", "there is no event loop"},
	{false, "keyspace_hits", "XREADGROUP writes, and writes count none"},
	{false, "rdb_changes_since_last_save", "since 7.2 a consumer who waits is there"},
	{false, "repl_backlog_size", "the default, as Valkey's"},
	{false, "reply_buffer_*", "they depend on when the cron of the other has run"},
	{false, "db0", "an estimate of avg_ttl at once; what Redis 8 and Valkey 9 add, each in its way, is left out"},
	{true, "engine*", "scripts are built in"},
	{false, "module", "Skein has other modules built in"},
	{true, "io_thread_0 io_threaded* clients_hz", "no I/O threads"},
	{true, "db0_distrib*", "Redis 8 alone has it"},
	{true, "acl_access_denied_db acl_access_denied_tls_cert", "rights on databases and certificates as users are not there"},
	{true, "expired_keys_with_volatile_items_stale_perc", "expired_stale_perc is of keys and fields"},
	{true, "mem_cluster_slot* total_net_cluster_slot* slot_migration_fork_in_progress replicas_waiting_psync", "slots and full syncs go without a process or buffer of their own"},
	{true, "cmdstat_config|get", "the test asks some servers more"},
	{true, "cmdstat_blpop", "since 7.2 a command that waits counts when it has ended"},
}

// Every directive that CONFIG GET * shows at a server at hand is here, with its default,
// or settingDifferences says why not.
func TestSettingsAlike(t *testing.T) {
	ours := settingsOf(t, proc.Skein(t))
	for _, r := range proc.Reals {
		t.Run(r.Name, func(t *testing.T) { compareSettings(t, ours, r, settingDifferences) })
	}
}

func settingsOf(t *testing.T, p proc.Program) map[string]string {
	pairs := proc.StartNode(t, p).Must("CONFIG", "GET", "*").([]any)
	all := make(map[string]string)
	for i := 0; i < len(pairs); i += 2 {
		all[pairs[i].(string)] = pairs[i+1].(string)
	}
	return all
}

func compareSettings(t *testing.T, ours map[string]string, r proc.Real, differences string) {
	theirs := settingsOf(t, r.Program(t))
	for _, name := range slices.Sorted(maps.Keys(theirs)) {
		got, has := ours[name]
		if has && (got == theirs[name] || strings.Contains(differences, " "+name+":")) {
			continue
		}
		t.Errorf("%s: %q (there: %v), %s has %q", name, got, has, r.Name, theirs[name])
	}
}

const settingDifferences = `
 bind: dir: logfile: port: cluster-port: enable-debug-command: of the test
 repl-backlog-size: as in Valkey: a node that was away for a second resumes
 repl-diskless-sync-delay: a snapshot costs no fork, and replicas that come meanwhile get the next
 hide-user-data-from-log: nothing logs keys and values
 activedefrag: active-defrag-ignore-bytes: the defragmenter is on by default, and starts earlier
 commandlog-reply-larger-than: commandlog-request-larger-than: as in Valkey's configuration file
 lazyfree-lazy-eviction: lazyfree-lazy-expire: lazyfree-lazy-server-del: lazyfree-lazy-user-del: lazyfree-lazy-user-flush: as in Redis
 replica-lazy-flush: slave-lazy-flush: syslog-ident: as in Redis
`
