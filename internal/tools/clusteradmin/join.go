package clusteradmin

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/tools/health"
)

// joinPeriod is how often keepJoined looks for nodes outside the cluster.
const joinPeriod = 2 * time.Second

// standing is what a node says about its membership.
type standing struct {
	runID        string
	peers, slots int // that it knows; peers includes the node itself
}

func (t *tool) standingOf(addr string) (s standing, err error) {
	server, err := t.do(addr, "INFO", "server")
	if err != nil {
		return s, err
	}
	cluster, err := t.do(addr, "CLUSTER", "INFO")
	info := client.Fields(cluster.Text())
	s.runID = client.Fields(server.Text())["run_id"]
	s.peers, _ = strconv.Atoi(info["cluster_known_nodes"])
	s.slots, _ = strconv.Atoi(info["cluster_slots_assigned"])
	return s, err
}

// awaitMembers waits until all listed nodes know each other.
func (t *tool) awaitMembers(shards [][]string) error {
	all := slices.Concat(shards...)
	for _, addr := range all {
		if err := t.within(patience, addr+" to join the cluster", func() string {
			s, err := t.standingOf(addr)
			if err != nil {
				return err.Error()
			}
			if s.peers < len(all) || s.slots == 0 {
				return fmt.Sprintf("it knows %d of %d nodes. If this lasts, read the log of skein cluster fit --only-join", s.peers, len(all))
			}
			return ""
		}); err != nil {
			return err
		}
	}
	return nil
}

// keepJoined forms the cluster and adds listed nodes to it until the process is stopped. It moves no
// slots and removes no running node, so it can run beside fit.
//
// A process that was a member and no longer is one has been removed on purpose, by a fit with
// another list. It is left alone.
func (t *tool) keepJoined(want topology) error {
	shards := want.groups()
	wasMember := map[string]string{} // the run ID, by address
	for pending, lastErr := true, ""; ; {
		present := make([][]string, len(shards))
		for i, shard := range shards {
			for _, addr := range shard {
				switch s, err := t.standingOf(addr); {
				case err != nil:
					continue
				case s.peers > 1 || s.slots > 0:
					wasMember[addr] = s.runID
				case wasMember[addr] == s.runID:
					continue
				default:
					pending = true
				}
				present[i] = append(present[i], addr)
			}
		}
		if pending {
			err := t.joinPresent(want, present)
			if pending = err != nil; !pending {
				t.out.Linef("All listed nodes are members of the cluster.")
				lastErr = ""
			} else if err.Error() != lastErr && t.ctx.Err() == nil {
				lastErr = err.Error()
				for _, line := range strings.Split(lastErr, "\n") {
					t.out.Linef("Will try again: %s", line)
				}
			}
		}
		select {
		case <-t.ctx.Done():
			return nil
		case <-time.After(joinPeriod):
		}
	}
}

// joinPresent adds those of the listed nodes that are present. It returns an error while any
// listed node is not a member.
func (t *tool) joinPresent(want topology, present [][]string) error {
	shards := want.groups()
	var absent error
	for _, addr := range slices.Concat(shards...) {
		if !slices.Contains(slices.Concat(present...), addr) {
			absent = errors.New(addr + " does not answer, or has been removed from the cluster")
			if _, err := t.standingOf(addr); err != nil {
				absent = err
			}
			break
		}
	}
	if len(slices.Concat(present...)) == 0 {
		return absent
	}
	if err := t.checkWitnesses(want, slices.Concat(present...)); err != nil {
		return err
	}
	seed, formed, err := t.findMember(present, true)
	switch {
	case err != nil:
		return err
	case !formed && absent != nil: // the absent node may be a member of a cluster
		return absent
	case !formed:
		if _, formed, err = t.findMember(shards, false); err != nil || formed { // this time, all must answer
			return errors.Join(err, errors.New("a node has stopped answering"))
		}
		return t.form(want.seats())
	}
	if err := t.awaitFailovers(seed, shards); err != nil {
		return err
	}
	refused := t.join(seed, present)
	if refused != nil && !errors.Is(refused, errNotEmpty) {
		return refused
	}
	r, err := t.roster(seed, shards)
	if err != nil {
		return err
	}
	if err := t.seatSpares(r, shards); err != nil {
		return err
	}
	if err := errors.Join(refused, absent); err != nil { // a dead node might be the missing one
		return err
	}
	return t.forgetDead(r, shards)
}

// seatSpares makes each listed node that has neither slots nor a role a replica in its shard.
func (t *tool) seatSpares(r *roster, shards [][]string) error {
	for _, s := range shards {
		head := r.head(s)
		for _, addr := range s {
			n := r.of[addr]
			if n == nil || !n.Up || n == head || n.Replica || len(r.owned[n]) > 0 || head.Replica ||
				slices.ContainsFunc(r.Nodes, func(o *health.Node) bool { return o.Primary == n.ID }) {
				continue
			}
			fmt.Fprintf(t.out, "Make %s a replica of %s\n", addr, head.Addr)
			if err := t.replicate(addr, head.ID); err != nil {
				return err
			}
		}
	}
	return nil
}

// forgetDead removes the dead nodes that are not listed and own no slots.
func (t *tool) forgetDead(r *roster, shards [][]string) error {
	dead := slices.DeleteFunc(r.strangers(shards), func(n *health.Node) bool { return n.Running() || len(n.Slots()) > 0 })
	for _, n := range dead {
		fmt.Fprintf(t.out, "Remove %s from the cluster, because it is dead\n", label(n))
	}
	return t.forget(r.Picture, dead...)
}
