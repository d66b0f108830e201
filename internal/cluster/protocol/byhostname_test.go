package protocol

import (
	"fmt"
	"testing"

	"github.com/skeindb/skein/internal/cluster/model"
)

// All nodes are restarted at once, each with a new address or with one that another had before. By their
// names they find each other again, once the name server knows the new addresses, and nobody is promoted: a replica's election would
// mean that its primary had been taken for dead.
func TestAllAddressesChangeAtOnce(t *testing.T) {
	for _, tt := range []struct{ byHostname, traded bool }{{true, true}, {true, false}, {false, true}, {false, false}} {
		byHostname := tt.byHostname
		t.Run(fmt.Sprintf("%+v", tt), func(t *testing.T) {
			w := newCluster(t, []int{1, 1, 1}, func(i int, s *model.Settings) {
				s.Hostname = fmt.Sprint("node", i)
				s.ByHostname = byHostname
			})
			w.until(10*testTimeout, "all know all names", func() bool {
				return w.all(func(p *peer) bool {
					for _, n := range p.saved.Nodes {
						if n.Hostname == "" {
							return false
						}
					}
					return true
				})
			})
			primaries := map[model.NodeID]bool{}
			var ips []string
			w.names = map[string]string{}
			for i, p := range w.peers {
				primaries[w.id(i)] = p.m.self.IsPrimary()
				ips = append(ips, p.ip)
				w.names[p.cfg.Hostname] = p.ip
				w.crash(i)
			}
			w.run(100)
			for i, p := range w.peers {
				p.ip = ips[(i+1)%len(ips)]
				if !tt.traded {
					p.ip = fmt.Sprint("10.9.0.", i+1)
				}
			}
			for i := range w.peers {
				w.restart(i)
			}
			w.run(testTimeout / 2) // while the name server has the old addresses
			for _, p := range w.peers {
				w.names[p.cfg.Hostname] = p.ip
			}
			found := func() bool {
				return w.settled() && w.all(func(p *peer) bool {
					for _, n := range p.m.nodes.All {
						if o := w.byID(n.ID); n.Addr.IP != o.ip || n.Out == nil && n != p.m.self {
							return false
						}
					}
					return true
				})
			}
			if !byHostname {
				// What the setting is for: without it they stay lost, unless they reach each other at the old addresses.
				w.run(20 * testTimeout)
				if found() != tt.traded {
					t.Errorf("the nodes find each other without names: %v", found())
				}
				return
			}
			w.until(5*testTimeout, "all are where they are", found)
			for i, p := range w.peers {
				if p.m.self.IsPrimary() != primaries[w.id(i)] {
					t.Errorf("node %d has changed its role", i)
				}
			}
		})
	}
}
