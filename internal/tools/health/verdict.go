package health

import (
	"fmt"
	"slices"
	"strings"
)

// Levels of a verdict.
const (
	OK      = "ok"
	Warning = "warning"
	Alarm   = "alarm"
)

// finding is a problem, and what to do about it.
type finding struct {
	weight       int // the highest comes first
	what, advice string
}

// The weights of findings. From notServed on, some or all keys are not served.
const (
	unready = iota // all is served, but one more failure would be too many
	halfway
	gone
	readOnly // a primary refuses writes
	notServed
	lost
)

// judge sets the verdict, one sentence on the state of the cluster with the worst problem
// first, and what to do about each problem.
func (p *Picture) judge() {
	found := p.findings()
	slices.SortStableFunc(found, func(a, b finding) int { return b.weight - a.weight })
	p.Advice = nil
	p.Unserved = len(p.Nodes) > 0 && p.Silent() || len(found) > 0 && found[0].weight >= notServed
	for _, f := range found {
		p.Advice = append(p.Advice, f.advice)
	}
	switch {
	case len(p.Nodes) > 0 && p.Silent():
		p.Level, p.Verdict, p.Advice = Alarm, "No node answers: "+p.Nodes[0].Error, nil
		return
	case len(found) == 0:
		p.Level, p.Verdict = OK, p.fine()
		return
	case found[0].weight >= readOnly:
		p.Level = Alarm
	default:
		p.Level = Warning
	}
	p.Verdict = strings.ToUpper(found[0].what[:1]) + found[0].what[1:] + "."
	switch more := len(found) - 1; more {
	case 0:
	case 1:
		p.Verdict += " One more thing needs a look."
	default:
		p.Verdict += fmt.Sprintf(" %d more things need a look.", more)
	}
}

func (p *Picture) findings() (found []finding) {
	add := func(weight int, what, advice string) { found = append(found, finding{weight, what, advice}) }
	if len(p.Free) > 0 {
		add(lost, slotsText(p.Free)+" belong to nobody", "Give the slots to a primary: CLUSTER ADDSLOTSRANGE, or redis-cli --cluster fix.")
	}
	for _, s := range p.Shards {
		n := p.Nodes[s.Primary]
		var heirs []string
		for _, r := range s.Replicas {
			if p.Nodes[r].Up {
				heirs = append(heirs, p.Nodes[r].Addr)
			}
		}
		switch {
		case s.Count == 0 && p.Cluster:
			if !n.Up {
				add(gone, n.Addr+" is down; it has no slots", "Start it again, or forget it: CLUSTER FORGET "+n.ID+" at all other nodes.")
			}
			continue
		case n.Up && n.Loading:
			add(notServed, n.Addr+" is loading its data", "It serves when that is done; INFO persistence tells how far it is.")
		case n.Up:
		case len(heirs) > 0:
			add(notServed, n.Addr+" is down; "+strings.Join(heirs, " or ")+" is to take over", "Wait for the election, at most a few node timeouts. If none comes: CLUSTER FAILOVER FORCE at the replica.")
		default:
			add(lost, n.Addr+" is down and nobody can take over"+slotsOf(s), "Start "+n.Addr+" again: only it has the data.")
		}
		for _, r := range n.refusals {
			add(readOnly, n.Addr+" refuses writes with "+r.code+": "+r.reason, r.advice)
		}
		if n.Up && n.MaxMemory > 0 && n.Memory > n.MaxMemory/10*9 {
			add(halfway, fmt.Sprintf("%s has used %d%% of its memory", n.Addr, 100*n.Memory/n.MaxMemory), "Raise maxmemory, or move slots away from it.")
		}
		if p.Cluster && n.Up && len(heirs) == 0 {
			add(unready, "nobody can take over from "+n.Addr, "Give it a replica: CLUSTER REPLICATE "+n.ID+" at a spare node.")
		}
	}
	if !slices.ContainsFunc(found, func(f finding) bool { return f.weight >= notServed }) { // else that is the reason
		for _, s := range p.Shards {
			if n := p.Nodes[s.Primary]; n.Up && s.Count > 0 && n.Refuses != "" {
				add(notServed, n.Addr+" refuses clients", n.Addr+" has cluster_state:fail: "+n.Refuses+".")
			}
		}
	}
	for _, n := range p.Nodes {
		switch {
		case n.Replaced:
			add(gone, n.Addr+" is no longer in the cluster: "+n.Error, "Start node "+n.ID+" with its original data directory. If that is lost and the node owns no slots, remove it with skein cluster remove, then add the new server with skein cluster add.")
		case !n.Replica:
		case !n.Up:
			add(gone, "the replica "+n.Addr+" is down", "Start it again.")
		case n.Syncing:
			add(halfway, "the replica "+n.Addr+" is copying all data", "It can take over when that is done.")
		case !n.LinkUp && !n.Loading:
			add(halfway, "the replica "+n.Addr+" has no link to its primary", "The log of "+n.Addr+" says why it has no link to its primary.")
		}
	}
	return found
}

func (p *Picture) fine() string {
	ops := int64(0)
	for _, s := range p.Shards {
		ops += p.Nodes[s.Primary].Ops
	}
	nodes := fmt.Sprintf("%d nodes", len(p.Nodes))
	if len(p.Nodes) == 1 {
		nodes = "1 node"
	}
	if !p.Cluster {
		return fmt.Sprintf("Healthy: %s, %d operations per second.", nodes, ops)
	}
	return fmt.Sprintf("Healthy: %d shards, %s, %d operations per second.", len(p.Shards), nodes, ops)
}

func slotsOf(s Shard) string {
	if s.Count == 0 {
		return ""
	}
	return ": " + slotsText(s.Slots) + " are not served"
}

// slotsText names ranges of slots; if there are many, only the first ones.
func slotsText(ranges []Range) string {
	var parts []string
	for i, r := range ranges {
		if i == 3 {
			parts = append(parts, "...")
			break
		}
		if r[0] == r[1] {
			parts = append(parts, fmt.Sprint(r[0]))
		} else {
			parts = append(parts, fmt.Sprintf("%d-%d", r[0], r[1]))
		}
	}
	return "slots " + strings.Join(parts, ", ")
}

// Silent reports whether no node answers.
func (p *Picture) Silent() bool {
	for _, n := range p.Nodes {
		if n.Up {
			return false
		}
	}
	return true
}
