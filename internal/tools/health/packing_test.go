package health

import (
	"strings"
	"testing"
)

// The primary takes 30 MiB, and says that it would take 80 without packing.
func TestReplicaThatDoesNotPackIsJudgedByWhatItUses(t *testing.T) {
	for _, tt := range []struct {
		usedMiB, limitMiB int64
		syncing           bool
		want              string
	}{
		{175, 30, false, "takes about 175.0 MiB"},
		{175, 100, false, "takes about 175.0 MiB"},
		{175, 200, false, ""},
		{10, 30, true, "takes at least 80"},
	} {
		primary := &Node{ID: "p", Up: true, Memory: 30 << 20, info: map[string]string{packingField: "52428800"}}
		replica := &Node{ID: "r", Primary: "p", Up: true, Replica: true, LinkUp: !tt.syncing, Syncing: tt.syncing, Memory: tt.usedMiB << 20, MaxMemory: tt.limitMiB << 20}
		e := examination{p: &Picture{Nodes: []*Node{primary, replica}}}
		e.room(replica)

		got := ""
		for _, f := range e.found {
			got += f.Text + f.Advice
		}
		if !strings.Contains(got, tt.want) || (tt.want == "") != (got == "") {
			t.Errorf("%+v: reported %q", tt, got)
		}
		if len(e.found) > 1 || strings.Contains(got, "Upgrade") {
			t.Errorf("%+v: want one warning, with advice that fits Redis: %q", tt, got)
		}
	}
}
