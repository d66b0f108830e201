// Package waits accounts for the time in which commands do not run, and says what holds them up.
//
// A Ledger has two parts. Its counters take every wait, by Cause. Its window keeps the long waits of the last
// seconds with their culprits, and judges whether clients notice them. The result is a Delay, which INFO carries
// to the tools, and which LATENCY DOCTOR, the events and "skein status" put into the same words.
//
// Read cause.go, tab.go, ledger.go, window.go, running.go, load.go, delay.go and words.go. Any goroutine may use a Ledger, whose
// lock is a leaf. A Tab belongs to one session. All times are nanoseconds of the engine's clock.
package waits

// Cause says what a command waits for.
type Cause uint8

// The causes.
const (
	Lock     Cause = iota // another command's locks, or its turn
	AOF                   // a write or an fsync of the append-only file
	Replica               // the confirmation of safe writes
	Throttle              // a writer is slowed, so that replicas or the target of a slot move keep up
	Memory                // eviction, defragmentation, or a snapshot's buffer
	Pause                 // CLIENT PAUSE, a failover, a slot move or an outage
	Node                  // another node's reply
	Disk                  // the file of maxdisk

	// CPU is the cause of a Delay, but of no counted wait: a node that does not run cannot tell who waits for it.
	CPU
	// None is for time that the client has asked for, or causes itself.
	None
)

// Causes is the number of causes whose waits are counted.
const Causes = CPU

var names = [...]string{"lock", "aof", "replica", "throttle", "memory", "pause", "node", "disk", "cpu", "none"}

// String returns the name that INFO and /metrics use.
func (c Cause) String() string { return names[c] }

// Culprit is who or what is behind a cause. The zero value means that this is unknown.
type Culprit struct {
	Name string // the address of a node, or one of the constants below
	Node string // the ID of that node, if it has one
	// Paused says that CLIENT PAUSE has made that node decline the command. It does not see that wait itself.
	Paused bool
	// Only says that the node is the only replica that confirms writes, so that nothing shows on which side the cause lies.
	Only bool
}

// Names of culprits that are no nodes.
const (
	Script          = "script"  // one that is still running
	Primary         = "primary" // of this replica
	Eviction        = "eviction"
	Defragmentation = "defragmentation"
	Snapshot        = "snapshot"
	DiskWrites      = "writes" // to the file of maxdisk, as opposed to reads
	ClientPause     = "client_pause"
	Failover        = "failover"
	Shutdown        = "shutdown"
	SlotMove        = "slot_migration"
	Handover        = "handover" // of slots or of a shard
	Start           = "start"
	Quota           = "quota"
)

// A Suspect is asked for the culprit, but only after a long wait.
type Suspect interface{ Culprit() Culprit }

// Named is a Suspect that is no node.
type Named string

// Culprit implements Suspect.
func (n Named) Culprit() Culprit { return Culprit{Name: string(n)} }

// AnySlot stands for the locks of several slots, or of all.
const AnySlot = -1
