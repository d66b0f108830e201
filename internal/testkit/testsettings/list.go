package testsettings

import "strings"

// Values that several directives share. Besides zero, tiny, default, commonly advised and huge values, they lie on
// both sides of the limits in the encodings: 16, 64 and 512 fields of a hash, 102 bytes in a row, and 63, 127, 255
// and 4095 bytes in a listpack.
const (
	onOff   = "yes no"
	entries = "0 1 2 5 6 7 16 17 64 65 128 129 256 512 513 1000 1024 100000"
	lengths = "0 1 8 32 63 64 65 102 103 125 127 128 255 256 512 1024 4095 4096 16384 1048576"
)

// All returns the directives that must not change any data.
func All() []Directive {
	return []Directive{
		directive("hash-max-listpack-entries", entries, 0),
		directive("hash-max-listpack-value", lengths, 0),
		directive("list-max-listpack-size", "-5 -4 -3 -2 -1 0 1 2 3 16 128 512 100000", 0),
		directive("list-compress-depth", "0 1 2 3 100", 0),
		directive("set-max-intset-entries", entries, 0),
		directive("set-max-listpack-entries", entries, 0),
		directive("set-max-listpack-value", lengths, 0),
		directive("zset-max-listpack-entries", entries, 0),
		directive("zset-max-listpack-value", lengths, 0),
		directive("string-compression", onOff, NotInRedis),
		directive("compress-idle-after", "0 1 2 300 3600", NotInRedis),
		directive("maxdisk", "0 1gb 1024gb", NotInRedis|AddsRoom), // values move without a memory limit if debug-compress-all is on
		directive("debug-disk-delay", "0 0 100", StartupOnly|NotInRedis),
		directive("hll-sparse-max-bytes", "0 1 16 20 100 3000 16000 1048576", Recorded),
		directive("stream-node-max-bytes", "0 1 64 128 1024 4096 16384 1048576", Recorded),
		directive("stream-node-max-entries", "0 1 2 10 100 127 128 1000 100000", Recorded),
		directive("ts-chunk-size-bytes", "48 56 128 256 4096 16384 1048576", Recorded|NotInRedis),
		directive("ts-encoding", "compressed uncompressed", Recorded|NotInRedis),

		directive("lazyfree-lazy-eviction", onOff, 0),
		directive("lazyfree-lazy-expire", onOff, 0),
		directive("lazyfree-lazy-server-del", onOff, 0),
		directive("lazyfree-lazy-user-del", onOff, 0),
		directive("lazyfree-lazy-user-flush", onOff, 0),
		directive("active-expire-effort", "1 2 10", 0),
		directive("activedefrag", onOff, NotInRedis), // only a Redis that was built with its own jemalloc accepts yes
		directive("active-defrag-cycle-min", "1 5 25", 0),
		directive("active-defrag-cycle-max", "1 25 75 99", 0),
		directive("active-defrag-cycle-us", "0 1 500 100000", NotInRedis),
		directive("active-defrag-ignore-bytes", "1 4096 1mb 8mb 100mb", 0),
		directive("active-defrag-max-scan-fields", "1 2 500 501 1000", 0),
		directive("active-defrag-threshold-lower", "0 1 10 1000", 0),
		directive("active-defrag-threshold-upper", "0 1 100 1000", 0),
		directive("huge-pages", onOff, StartupOnly|NotInRedis),
		directive("io-uring", onOff, StartupOnly|NotInRedis),
		directive("debug-compress-all", onOff, StartupOnly|NotInRedis),
		directive("debug-replay-rounds", "0 1 2 3 8 64 1000", NotInRedis),

		// These count something at each command or change. Redis cannot turn the first two on at run time.
		directive("key-memory-histograms", onOff, NotInRedis),
		directive("cluster-slot-stats-enabled", "yes no cpu net", NotInRedis),
		directive("latency-tracking", onOff, 0),

		directive("rdbcompression", onOff, 0),
		directive("rdbchecksum", onOff, StartupOnly),
		directive("rdb-version", "10 11 12 80", NotInRedis),
		directive("rdb-save-incremental-fsync", onOff, 0),
		directive("aof-use-rdb-preamble", onOff, 0),
		directive("aof-timestamp-enabled", onOff, 0),
		directive("aof-rewrite-incremental-fsync", onOff, 0),
		directive("auto-aof-rewrite-percentage", "0 10 100 1000", 0),
		directive("auto-aof-rewrite-min-size", "0 16kb 1mb 64mb 1gb", 0),
		directive("appendfsync", "always everysec no", Durability),
		directive("no-appendfsync-on-rewrite", onOff, Durability),

		directive("repl-diskless-sync", onOff, 0),
		directive("repl-diskless-load", "disabled on-empty-db swapdb flushdb", 0),
		directive("repl-rdb-channel", onOff, 0),
		directive("dual-channel-replication-enabled", onOff, NotInRedis),
		directive("repl-disable-tcp-nodelay", onOff, 0),
		directive("repl-backlog-size", "16kb 64kb 1mb 10mb 256mb", 0),
		directive("replica-lazy-flush", onOff, 0),
		directive("replica-full-sync-buffer-limit", "0 1 16kb 1mb 1gb", 0),
		directive("replica-full-sync-disk-limit", "0 1 1mb 8gb", NotInRedis),
		directive("cluster-slot-migration-handoff-max-lag-bytes", "16kb 1mb 1gb", 0),
		directive("slot-migration-max-failover-repl-bytes", "-1 0 1mb 1gb", NotInRedis),
	}
}

func directive(name, values string, traits Trait) Directive {
	return Directive{Name: name, Values: strings.Fields(values), Traits: traits}
}
