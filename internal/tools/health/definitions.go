package health

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/skeindb/skein/internal/base/client"
)

// askDefinitions asks for the checksums of a node's users, functions and important settings.
func (s *source) askDefinitions() error {
	if s.sums = nil; s.noSums || s.table == nil || !strings.Contains(s.info["mem_allocator"], "skein") {
		return nil
	}
	rows, err := s.do("CLUSTER", "DEFINITIONS", "SUMS")
	if client.Refused(err) {
		s.noSums = client.HasCode(err, "ERR") || client.HasCode(err, "NOPERM")
		return nil
	}
	s.sums = map[string]string{}
	for _, row := range rows.Elems {
		if f := row.Elems; len(f) == 3 {
			s.sums[fmt.Sprintf("%s %.60q", f[0].Text(), f[1].Text())] = f[2].Text()
		}
	}
	return err
}

// definitions finds the nodes whose definitions differ from those that most nodes have.
func (e *examination) definitions() {
	nodes := slices.DeleteFunc(slices.Clone(e.p.Nodes), func(n *Node) bool { return n.sums == nil || n.Witness || n.Replica && !n.LinkUp })
	usual := map[string]string{}
	for _, n := range nodes {
		maps.Copy(usual, n.sums)
	}
	for name := range usual {
		counts, most := map[string]int{}, 0
		for _, n := range nodes {
			if counts[n.sums[name]]++; counts[n.sums[name]] > most {
				usual[name], most = n.sums[name], most+1
			}
		}
	}
	for _, n := range nodes {
		odd := slices.DeleteFunc(slices.Sorted(maps.Keys(usual)), func(name string) bool { return n.sums[name] == usual[name] })
		if shown := 5; len(odd) > shown+1 {
			odd = append(odd[:shown], fmt.Sprintf("and %d more", len(odd)-shown))
		}
		if len(odd) > 0 {
			e.add(remark, n, fmt.Sprintf("%s differs from other nodes in %s", n.Addr, strings.Join(odd, ", ")),
				"If that is not intended, set it at a proxy port or with skein cluster call, which change all nodes.", "")
		}
	}
}
