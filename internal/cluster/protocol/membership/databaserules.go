package membership

import "github.com/skeindb/skein/internal/cluster/model"

// A node that has rules for unsharded databases tells them to all others. The state machine only carries
// the text; package unshard gives it its meaning.

const (
	rulesRetryTicks   uint64 = 10  // between two messages to a node that has announced something else
	rulesRefreshTicks uint64 = 100 // and to any other
)

// toldRules is what a node was last told, and on which link.
type toldRules struct {
	text string
	link *Link
}

// TickDatabaseRules announces Settings.DatabaseRules.
func (gs *Gossip) TickDatabaseRules() {
	own := gs.env.Cfg.DatabaseRules
	if own == "" {
		return
	}
	for _, n := range gs.nodes.All {
		if n == gs.self || n.Features&model.FeatureVoters == 0 {
			continue
		}
		if n.Out == nil { // it may return as another release
			gs.TakeDatabaseRules(n, "")
			continue
		}
		due := gs.env.Ticks%rulesRefreshTicks == 0 || n.databaseRules != own && gs.env.Ticks%rulesRetryTicks == 0
		if now := (toldRules{own, n.Out}); due || n.toldRules != now {
			gs.links.Send(n.Out, gs.links.PeerMessage(model.PeerDatabaseRules, []byte(own)))
			n.toldRules = now
		}
	}
}

// TakeDatabaseRules stores what n has announced.
func (gs *Gossip) TakeDatabaseRules(n *Node, text string) {
	if n.databaseRules != text {
		n.databaseRules, n.toldRules = text, toldRules{}
		gs.nodes.Changed(n)
	}
}
