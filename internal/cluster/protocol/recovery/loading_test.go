package recovery

import (
	"testing"

	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/protocol/membership"
	"github.com/skeindb/skein/internal/cluster/protocol/parttest"
	"github.com/skeindb/skein/internal/durable/provenance"
)

// The primary has loaded offset 100. The replica's load advances for a time, and never ends.
func TestPrimaryWaitsWhileNewerFilesAreLoaded(t *testing.T) {
	const advances = 2 * LongLoadWait
	for _, tt := range []struct {
		name               string
		files              uint64
		complete, restarts bool
		want               model.Millis
	}{
		{name: "newer files", files: 101, want: advances + LoadWait},
		{name: "also after a clean shutdown", files: 101, complete: true, want: advances + LoadWait},
		{name: "only during the first load", files: 101, restarts: true, want: LoadWait},
		{name: "equal files", files: 100, want: LoadWait},
		{name: "equal files after a clean shutdown", files: 100, complete: true},
	} {
		b := parttest.New("ar", membership.Neighbours{})
		b.Replicate('r', 'a')
		b.Keys[0] = 1
		if tt.complete {
			b.Env.Cfg.DataOrigin = provenance.Complete
		}
		var guard Guard
		guard.Init(&b.Env, &b.Out, &b.Members.Table, &b.Members.Links, Neighbours{Majority: healthy{}, Voters: healthy{}, Copies: healthy{}})
		guard.Start(model.Position{ID: "A", Offset: 100, Changed: 100})
		probed := model.Probed{Node: parttest.ID('r'), Status: model.ReplicaStatus{Loading: true}, Process: "1",
			Files: model.Position{ID: "A", Offset: tt.files, Changed: tt.files}}
		var waited model.Millis
		for ; guard.Active() && waited < 2*advances; waited += model.TickPeriod {
			if tt.restarts && waited%3000 == 0 {
				probed.Process += "1"
			}
			probed.LoadedBytes = uint64(min(waited, advances))
			b.Env.Now.Mono += model.TickPeriod
			guard.TakeProbed(probed)
			guard.Tick()
			b.Take()
		}
		if waited < tt.want || waited > tt.want+MinReplicaWait {
			t.Errorf("%s: it waits for %d ms, want %d", tt.name, waited, tt.want)
		}
	}
}
