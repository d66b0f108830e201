package fault

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Small is a name for Generate that is no ingredient. With it, all clusters have one or two shards and
// CLUSTER VOTERS AUTO, a third of them has a cluster-secret, and smallEpisodes occur too.
const Small = "small"

var smallEpisodes = []func(*generator){
	(*generator).switchVoters,
	(*generator).growAndShrink,
	(*generator).growAndShrink,
	(*generator).rotateSecret,
}

// layOutSmall chooses the shards of a small cluster, and perhaps a witness.
func (g *generator) layOutSmall() {
	sizes := [][]int{{3}, {3}, {3}, {2, 2}, {2, 2}, {2, 2}, {2}, {2}, {2}, {5}, {3, 2}}[g.rnd.IntN(11)]
	for _, size := range sizes {
		var shard []string
		for range size {
			shard = append(shard, g.newNode())
		}
		g.Shards = append(g.Shards, shard)
	}
	g.Voters = true
	if len(g.names) == 2 {
		g.Witnesses = []string{g.newNode()}
	}
	if g.rnd.IntN(3) == 0 {
		g.config("all", "cluster-secret secret-0")
	}
}

func (g *generator) switchVoters() {
	g.step(0, "send", g.node(), "CLUSTER VOTERS PRIMARIES")
	g.step(g.span(), "send", g.node(), "CLUSTER VOTERS AUTO")
}

// growAndShrink adds shards until there are three, and mostly removes them again.
func (g *generator) growAndShrink() {
	var added []string
	for shards := len(g.Shards); shards < 3; shards++ {
		primary := g.newNode()
		added = append(added, primary)
		g.step(0, "add", primary)
		if g.safe || g.rnd.IntN(2) == 0 {
			g.step(0, "add", g.newNode(), primary)
		}
		g.step(g.upTo(time.Second), "move", primary, shards)
	}
	if g.rnd.IntN(4) > 0 {
		g.at += g.span()
		for _, primary := range added {
			g.step(g.upTo(time.Second), "remove", primary)
		}
	}
}

// rotateSecret switches a cluster-secret on, or replaces it.
func (g *generator) rotateSecret() {
	g.step(0, "secret", fmt.Sprint("secret-", len(g.Steps)+1))
}

// changeSecret takes the three steps of docs/guides/security.md. It stops if a node misses one.
func (r *run) changeSecret(secret string) error {
	old := r.members()[0].secret()
	if r.rotating {
		return errors.New("the last change of the secret is not complete")
	}
	r.rotating = true
	for _, step := range [][2]string{{old, secret}, {secret, cmp.Or(old, "none")}, {secret, ""}} {
		settings := []Setting{{"all", "cluster-secret", strconv.Quote(step[0])}, {"all", "cluster-secret-also", strconv.Quote(step[1])}}
		r.Config = append(slices.Clip(r.Config), settings...) // for nodes that are added later
		var missed error
		for _, n := range r.selected("all") {
			n.config = append(slices.Clip(n.config), settings...)
			if n.process != nil {
				_, err := r.command(n, "CONFIG", "SET", "cluster-secret", step[0], "cluster-secret-also", step[1])
				missed = cmp.Or(missed, err)
			}
		}
		if missed != nil {
			return missed
		}
		time.Sleep(200 * time.Millisecond)
	}
	r.rotating = false
	return nil
}

// secret returns the cluster-secret in the node's configuration file.
func (n *node) secret() (secret string) {
	for _, c := range n.config {
		if c.Name == "cluster-secret" {
			secret = strings.Trim(c.Value, `"`)
		}
	}
	return secret
}

// beginVoters sends CLUSTER VOTERS AUTO, and waits until all nodes have the voters that it brings.
func (r *run) beginVoters() {
	if !r.Voters {
		return
	}
	r.command(r.nodes[0], "CLUSTER", "VOTERS", "AUTO")
	if !r.await(30*time.Second, func() bool { r.sample(); return r.votersDiffer() == "" && r.settled() }) {
		r.fail(checkServes, "while the cluster was formed, %s", r.votersDiffer())
	}
}

// awaitVoters forgets nodes that are gone, and reports whether the voters have then settled. Before
// that, the cluster may not survive the removal of another node.
func (r *run) awaitVoters() bool {
	if !r.Voters {
		return true
	}
	for _, gone := range r.filter(func(n *node) bool { return n.retired }) {
		r.forget(gone.id)
	}
	return r.await(operatorPatience, func() bool { r.sample(); return r.settled() && r.votersDiffer() == "" })
}

// votersDiffer returns why the voters are not yet as they should be, or "".
func (r *run) votersDiffer() string {
	members := r.members()
	if !r.Voters || len(members) == 0 {
		return ""
	}
	first := members[0].state.View
	for _, n := range members {
		if v := n.state.View.Voters; v.Mode == 0 || v.Mode != first.Voters.Mode || v.Version != first.Voters.Version || v.Changing {
			return fmt.Sprintf("%s and %s do not have the same voters", n, members[0])
		}
	}
	voters := r.filter(func(n *node) bool { return n.member && slices.Contains(first.Voters.List, n.id) })
	switch wanted := first.Voters.Mode.Auto() && first.Size < 3 && len(members) >= 3; {
	case wanted && (len(voters) < 3 || len(voters) != len(first.Voters.List)), !wanted && first.Voters.List != nil && len(members) == len(first.Nodes):
		return fmt.Sprintf("%d nodes with %d shards have %v", len(members), first.Size, first.Voters.VoterSet)
	}
	return ""
}

// judgeEpoch checks that no two replicas win an election of listed voters in the same epoch.
func (r *run) judgeEpoch(n *node) {
	v := n.state.View
	if v.Voters.List == nil || r.tookOver {
		return
	}
	epoch := v.Myself().ConfigEpoch
	if rival := r.winners[epoch]; rival != nil && rival != n && !r.outside && !slices.ContainsFunc(r.nodes, func(n *node) bool { return n.replaces != nil }) {
		r.fail(checkElected, "%s was promoted in epoch %d, as %s was before", n, epoch, rival)
	}
	r.winners[epoch] = n
}

// mayVote reports whether the node is a primary or a listed voter, as far as it knows.
func (n *node) mayVote() bool {
	return !n.replica() || slices.Contains(n.state.View.Voters.List, n.id)
}

func (r *run) isWitness(n *node) bool { return n != nil && slices.Contains(r.Witnesses, n.name) }
