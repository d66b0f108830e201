package protocol

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/cluster/model"
)

var firstSecret = model.Secret{'z', '!', '!', '!', '!', '!', '!', '!'}

// secretLab returns a node whose secrets are firstSecret with a count at the end.
func secretLab(t *testing.T) *lab {
	drawn := byte(0)
	return observerLab(t, func(s *model.Settings) {
		s.NewSecret = func() model.Secret {
			secret := firstSecret
			drawn++
			secret[8] = drawn
			return secret
		}
	})
}

// pingAsRedis8 lets a member send its secret.
func (l *lab) pingAsRedis8(from string, secret model.Secret) {
	msg := l.msg(from, model.TypePing)
	msg.Features, msg.MFlags, msg.Ext.Secret = 0, model.MFlagExtData, secret[:]
	l.recv(from, msg)
}

func TestSmallerSecretWins(t *testing.T) {
	l := secretLab(t)
	own, smaller := l.m.View().Secret, model.Secret{'a', 'b', 'c'}
	for _, step := range [][2]model.Secret{{{'~'}, own}, {{}, own}, {smaller, smaller}} {
		l.pingAsRedis8("b", step[0])
		if got := l.m.pongFor(l.node("b")).Ext.Secret; string(got) != string(step[1][:]) {
			t.Errorf("after the secret %q, the Redis is sent %q", step[0][:], got)
		}
	}

	if text := fmt.Sprintf("%v %+v %#v", l.m.View().Secret, l.m.View(), l.m.View().Secret); strings.Contains(text, "abc") || strings.Contains(text, "97 98 99") {
		t.Errorf("the secret is printed: %s", text)
	}
	if refusal := l.admin(model.Reset{}); refusal != "" || l.m.View().Secret == smaller {
		t.Errorf("CLUSTER RESET keeps the secret: %q", refusal)
	}
}

// Method: a Redis 8 has sent its secret, and then a ping without one comes under its ID.
func TestOnlyRedis8IsSentTheSecret(t *testing.T) {
	for name, tt := range map[string]struct {
		next model.Message
		sent bool
	}{
		"Redis 8, before it knows that self accepts extensions": {model.Message{MFlags: model.MFlagExtData}, true},
		"Redis 7.0": {model.Message{}, false},
		"Valkey":    {model.Message{MFlags: model.MFlagExtData, Ext: model.Extensions{ShardID: nid("b")}}, false},
		"Skein":     {model.Message{MFlags: model.MFlagExtData, Features: model.FeatureLogin}, false},
	} {
		l := secretLab(t)
		l.pingAsRedis8("b", model.Secret{'a'})
		if l.m.pongFor(l.node("c")).Ext.Secret != nil {
			t.Error("a node that has sent no secret is sent one")
		}

		msg := l.msg("b", model.TypePing)
		msg.Features, msg.MFlags, msg.Ext = tt.next.Features, tt.next.MFlags, tt.next.Ext
		l.recv("b", msg)
		sent, accepted := l.m.pongFor(l.node("b")).Ext.Secret != nil, l.m.View().Node(nid("b")).UsesSecret
		if sent != tt.sent || accepted != tt.sent {
			t.Errorf("%s is sent the secret: %v, and may log in with it: %v", name, sent, accepted)
		}
	}
}

// After FORGET, the remaining Redis is told a secret that it will adopt, and that the forgotten one does not have.
func TestForgetRenewsTheSecret(t *testing.T) {
	l := secretLab(t)
	old := l.m.View().Secret
	l.pingAsRedis8("b", old)
	l.pingAsRedis8("c", old)
	if refusal := l.admin(model.Forget{Node: nid("c").String()}); refusal != "" {
		t.Fatal(refusal)
	}

	l.pingAsRedis8("b", old)
	if now := l.m.pongFor(l.node("b")).Ext.Secret; bytes.Compare(now, old[:]) >= 0 || now[8] == old[8] {
		t.Errorf("the secret %q follows %q", now, old[:])
	}
}
