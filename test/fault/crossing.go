package fault

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	nodeclient "github.com/skeindb/skein/internal/base/client"
)

// A crossing is a run in which one event meets one held phase, in a shard of two nodes whose replica
// needs a full sync. Nothing else goes wrong, so it needs no ledger of excuses: every acknowledged write
// must be there at the end, unless the event is a forced one (crossevents.go).

// checkRole fails if INFO or ROLE report another role than the node has.
const checkRole = "role"

// The words that name a crossing, besides its phase and its event.
const (
	standalone, inCluster         = "standalone", "cluster"
	heldReplica, heldPrimary      = "replica", "primary"
	oneConnection, twoConnections = "one-connection", "two-connections"
	// The replica lacks the end of the primary's history, or is a former primary with a longer one of its own.
	behind, diverged      = "behind", "diverged"
	withWriters, noWriter = "writers", "idle"
)

// Crossing names a crossing: layout, held node, phase, event, form of full sync, the replica's data, and writers.
type Crossing []string

func (c Crossing) has(word string) bool { return slices.Contains(c, word) }

// Crossings returns all that there are.
func Crossings() (all []Crossing) {
	for _, layout := range []string{standalone, inCluster} {
		for _, held := range []string{heldReplica, heldPrimary} {
			for _, p := range phases {
				if held == heldPrimary && !slices.Contains([]string{"starting", "rewriting", "stopping"}, p.name) {
					continue
				}
				for _, e := range crossEvents {
					if e.only == "" || e.only == layout {
						all = append(all, Crossing{layout, held, p.name, e.name})
					}
				}
			}
		}
	}
	for _, choice := range [][2]string{{oneConnection, twoConnections}, {behind, diverged}, {withWriters, noWriter}} {
		var both []Crossing
		for _, c := range all {
			both = append(both, append(slices.Clone(c), choice[0]), append(slices.Clone(c), choice[1]))
		}
		all = both
	}
	return all
}

// Schedule returns the schedule that runs the crossing.
func (c Crossing) Schedule() Schedule {
	s := Schedule{Crossing: c, Shards: [][]string{{"n1", "n2"}}}
	set := func(name, value string) { s.Config = append(s.Config, Setting{"all", name, value}) }
	set("repl-backlog-size", "16kb")
	set("repl-diskless-sync-delay", "0")
	set("key-load-delay", "500") // so that even a small load can be interrupted
	if c.has(standalone) {
		set("cluster-enabled", "no")
	} else {
		s.Shards = append(s.Shards, []string{"n3"}, []string{"n4"})
	}
	if c.has(twoConnections) {
		set("repl-rdb-channel", "yes")
	}
	if c.has("rewriting") {
		set("appendonly", "yes")
	}
	return s
}

// crossing is the state of such a run.
type crossing struct {
	*run
	primary, replica *node // when the event begins
	tag              string
	keys             []string // whose writes were acknowledged, in order
	shared           int      // how many of them both nodes have saved
}

// holdTime is well within shutdown-timeout and cluster-manual-failover-timeout. It is shorter than the
// node timeout, after which a starting node counts as failed.
const holdTime = 1500 * time.Millisecond

// cross runs the schedule's crossing.
func (r *run) cross() {
	c := &crossing{run: r}
	c.formShard()
	c.write(c.primary, 5, 1)
	c.settle("before the replica falls behind")
	c.must(c.primary, "SAVE")
	c.must(c.replica, "SAVE")
	c.shared = len(c.keys)
	c.outdateReplica()
	if r.Crossing.has(withWriters) {
		go c.keepWriting(c.primary)
		go c.keepWriting(c.replica)
	}
	c.enterPhase(phaseNamed(r.Crossing[2]))
	c.expectRole(c.primary, "master")
	c.expectRole(c.replica, "slave")

	event := crossEvents[slices.IndexFunc(crossEvents, func(e crossEvent) bool { return e.name == r.Crossing[3] })]
	r.note("", "> %s", event.name)
	event.do(c)
	time.Sleep(2 * holdTime)
	c.settle("after the event")
	r.stopping = true
	time.Sleep(sampleEvery)
	primary := c.settle("after the last write")
	if event.forced {
		c.keys = c.keys[:c.shared]
	}
	if n := c.count(primary); n != len(c.keys) {
		r.fail(checkLost, "the primary %s has %d of %d acknowledged keys", primary, n, len(c.keys))
	}
	c.must(primary, "SET", c.tag+"last", "1")
	r.end("", "")
}

func (c *crossing) formShard() {
	if c.Crossing.has(inCluster) {
		c.form()
		c.primary, c.replica, c.tag = c.node("n1"), c.node("n2"), c.groups[0].tag
		return
	}
	for i := range c.groups {
		c.groups[i] = &group{index: i}
	}
	c.origin = time.Now()
	c.primary, c.replica = c.addNode("n1"), c.addNode("n2")
	c.saveRoles()
	c.start(c.primary)
	c.start(c.replica)
	c.settle("at the start")
}

// saveRoles writes the roles of standalone nodes into their configuration files.
func (c *crossing) saveRoles() {
	c.primary.edit("replicaof", []string{"no", "one"})
	c.replica.edit("replicaof", []string{c.primary.ip, clientPortText})
}

// outdateReplica leaves the replica without a link, and in need of a full sync.
func (c *crossing) outdateReplica() {
	const beyondBacklog = 100_000
	lockOut := func() {
		c.must(c.replica, "CONFIG", "SET", "masteruser", "nobody", "masterauth", "wrong")
		c.must(c.replica, "CLIENT", "KILL", "TYPE", "master")
	}
	lockOut()
	c.write(c.primary, 3, beyondBacklog)
	if c.Crossing.has(behind) {
		return
	}
	c.keys = c.keys[:c.shared] // the forced promotion loses the others
	c.admit(c.replica)
	c.primary, c.replica = c.replica, c.primary
	lockOut()
	if c.Crossing.has(inCluster) {
		c.must(c.primary, "CLUSTER", "FAILOVER", "TAKEOVER")
	} else {
		c.must(c.primary, "REPLICAOF", "NO", "ONE")
		c.must(c.replica, "REPLICAOF", c.primary.ip, clientPortText)
		c.saveRoles()
	}
	time.Sleep(500 * time.Millisecond)
	c.write(c.primary, 5, 1)
}

// admit lets a node log in to a primary again.
func (c *crossing) admit(n *node) { c.must(n, "CONFIG", "SET", "masteruser", "", "masterauth", "") }

// enterPhase brings the held node into the phase.
func (c *crossing) enterPhase(p phase) {
	n := c.replica
	if c.Crossing.has(heldPrimary) {
		n = c.primary
	}
	h := c.hold(n, c.primary, p, holdTime)
	c.admit(c.replica)
	switch {
	case p.name == "starting", p.name == "stopping":
		c.restart(n)
	case p.name == "rewriting" && n == c.primary: // a replica rewrites after its sync
		c.must(n, "BGREWRITEAOF")
	}
	if !c.await(30*time.Second, func() bool { return h.reached }) {
		c.fail(checkProcess, "%s does not reach the phase %s", n, p.name)
	}
	time.Sleep(200 * time.Millisecond) // its neighbours notice
}

func (c *crossing) restart(n *node, options ...string) {
	c.shutdown(n, options)
	n.restart = true
}

func (c *crossing) must(n *node, args ...string) {
	if _, err := c.command(n, args...); err != nil {
		c.fail(checkServes, "%s answers %.20s with: %v", n, args, err)
	}
}

func (c *crossing) newKey() string {
	c.lastID++
	return c.tag + strconv.Itoa(c.lastID)
}

// write sets count new keys, which must succeed.
func (c *crossing) write(n *node, count, size int) {
	for range count {
		key := c.newKey()
		c.must(n, "SET", key, strings.Repeat("v", size))
		c.keys = append(c.keys, key)
	}
}

// keepWriting offers new keys to a node, whatever its role.
func (c *crossing) keepWriting(n *node) {
	for ; !c.stopping; time.Sleep(readyTime / 2) {
		key := c.newKey()
		if _, err := c.command(n, "SET", key, "v"); err == nil {
			c.keys = append(c.keys, key)
		}
	}
}

// count returns how many of the acknowledged keys a node has.
func (c *crossing) count(n *node) int {
	replies, err := c.commands(n, []string{"READONLY"}, append([]string{"EXISTS"}, c.keys...), []string{"READWRITE"})
	if err != nil {
		return 0
	}
	return int(replies[1].Int)
}

// info returns the fields of a node's INFO; none if it does not answer.
func (c *crossing) info(n *node) map[string]string {
	reply, _ := c.command(n, "INFO", "replication")
	return nodeclient.Fields(reply.Text())
}

func (c *crossing) expectRole(n *node, want string) {
	reply, err := c.command(n, "ROLE")
	if got := c.info(n)["role"]; err != nil || got != want || reply.Elems[0].Text() != want {
		c.fail(checkRole, "%s is a %s, but INFO says %q, and ROLE %v (%v)", n, want, got, reply, err)
	}
}

// settle waits until one node is a primary that takes writes, and the other has them. It returns the first.
func (c *crossing) settle(when string) (primary *node) {
	var seen string
	settled := c.await(40*time.Second, func() bool {
		primary = c.primary
		replica := c.replica
		if c.info(primary)["role"] != "master" {
			primary, replica = replica, primary
		}
		p, r := c.info(primary), c.info(replica)
		seen = fmt.Sprintf("%s: %v\n%s: %v", primary, p, replica, r)
		if p["role"] != "master" || r["master_link_status"] != "up" {
			return false
		}
		replies, err := c.commands(primary, []string{"INCR", c.tag + "probe"}, []string{"WAIT", "1", "100"})
		return err == nil && replies[0].Err() == nil && replies[1].Int == 1 && (!c.stopping || c.digest(primary) == c.digest(replica))
	})
	if !settled {
		c.fail(checkConverge, "%s, the shard does not settle\n%s", when, seen)
	}
	return primary
}

func (c *crossing) digest(n *node) string {
	reply, _ := c.command(n, "DEBUG", "DIGEST")
	return reply.Text()
}
