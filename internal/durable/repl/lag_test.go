package repl

import (
	"testing"
	"time"

	"github.com/skeindb/skein/internal/command/upkeep"
)

func TestWritersAreSlowedOnlyIfNoSuccessorKeepsUp(t *testing.T) {
	type follower struct {
		percent int64 // of the writers' speed
		tool    bool
		id      string
	}
	for name, tt := range map[string]struct {
		followers []follower
		slowed    bool
	}{
		"no replica":                  {nil, false},
		"all are outrun":              {[]follower{{percent: 20}, {percent: 50}}, true},
		"one keeps up":                {[]follower{{percent: 20}, {percent: 100}}, false},
		"a slow backup":               {[]follower{{percent: 20, tool: true}}, false},
		"only a backup keeps up":      {[]follower{{percent: 20}, {percent: 100, tool: true}}, true},
		"a frozen replica":            {[]follower{{percent: 0}}, false},
		"one is frozen, one outrun":   {[]follower{{percent: 0}, {percent: 20}}, true},
		"it may not take over anyway": {[]follower{{percent: 20, id: "unfit"}}, false},
	} {
		r := &Repl{o: Options{Fit: func(id string) bool { return id != "unfit" }}}
		for _, f := range tt.followers {
			r.peers = append(r.peers, &peer{r: r, state: peerOnline, observer: f.tool, nodeID: f.id})
		}

		now := time.Unix(1000, 0)
		for step := range int64(100) {
			now = now.Add(tickEvery)
			r.lag.stream.Note(100*step, now)
			for i, f := range tt.followers {
				r.peers[i].progress.Report(&r.lag.stream, f.percent*step, true, now)
			}
		}
		if share := r.shareLocked(now); (share != upkeep.Unlimited) != tt.slowed {
			t.Errorf("%s: the share is %v", name, share)
		}
	}
}
