package meter

import (
	"math"
	"math/bits"
	"sync"
	"sync/atomic"
	"time"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/outage"
)

// Stats are the counters of one server. Sessions count for themselves (meter) and add their
// counts once for each batch.
type Stats struct {
	specs []*command.Spec
	lanes []Lane // the counters that every batch writes; see apps.go for the last

	LongestBatch, LargestBatch atomic.Int64 // nanoseconds; commands. Every batch reads them.
	_                          [64]byte

	Expired                                 atomic.Int64
	Hidden                                  outage.Record
	GivenUp                                 atomic.Int64 // see ErrGivenUp
	Unexpected                              atomic.Int64 // errors of commands from a primary or a log
	Rounds, RoundCommands                   atomic.Int64 // see package rounds
	Connections, Rejected                   atomic.Int64
	ExpiredFields, ExpireCapped             atomic.Int64 // fields of hashes; cycles that ran out of time
	ActiveExpired, ActiveExpiredFields      atomic.Int64 // the part of Expired and ExpiredFields that the expiry cycle found
	ExpireNanos                             atomic.Int64 // in the expiry cycle
	CronNanos                               atomic.Int64 // in all periodic work
	EvictedClients                          atomic.Int64
	Snapshots                               atomic.Int64              // background saves and rewrites, for which Redis would fork
	stale                                   atomic.Uint64             // float64 bits: percent of keys with an expiry that a cycle finds expired
	overSince                               atomic.Pointer[time.Time] // since when memory is over its limit; nil: it is not
	overNanos                               atomic.Int64              // total time over the limit before that
	blocked                                 atomic.Int64
	PubSubMessages                          atomic.Int64
	DeniedAuth                              atomic.Int64 // failed logins
	DeniedCommand, DeniedKey, DeniedChannel atomic.Int64 // refused because a right was missing
	DeniedCertificate, DeniedDatabase       atomic.Int64

	lastLane   atomic.Uint32
	mu         sync.Mutex
	errorKinds map[string]bool // all that a lane counts
}

// NoteOverLimit records whether memory is over its limit.
func (st *Stats) NoteOverLimit(now time.Time, over bool) {
	if over {
		st.overSince.CompareAndSwap(nil, &now)
	} else if since := st.overSince.Swap(nil); since != nil {
		st.overNanos.Add(int64(now.Sub(*since)))
	}
}

// IsOverLimit returns what NoteOverLimit has recorded.
func (st *Stats) IsOverLimit() bool { return st.overSince.Load() != nil }

// OverLimit returns for how long memory has been over its limit in total, and for how long
// without a break until now.
func (st *Stats) OverLimit() (total, current time.Duration) {
	if since := st.overSince.Load(); since != nil {
		current = time.Since(*since)
	}
	return time.Duration(st.overNanos.Load()) + current, current
}

// NoteStale adds to the running mean the share of keys with an expiry that one cycle found
// expired.
func (st *Stats) NoteStale(percent float64) {
	st.stale.Store(math.Float64bits(st.StalePercent()*0.95 + percent*0.05))
}

// StalePercent returns an estimate of how many of the keys with an expiry have expired but
// are still in memory, in percent.
func (st *Stats) StalePercent() float64 { return math.Float64frombits(st.stale.Load()) }

// Blocked returns the number of clients in blocking commands.
func (st *Stats) Blocked() int64 { return st.blocked.Load() }

// Reset zeroes the counters of the server.
func (st *Stats) Reset() {
	st.Hidden.Reset()
	for _, c := range []*atomic.Int64{&st.Expired, &st.GivenUp, &st.Unexpected, &st.Rounds, &st.RoundCommands,
		&st.Connections, &st.Rejected, &st.PubSubMessages, &st.ExpiredFields, &st.ExpireCapped, &st.ExpireNanos, &st.EvictedClients,
		&st.ActiveExpired, &st.ActiveExpiredFields, &st.overNanos, &st.Snapshots, &st.CronNanos, &st.LongestBatch, &st.LargestBatch} {
		c.Store(0)
	}
	for i := range st.lanes {
		st.lanes[i].reset()
	}
	st.stale.Store(0)
	st.overSince.Store(nil)
	st.mu.Lock()
	clear(st.errorKinds)
	st.mu.Unlock()
}

// histBucket returns the index of a duration in CommandStats.Hist.
func histBucket(nanos int64) int { return min(bits.Len64(uint64(nanos)/1000), 31) }

// raise makes most at least n.
func raise(most *atomic.Int64, n int64) {
	for was := most.Load(); n > was && !most.CompareAndSwap(was, n); {
		was = most.Load()
	}
}

// NoteBatch records how many nanoseconds a batch has run.
func (st *Stats) NoteBatch(nanos int64) { raise(&st.LongestBatch, nanos) }

// AddBlocked changes the result of Blocked.
func (st *Stats) AddBlocked(n int64) { st.blocked.Add(n) }
