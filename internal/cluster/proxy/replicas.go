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

// INFO and ROLE name only the replicas that a client without cluster support can use: standalone servers that follow
// the only shard. connected_slaves counts the same, and connected_cluster_replicas the others. A line without an
// address is no way out: it crashes Nchan.

// listedReplica is a replica's entry in INFO or ROLE.
type listedReplica struct {
	host, port string
	entry      []byte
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

var replicaLine = regexp.MustCompile(`^slave\d+:(ip=([^,]*),port=(\d+).*\n)`)

// withUsableReplicas rewrites the text of INFO. The replicas that remain are numbered from 0.
func withUsableReplicas(v *model.View, info []byte) []byte {
	var text, lines []byte
	var listed []listedReplica
	at := -1
	for line := range bytes.Lines(info) {
		if m := replicaLine.FindSubmatch(line); m != nil {
			listed = append(listed, listedReplica{host: string(m[2]), port: string(m[3]), entry: m[1]})
		} else if bytes.HasPrefix(line, []byte("connected_slaves:")) {
			at = len(text)
		} else {
			text = append(text, line...)
		}
	}
	if at < 0 {
		return info
	}

	usable := usableReplicas(v, listed)
	lines = fmt.Appendf(lines, "connected_slaves:%d\r\n", len(usable))
	for i, r := range usable {
		lines = fmt.Appendf(lines, "slave%d:%s", i, r.entry)
	}
	lines = fmt.Appendf(lines, "connected_cluster_replicas:%d\r\n", len(listed)-len(usable))
	return slices.Insert(text, at, lines...)
}

// standaloneRole rewrites a primary's reply to ROLE.
func standaloneRole(v *model.View, home reply) reply {
	parts := home.elems()
	if len(parts) != 3 {
		return home
	}
	var listed []listedReplica
	for _, entry := range parts[2].elems() {
		if fields := entry.elems(); len(fields) >= 2 {
			listed = append(listed, listedReplica{host: string(fields[0].text()), port: string(fields[1].text()), entry: entry})
		}
	}
	var entries []reply
	for _, r := range usableReplicas(v, listed) {
		entries = append(entries, r.entry)
	}
	return arrayReply(parts[0], parts[1], arrayReply(entries...))
}
