package cluster

import (
	"fmt"
	"strings"
	"testing"
)

// Nodes that have secrets agree on the smallest, also after a restart, and a node that is reset
// forgets it. A node that takes no part is never sent one.
func TestSecretsConverge(t *testing.T) {
	const without = 3
	next := byte('z')
	w := newCluster(t, []int{1, 1, 0}, func(i int, s *Settings) {
		if i != without {
			s.NewSecret = func() Secret {
				next--
				return Secret{next}
			}
		}
	})
	agree := func(want Secret) {
		t.Helper()
		w.until(10*testTimeout, "one secret", func() bool {
			return w.all(func(p *peer) bool { return p == w.peers[without] || p.m.View().Secret == want })
		})
	}
	agree(Secret{next})
	w.crash(4)
	w.restart(4)
	common := Secret{next}
	agree(common)

	var e Extensions
	if w.peers[0].m.extend(&e, w.sees(0, without)); e.Secret != nil || w.peers[without].m.hasSecret() {
		t.Error("a node without a secret is sent one")
	}
	if w.peers[0].m.extend(&e, w.sees(0, 1)); e.Secret == nil || !e.SecretForSkein {
		t.Errorf("a Skein node is sent the secret %v, in Skein's form: %v", e.Secret != nil, e.SecretForSkein)
	}
	if w.peers[4].must(Reset{}); w.peers[4].m.View().Secret == common {
		t.Error("CLUSTER RESET keeps the secret")
	}
}

// A Redis is sent the secret as extension 4 only after it has sent its own.
func TestSecretOfRedis(t *testing.T) {
	w := newCluster(t, []int{0, 0}, func(i int, s *Settings) {
		if i == 0 {
			s.NewSecret = func() Secret { return Secret{'z'} }
		}
	})
	m, redis, theirs := w.peers[0].m, w.sees(0, 1), Secret{'a', 'b', 'c'}
	m.takeSecret(redis, &Message{Ext: Extensions{Secret: theirs[:]}})
	var e Extensions
	if m.extend(&e, redis); string(e.Secret) != string(theirs[:]) || e.SecretForSkein {
		t.Errorf("the Redis is sent %q, in Skein's form: %v", e.Secret, e.SecretForSkein)
	}
	if text := fmt.Sprintf("%v %+v %#v", m.secret, m.View(), m.secret); strings.Contains(text, "abc") || strings.Contains(text, "97 98 99") {
		t.Errorf("the secret is printed: %s", text)
	}
}

// Nodes with the login between nodes keep their secrets to themselves.
func TestSecretIsNotSentToNodesWithLogin(t *testing.T) {
	w := newCluster(t, []int{0, 0}, func(i int, s *Settings) {
		s.NodeLogin, s.NewSecret = true, func() Secret { return Secret{'a' + byte(i)} }
	})
	if a, b := w.peers[0].m.View(), w.peers[1].m.View(); a.Secret == b.Secret || a.Node(b.Myself().ID).Login != LoginPresent {
		t.Error("the nodes have exchanged a secret, or do not know of each other's login")
	}
}

// After FORGET, the other members agree on a secret that the forgotten node does not have.
func TestForgetRenewsTheSecret(t *testing.T) {
	drawn := byte(0)
	w := newCluster(t, []int{1, 0, 0}, func(_ int, s *Settings) {
		s.NewSecret = func() Secret {
			drawn++
			return Secret{'z', '!', '!', '!', '!', '!', '!', '!', drawn}
		}
	})
	gone := w.peers[3]
	agree := func(but *peer) bool {
		return w.all(func(p *peer) bool { return p == but || p.m.secret == w.peers[0].m.secret })
	}
	w.until(10*testTimeout, "one secret", func() bool { return agree(nil) })
	old := gone.m.secret
	w.peers[0].must(Forget{Node: gone.m.self.id.String()})
	w.until(10*testTimeout, "a new secret", func() bool { return agree(gone) })
	if now := w.peers[0].m.secret; now == old || gone.m.secret != old || now[counterLen] == old[counterLen] {
		t.Error("the forgotten node knows the secret, or its random part")
	}
}
