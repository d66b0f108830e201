package health

import (
	"fmt"
	"slices"
)

// An address does not identify a node: a machine that has lost its disk comes back at the same
// address with a new node ID, and one that was reset keeps its ID but knows no other node. What
// such a node reports says nothing about the cluster.

// mismatch returns why the server that answered is not the member with the given ID of a cluster
// of the given size, or "" if it is.
func (s *source) mismatch(want string, size int) string {
	id := s.table.Myself().ID
	switch {
	case s.info["cluster_enabled"] == "0":
		return fmt.Sprintf("a server without cluster mode answers at the address of node %.8s", want)
	case id == "":
		return ""
	case id != want:
		return fmt.Sprintf("node %.8s answers at the address of node %.8s", id, want)
	case size > 1 && len(s.table) == 1:
		return fmt.Sprintf("node %.8s was reset and knows no other node", id)
	}
	return ""
}

// markOutsiders marks the sources whose tables must not be used, because they are not members of
// the cluster in the last picture. If no member answers, only the seeds are trusted.
func (w *Watcher) markOutsiders(last *Picture) {
	members := map[string]bool{}
	if last.Cluster {
		for _, n := range last.Nodes {
			members[n.ID] = true
		}
	}
	found := false
	for _, s := range w.at {
		id := s.table.Myself().ID
		s.outsider = !members[id] || s.mismatch(id, len(members)) != ""
		found = found || !s.outsider && s.err == ""
	}
	if found {
		return
	}
	for _, s := range w.at {
		s.outsider = s.table != nil && !slices.Contains(w.o.Seeds, s.addr)
	}
}

// markSeeds sets Node.Seed. A picture may list a seed under another of its addresses.
func (w *Watcher) markSeeds(p *Picture) {
	if len(w.o.Seeds) > 0 && w.at[w.o.Seeds[0]] != nil {
		w.seedRun = w.at[w.o.Seeds[0]].runID
	}
	for _, n := range p.Nodes {
		n.Seed = slices.Contains(w.o.Seeds, n.Addr) || w.seedRun != "" && n.info["run_id"] == w.seedRun
	}
}
