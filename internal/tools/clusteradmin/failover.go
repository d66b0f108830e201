package clusteradmin

import (
	"cmp"
	"fmt"
	"net"
	"time"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/tools/health"
)

// failover promotes the named replica, or the best replica of the named primary. option is that
// of CLUSTER FAILOVER, or "".
func (t *tool) failover(seed, name, option string) error {
	p, err := t.look(seed)
	if err != nil {
		return err
	}
	n, err := node(p, name)
	if err != nil {
		return err
	}
	shard, ok := shardOf(p, n)
	if n.Witness {
		return errWitness(n.Addr)
	} else if !ok {
		return fmt.Errorf("the primary of %s is not a member of the cluster", n.Addr)
	}
	old, next := p.Nodes[shard.Primary], n
	if n == old {
		next = p.Successor(shard)
	}
	switch {
	case next == nil:
		return fmt.Errorf("primary %s has no running replica", old.Addr)
	case !next.Up:
		return fmt.Errorf("replica %s does not answer: %s", next.Addr, next.Error)
	case option != "TAKEOVER" && !p.HasMajority():
		return fmt.Errorf("%s cannot be elected, because no majority of the %s is running. If they are gone for good, use --takeover", next.Addr, p.VotersNoun())
	case option == "" && !old.Running():
		return fmt.Errorf("primary %s is down and cannot hand over. To promote %s with the data that it has, use --force", old.Addr, next.Addr)
	case option == "" && !next.InSync():
		return fmt.Errorf("replica %s is not in sync (%s). Wait for it, or use --force and lose the writes that it lacks", next.Addr, next.State)
	}
	fmt.Fprintf(t.out, "Promote replica %s in place of %s\n", next.Addr, old.Addr)
	if option != "" {
		fmt.Fprintln(t.out, "WARNING: writes that the replica has not received are lost")
	}
	if err := t.confirm(); err != nil {
		return err
	}
	if err := t.promote(next, option); err != nil {
		return err
	}
	return t.finish(next.Addr)
}

// failoverTime is how long a replica tries after CLUSTER FAILOVER, with a margin. A new command
// within that time would start the attempt over.
const failoverTime = 6 * time.Second

// promote sends CLUSTER FAILOVER to a replica until it is a primary.
func (t *tool) promote(n *health.Node, option string) error {
	args := []string{"CLUSTER", "FAILOVER"}
	if option != "" {
		args = append(args, option)
	} else if err := t.awaitIndexes(n); err != nil {
		return err
	}
	var sent time.Time
	var refusal error
	err := t.await(n.Addr+" to take over", func() string {
		if t.role(n.Addr) == "master" {
			return ""
		}
		if time.Since(sent) < failoverTime {
			return "it is still a replica"
		}
		sent = time.Now()
		if _, err := t.do(n.Addr, args...); err != nil && t.role(n.Addr) != "master" { // else it has just been elected
			refusal = err
			return ""
		}
		return "it is still a replica"
	})
	if refusal != nil {
		return refusal
	}
	return err
}

// role returns "master" or "slave", or "" if the node does not answer. A node answers this even
// while it loads its data.
func (t *tool) role(addr string) string {
	if v, err := t.do(addr, "ROLE"); err == nil && len(v.Elems) > 0 {
		return v.Elems[0].Text()
	}
	return ""
}

// indexTime is how long a planned failover waits for the replica's search indexes.
const indexTime = 30 * time.Minute

// awaitIndexes waits while a replica is building search indexes that its primary has.
func (t *tool) awaitIndexes(n *health.Node) error {
	fields := func(addr string) map[string]string {
		info, _ := t.do(addr, "INFO") // a node that does not answer fails the next step
		return client.Fields(info.Text())
	}
	building := func(info map[string]string) bool { return cmp.Or(info["search_indexes_building"], "0") != "0" }
	said := false
	return t.within(indexTime, n.Addr+" to build its search indexes", func() string {
		if info := fields(n.Addr); !building(info) || info["master_link_status"] != "up" || building(fields(net.JoinHostPort(info["master_host"], info["master_port"]))) {
			return ""
		} else if !said {
			said = true
			t.out.Linef("Waiting for %s to build its search indexes. CLUSTER FAILOVER at that node does not wait.", n.Addr)
		}
		return "they are not complete"
	})
}
