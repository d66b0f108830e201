package cluster

import "testing"

// A node ID may come back as another server. What its last process supported must not outlive the
// first PONG of the next.
func TestNodeComesBackAsAnotherServer(t *testing.T) {
	for _, tt := range []struct {
		name       string
		mflags     uint8
		extensions bool
	}{
		{"Redis 7.0", 0, false},
		{"an older Skein, Valkey or Redis 8, before it knows that self accepts extensions", MFlagExtData, true},
	} {
		l := observerLab(t, func(s *Settings) {
			s.CompactBus, s.NewSecret = true, func() Secret { return Secret{'z'} }
		})
		b := l.node("b")
		pong := func(change func(*Message)) {
			msg := l.msg("b", TypePong)
			change(msg)
			l.step(Recv{Link: l.out[b.id], Msg: msg})
		}
		nextPing := func() Envelope {
			l.clear()
			l.m.sendPing(b)
			l.drain()
			return l.sentOf(TypePing)[0]
		}
		pong(func(msg *Message) {
			msg.MFlags, msg.ClusterID, msg.Features = MFlagExtData|MFlagSecret, 7, FeatureVoters|FeatureWatch|FeatureCompact
		})
		l.recv("b", &Message{Type: TypeAuthAck, Sender: b.id, ClusterID: 7}) // only pings tell about extensions
		if e := nextPing(); !e.Compact || e.Msg.Ext.Secret == nil || !l.m.View().Node(b.id).Skein {
			t.Fatalf("a Skein node is not treated as one: %+v", e.Msg)
		}

		l.step(LinkDown{Link: l.out[b.id]})
		l.run(TickPeriod)
		l.step(LinkUp{l.out[b.id]})
		pong(func(msg *Message) { msg.MFlags, msg.Ext = tt.mflags, Extensions{} })
		e := nextPing()
		if got := !e.Msg.Ext.ShardID.IsZero(); got != tt.extensions {
			t.Errorf("%s is sent extensions: %v", tt.name, got)
		}
		if v := l.m.View().Node(b.id); e.Compact || e.Msg.Ext.Secret != nil || v.SecretKind != SecretNone || v.Skein || b.features != 0 {
			t.Errorf("%s is still treated as a current Skein: compact %v, secret %v, %+v", tt.name, e.Compact, e.Msg.Ext.Secret != nil, v)
		}
	}
}
