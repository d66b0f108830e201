package protocol

import (
	"fmt"
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/cluster/model"
)

// Nodes that have secrets agree on the smallest, also after a restart, and a node that is reset
// forgets it. A node that takes no part is never sent one.
func TestSecretsConverge(t *testing.T) {
	const without = 3
	next := byte('z')
	w := newCluster(t, []int{1, 1, 0}, func(i int, s *model.Settings) {
		if i != without {
			s.NewSecret = func() model.Secret {
				next--
				return model.Secret{next}
			}
		}
	})
	agree := func(want model.Secret) {
		t.Helper()
		w.until(10*testTimeout, "one secret", func() bool {
			return w.all(func(p *peer) bool { return p == w.peers[without] || p.m.View().Secret == want })
		})
	}
	agree(model.Secret{next})
	w.crash(4)
	w.restart(4)
	common := model.Secret{next}
	agree(common)

	if e := w.peers[0].m.pongFor(w.sees(0, without)).Ext; e.Secret != nil || w.peers[without].m.View().Secret != (model.Secret{}) {
		t.Error("a node without a secret is sent one")
	}
	if e := w.peers[0].m.pongFor(w.sees(0, 1)).Ext; e.Secret == nil || !e.SecretForSkein {
		t.Errorf("a Skein node is sent the secret %v, in Skein's form: %v", e.Secret != nil, e.SecretForSkein)
	}
	if w.peers[4].must(model.Reset{}); w.peers[4].m.View().Secret == common {
		t.Error("CLUSTER RESET keeps the secret")
	}
}

// A Redis is sent the secret as extension 4 only after it has sent its own.
func TestSecretOfRedis(t *testing.T) {
	w := newCluster(t, []int{0, 0}, func(i int, s *model.Settings) {
		if i == 0 {
			s.NewSecret = func() model.Secret { return model.Secret{'z'} }
		}
	})
	m, redis, theirs := w.peers[0].m, w.sees(0, 1), model.Secret{'a', 'b', 'c'}
	m.members.Gossip.TakeSecret(redis, &model.Message{Ext: model.Extensions{Secret: theirs[:]}})
	if e := m.pongFor(redis).Ext; string(e.Secret) != string(theirs[:]) || e.SecretForSkein {
		t.Errorf("the Redis is sent %q, in Skein's form: %v", e.Secret, e.SecretForSkein)
	}
	if text := fmt.Sprintf("%v %+v %#v", m.View().Secret, m.View(), m.View().Secret); strings.Contains(text, "abc") || strings.Contains(text, "97 98 99") {
		t.Errorf("the secret is printed: %s", text)
	}
}

// Nodes with the login between nodes keep their secrets to themselves.
func TestSecretIsNotSentToNodesWithLogin(t *testing.T) {
	w := newCluster(t, []int{0, 0}, func(i int, s *model.Settings) {
		s.NodeLogin, s.NewSecret = true, func() model.Secret { return model.Secret{'a' + byte(i)} }
	})
	if a, b := w.peers[0].m.View(), w.peers[1].m.View(); a.Secret == b.Secret || a.Node(b.Myself().ID).Login != model.LoginPresent {
		t.Error("the nodes have exchanged a secret, or do not know of each other's login")
	}
}

// After FORGET, the other members agree on a secret that the forgotten node does not have.
func TestForgetRenewsTheSecret(t *testing.T) {
	drawn := byte(0)
	w := newCluster(t, []int{1, 0, 0}, func(_ int, s *model.Settings) {
		s.NewSecret = func() model.Secret {
			drawn++
			return model.Secret{'z', '!', '!', '!', '!', '!', '!', '!', drawn}
		}
	})
	gone := w.peers[3]
	agree := func(but *peer) bool {
		return w.all(func(p *peer) bool { return p == but || p.m.View().Secret == w.peers[0].m.View().Secret })
	}
	w.until(10*testTimeout, "one secret", func() bool { return agree(nil) })
	old := gone.m.View().Secret
	w.peers[0].must(model.Forget{Node: gone.m.self.ID.String()})
	w.until(10*testTimeout, "a new secret", func() bool { return agree(gone) })
	if now := w.peers[0].m.View().Secret; now == old || gone.m.View().Secret != old || now[8] == old[8] {
		t.Error("the forgotten node knows the secret, or its random part")
	}
}
