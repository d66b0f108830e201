package testsettings

// others has the directives that have an effect and are not drawn, by what they decide.
var others = map[string]string{
	"where and how the server runs, and who may reach it": `
		port bind bind-source-addr unixsocket unixsocketperm unixsocketgroup tcp-backlog tcp-keepalive mptcp timeout login-timeout
		maxclients protected-mode proto-max-bulk-len client-query-buffer-limit client-output-buffer-limit maxmemory-clients tls-port
		tls-cert-file tls-key-file tls-key-file-pass tls-client-cert-file tls-client-key-file tls-client-key-file-pass
		tls-ca-cert-file tls-ca-cert-dir tls-protocols tls-ciphers tls-auth-clients tls-auth-clients-user tls-replication tls-cluster
		tls-session-caching tls-auto-reload-interval dialect redis-version dir maxdisk-dir databases daemonize supervised pidfile set-proc-title
		proc-title-template server_cpulist oom-score-adj oom-score-adj-values shutdown-timeout shutdown-on-sigint shutdown-on-sigterm
		availability-zone import-mode requirepass aclfile acllog-max-len acl-pubsub-default enable-debug-command
		enable-protected-configs cluster-announce-ip cluster-announce-port cluster-announce-tls-port cluster-announce-bus-port
		cluster-announce-hostname cluster-announce-human-nodename cluster-announce-client-ipv4 cluster-announce-client-ipv6
		cluster-announce-client-port cluster-announce-client-tls-port cluster-preferred-endpoint-type cluster-connect-by-hostname
		cluster-secret cluster-secret-also cluster-bus-trusted cluster-bus-port-protected-mode`,
	"what is logged or reported": `
		loglevel logfile log-format log-timestamp-format syslog-enabled syslog-ident syslog-facility always-show-logo metrics-port
		metrics-user metrics-password metrics-token dashboard-data latency-tracking-info-percentiles latency-monitor-threshold
		slowlog-log-slower-than slowlog-max-len slowlog-entry-max-argc slowlog-entry-max-string-len commandlog-request-larger-than
		commandlog-large-request-max-len commandlog-reply-larger-than commandlog-large-reply-max-len`,
	"what commands do, create or refuse": `
		busy-reply-threshold stuck-lock-threshold script-memory-limit lua-enable-deprecated-api notify-keyspace-events
		tracking-table-max-keys stream-idmp-duration stream-idmp-maxsize bf-error-rate bf-initial-size bf-expansion-factor
		cf-initial-size cf-bucket-size cf-max-iterations cf-expansion-factor cf-max-expansions json.max-document-size
		json.max-path-limit search-timeout search-default-dialect search-min-prefix search-max-prefix-expansions
		search-max-search-results search-max-aggregate-results search-cursor-max-idle ts-duplicate-policy ts-retention-policy
		ts-ignore-max-time-diff ts-ignore-max-val-diff ts-compaction-policy cluster-standalone cluster-scripts-one-slot proxy-port
		tls-proxy-port proxy-split-multi proxy-timeout hide-cluster-errors cluster-reported-mode cluster-sentinel-name
		cluster-sentinel-port cluster-sentinel-password locale-collate`,
	"which keys are evicted, and when writes are refused": `
		maxmemory maxmemory-policy database-maxmemory-policy maxmemory-samples maxmemory-eviction-tenacity memory-reserve
		lfu-log-factor lfu-decay-time`,
	"whether, where and how slowly files are written, and which are accepted": `
		save dbfilename rdb-version-check rdb-module-data stop-writes-on-bgsave-error rdb-key-save-delay key-load-delay set-aside-ttl
		appendonly appendfilename appenddirname aof-load-truncated aof-load-corrupt-tail-max-size aof-disable-auto-gc`,
	"roles, timeouts, and when a node serves": `
		replicaof masterauth masteruser replica-announce-ip replica-announce-port replica-announced replica-priority
		replica-read-only replica-serve-stale-data replica-ignore-maxmemory repl-ping-replica-period repl-timeout repl-backlog-ttl
		repl-write-floor repl-diskless-sync-delay repl-diskless-sync-max-replicas repl-mptcp min-replicas-to-write
		min-replicas-max-lag cluster-enabled cluster-config-file cluster-port cluster-databases cluster-require-full-coverage
		cluster-allow-reads-when-down cluster-allow-pubsubshard-when-down cluster-link-sendbuf-limit cluster-blacklist-ttl
		cluster-compatibility-sample-ratio cluster-acl-sync cluster-sync-settings cluster-ping-interval cluster-message-gossip-perc
		cluster-node-timeout cluster-health-failover cluster-busy-failover-timeout cluster-crash-detection cluster-refused-period
		cluster-election-delay cluster-manual-failover-timeout cluster-replica-validity-factor cluster-replica-no-failover
		cluster-module-no-failover cluster-slotless-failover cluster-vote-spacing cluster-allow-replica-migration
		cluster-migration-barrier cluster-witness cluster-move-guard cluster-migrate-waits-replicas
		cluster-slot-migration-log-max-len cluster-slot-migration-max-archived-tasks cluster-slot-migration-write-pause-timeout
		cluster-slot-migration-sync-buffer-drain-timeout`,
	"which writes a fault may lose": `
		cluster-safe-writes cluster-safe-replica-timeout cluster-safe-alone cluster-safe-mixed cluster-wake-guard cluster-sync-guard
		cluster-stale-primary-guard cluster-id-guard cluster-vote-once-guard cluster-fresh-election cluster-election-fast-retry
		cluster-lost-data-guard`,
}
