package cli

import (
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/skeindb/skein/internal/base/hashslot"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/tools/client"
)

// redirect is a MOVED or ASK reply.
type redirect struct {
	ask  bool
	slot int
	addr string
}

func (s *session) redirect(v resp.Reply) (to redirect, ok bool) {
	if v.Err() == nil {
		return to, false
	}
	word := strings.Fields(v.Text())
	if len(word) != 3 || word[0] != "MOVED" && word[0] != "ASK" {
		return to, false
	}
	slot, err := strconv.Atoi(word[1])
	colon := strings.LastIndexByte(word[2], ':') // an IPv6 address comes without brackets
	if err != nil || slot < 0 || slot >= hashslot.Count || colon < 0 {
		return to, false
	}
	return redirect{word[0] == "ASK", slot, s.peerAddr(word[2][:colon], word[2][colon+1:])}, true
}

// peerAddr returns the address of a node that this one has named. Without a host, it is on the
// same host as this one.
func (s *session) peerAddr(host, port string) string {
	if host == "" || host == "?" {
		var err error
		if host, _, err = net.SplitHostPort(s.addr); err != nil {
			host = "127.0.0.1" // the session uses a Unix socket
		}
	}
	return net.JoinHostPort(strings.Trim(host, "[]"), port)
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
		if strings.Contains(err.Error(), "cluster support disabled") || s.saysStandalone() {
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
		addr := s.peerAddr(node[0].Text(), node[1].Text())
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
	return err == nil && fields(v)["mode"].Text() != "cluster"
}

// fields returns a map reply, which RESP2 sends as a flat array.
func fields(v resp.Reply) map[string]resp.Reply {
	m := map[string]resp.Reply{}
	for i := 0; i+1 < len(v.Elems); i += 2 {
		m[v.Elems[i].Text()] = v.Elems[i+1]
	}
	return m
}
