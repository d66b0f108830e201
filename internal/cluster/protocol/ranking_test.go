package protocol

import (
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/cluster/model"
)

// A replica ranks itself against one sibling, which may tell its position or only its offset.
func TestRankComparesHistories(t *testing.T) {
	at := func(history string, generation, offset uint64) model.Position {
		return model.Position{ID: strings.Repeat(history, 40), Generation: generation, Offset: offset, Changed: offset, HasKeys: true}
	}
	for _, tt := range []struct {
		name         string
		own, sibling model.Position
		unsynced     bool // self has not synced with its new primary
		want         int
	}{
		{"an abandoned history ranks behind", at("a", 1, 900), at("b", 2, 100), true, 1},
		{"the present history ranks first", at("b", 2, 100), at("a", 1, 900), false, 0},
		{"offsets decide if neither has synced", at("a", 1, 900), at("a", 1, 100), true, 0},
		{"an unsynced one lets Redis go first", at("a", 1, 900), at("", 0, 100), true, 3},
		{"also if the histories have no order", at("a", 0, 900), at("b", 0, 100), true, 3},
		{"a synced one does not", at("b", 2, 900), at("", 0, 100), false, 0},
	} {
		l := candidateLab(t)
		l.keys = map[int]int{0: 1}
		l.m.Step(l.m.env.Now, model.Local{PrimaryLinkUp: true, ReplOffset: tt.own.Offset, Position: tt.own})
		l.m.fitness.Tick()
		if tt.unsynced {
			l.m.fitness.Ranking.NewPrimary()
		}

		sibling := l.node("s")
		sibling.Offset = tt.sibling.Offset
		if tt.sibling.ID != "" {
			l.m.fitness.Ranking.HearStatus(sibling, model.AppendStatus(nil, 1, model.ReplicaStatus{Position: tt.sibling}))
		}
		if got, _ := l.m.rank(); got != tt.want {
			t.Errorf("%s: rank %d, want %d", tt.name, got, tt.want)
		}
	}
}
