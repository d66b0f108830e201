package health

import (
	"fmt"
	"maps"
	"slices"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/hashslot"
	"github.com/skeindb/skein/internal/command/waits"
	"github.com/skeindb/skein/internal/tools/terminal"
)

// Each node judges for itself what its clients wait for. This file follows those waits from node to node, so that
// one cause gives one finding.

// hotKeyField is where source.info has a sentence about the busiest key of the slot that clients wait for.
const hotKeyField = "hot key"

// askDelays adds section Waitstats to s.info. Only Skein has it.
func (s *source) askDelays(nameKeys bool) error {
	if s.info["skein_version"] == "" {
		return nil
	}
	v, err := s.tell("INFO", "waitstats")
	maps.Copy(s.info, client.Fields(v.Text()))

	lock := waits.ParseDelay(waits.Lock, client.Pairs(s.info[waits.DelayFamily+waits.Lock.String()]))
	if err != nil || !nameKeys || !lock.HotSlot() {
		return err
	}
	v, err = s.tell("LATENCY", "HOTKEYS")
	for _, e := range v.Field("keys").Elems {
		if len(e.Elems) == 2 && int(hashslot.Slot([]byte(e.Elems[0].Text()))) == lock.Slot {
			s.info[hotKeyField] = fmt.Sprintf("Its key %q gets %.0f%% of the node's commands", cut(e.Elems[0].Text()), percent(e))
			break
		}
	}
	return err
}

// delay returns what the node reports for a cause, if anything.
func (n *Node) delay(c waits.Cause) (d waits.Delay, ok bool) { return n.delayIn(waits.DelayFamily, c) }

func (n *Node) delayIn(family string, c waits.Cause) (d waits.Delay, ok bool) {
	row, ok := n.info[family+c.String()]
	if !ok {
		return d, false
	}
	return waits.ParseDelay(c, client.Pairs(row)), true
}

// heldUp returns why a replica is slow to apply writes, if it knows.
func (n *Node) heldUp() (d waits.Delay, ok bool) {
	for c := range waits.Causes {
		if d, ok := n.delayIn(waits.ReplicationDelayFamily, c); ok {
			return d, true
		}
	}
	return n.delay(waits.CPU)
}

func (n *Node) waitsFor(c waits.Cause) bool {
	_, ok := n.delay(c)
	return ok
}

func (n *Node) delays() (all []waits.Delay) {
	for c := range waits.CPU + 1 {
		if d, ok := n.delay(c); ok {
			all = append(all, d)
		}
	}
	return all
}

// culprit returns the node that a delay names, or nil.
func (p *Picture) culprit(d waits.Delay) *Node {
	for _, n := range p.Nodes {
		if (d.By.Node != "" && n.ID == d.By.Node) || n.Addr == d.By.Name {
			return n
		}
	}
	return nil
}

// delays reports what clients wait for, and returns whether there is anything. A replica that has stood still is reported too, but does not count.
func (e *examination) delays() (found bool) {
	for _, n := range e.p.Nodes {
		for _, d := range n.delays() {
			if !e.toldElsewhere(n, d) {
				e.delay(n, d)
				found = found || d.Cause != waits.CPU || !n.Replica
			}
		}
	}
	return found
}

// toldElsewhere reports whether another finding covers a delay.
func (e *examination) toldElsewhere(n *Node, d waits.Delay) bool {
	if root, ok := n.heldUp(); ok && root.Cause == d.Cause && len(e.waitingFor(n, waits.Replica, waits.Throttle)) > 0 {
		return true
	}

	switch by := e.p.culprit(d); d.Cause {
	case waits.Replica, waits.Throttle:
		return by != nil && by.refusalDelays()
	case waits.Lock:
		return slices.ContainsFunc(n.refusals, func(r refusal) bool { return r.holdsLocks })
	case waits.Pause:
		return slices.ContainsFunc(n.refusals, func(r refusal) bool { return r.pauses })
	case waits.Node:
		if by == nil { // it waits for all shards, for a slot without an owner, or for its primary
			return slices.ContainsFunc(e.found, func(f Finding) bool { return f.severity >= notServed }) || slices.ContainsFunc(e.p.Nodes, (*Node).slowByItself)
		}
		return !by.Running() || by.slowByItself()
	}
	return false
}

// slowByItself reports whether a finding about the node explains that others wait for it.
func (n *Node) slowByItself() bool {
	return n.refusalDelays() || slices.ContainsFunc(n.delays(), func(d waits.Delay) bool { return d.Cause != waits.Node })
}

// refusalDelays reports whether one of the node's refusals does.
func (n *Node) refusalDelays() bool {
	return slices.ContainsFunc(n.refusals, func(r refusal) bool { return r.holdsLocks || r.pauses })
}

// waitingFor returns the other nodes whose clients wait for n, for one of some causes.
func (e *examination) waitingFor(n *Node, causes ...waits.Cause) (nodes []*Node) {
	for _, o := range e.p.Nodes {
		if o != n && slices.ContainsFunc(o.delays(), func(d waits.Delay) bool { return slices.Contains(causes, d.Cause) && e.p.culprit(d) == n }) {
			nodes = append(nodes, o)
		}
	}
	return nodes
}

func (e *examination) delay(n *Node, d waits.Delay) {
	by := e.p.culprit(d)
	if by != nil {
		d.By.Name = by.Addr // as the table shows it
	}

	w, at := d.Explain(n.title()), n
	if key := n.info[hotKeyField]; key != "" && d.Cause == waits.Lock {
		w.Text += ". " + key
	}
	if by != nil && d.Cause != waits.Node {
		if root, ok := by.heldUp(); ok {
			why := root.ExplainReplication("That replica")
			why.Text = w.Text + ". " + why.Text
			w, at = why, by
		}
	}
	if others := e.waitingFor(n, waits.Node); len(others) == 1 {
		w.Text += ". Clients of " + others[0].Addr + " wait for this node too"
	} else if len(others) > 1 {
		w.Text += ". Clients of " + terminal.Plural(len(others), "other node") + " wait for this node too"
	}

	if w.Command != "" {
		w.Command = e.cli(at, w.Command)
	}
	e.add(remark, n, w.Text, w.Advice, w.Command)
}
