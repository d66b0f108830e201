package client

import (
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/skeindb/skein/internal/base/hashslot"
)

// Node is one line of CLUSTER NODES.
type Node struct {
	ID        string
	Addr      string // can be dialed; "" if the node has no known address
	Myself    bool
	Primary   bool
	Failed    bool
	PrimaryID string // of a replica
	Epoch     uint64
	Slots     [][2]int // ranges, first and last
	// Open slots appear only in a node's own line. The values are the IDs of the other nodes.
	Importing, Migrating map[int]string
}

// ParseNodes reads the reply to CLUSTER NODES of the node at addr. If addr has a host name, nodes
// that announce one are addressed by it, so that their TLS certificates match.
func ParseNodes(text, addr string) (nodes []Node, err error) {
	askedHost, _, _ := net.SplitHostPort(addr)
	for line := range strings.Lines(text) {
		f := strings.Fields(line)
		if len(f) < 8 {
			return nil, fmt.Errorf("%s: cannot read %q in CLUSTER NODES", addr, line)
		}
		flags := strings.Split(f[2], ",")
		if slices.Contains(flags, "handshake") {
			continue
		}
		n := Node{ID: f[0], Myself: slices.Contains(flags, "myself"), Primary: slices.Contains(flags, "master"),
			Failed: slices.Contains(flags, "fail"), PrimaryID: f[3]}
		n.Epoch, _ = strconv.ParseUint(f[6], 10, 64)
		names := strings.Split(f[1], ",")
		hostPort, _, _ := strings.Cut(names[0], "@")
		host, port, _ := net.SplitHostPort(Bracket(hostPort))
		if len(names) > 1 && names[1] != "" && net.ParseIP(askedHost) == nil {
			host = names[1]
		}
		if n.Myself {
			n.Addr = addr
		} else if host != "" && port != "0" {
			n.Addr = net.JoinHostPort(host, port)
		}
		for _, word := range f[8:] {
			if !n.addSlots(word) {
				return nil, fmt.Errorf("%s: cannot read the slots %q in CLUSTER NODES", addr, word)
			}
		}
		nodes = append(nodes, n)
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
	n.Slots = append(n.Slots, [2]int{first, last})
	return err == nil && first <= last && last < hashslot.Count
}
