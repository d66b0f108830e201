package fault

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"
)

// checkShared is the check that users and functions converge with cluster-acl-sync.
const checkShared = "shared"

// A sharedChange is a change of a user or a library that a step has sent to a node.
type sharedChange struct {
	thing    string // "user alice" or "library x"
	value    string // the user's key pattern or the library's function; "" for a deletion
	node     *node
	process  *process
	from, to time.Duration // when the command was sent and answered
	binding  bool          // it has succeeded at a node that knew its cluster
}

// share changes a user or a library at a node. It does not wait for the operator, so that it
// can happen in the middle of other actions.
func (r *run) share(n *node, args []string) {
	if !n.running() || !n.member {
		return
	}
	kind, name, value := args[0], args[1], strings.Join(args[2:], "")
	var cmd []string
	switch {
	case kind == "user" && value == "":
		cmd = []string{"ACL", "DELUSER", name}
	case kind == "user":
		cmd = []string{"ACL", "SETUSER", name, "reset", "~" + value}
	case value == "":
		cmd = []string{"FUNCTION", "DELETE", name}
	default:
		cmd = []string{"FUNCTION", "LOAD", "REPLACE", fmt.Sprintf("#!lua name=%s\nredis.register_function('%s', function() return 1 end)", name, value)}
	}
	c := &sharedChange{thing: kind + " " + name, value: value, node: n, process: n.process, from: r.now(), to: -longAgo}
	r.shared = append(r.shared, c)
	joined := n.state.View != nil && n.state.View.ClusterID != 0
	go func() {
		reply, err := r.command(n, cmd...)
		c.to = r.now()
		if c.binding = joined && err == nil && (cmd[1] != "DELUSER" || reply.Int == 1); err != nil {
			r.note(n.name, "answers the change of %s with: %v", c.thing, err)
		}
	}()
}

// checkSharing fails unless all nodes end with the same users and functions, and these show the
// last change of each.
func (r *run) checkSharing() {
	if len(r.shared) == 0 {
		return
	}
	var things map[string]string
	problem := ""
	if !r.await(convergeWithin, func() bool { things, problem = r.sharedByAll(); return problem == "" }) {
		r.fail(checkShared, "%s after the data has converged, %s", convergeWithin, problem)
	}
	if slices.ContainsFunc(r.Steps, func(s Step) bool { return s.Verb == "drift" || s.Verb == "skew" }) {
		return // the order of changes goes by the nodes' clocks
	}
	for _, c := range r.shared {
		if got := things[c.thing]; got != c.value && r.mustHold(c) {
			r.fail(checkShared, "%s is %q at all nodes, but %s was the last to change it, to %q at %v", c.thing, got, c.node, c.value, c.from)
		}
	}
}

// mustHold reports whether a change was the last of its thing, and of its function's name, and its
// node has lived to tell the others.
func (r *run) mustHold(c *sharedChange) bool {
	const tie = 10 * time.Millisecond // versions count milliseconds
	return c.binding && c.node.member && c.node.process == c.process && !slices.ContainsFunc(r.shared, func(o *sharedChange) bool {
		return o != c && o.to > c.from-tie && (o.thing == c.thing || c.value != "" && o.value == c.value)
	})
}

// sharedByAll returns the users and libraries of the members, or how two of them differ.
func (r *run) sharedByAll() (all map[string]string, problem string) {
	members := r.members()
	for _, n := range members {
		replies, err := r.commands(n, []string{"ACL", "LIST"}, []string{"FUNCTION", "LIST"})
		if err == nil {
			err = cmp.Or(replies[0].Err(), replies[1].Err())
		}
		if err != nil {
			return nil, fmt.Sprintf("%s cannot be asked: %v", n, err)
		}
		things := map[string]string{}
		for _, user := range replies[0].Elems {
			_, rest, _ := strings.Cut(user.Text(), "~")
			things["user "+strings.Fields(user.Text())[1]], _, _ = strings.Cut(rest, " ")
		}
		for _, lib := range replies[1].Elems {
			things["library "+lib.Elems[1].Text()] = lib.Elems[5].Elems[0].Elems[1].Text()
		}
		if all != nil && !maps.Equal(all, things) {
			return nil, fmt.Sprintf("%s has %v, and %s has %v", members[0], all, n, things)
		}
		all = things
	}
	return all, ""
}

// WithSharing returns s with cluster-acl-sync, and with changes of a few users and libraries
// between its steps. Libraries compete for the names of their functions.
func WithSharing(s Schedule) Schedule {
	g := &generator{Schedule: s, rnd: rand.New(rand.NewPCG(s.Seed, 3)), names: slices.Concat(s.Shards...)}
	g.config("all", "cluster-acl-sync yes")
	for i, c := range g.Config {
		if c.Name == "user" {
			g.Config[i].Value += " +acl|sync"
		}
	}
	end := 10 * time.Second
	if len(s.Steps) > 0 {
		end = max(end, s.Steps[len(s.Steps)-1].At)
	}
	for g.at < end {
		change := g.one("user "+g.one("alice", "bob", "carol")+g.one("", fmt.Sprint(" k", len(g.Steps))),
			"library "+g.one("x", "y", "z")+g.one("", " f", " g", " h"))
		g.step(g.upTo(400*time.Millisecond), "share", g.node(), change)
	}
	slices.SortStableFunc(g.Steps, func(a, b Step) int { return cmp.Compare(a.At, b.At) })
	return g.Schedule
}
