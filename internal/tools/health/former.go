package health

import (
	"net"
	"slices"
	"strings"
)

// Outside a cluster, a replica is known only from its primary's INFO. One that cannot sync is mostly missing there, so the
// primary also lists those whose link has ended. Any of them may have been removed on purpose, so it counts only if it answers,
// and says that it still tries.

// formerReplicas returns the addresses of such replicas that have not been asked, and prepares their sources.
func (w *Watcher) formerReplicas(p *Picture, asked map[string]bool) (addrs []string) {
	for _, n := range p.Nodes {
		for name := range strings.FieldsSeq(n.info["former_replicas"]) {
			colon := strings.LastIndexByte(name, ':') // an IPv6 address has no brackets
			addr := net.JoinHostPort(name[:max(colon, 0)], name[colon+1:])
			if asked[addr] || slices.Contains(addrs, addr) {
				continue
			}
			if w.at[addr] == nil {
				w.at[addr] = &source{addr: addr, formerlyOf: n.info["tcp_port"]}
			}
			addrs = append(addrs, addr)
		}
	}
	return addrs
}

// belongs reports whether an asked server is a part of the picture outside a cluster. A former replica that has once been so stays.
func (s *source) belongs() bool {
	if s.err == "" && s.info["master_link_status"] == "down" && s.info["master_port"] == s.formerlyOf {
		s.formerlyOf = ""
	}
	return s.formerlyOf == ""
}
