package fault

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strconv"
	"time"

	"github.com/skeindb/skein/internal/base/hashslot"
	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/test/fault/memnet"
)

// The checks, by the names under which their failures are reported.
const (
	checkConverge = "converge" // replicas get their primary's data
	checkDeleted  = "deleted"  // no deleted or expired key returns
	checkDeposed  = "deposed"  // a healthy primary is not replaced
	checkElected  = "elected"  // a replica that must not be promoted is not
	checkLost     = "lost"     // writes are lost only where the documentation allows it
	checkData     = "data"     // nothing appears that was not written, twice, or in part
	checkServes   = "serves"   // the cluster serves within a bound
	checkRefusal  = "refusal"  // a node that refuses clients says why
	checkProcess  = "process"  // nodes start, and neither panic nor spin
	checkLinear   = "linear"   // with safe writes, what clients see is linearizable
	checkReport   = "report"   // cluster_safe_gaps counts no clean shutdown, and survives a restart
)

// Result is the outcome of a run.
type Result struct {
	Check    string // the check that failed; "" if all passed
	Message  string
	Timeline string // if a check failed or the log was asked for
	Writes   int    // acknowledged
	Lost     int    // acknowledged writes that were lost where the documentation allows it
	// Unfired counts the steps "on" whose point no move has reached, and the holds whose phase never came.
	Unfired int
	// Trace is a hash of all events and their times. Equal traces mean equal runs.
	Trace uint64
	CPU   time.Duration
}

// groupCount is the number of slot ranges. Each has one slot with keys, and one client.
const groupCount = 6

// A group is a range of slots. Clients use one hash tag in it.
type group struct {
	index       int
	first, last int
	slot        int    // of the hash tag
	tag         string // with braces
	db          int

	owner     *node        // the primary with the best claim to the slot
	shard     model.NodeID // of owner, when it last claimed the slot
	epoch     uint64
	ownedAt   time.Duration   // when owner took over
	failovers []time.Duration // when a promoted replica took over
	forced    bool            // it took over without the consent of its predecessor or the voters
	lastAcked time.Duration   // when the owner last acknowledged a write
	// contestedAt is when a shard that has had the slot first got CLUSTER FAILOVER TAKEOVER, or the
	// operator assigned the slot anew.
	contestedAt time.Duration

	move         *move          // the last attempt to move the slot; nil if there was none
	moves        []*move        // all of them
	divertedAt   time.Duration  // when its owner last replied SLOW, once it has begun to move
	shards       []model.NodeID // that have had the slot, or were to get it
	other        *node          // see trackOther
	otherAt      time.Duration  // when it was promoted
	exporter     *process       // the source of the atomic move by which owner got the slot
	claimKnown   bool           // most voters have seen that the owner's shard has the slot
	targetCutOff bool           // the new owner has lost its majority, and has not served since

	haste int           // how many commands the group's client is to send without a pause
	alert chan struct{} // ends its pause
	ledger
}

// run is the state of one run.
type run struct {
	Schedule
	rnd    *rand.Rand
	net    *memnet.Network
	office *memnet.Process // of clients and the operator; only an unplugged host is cut off from it
	nodes  []*node
	byIP   map[string]*node
	groups [groupCount]*group
	origin time.Time // when the cluster was formed
	finish func(Result)
	timeline

	actions []func() // for the operator, who does one at a time
	pending int      // actions queued or in progress
	stepAt  time.Duration
	// layoutAt is when the operator last changed the members, the shards or their slots.
	layoutAt time.Duration
	helpedAt time.Duration // when the operator last helped the recovery
	tookOver bool          // CLUSTER FAILOVER TAKEOVER was sent
	imported bool          // CLUSTER MIGRATION IMPORT was sent
	cut      bool          // the network is partitioned
	rotating bool          // a change of the cluster-secret has begun and not ended
	lag      time.Duration
	// lastFault is the last step that began a fault.
	lastFault Step
	// lostLastMember says that the faulty machine has stopped while it was alone in its in-sync set.
	lostLastMember bool
	partialFaults
	overloadState
	history
	safety
	triggers
	queues  queues
	models  models
	wake    wake
	watches []*replicaWatch

	clients   int // that are still running
	stopping  bool
	lastID    int
	published map[string]bool
	writes    int
	shared    []*sharedChange
	archiver  *archiver
}

// Run runs a schedule and calls finish, which must end the process. It must be called in a
// synctest bubble of a binary that package simgo has built.
func Run(s Schedule, verbose bool, finish func(Result)) {
	// Package moment counts from the real time at which the process began, so the bubble's
	// clock must be later than that.
	time.Sleep(time.Until(time.Date(2100, 1, 1, 0, 0, 0, 0, time.UTC)))
	for range s.Seed % 1021 {
		rand.Uint64() // the runtime's sequence is the same for all seeds
	}
	r := &run{Schedule: s, rnd: rand.New(rand.NewPCG(s.Seed, 1)), net: memnet.New(rand.New(rand.NewPCG(s.Seed, 2))),
		byIP: map[string]*node{}, origin: time.Now().Add(time.Hour), finish: finish,
		history: newHistory(), published: map[string]bool{}, stepAt: longAgo, layoutAt: longAgo, helpedAt: longAgo}
	r.verbose = verbose
	r.office = r.net.AddHost(netip.MustParseAddr("10.9.9.9")).Start()
	if s.Crossing != nil {
		r.cross()
	}
	r.form()
	r.net.Tap = r.tap
	go r.monitor()
	r.startClients()
	if len(s.Tunings) > 0 {
		go r.applyTunings()
	}
	if s.NoExcuses {
		r.watchOutages()
	}
	for _, step := range s.Steps {
		time.Sleep(step.At - r.now())
		r.take(step)
	}
	r.awaitTriggers()
	time.Sleep(sampleEvery)
	if s.NoFaults {
		r.auditOverload()
	}
	r.recover()
	r.end("", "")
}

// now returns the time since the cluster was formed. It is negative before.
func (r *run) now() time.Duration { return time.Since(r.origin) }

// longAgo is a time before every event of a run.
const longAgo = -24 * time.Hour

// fail ends the run because a check has failed.
func (r *run) fail(check, format string, args ...any) {
	message := fmt.Sprintf(format, args...)
	r.note("", "FAILED (%s): %s", check, message)
	r.end(check, message)
}

func (r *run) end(check, message string) {
	result := Result{Check: check, Message: message, Writes: r.writes, Unfired: r.unfired, Trace: r.trace}
	for _, g := range r.groups {
		result.Lost += g.allowedLosses
	}
	if check != "" || r.verbose {
		result.Timeline = r.render()
	}
	r.finish(result)
}

// await polls until done returns true, and reports whether it did within limit.
func (r *run) await(limit time.Duration, done func() bool) bool {
	for end := time.Now().Add(limit); !done(); time.Sleep(100 * time.Millisecond) {
		if !time.Now().Before(end) {
			return false
		}
	}
	return true
}

// form starts the nodes and makes a cluster of them.
func (r *run) form() {
	for i := range r.groups {
		g := &group{index: i, first: i * model.SlotCount / groupCount, last: (i+1)*model.SlotCount/groupCount - 1,
			ownedAt: longAgo, contestedAt: never, alert: make(chan struct{}, 1)}
		for n := 0; g.tag == "" || g.slot < g.first || g.slot > g.last; n++ {
			g.tag = "{" + strconv.Itoa(n) + "}"
			g.slot = int(hashslot.Slot([]byte(g.tag)))
		}
		if len(r.Databases) > 0 {
			g.db = r.Databases[i%len(r.Databases)]
		}
		r.groups[i] = g
	}
	for _, name := range append(slices.Concat(r.Shards...), r.Witnesses...) {
		r.start(r.addNode(name))
	}
	must := func(n *node, args ...string) {
		if _, err := r.command(n, args...); err != nil {
			r.fail(checkServes, "while the cluster was formed, %s answered %v with: %v", n, args, err)
		}
	}
	wait := func(what string, done func() bool) {
		if !r.await(30*time.Second, done) {
			r.fail(checkServes, "while the cluster was formed, %s", what)
		}
	}
	time.Sleep(100 * time.Millisecond)
	for _, g := range r.groups {
		g.owner = r.node(r.Shards[g.index*len(r.Shards)/groupCount][0])
		must(g.owner, "CLUSTER", "ADDSLOTSRANGE", strconv.Itoa(g.first), strconv.Itoa(g.last))
	}
	for i, n := range r.nodes {
		must(n, "CLUSTER", "SET-CONFIG-EPOCH", strconv.Itoa(i+1))
		n.member = true
	}
	for i, n := range r.nodes {
		for _, other := range r.nodes[:i] {
			must(n, "CLUSTER", "MEET", other.ip, clientPortText)
		}
	}
	wait("the nodes did not meet", func() bool {
		return !slices.ContainsFunc(r.nodes, func(n *node) bool { return !r.knownToAll(n) })
	})
	for _, shard := range r.Shards {
		for _, name := range shard[1:] {
			must(r.node(name), "CLUSTER", "REPLICATE", r.node(shard[0]).id.String())
		}
	}
	wait("the nodes did not agree on their roles", func() bool { r.sample(); return r.settled() })
	for _, g := range r.groups {
		g.shards = []model.NodeID{g.owner.shard}
	}
	r.beginVoters()
	r.beginSafe()
	r.origin = time.Now()
	r.history = newHistory()
	for _, n := range r.nodes {
		n.resetTimes()
	}
	r.note("", "the cluster is formed: %s", r.describe())
}
