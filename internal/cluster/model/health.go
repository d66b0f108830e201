package model

import "strings"

// Health says whether a node can do its job, and if not, why. A Skein node sends it in every header.
// It is 0 for Redis and Valkey, of which only silence is noticed.
type Health uint16

// The bits of Health.
const (
	HealthKnown         Health = 1 << iota // alone, it means that all is well
	HealthDiskError                        // the data cannot be saved: the disk fails or hangs
	HealthBusyScript                       // a script has run for longer than busy-reply-threshold
	HealthStuckLock                        // a lock has been held for longer than stuck-lock-threshold
	HealthLoading                          // the data is being loaded, or checked after a restart
	HealthCutOff                           // a primary hears no majority of the voters
	HealthLinkDown                         // a replica has no replication link
	HealthUnsynced                         // a replica has no complete copy of its shard's data
	HealthMissedWrites                     // a replica could not apply a write
	HealthStale                            // a replica's data is too old for an election, or its age is unknown
	HealthNotInSync                        // with safe writes, a replica is outside the in-sync set
	HealthConfUnsaved                      // nodes.conf cannot be saved
	HealthHandedOver                       // it has recently handed over because it could not serve
	HealthWritesStalled                    // with safe writes, a primary gets no write confirmed, and no replica is busy
)

// Groups of these bits.
const (
	// HealthBlocked are the troubles in which some commands do not end.
	HealthBlocked = HealthBusyScript | HealthStuckLock
	// HealthCannotServe are the troubles for which a primary hands over.
	HealthCannotServe = HealthDiskError | HealthBlocked | HealthWritesStalled
	// HealthNotElectable are the troubles that keep a replica from being elected.
	HealthNotElectable = HealthUnsynced | HealthMissedWrites | HealthStale | HealthNotInSync | HealthConfUnsaved
)

// healthNames has a name for each bit after HealthKnown. Tools rely on these names.
var healthNames = [...]string{"disk-error", "busy-script", "stuck-lock", "loading", "cut-off", "link-down",
	"unsynced", "missed-writes", "stale", "not-in-sync", "config-unsaved", "handed-over", "writes-stalled"}

// Any reports whether at least one bit of want is set.
func (h Health) Any(want Health) bool { return h&want != 0 }

// String returns "ok", "unknown", or the names of the troubles with commas between them.
func (h Health) String() string {
	var names []string
	for i, name := range healthNames {
		if h.Any(HealthDiskError << i) {
			names = append(names, name)
		}
	}
	switch {
	case names != nil:
		return strings.Join(names, ",")
	case h == HealthKnown:
		return "ok"
	}
	return "unknown"
}
