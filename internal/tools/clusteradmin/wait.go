package clusteradmin

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/tools/health"
)

// settleTime is how long the nodes may take to agree.
const settleTime = time.Minute

var errInterrupted = errors.New("interrupted; run the command again to continue")

// await waits until check, which returns what is still missing, returns "". what completes the
// phrase "waiting for".
func (t *tool) await(what string, check func() string) error {
	return t.within(settleTime, what, check)
}

func (t *tool) within(limit time.Duration, what string, check func() string) error {
	defer t.out.Done()
	for end := time.Now().Add(limit); ; {
		missing := check()
		if missing == "" {
			return nil
		}
		if time.Now().After(end) {
			return fmt.Errorf("gave up waiting for %s after %v: %s", what, limit, missing)
		}
		t.out.Status("Waiting for " + what + ": " + missing)
		select {
		case <-t.ctx.Done():
			return errInterrupted
		case <-time.After(100 * time.Millisecond):
		}
	}
}

// retry repeats a command until the node accepts it.
func (t *tool) retry(what, addr string, args ...string) error {
	return t.await(what, func() string {
		if _, err := t.do(addr, args...); err != nil {
			return err.Error()
		}
		return ""
	})
}

// votersTime is how long converge waits for the voters to follow a change. That takes a few ticks,
// or else it needs an operator, whom the report then tells.
const votersTime = 5 * time.Second

// converge ends a change. It waits until the running nodes agree, all slots are served and the
// running replicas are in sync, and prints the state of the cluster. It does not wait for what
// only an operator can repair.
func (t *tool) converge(seed string) (*health.Picture, error) {
	var p *health.Picture
	var votersDue time.Time
	for {
		copying, stuck := false, false
		check := func() string {
			var err error
			if p, err = t.look(seed); err != nil {
				return err.Error()
			}
			if stuck = needsOperator(p); stuck {
				return ""
			}
			copying = slices.ContainsFunc(p.Nodes, func(n *health.Node) bool { return n.Syncing || n.Loading })
			if p.Unserved {
				return p.Findings[0].Text
			}
			for _, n := range p.Nodes {
				if primary := p.ByID(n.Primary); n.Up && n.Replica && !n.InSync() && (primary == nil || primary.Up) {
					return "replica " + n.Addr + " is not in sync (" + n.State + ")"
				} else if n.InSync() && primary != nil && primary.Unprotected() {
					return "replica " + n.Addr + " has not joined the in-sync set"
				}
			}
			if missing := t.disagreement(p); missing != "" || !p.VotersChanging() {
				return missing
			}
			if votersDue.IsZero() {
				votersDue = time.Now().Add(votersTime)
			}
			if time.Now().Before(votersDue) {
				return "the voters are changing"
			}
			return ""
		}
		err := t.await("the cluster", func() string {
			if missing := check(); missing != "" {
				return missing
			}
			return check() // the first picture was taken before the nodes agreed, and may lack the last change
		})
		if err != nil && copying && t.ctx.Err() == nil {
			continue // a full sync takes as long as the data requires
		}
		if p != nil && !errors.Is(err, errInterrupted) {
			fmt.Fprint(t.out, p.Report(false))
		}
		if stuck {
			err = errors.New("the change was made, but the cluster still has the problems listed above")
		}
		return p, err
	}
}

// finish is converge for commands that do not need the result.
func (t *tool) finish(seed string) error {
	_, err := t.converge(seed)
	return err
}

// needsOperator reports whether waiting cannot make the cluster serve or its replicas sync.
func needsOperator(p *health.Picture) bool {
	return slices.ContainsFunc(p.Nodes, p.LacksMasterAuth) || slices.ContainsFunc(p.Shards, func(s health.Shard) bool {
		return s.Count > 0 && p.Nodes[s.Primary].Dead() && (p.Successor(s) == nil || !p.HasMajority())
	})
}

// agreed waits until all nodes see the same roles and slots.
func (t *tool) agreed(seed string) error {
	return t.await("the nodes to agree", func() string {
		p, err := t.look(seed)
		if err != nil {
			return err.Error()
		}
		return t.disagreement(p)
	})
}

// disagreement returns which node sees other roles or slots than the first one, or does not
// serve yet; "" if there is none.
func (t *tool) disagreement(p *health.Picture) string {
	var first *health.Node
	firstView := ""
	for _, n := range p.Nodes {
		if !n.Up {
			continue
		}
		info, err := t.do(n.Addr, "CLUSTER", "INFO")
		if err != nil || client.Fields(info.Text())["cluster_state"] != "ok" {
			return n.Addr + " does not report cluster_state:ok"
		}
		table, err := t.table(n.Addr)
		if err != nil {
			return err.Error()
		}
		var seen []string
		for _, line := range table {
			// Nodes that joined later may never hear of a member that is down, or of its role.
			if known := p.ByID(line.ID); !line.HasSlots() && (line.NoAddr || known != nil && !known.Running()) {
				continue
			}
			seen = append(seen, fmt.Sprint(line.ID, line.Replica, line.PrimaryID, line.Slots))
		}
		slices.Sort(seen)
		if view := strings.Join(seen, "\n"); first == nil {
			first, firstView = n, view
		} else if view != firstView {
			return n.Addr + " and " + first.Addr + " disagree about nodes or slots"
		}
	}
	return ""
}
