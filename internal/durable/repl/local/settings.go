package local

import "time"

// Settings holds the directives that replication obeys, which may change at any time.
// Fields are named after the directives.
type Settings struct {
	BacklogSize   int64
	BacklogTTL    time.Duration // kept so long without replicas; 0: for ever
	PingPeriod    time.Duration // repl-ping-replica-period
	Timeout       time.Duration // repl-timeout
	Diskless      bool          // repl-diskless-sync; if off, a snapshot is written to a file before it is sent
	DisklessDelay time.Duration // repl-diskless-sync-delay
	TCPDelay      bool          // repl-disable-tcp-nodelay
	DisklessMax   int           // repl-diskless-sync-max-replicas, 0: no effect

	RDBChannel    bool  // repl-rdb-channel
	DualChannel   bool  // dual-channel-replication-enabled
	SyncBuffer    int64 // replica-full-sync-buffer-limit; 0: OutputHard
	SyncDiskLimit int64 // replica-full-sync-disk-limit
	OverflowFrom  int64 // the size of the data from which a primary accepts the offer of a replica's disk

	OutputHard, OutputSoft int64 // client-output-buffer-limit replica
	OutputSoftTime         time.Duration
	OutputPaced            int64 // if set and lower, writers are slowed as if this were OutputHard
	WriteFloor             int64 // repl-write-floor: writers are never slowed below so many bytes a second; 0: never slowed

	MinReplicas       int           // min-replicas-to-write
	SafeReplicas      int           // the same while writes are safe
	SafeTimeout       time.Duration // cluster-safe-replica-timeout; 0: the default
	MinReplicasMaxLag time.Duration

	User, Password string // masteruser, masterauth
	AnnounceIP     string // replica-announce-ip
	AnnouncePort   int    // replica-announce-port, or else the port in use

	ReadOnly    bool // replica-read-only
	ServeStale  bool // replica-serve-stale-data
	LazyFlush   bool // replica-lazy-flush
	SkipModules bool // rdb-module-data skip
	AnyVersion  bool // rdb-version-check relaxed
	AwaitDisks  bool // with safe writes this node confirms only what it has on disk
	// By default a snapshot is received completely, and the old data is served meanwhile.
	// With one of these settings (repl-diskless-load), or without a Spool to receive it
	// in, the old data is dropped first and the snapshot is loaded while it arrives.
	LoadFromSocket, SocketWhenEmpty bool
	// Swap is swapdb: the same if the node has nothing that it could serve or fall back on. Else the old data
	// stays until the new has arrived, and is served meanwhile if it is of the same history.
	Swap bool

	Announced  bool // replica-announced
	Priority   int  // replica-priority
	Persistent bool // the node has save points or an append-only file
	Compress   bool // rdbcompression
	Checksum   bool // rdbchecksum
}

// DefaultSettings returns the documented defaults, except that the backlog has 10 MB and
// a snapshot begins without delay: replicas that come while it is made get the next one.
func DefaultSettings() Settings {
	return Settings{Diskless: true, BacklogSize: 10 << 20, BacklogTTL: time.Hour, PingPeriod: 10 * time.Second, Timeout: time.Minute,
		OutputHard: 256 << 20, OutputSoft: 64 << 20, OutputSoftTime: time.Minute, WriteFloor: 1 << 20, MinReplicasMaxLag: 10 * time.Second,
		ReadOnly: true, ServeStale: true, Announced: true, Priority: 100, Compress: true, Checksum: true}
}

// DefaultOverflowFrom is the usual Settings.OverflowFrom.
const DefaultOverflowFrom = 128 << 20

// OutputLimits returns the limits at which a replica is cut off: hard at once, soft after a
// time. 0: no limit.
func (s *Settings) OutputLimits() (hard, soft int64) {
	hard = s.OutputHard
	if hard > 0 {
		hard = max(hard, s.BacklogSize)
	}
	return hard, s.OutputSoft
}
