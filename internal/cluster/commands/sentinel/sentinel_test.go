package sentinel

import (
	"testing"

	"github.com/skeindb/skein/internal/cluster/model"
)

func TestEverySkeinNodeIsASentinel(t *testing.T) {
	for _, tt := range []struct {
		name string
		node model.NodeView
		want bool
	}{
		{"in a cluster without an id", model.NodeView{Catalog: true}, true},
		{"an older release", model.NodeView{Skein: true}, true},
		{"a Redis", model.NodeView{}, false},
	} {
		q := query{view: &model.View{Nodes: []*model.NodeView{{Catalog: true}, &tt.node}}}
		if listed := q.nodes(q.isOtherSentinel); (len(listed) == 1) != tt.want {
			t.Errorf("%s: %d other sentinels are listed", tt.name, len(listed))
		}
	}
}
