package nodesconf

import (
	"slices"
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/cluster/model"
)

func TestMarks(t *testing.T) {
	id := strings.Repeat("a", 40)
	marks := []model.SlotMark{{Slot: 0, Node: model.NodeID([]byte(id))}, {Slot: 16383, Node: model.NodeID([]byte(id))}}
	text := "0:" + id + ",16383:" + id
	if got := string(appendMarks(nil, " divided ", marks)); got != " divided "+text {
		t.Errorf("written as %q", got)
	}
	if got, err := parseMarks(text); err != nil || !slices.Equal(got, marks) {
		t.Errorf("read as %v, %v", got, err)
	}
	for _, bad := range []string{"", "5", "5:abc", "16384:" + id, text + ","} {
		if _, err := parseMarks(bad); err == nil {
			t.Errorf("%q is accepted", bad)
		}
	}
}
