package health

import (
	"fmt"
	"slices"
	"strings"

	"github.com/skeindb/skein/internal/tools/terminal"
)

// Levels of a verdict.
const (
	OK      = "ok"
	Warning = "warning"
	Alarm   = "alarm"
)

// Finding is a problem, and what to do about it.
type Finding struct {
	Level   string `json:"level"`          // warning or alarm
	Node    string `json:"node,omitempty"` // address of the node that has the problem
	Text    string `json:"text"`
	Advice  string `json:"advice"`            // ends with "run:" if there is a command
	Command string `json:"command,omitempty"` // NEW-HOST:PORT and PASSWORD in it are placeholders

	severity severity
}

// Remedy returns the advice with its command as one line.
func (f Finding) Remedy() string { return strings.TrimSpace(f.Advice + " " + f.Command) }

// severity orders the findings. From writesRefused on they are alarms.
type severity int

const (
	remark     severity = iota // it may be intended, and changes no exit code
	layoutRisk                 // the cluster is set up so that a failover needs an operator; it still counts as healthy
	atRisk                     // nothing has failed, but one failure or more load would cause an outage
	degraded
	nodeDown // a node that serves no slots
	writesRefused
	notServed
	noCopyLeft // no running node has the data
)

// Faultless reports whether there are no findings, apart from remarks on what may be intended.
func (p *Picture) Faultless() bool { return len(p.Findings) == 0 || p.Findings[0].severity == remark }

// judge sets the findings, worst first, and the verdict, which names the worst. flags are those
// that the recommended commands need to reach the nodes.
func (p *Picture) judge(flags string) {
	p.Unsharded = p.databases()
	e := &examination{p: p, flags: flags}
	e.run()
	p.Slow = e.delays()
	found := e.found
	slices.SortStableFunc(found, func(a, b Finding) int { return int(b.severity - a.severity) })
	p.Findings, p.Advice, p.Notes = found, nil, slices.Concat(p.gaps(), p.hiddenErrors(), p.certificates(), p.notes(), p.setAside())
	for _, f := range found {
		p.Advice = append(p.Advice, f.Remedy())
	}
	if i := slices.IndexFunc(found, func(f Finding) bool { return f.severity <= layoutRisk }); i >= 0 {
		found = found[:i]
	}
	for _, n := range p.Nodes {
		n.Level = OK
		if i := slices.IndexFunc(found, func(f Finding) bool { return f.Node == n.Addr }); i >= 0 {
			n.Level = found[i].Level
		}
	}
	if len(found) == 0 {
		p.Level, p.Verdict = OK, p.healthy()
		if p.Slow {
			p.Verdict += " But it is slow."
		}
		return
	}
	p.Level, p.Verdict, p.Unserved = found[0].Level, found[0].Text, found[0].severity >= notServed
	if more := len(found) - 1; more > 0 {
		p.Verdict += " " + terminal.Plural(more, "more problem") + " found."
	}
}

// notes warns of nodes whose bus undoes their password.
func (p *Picture) notes() (notes []string) {
	if where := p.nodesWhere(func(n *Node) bool { return n.openBus }); where != "" {
		notes = append(notes, "Clients need a password, but the cluster bus is open at "+where+". Anyone who reaches a bus port can join the cluster, "+
			"take its data and obtain the password. Set cluster-secret on all nodes. If a firewall protects the bus ports instead, set cluster-bus-trusted yes.")
	}
	if where := p.nodesWhere(func(n *Node) bool { return n.wouldNotStart }); where != "" {
		notes = append(notes, "With that open bus, "+where+" would refuse to start again. "+
			"Before a restart, put cluster-secret, tls-cluster yes or cluster-bus-port-protected-mode no into the configuration.")
	}
	return notes
}

// nodesWhere names the first node that has a property, and counts the others. It returns "" if none has it.
func (p *Picture) nodesWhere(has func(*Node) bool) string {
	nodes := slices.DeleteFunc(slices.Clone(p.Nodes), func(n *Node) bool { return !has(n) })
	switch len(nodes) {
	case 0:
		return ""
	case 1:
		return nodes[0].Addr
	}
	return nodes[0].Addr + " and " + terminal.Plural(len(nodes)-1, "other node")
}

func (p *Picture) healthy() string {
	ops := int64(0)
	for _, s := range p.Shards {
		ops += p.Nodes[s.Primary].Ops
	}
	size := terminal.Plural(len(p.Nodes), "node")
	if p.Cluster {
		size = terminal.Plural(len(p.Shards), "shard") + ", " + size
	}
	return fmt.Sprintf("Healthy: %s, %s per second.", size, terminal.Plural(ops, "operation"))
}

// Silent reports whether nothing is known, because every node is down or rejects the login.
func (p *Picture) Silent() bool {
	return !slices.ContainsFunc(p.Nodes, func(n *Node) bool { return n.Running() && n.State != noAccess })
}

// Faulty reports whether a finding is about something that has failed, not merely about a risk.
func (p *Picture) Faulty() bool { return len(p.Findings) > 0 && p.Findings[0].severity > atRisk }

// SlotsText names ranges of slots; if there are many, only the first ones.
func SlotsText(ranges []Range) string {
	if len(ranges) == 1 && ranges[0][0] == ranges[0][1] {
		return fmt.Sprint("slot ", ranges[0][0])
	}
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
