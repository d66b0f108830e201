package protocol

import (
	"testing"

	"github.com/skeindb/skein/internal/cluster/model"
)

func TestRestartedNodeLearnsItsAddress(t *testing.T) {
	const stored = "stored"
	for _, tt := range []struct {
		name    string
		pingsAt []string
		want    string
	}{
		{"nobody has reached it", nil, stored},
		{"it has moved", []string{"10.9.9.1"}, "10.9.9.1"},
		{"to several addresses", []string{"10.9.9.1", "10.9.9.2"}, "10.9.9.1"},
		{"a peer uses its second address", []string{"10.9.9.1", stored, "10.9.9.1"}, stored},
	} {
		l := observerLab(t)
		conf := l.m.Conf()
		conf.Nodes[0].Addr.IP = stored
		m := New(l.m.Settings(), l.m.env.Rand, conf, l.times())
		for _, local := range tt.pingsAt {
			m.members.Admission.LearnOwnIP(&model.Message{Type: model.TypePing}, local)
		}
		if got := m.self.Addr.IP; got != tt.want {
			t.Errorf("%s: its address is %q, want %q", tt.name, got, tt.want)
		}
	}
}
