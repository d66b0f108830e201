package clusteradmin

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/skeindb/skein/internal/tools/health"
)

// create makes a cluster of nodes that know no others. After an interruption it can be run
// again: it keeps what has already been done.
func (t *tool) create(addrs []string, replicas int) error {
	all, err := seats(addrs, replicas)
	if err != nil {
		return err
	}
	return t.form(all)
}

// form makes a cluster in which each node has its seat.
func (t *tool) form(all []seat) error {
	ids, addrs := make([]string, len(all)), make([]string, len(all))
	for i, s := range all {
		v, err := t.do(s.addr, "CLUSTER", "MYID")
		if err != nil {
			return err
		}
		ids[i], addrs[i] = v.Text(), s.addr
	}
	for i, s := range all {
		table, err := t.do(s.addr, "CLUSTER", "NODES")
		if err != nil {
			return err
		}
		for line := range strings.Lines(table.Text()) {
			if f := strings.Fields(line); len(f) > 1 && !slices.Contains(ids, f[0]) && !strings.Contains(f[2], "handshake") {
				return fmt.Errorf("%s knows %s, which was not named: is it in another cluster?", s.addr, f[1])
			}
		}
		if size, err := t.do(s.addr, "DBSIZE"); err != nil {
			return err
		} else if size.Int > 0 && s.primary != i {
			return fmt.Errorf("%s has %d keys, and is to be a replica", s.addr, size.Int)
		}
	}
	for i, s := range all {
		if s.primary == i {
			fmt.Fprintf(t.out, "%s  primary of slots %d-%d\n", s.addr, s.slots[0], s.slots[1])
		} else {
			fmt.Fprintf(t.out, "%s  replica of %s\n", s.addr, all[s.primary].addr)
		}
	}
	if err := t.agree(); err != nil {
		return err
	}
	for i, s := range all {
		if s.primary != i {
			continue
		}
		if _, err := t.do(s.addr, "CLUSTER", "ADDSLOTSRANGE", strconv.Itoa(s.slots[0]), strconv.Itoa(s.slots[1])); err != nil && !strings.Contains(err.Error(), "already busy") {
			return err
		}
		t.do(s.addr, "CLUSTER", "SET-CONFIG-EPOCH", strconv.Itoa(i+1)) // a node that already has an epoch refuses this
	}
	for _, s := range all[1:] {
		if err := t.meet(all[0].addr, s.addr); err != nil {
			return err
		}
	}
	if err := t.settled("the nodes meet", func() string { return t.known(addrs) }); err != nil {
		return err
	}
	for i, s := range all {
		if s.primary == i {
			continue
		}
		if err := t.settled("replicas", func() string {
			if _, err := t.do(s.addr, "CLUSTER", "REPLICATE", ids[s.primary]); err != nil {
				return err.Error()
			}
			return ""
		}); err != nil {
			return err
		}
	}
	return t.healthy(all[0].addr)
}

// meet introduces a node to the cluster.
func (t *tool) meet(member, addr string) error {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return err
	}
	if ips, err := net.LookupHost(host); err == nil && len(ips) > 0 {
		host = ips[0]
	}
	_, err = t.do(member, "CLUSTER", "MEET", host, port)
	return err
}

// known returns which of addrs does not know all others yet, "" if all do.
func (t *tool) known(addrs []string) string {
	for _, a := range addrs {
		table, err := t.do(a, "CLUSTER", "NODES")
		if err != nil {
			return err.Error()
		}
		count := 0
		for line := range strings.Lines(table.Text()) {
			if !strings.Contains(line, "handshake") {
				count++
			}
		}
		if count < len(addrs) {
			return fmt.Sprintf("%s knows %d of %d", a, count, len(addrs))
		}
	}
	return ""
}

func (t *tool) healthy(seed string) error {
	verdict := ""
	err := t.settled("the cluster", func() string {
		p, err := t.look(seed)
		if err != nil {
			return err.Error()
		}
		verdict = p.Verdict
		if p.Unserved || slices.ContainsFunc(p.Nodes, func(n *health.Node) bool { return n.Syncing || n.Replica && !n.LinkUp && !n.Replaced }) {
			return p.Verdict
		}
		return t.disagreement(p)
	})
	if err == nil {
		fmt.Fprintln(t.out, verdict)
	}
	return err
}

// disagreement returns which node sees other roles or slots than the first one, or does not
// serve yet; "" if there is none.
func (t *tool) disagreement(p *health.Picture) string {
	first := ""
	for _, n := range p.Nodes {
		if !n.Up {
			continue
		}
		info, err := t.do(n.Addr, "CLUSTER", "INFO")
		if err != nil || !strings.Contains(info.Text(), "cluster_state:ok") {
			return n.Addr + " does not serve yet"
		}
		table, err := t.do(n.Addr, "CLUSTER", "NODES")
		if err != nil {
			return err.Error()
		}
		var seen []string
		for line := range strings.Lines(table.Text()) {
			// Nodes that joined later never hear of a member that has lost its address.
			if f := strings.Fields(line); len(f) > 8 || len(f) == 8 && !strings.Contains(f[2], "noaddr") {
				seen = append(seen, fmt.Sprint(f[0], strings.Contains(f[2], "slave"), f[3], f[8:]))
			}
		}
		slices.Sort(seen)
		if view := strings.Join(seen, "\n"); first == "" {
			first = view
		} else if view != first {
			return n.Addr + " does not know all that the others know"
		}
	}
	return ""
}

// add adds a new node to the cluster.
func (t *tool) add(seed, addr, of string) error {
	p, err := t.look(seed)
	if err != nil {
		return err
	}
	var primary *health.Node
	switch {
	case of == "auto":
		fewest := -1
		for _, s := range p.Shards {
			if s.Count > 0 && (fewest < 0 || len(s.Replicas) < fewest) {
				primary, fewest = p.Nodes[s.Primary], len(s.Replicas)
			}
		}
		if primary == nil {
			return errors.New("no primary has slots")
		}
	case of != "":
		if primary, err = node(p, of); err != nil {
			return err
		}
	}
	if size, err := t.do(addr, "DBSIZE"); err != nil {
		return err
	} else if size.Int > 0 {
		return fmt.Errorf("%s has %d keys: a new node is to be empty", addr, size.Int)
	}
	if primary == nil {
		fmt.Fprintf(t.out, "%s joins without slots; skein cluster rebalance gives it its share\n", addr)
	} else {
		fmt.Fprintf(t.out, "%s joins as a replica of %s\n", addr, primary.Addr)
	}
	if err := t.agree(); err != nil {
		return err
	}
	if err := t.meet(seed, addr); err != nil {
		return err
	}
	if err := t.settled("the new node", func() string { return t.known([]string{addr, seed}) }); err != nil {
		return err
	}
	if primary != nil {
		if err := t.settled("the new replica", func() string {
			if _, err := t.do(addr, "CLUSTER", "REPLICATE", primary.ID); err != nil {
				return err.Error()
			}
			return ""
		}); err != nil {
			return err
		}
	}
	return t.healthy(seed)
}

// remove removes a node after others have taken over its slots.
func (t *tool) remove(seed, name string) error {
	p, err := t.look(seed)
	if err != nil {
		return err
	}
	n, err := node(p, name)
	if err != nil {
		return err
	}
	nodes, owned := primaries(p)
	nodes = slices.DeleteFunc(nodes, func(o *health.Node) bool { return o == n || len(owned[o]) == 0 })
	var plan []transfer
	if slots := len(owned[n]); slots > 0 {
		if len(nodes) == 0 {
			return errors.New("nobody else can take its slots")
		}
		want := map[*health.Node]int{n: 0}
		for i, o := range nodes {
			want[o] = len(owned[o]) + (i+1)*slots/len(nodes) - i*slots/len(nodes)
		}
		plan = level(owned, want)
	}
	t.show(plan)
	fmt.Fprintf(t.out, "%s leaves the cluster and forgets it\n", n.Addr)
	if err := t.agree(); err != nil {
		return err
	}
	if err := t.carry(p, plan); err != nil {
		return err
	}
	// The node's replicas follow the primary that has taken over its slots.
	for _, r := range p.Nodes {
		if r.Primary == n.ID && r.Up && len(nodes) > 0 {
			if err := t.settled("its replicas", func() string {
				if _, err := t.do(r.Addr, "CLUSTER", "REPLICATE", nodes[0].ID); err != nil {
					return err.Error()
				}
				return ""
			}); err != nil {
				return err
			}
		}
	}
	// A primary without slots may follow another by now, and load its data.
	reset := func() error {
		return t.settled(n.Addr, func() string {
			if _, err := t.do(n.Addr, "CLUSTER", "RESET", "HARD"); err != nil {
				return err.Error()
			}
			return ""
		})
	}
	if n.Up && n.Replica {
		if err := reset(); err != nil {
			return err
		}
	}
	for _, o := range p.Nodes {
		if o != n && o.Up {
			if err := t.settled(o.Addr, func() string { // it may still be loading
				if _, err := t.do(o.Addr, "CLUSTER", "FORGET", n.ID); err != nil && !strings.Contains(err.Error(), "Unknown node") {
					return err.Error()
				}
				return ""
			}); err != nil {
				return err
			}
		}
	}
	if n.Up && !n.Replica {
		if err := reset(); err != nil {
			return err
		}
	}
	left := slices.IndexFunc(p.Nodes, func(o *health.Node) bool { return o != n && o.Up })
	return t.healthy(p.Nodes[left].Addr)
}

// rebalance gives all primaries equal shares of the slots.
func (t *tool) rebalance(seed string) error {
	p, err := t.look(seed)
	if err != nil {
		return err
	}
	if len(p.Moves) > 0 {
		return errors.New("a move was interrupted: skein cluster fix ends it")
	}
	nodes, owned := primaries(p)
	for _, n := range nodes {
		if !n.Up {
			return errors.New(n.Addr + " is down: " + n.Error)
		}
	}
	plan := level(owned, shares(nodes))
	if len(plan) == 0 {
		fmt.Fprintln(t.out, "All primaries have even shares.")
		return nil
	}
	t.show(plan)
	if err := t.agree(); err != nil {
		return err
	}
	if err := t.carry(p, plan); err != nil {
		return err
	}
	return t.healthy(seed)
}

// move moves some slots from one node to another.
func (t *tool) move(seed, from, to, slots string) error {
	p, err := t.look(seed)
	if err != nil {
		return err
	}
	a, err := node(p, from)
	if err != nil {
		return err
	}
	b, err := node(p, to)
	if err != nil {
		return err
	}
	_, owned := primaries(p)
	list, err := parseSlots(slots, owned[a])
	if err != nil {
		return err
	}
	plan := []transfer{{a, b, list}}
	t.show(plan)
	if err := t.agree(); err != nil {
		return err
	}
	return t.carry(p, plan)
}

// fix completes interrupted moves, and gives slots without an owner to the primary with the
// fewest slots.
func (t *tool) fix(seed string) error {
	p, err := t.look(seed)
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(p.Shards, func(s health.Shard) bool { return s.Count > 0 }) {
		return fmt.Errorf("%s knows no node that owns slots, so it is new or has lost its data. Name a member of the cluster, or make a new cluster with skein cluster create", seed)
	}
	var plan []transfer
	for _, m := range p.Moves {
		a, err := node(p, m.From)
		if err != nil {
			return err
		}
		b, err := node(p, m.To)
		if err != nil {
			return err
		}
		plan = append(plan, transfer{a, b, []int{m.Slot}})
	}
	if err := reachable(plan); err != nil {
		return err
	}
	t.show(plan)
	nodes, owned := primaries(p)
	nodes = slices.DeleteFunc(nodes, func(n *health.Node) bool { return !n.Up })
	if len(nodes) == 0 {
		return errors.New("no primary answers. " + p.Verdict)
	}
	slices.SortStableFunc(nodes, func(a, b *health.Node) int { return len(owned[a]) - len(owned[b]) })
	for _, r := range p.Free {
		fmt.Fprintf(t.out, "slots %d-%d, which nobody has, go to %s\n", r[0], r[1], nodes[0].Addr)
	}
	if len(plan)+len(p.Free) == 0 {
		if p.Level == health.Alarm || slices.ContainsFunc(p.Nodes, func(n *health.Node) bool { return n.Replaced }) {
			return errors.New("this command cannot repair the cluster; skein cluster check says what to do. " + p.Verdict)
		}
		fmt.Fprintln(t.out, p.Verdict+" There is nothing to fix.")
		return nil
	}
	if err := t.agree(); err != nil {
		return err
	}
	for _, r := range p.Free {
		if _, err := t.do(nodes[0].Addr, "CLUSTER", "ADDSLOTSRANGE", strconv.Itoa(r[0]), strconv.Itoa(r[1])); err != nil {
			return err
		}
	}
	for _, m := range plan {
		if err := t.keyByKey(p, m, func(int) {}); err != nil {
			return err
		}
	}
	return t.healthy(seed)
}
