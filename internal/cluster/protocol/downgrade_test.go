package protocol

import (
	"testing"

	"github.com/skeindb/skein/internal/cluster/model"
)

// A node ID may come back as another server. What its last process supported must not outlive the
// first PONG of the next.
func TestNodeComesBackAsAnotherServer(t *testing.T) {
	for _, tt := range []struct {
		name       string
		mflags     uint8
		extensions bool
	}{
		{"Redis 7.0", 0, false},
		{"Valkey or Redis 8, before it knows that self accepts extensions", model.MFlagExtData, true},
	} {
		l := observerLab(t, func(s *model.Settings) {
			s.CompactBus, s.NewSecret = true, func() model.Secret { return model.Secret{'z'} }
		})
		b := l.node("b")
		pong := func(change func(*model.Message)) {
			msg := l.msg("b", model.TypePong)
			change(msg)
			l.step(model.Recv{Link: l.out[b.ID], Msg: msg})
		}
		nextPing := func() model.Envelope {
			l.clear()
			l.m.members.Gossip.SendPing(b)
			l.drain()
			return l.sentOf(model.TypePing)[0]
		}
		pong(func(msg *model.Message) {
			msg.MFlags, msg.ClusterID, msg.Features = model.MFlagExtData, 7, model.FeatureVoters|model.FeatureWatch|model.FeatureCompact
		})
		l.recv("b", &model.Message{Type: model.TypeAuthAck, Sender: b.ID, ClusterID: 7}) // only pings tell about extensions
		if e := nextPing(); !e.Compact || !l.m.View().Node(b.ID).Skein {
			t.Fatalf("a Skein node is not treated as one: %+v", e.Msg)
		}

		l.step(model.LinkDown{Link: l.out[b.ID]})
		l.run(model.TickPeriod)
		l.step(model.LinkUp{Link: l.out[b.ID]})
		pong(func(msg *model.Message) { msg.MFlags, msg.Ext = tt.mflags, model.Extensions{} })
		e := nextPing()
		if got := !e.Msg.Ext.ShardID.IsZero(); got != tt.extensions {
			t.Errorf("%s is sent extensions: %v", tt.name, got)
		}
		if v := l.m.View().Node(b.ID); e.Compact || e.Msg.Ext.Secret != nil || v.UsesSecret || v.Skein || b.Features != 0 {
			t.Errorf("%s is still treated as a current Skein: compact %v, secret %v, %+v", tt.name, e.Compact, e.Msg.Ext.Secret != nil, v)
		}
	}
}
