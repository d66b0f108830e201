package bus

import (
	"net"
	"strconv"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/cluster/linkauth"
	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/protocol"
	"github.com/skeindb/skein/internal/cluster/wire"
)

// Each link sends a request for a vote and then a PING. The PING is always answered, and the request
// reaches the machine only if it is from and for the nodes that the link was authenticated for.
func TestLinksAreBoundToTheirNodes(t *testing.T) {
	const secret = "secret"
	n := newNodeWith(t, func(o *Options) {
		if err := o.Config.Assign("cluster-secret", secret); err != nil {
			t.Fatal(err)
		}
	})
	id := func(c byte) (id model.NodeID) {
		for i := range id {
			id[i] = c
		}
		return id
	}
	self, dialer, other := n.View().Myself().ID, id('a'), id('b')
	requests := func() (count uint64) {
		n.call(untilRun, func(m *protocol.Machine, _ model.Times) { count = m.Counters().Received[model.TypeAuthRequest] })
		return count
	}
	for _, tt := range []struct {
		name       string
		sender, to model.NodeID
		want       uint64
	}{
		{"a link to this node", dialer, self, 1},
		{"a link after CLUSTER MEET", dialer, model.NodeID{}, 1},
		{"a link that was meant for another node", dialer, other, 0},
		{"a message of another node", other, self, 0},
	} {
		before := requests()
		conn, err := net.Dial("tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(n.port)))
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		conn.SetDeadline(time.Now().Add(patience))
		sealed, err := linkauth.Dial(conn, secret, linkauth.Ends{From: dialer, To: tt.to})
		if err != nil {
			t.Fatalf("%s: %v", tt.name, err)
		}
		sealed.Write(wire.Encode(nil, &model.Message{Type: model.TypeAuthRequest, Sender: tt.sender}))
		sealed.Write(wire.Encode(nil, &model.Message{Type: model.TypePing, Sender: dialer}))
		if _, err := sealed.Read(make([]byte, 1)); err != nil {
			t.Fatalf("%s: no answer to the PING: %v", tt.name, err)
		}
		if got := requests() - before; got != tt.want {
			t.Errorf("%s: %d requests arrived, want %d", tt.name, got, tt.want)
		}
	}
}

// A peer that is killed hangs up once or twice at one moment. That is no reason to suspect its secret.
func TestOnlyRepeatedHangupsAreRefusals(t *testing.T) {
	var h hangups
	for _, tt := range []struct {
		addr string
		at   model.Millis
		want bool
	}{
		{"a", 1000, false}, {"a", 1001, false}, {"b", 1600, false}, {"a", 1600, true}, {"a", 60_000, false},
	} {
		if got := h.repeated(tt.addr, tt.at); got != tt.want {
			t.Errorf("%s at %d: %v, want %v", tt.addr, tt.at, got, tt.want)
		}
	}
}

// On a link that this node has opened, only the expected node may send more than a PONG.
func TestDialledLinksAreBoundToTheirNode(t *testing.T) {
	expected, other := model.NodeID{'a'}, model.NodeID{'b'}
	for _, to := range []model.NodeID{expected, {}} { // the second is a link after CLUSTER MEET
		l := &link{id: 1, secret: "secret", ends: linkauth.Ends{To: to}}
		if !l.fitsEnds(&model.Message{Type: model.TypePong, Sender: expected}) || !l.fitsEnds(&model.Message{Type: model.TypePong, Sender: other}) ||
			!l.fitsEnds(&model.Message{Type: model.TypeAuthAck, Sender: expected}) || l.fitsEnds(&model.Message{Type: model.TypeAuthAck, Sender: other}) {
			t.Errorf("a link that was opened to %q takes the wrong messages", to)
		}
	}
}
