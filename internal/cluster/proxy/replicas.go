package proxy

import (
	"bytes"
	"fmt"
	"regexp"
	"slices"
	"strconv"

	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/peers"
)

// A client without cluster support can use only the standalone servers that follow the only shard, so ROLE names just
// those. INFO counts all replicas, because programs pass that number to WAIT. It gives the others port 0: Nchan
// crashes on a line without an address, and on one with a node's ordinary port or proxy port.

// listedReplica is a replica's entry in INFO or ROLE.
type listedReplica struct {
	host, port string
	entry      []byte // in INFO, what follows the port
}

func (r listedReplica) is(n *model.NodeView) bool {
	sameHost := r.host == n.Addr.IP || r.host == n.Hostname
	samePort := r.port == strconv.Itoa(int(n.Addr.Port)) || r.port == strconv.Itoa(int(n.Addr.TLSPort))
	return sameHost && samePort
}

// usableReplicas removes the cluster's nodes from a list. If a node that should be listed is not recognized, it may
// be there under another address, so nothing is returned.
func usableReplicas(v *model.View, listed []listedReplica) []listedReplica {
	primary := v.SoleOwner()
	if primary == nil {
		return nil
	}
	for _, n := range v.Nodes {
		before := len(listed)
		listed = slices.DeleteFunc(listed, func(r listedReplica) bool { return r.is(n) })
		if len(listed) == before && n.Primary == primary.ID && peers.Reachable(n) {
			return nil
		}
	}
	return listed
}

var replicaLine = regexp.MustCompile(`^slave\d+:ip=([^,]*),port=(\d+)(.*\n)`)

// withUsableReplicas rewrites the text of INFO.
func withUsableReplicas(v *model.View, info []byte) []byte {
	var text, lines []byte
	var listed []listedReplica
	at := -1
	for line := range bytes.Lines(info) {
		if m := replicaLine.FindSubmatch(line); m != nil {
			listed = append(listed, listedReplica{host: string(m[1]), port: string(m[2]), entry: m[3]})
		} else if bytes.HasPrefix(line, []byte("connected_slaves:")) {
			at = len(text)
		} else {
			text = append(text, line...)
		}
	}
	if at < 0 {
		return info
	}

	usable := usableReplicas(v, slices.Clone(listed))
	lines = fmt.Appendf(lines, "connected_slaves:%d\r\n", len(listed))
	for i, r := range listed {
		if !slices.ContainsFunc(usable, func(u listedReplica) bool { return u.host == r.host && u.port == r.port }) {
			r.port = "0"
		}
		lines = fmt.Appendf(lines, "slave%d:ip=%s,port=%s%s", i, r.host, r.port, r.entry)
	}
	lines = append(lines, "connected_cluster_replicas:0\r\n"...) // programs for 0.7.0 add this to connected_slaves
	return slices.Insert(text, at, lines...)
}

// standaloneRole rewrites a primary's reply to ROLE.
func standaloneRole(v *model.View, home reply) reply {
	parts := home.Elems()
	if len(parts) != 3 {
		return home
	}
	var listed []listedReplica
	for _, entry := range parts[2].Elems() {
		if fields := entry.Elems(); len(fields) >= 2 {
			listed = append(listed, listedReplica{host: string(fields[0].Text()), port: string(fields[1].Text()), entry: entry})
		}
	}
	var entries []reply
	for _, r := range usableReplicas(v, listed) {
		entries = append(entries, r.entry)
	}
	return arrayReply(parts[0], parts[1], arrayReply(entries...))
}
