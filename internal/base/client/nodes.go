package client

import (
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/skeindb/skein/internal/base/hashslot"
)

// Node is one line of CLUSTER NODES.
type Node struct {
	ID        string
	Addr      string // host:port, as announced; see also ParseNodes
	BusPort   string
	Hostname  string
	PrimaryID string // of a replica; "" if there is none
	Epoch     uint64
	Connected bool // the node that answered has a bus link to this one

	Myself, Primary, Replica      bool
	Failed, Suspect               bool // the flags "fail" and "fail?"
	Handshake, NoAddr, NoFailover bool

	Slots [][2]int // ranges, first and last
	// Open slots appear only in a node's own line. The values are the IDs of the other nodes.
	Importing, Migrating map[int]string
}

// OpenSlots returns the slots that the node is importing or migrating, in ascending order.
func (n Node) OpenSlots() []int {
	slots := slices.AppendSeq(slices.Collect(maps.Keys(n.Importing)), maps.Keys(n.Migrating))
	slices.Sort(slots)
	return slots
}

// HasSlots reports whether the node owns a slot or has an open one.
func (n Node) HasSlots() bool { return len(n.Slots)+len(n.Importing)+len(n.Migrating) > 0 }

// Owns reports whether the node owns a slot.
func (n Node) Owns(slot int) bool {
	return slices.ContainsFunc(n.Slots, func(r [2]int) bool { return r[0] <= slot && slot <= r[1] })
}

// Table is a reply to CLUSTER NODES.
type Table []Node

// Myself returns the node that sent the table, or the zero Node if no line is marked as its own.
func (t Table) Myself() Node { return t.find(func(n Node) bool { return n.Myself }) }

// ByID returns the node with an ID, or the zero Node.
func (t Table) ByID(id string) Node { return t.find(func(n Node) bool { return n.ID == id }) }

func (t Table) find(match func(Node) bool) Node {
	if i := slices.IndexFunc(t, match); i >= 0 {
		return t[i]
	}
	return Node{}
}

// Members returns a copy of the table without the nodes that are still in their handshake.
func (t Table) Members() Table {
	return slices.DeleteFunc(slices.Clone(t), func(n Node) bool { return n.Handshake })
}

// Table asks for CLUSTER NODES, under the deadline that the connection has.
func (c *Conn) Table() (Table, error) {
	v, err := c.Call("CLUSTER", "NODES")
	if err != nil {
		return nil, err
	}
	return ParseTable(v.Text())
}

// ParseTable reads a reply to CLUSTER NODES. If parts are malformed, it returns an error for the
// first of them, together with everything else. A line has these fields:
//
//	id ip:port@busport[,hostname] flags primary ping-sent pong-received epoch link slot...
func ParseTable(text string) (t Table, err error) {
	for line := range strings.Lines(text) {
		f := strings.Fields(line)
		if len(f) < 8 {
			if len(f) > 0 && err == nil {
				err = fmt.Errorf("cannot read %q in CLUSTER NODES", line)
			}
			continue
		}
		flags := strings.Split(f[2], ",")
		has := func(flag string) bool { return slices.Contains(flags, flag) }
		n := Node{ID: f[0], Connected: f[7] == "connected", Myself: has("myself"), Primary: has("master"), Replica: has("slave"),
			Failed: has("fail"), Suspect: has("fail?"), Handshake: has("handshake"), NoAddr: has("noaddr"), NoFailover: has("nofailover")}
		if f[3] != "-" {
			n.PrimaryID = f[3]
		}
		n.Epoch, _ = strconv.ParseUint(f[6], 10, 64)
		addr, names, _ := strings.Cut(f[1], ",")
		addr, n.BusPort, _ = strings.Cut(addr, "@")
		n.Addr = Bracket(addr)
		n.Hostname, _, _ = strings.Cut(names, ",")
		for _, word := range f[8:] {
			if !n.addSlots(word) && err == nil {
				err = fmt.Errorf("cannot read the slots %q in CLUSTER NODES", word)
			}
		}
		t = append(t, n)
	}
	return t, err
}

// ParseNodes returns the members in the CLUSTER NODES of the node at addr. Each Addr can be dialed,
// or is "" if the address is unknown. If addr has a host name, nodes that announce one are addressed
// by it, so that their TLS certificates match.
func ParseNodes(text, addr string) ([]Node, error) {
	table, err := ParseTable(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", addr, err)
	}
	askedHost, _, _ := net.SplitHostPort(addr)
	nodes := table.Members()
	for i := range nodes {
		n := &nodes[i]
		host, port, _ := net.SplitHostPort(n.Addr)
		if n.Hostname != "" && net.ParseIP(askedHost) == nil {
			host = n.Hostname
		}
		switch {
		case n.Myself:
			n.Addr = addr
		case host != "" && port != "0":
			n.Addr = net.JoinHostPort(host, port)
		default:
			n.Addr = ""
		}
	}
	return nodes, nil
}

// addSlots reads "7", "0-99", "[7->-id]" or "[7-<-id]".
func (n *Node) addSlots(word string) bool {
	head, tail, isRange := strings.Cut(strings.Trim(word, "[]"), "-")
	first, err := strconv.Atoi(head)
	if err != nil || first >= hashslot.Count {
		return false
	}
	open := func(m *map[int]string, id string) bool {
		if *m == nil {
			*m = map[int]string{}
		}
		(*m)[first] = id
		return true
	}
	if id, ok := strings.CutPrefix(tail, ">-"); ok {
		return open(&n.Migrating, id)
	}
	if id, ok := strings.CutPrefix(tail, "<-"); ok {
		return open(&n.Importing, id)
	}
	last := first
	if isRange {
		last, err = strconv.Atoi(tail)
	}
	if err != nil || last < first || last >= hashslot.Count {
		return false
	}
	n.Slots = append(n.Slots, [2]int{first, last})
	return true
}
