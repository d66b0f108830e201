package cli

import (
	"fmt"
	"slices"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/hashslot"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/tools/prompt"
)

func (s *session) redirect(v resp.Reply) (to client.Redirect, ok bool) {
	return client.ParseRedirect(v.Err(), s.addr)
}

// layout says which primary serves each slot.
type layout struct {
	primaries []string
	owner     [hashslot.Count]string // "" for an unassigned slot
}

// layout asks the node for the layout of its cluster. It returns nil for a standalone server.
func (s *session) layout() (*layout, error) {
	ranges, err := s.query("CLUSTER", "SLOTS")
	if client.Refused(err) {
		if client.Is(err, client.ClusterDisabled) || s.saysStandalone() {
			return nil, nil
		}
		return nil, fmt.Errorf("cannot list the primaries of the cluster; pass -c=false to use only this node: %w", err)
	} else if err != nil {
		return nil, err
	}
	myID, _ := s.query("CLUSTER", "MYID") // if this fails, the announced address is used
	l := new(layout)
	for _, r := range ranges.Elems {
		if len(r.Elems) < 3 || len(r.Elems[2].Elems) < 2 || r.Elems[0].Int < 0 || r.Elems[1].Int >= hashslot.Count {
			return nil, fmt.Errorf("%s: unexpected reply to CLUSTER SLOTS", s.addr)
		}
		node := r.Elems[2].Elems
		addr := client.PeerAddr(s.addr, node[0].Text(), node[1].Text())
		if len(node) > 2 && myID.Err() == nil && node[2].Text() == myID.Text() {
			addr = s.addr // known to work, also through a forwarded port
		}
		for slot := r.Elems[0].Int; slot <= r.Elems[1].Int; slot++ {
			l.owner[slot] = addr
		}
		if !slices.Contains(l.primaries, addr) {
			l.primaries = append(l.primaries, addr)
		}
	}
	if len(l.primaries) == 0 {
		l.primaries = []string{s.addr}
	}
	return l, nil
}

// saysStandalone reports whether HELLO, which needs no permissions, says that there is no cluster.
func (s *session) saysStandalone() bool {
	v, err := s.query("HELLO")
	return err == nil && prompt.Fields(v)["mode"].Text() != "cluster"
}
