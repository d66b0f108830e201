package config

import "strings"

// Why returns why a directive with the flag NoEffect changes nothing, "" for others. It
// is printed in the documentation.
func (d *Directive) Why() string {
	for line := range strings.Lines(idleReasons) {
		names, why, _ := strings.Cut(strings.TrimSpace(line), ": ")
		for name := range strings.FieldsSeq(names) {
			if name == d.Name {
				return why
			}
		}
	}
	return ""
}

// idleReasons has a line for each reason: the directives, then why they change nothing.
const idleReasons = `
active-defrag-cycle-min active-defrag-cycle-max active-defrag-cycle-us active-defrag-ignore-bytes active-defrag-max-scan-fields active-defrag-threshold-lower active-defrag-threshold-upper activedefrag: the allocator keeps blocks of one size together, and gives empty spans back by itself
activerehashing: an index grows in steps that no command waits for
bio_cpulist aof_rewrite_cpulist bgsave_cpulist: no process or thread does such work alone; server_cpulist is for all of it
rdma-port: only the value that means "not used" is taken, for it is not there
cluster-config-save-behavior: a node that cannot save nodes.conf goes on, and promises nothing meanwhile that a restart would forget
crash-log-enabled crash-memcheck-enabled use-exit-on-panic watchdog-period: Go's runtime writes the stacks of all goroutines to the log when the process crashes, and on SIGQUIT
disable-thp: nothing forks, so huge pages cost no latency
debug-context enable-debug-assert: they are for the tests of Valkey itself
dynamic-hz: periodic work goes by what is due, not by the number of clients
enable-module-command: no modules can be loaded, so MODULE LOAD fails in any case
min-io-threads-avoid-copy-reply min-string-size-avoid-copy-reply min-string-size-avoid-copy-reply-threaded: a reply is copied once, whatever its size
extended-redis-compatibility: the server calls itself Redis in either dialect
hash-seed: SCAN cursors follow from the slot and a hash that is the same everywhere
hide-user-data-from-log: keys and values are never logged
ignore-warnings: there is no warning to ignore
io-threads io-threads-do-reads io-threads-always-active prefetch-batch-max-size: commands run on all processors; GOMAXPROCS or server_cpulist limits them
jemalloc-bg-thread: the allocator is another
loading-process-events-interval-bytes: clients are answered while data is loaded
locale-collate: SORT ALPHA compares bytes
max-new-connections-per-cycle max-new-tls-connections-per-cycle: connections are accepted without cycles, beside everything else
rdma-bind rdma-rx-size rdma-completion-vector: there is no RDMA
propagation-error-behavior: a replica that cannot carry a command out asks for a full sync
rdb-del-sync-files: a full sync leaves no file on a server without persistence
replica-ignore-disk-write-errors: a replica whose disk fails goes on following
sanitize-dump-payload: payloads are checked always
socket-mark-id: packets are not marked; use rules by port or user
tls-dh-params-file tls-prefer-server-ciphers: there are no DHE ciphers, and crypto/tls orders the others by itself
tls-session-cache-size tls-session-cache-timeout: sessions are kept by the clients, in tickets
`
