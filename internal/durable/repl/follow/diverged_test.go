package follow

import (
	"strings"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/clients"
	"github.com/skeindb/skein/internal/durable/repl/local"
)

// A failure is skipped only if a full sync would not fix it.
func TestFailuresPassedOver(t *testing.T) {
	t.Parallel()
	slots := &command.Spec{Name: "cluster", Group: command.Cluster}
	write := &command.Spec{Name: "rpush", Group: command.Generic}
	skip, writable := func(s *local.Settings) { s.SkipModules = true }, func(s *local.Settings) { s.ReadOnly = false }
	for _, tt := range []struct {
		name    string
		f       clients.Failure
		change  func(*local.Settings)
		skipped bool
	}{
		{"slots", clients.Failure{Name: "cluster|setslot", Spec: slots, Unclear: true}, nil, true},
		{"a module's, whose data are refused", clients.Failure{Name: "graph.query", Unclear: true}, nil, false},
		{"a module's, whose data are left out", clients.Failure{Name: "graph.query", Unclear: true}, skip, true},
		{"another unknown one", clients.Failure{Name: "valuenew", Unclear: true}, skip, false},
		{"other data", clients.Failure{Name: "rpush", Spec: write}, nil, false},
		{"other data, which clients may have written", clients.Failure{Name: "rpush", Spec: write}, writable, true},
		{"an unknown option there", clients.Failure{Name: "rpush", Spec: write, Unclear: true}, writable, false},
	} {
		n := newNode(t, tt.change)
		l := &link{r: n.replica}
		for range 2 {
			if got := l.failed(&tt.f); got != tt.skipped {
				t.Errorf("%s: goes on: %v, want %v", tt.name, got, tt.skipped)
			}
		}
		if said := strings.Count(n.logs.String(), "failing commands are skipped"); tt.skipped != (said == 1) {
			t.Errorf("%s: logged %d times", tt.name, said)
		}
	}
}

// A link that held for long is followed by a short pause again.
func TestFullSyncBackoff(t *testing.T) {
	t.Parallel()
	n := newNode(t, func(s *local.Settings) { s.SkipModules = true })
	f := n.replica.follower.Load()
	step := n.replica.retry
	for i, tt := range []struct{ up, want time.Duration }{
		{0, step}, {0, 2 * step}, {0, 4 * step}, {time.Hour, step}, {step, 2 * step},
	} {
		now := time.Now()
		f.scheduleFullSync(&clients.Failure{Name: "x"}, now.Add(-tt.up))
		if got := f.until.Sub(now); got < tt.want {
			t.Errorf("pause %d: %v, want %v", i, got, tt.want)
		}
		if f.resyncWait != 2*tt.want {
			t.Errorf("pause %d: the next would be %v, want %v", i, f.resyncWait, 2*tt.want)
		}
	}
}
