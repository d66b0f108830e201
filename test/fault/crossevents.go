package fault

import (
	"strings"
	"time"
)

// A crossEvent is what happens while a phase is held. A node may refuse it.
type crossEvent struct {
	name string
	only string // the one layout that has it; "": both
	// forced events may lose what the replica lacks, but nothing that both nodes have saved.
	forced bool
	do     func(*crossing)
}

var crossEvents = []crossEvent{
	{name: "wait", do: (*crossing).waitForReplica},
	{name: "kill-link", do: func(c *crossing) { c.offer(c.primary, "CLIENT KILL TYPE replica") }},
	{name: "failover", only: inCluster, do: func(c *crossing) { c.offer(c.replica, "CLUSTER FAILOVER") }},
	{name: "hand-over", only: standalone, do: func(c *crossing) { c.offer(c.primary, "FAILOVER TIMEOUT 2500") }},
	{name: "abort-hand-over", only: standalone, do: (*crossing).abortHandOver},
	{name: "switch-over", only: standalone, do: (*crossing).switchOver},
	{name: "restart-replica", do: func(c *crossing) { c.restart(c.replica) }},
	{name: "crash-replica", do: func(c *crossing) { c.crash(c.replica) }},
	{name: "restart-primary", do: func(c *crossing) { c.restart(c.primary) }},
	{name: "stop-primary", do: func(c *crossing) { c.stopPrimary() }},
	{name: "stop-primary-with-failover", only: inCluster, do: func(c *crossing) { c.stopPrimary("failover") }},
	{name: "crash-primary", forced: true, do: func(c *crossing) { c.crash(c.primary) }},
	{name: "promote", only: standalone, forced: true, do: (*crossing).promote},
	{name: "force", only: inCluster, forced: true, do: func(c *crossing) { c.offer(c.replica, "CLUSTER FAILOVER FORCE") }},
	{name: "takeover", only: inCluster, forced: true, do: func(c *crossing) { c.offer(c.replica, "CLUSTER FAILOVER TAKEOVER") }},
}

// offer sends a command, and reports whether the node has accepted it.
func (c *crossing) offer(n *node, command string) bool {
	_, err := c.command(n, strings.Fields(command)...)
	c.note(n.name, "gets %s; error: %v", command, err)
	return err == nil
}

// transact runs a transaction, which must be answered.
func (c *crossing) transact(n *node, commands ...[]string) {
	pipeline := append(append([][]string{{"MULTI"}}, commands...), []string{"EXEC"})
	if _, err := c.commands(n, pipeline...); err != nil {
		c.fail(checkServes, "%s does not answer the transaction %v: %v", n, commands, err)
	}
}

func (c *crossing) crash(n *node) {
	c.kill(n)
	c.start(n)
}

// stopPrimary keeps the primary down for long enough that a cluster elects its replica.
func (c *crossing) stopPrimary(options ...string) {
	downTime := 2 * c.primary.timeout()
	c.primary.restart = false
	c.shutdown(c.primary, options)
	if !c.await(30*time.Second, func() bool { return !c.primary.up() }) {
		c.fail(checkProcess, "%s does not stop", c.primary)
	}
	time.Sleep(downTime)
	c.start(c.primary)
}

// waitForReplica checks that WAIT counts only a replica that has the primary's history.
func (c *crossing) waitForReplica() {
	reply, _ := c.command(c.primary, "WAIT", "1", "200")
	if reply.Int == 1 && c.count(c.replica) <= c.shared {
		c.fail(checkLost, "WAIT counts %s, which lacks the writes", c.replica)
	}
}

// abortHandOver ends a FAILOVER whose target does not answer, in the way of Valkey's Sentinel.
func (c *crossing) abortHandOver() {
	c.pause(c.replica)
	defer c.resume(c.replica)
	if c.offer(c.primary, "FAILOVER TO "+c.replica.ip+" "+clientPortText+" FORCE TIMEOUT 50") {
		time.Sleep(300 * time.Millisecond)
		c.transact(c.primary, []string{"FAILOVER", "ABORT"}, []string{"REPLICAOF", "NO", "ONE"}, []string{"CONFIG", "SET", "maxmemory", "0"})
		c.expectRole(c.primary, "master")
	}
}

// switchOver follows the recipe of Redis: pause the writes, wait for the replica, and swap the roles.
func (c *crossing) switchOver() {
	paused := c.primary.process
	if c.primary.restart || !c.offer(c.primary, "CLIENT PAUSE 60000 WRITE") { // a restart would end the pause
		return
	}
	caughtUp := c.await(3*holdTime, func() bool {
		info := c.info(c.primary)
		return strings.Contains(info["slave0"], "state=online,offset="+info["master_repl_offset"]+",")
	})
	if !caughtUp || paused != c.primary.process || !c.offer(c.replica, "REPLICAOF NO ONE") {
		c.offer(c.primary, "CLIENT UNPAUSE")
		return
	}
	slowCommand := []string{"EVAL_RO", sleepCall, "1", "other", "", "100ms"}
	c.transact(c.primary, []string{"CLIENT", "UNPAUSE"}, []string{"REPLICAOF", c.replica.ip, clientPortText}, slowCommand)
}

// promote promotes the replica with whatever it has, and makes the primary follow it.
func (c *crossing) promote() {
	if !c.offer(c.replica, "REPLICAOF NO ONE") {
		return
	}
	c.primary, c.replica = c.replica, c.primary
	c.saveRoles()
	c.await(operatorPatience, func() bool { return c.offer(c.replica, "REPLICAOF "+c.primary.ip+" "+clientPortText) })
}
