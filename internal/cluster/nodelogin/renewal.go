package nodelogin

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"net"
	"slices"
	"sync"

	"github.com/skeindb/skein/internal/cluster/model"
)

// A connection that is busy or blocked cannot log in again. So one login with a new cluster-secret renews all
// connections between the same two processes. The acceptor recognizes the dialer by a token in the sealed
// response, because whoever has the old secret can claim any node ID. The dialer goes by the address.

// proofs are the latest secrets that the nodes at the other end have proved.
type proofs struct {
	mu     sync.Mutex // a leaf
	byNode map[model.NodeID]proof
}

type proof struct {
	by   string // a token or an address
	keys [2]key // a node accepts two secrets at most
}

func (p *proofs) note(id model.NodeID, by string, k key) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if old := p.byNode[id]; old.by != by {
		p.byNode[id] = proof{by, [2]key{k}}
	} else if old.keys[0] != k {
		p.byNode[id] = proof{by, [2]key{k, old.keys[0]}}
	}
}

func (p *proofs) has(id model.NodeID, by string, accepted []key) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	last := p.byNode[id]
	return by != "" && last.by == by && (slices.Contains(accepted, last.keys[0]) || slices.Contains(accepted, last.keys[1]))
}

// tokenFor returns this process's token at a node, which is of no use at any other.
func (l *Logins) tokenFor(id model.NodeID) string {
	return fmt.Sprintf("%.16x", sha256.Sum256([]byte(l.seed+id.String())))
}

func hostOf(conn net.Conn) string {
	host, _, _ := net.SplitHostPort(conn.RemoteAddr().String())
	return cmp.Or(host, "local")
}

// Unrenewed returns the members at which this node has last logged in with something other than its cluster-secret.
func (l *Logins) Unrenewed() (ids []model.NodeID) {
	secret, v := l.o.Config.ClusterSecret.Get(), l.o.View()
	l.dialed.mu.Lock()
	defer l.dialed.mu.Unlock()
	for id, last := range l.dialed.byNode {
		if secret != "" && last.keys[0] != secretKey(secret) && member(v, id) != nil {
			ids = append(ids, id)
		}
	}
	return ids
}
