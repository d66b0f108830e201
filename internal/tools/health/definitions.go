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
	s.sums, s.catalog = nil, catalogProblems{}
	if s.table == nil || !strings.Contains(s.info["mem_allocator"], "skein") {
		return nil
	}
	err := s.askCatalogProblems()
	if err != nil || s.noSums {
		return err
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

// catalogProblems is the reply to CLUSTER DEFINITIONS PROBLEMS.
type catalogProblems struct {
	unsaved  string   // why the node cannot save its catalog
	narrowed []string // the definitions for which it has not widened access
	overrode []string // the users for which a command has overridden an edit
}

func (s *source) askCatalogProblems() error {
	if s.noProblems {
		return nil
	}
	rows, err := s.do("CLUSTER", "DEFINITIONS", "PROBLEMS")
	if client.Refused(err) {
		s.noProblems = client.HasCode(err, "ERR") || client.HasCode(err, "NOPERM")
		return nil
	}

	for _, row := range rows.Elems {
		switch f := row.Elems; {
		case len(f) == 2 && f[0].Text() == "unsaved":
			s.catalog.unsaved = fmt.Sprintf("%.200q", f[1].Text())
		case len(f) == 3 && f[0].Text() == "overrode":
			s.catalog.overrode = append(s.catalog.overrode, fmt.Sprintf("%s %.60q", f[1].Text(), f[2].Text()))
		case len(f) == 3 && f[0].Text() == "narrowed":
			s.catalog.narrowed = append(s.catalog.narrowed, fmt.Sprintf("%s %.60q", f[1].Text(), f[2].Text()))
		}
	}
	return err
}

func (e *examination) catalogProblems(n *Node) {
	if n.catalog.unsaved != "" {
		e.add(atRisk, n, fmt.Sprintf("%s cannot save its definitions, so a restart may undo changes of users and settings: %s", n.Addr, n.catalog.unsaved),
			"Free or repair its disk before you restart it. The node tries again every second.", "")
	}
	if len(n.catalog.overrode) > 0 {
		e.add(remark, n, fmt.Sprintf("On %s, a command has overridden an edit of %s that the node had not read yet", n.Addr, someOf(n.catalog.overrode)),
			"Compare them with "+e.cluster("settings")+", and add --reset NAME to use the files. To keep the command's value, send CLUSTER DEFINITIONS SHARE user NAME.", "")
	}
	if len(n.catalog.narrowed) > 0 {
		e.add(remark, n, fmt.Sprintf("%s cannot tell whether its files or a command have the later value of %s, and has not widened access", n.Addr, someOf(n.catalog.narrowed)),
			"Compare them with "+e.cluster("settings")+". Then set the right value at a proxy port, or add --reset NAME to use the files.", "")
	}
}

// someOf lists the first few names.
func someOf(names []string) string {
	const shown = 5
	if len(names) > shown+1 {
		return fmt.Sprintf("%s, and %d more", strings.Join(names[:shown], ", "), len(names)-shown)
	}
	return strings.Join(names, ", ")
}

// definitions finds the nodes whose definitions differ from those that most nodes have, or are not safe.
func (e *examination) definitions() {
	for _, n := range e.p.Nodes {
		e.catalogProblems(n)
	}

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
		if len(odd) > 0 {
			e.add(remark, n, fmt.Sprintf("%s differs from other nodes in %s", n.Addr, someOf(odd)),
				"If that is not intended, set it at a proxy port or with "+e.cluster("call")+", which change all nodes.", "")
		}
	}
}
