package growth

import (
	"strings"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/types"
)

// There is a mark where growth is worse than the peer's, and none where one of them is
// quicker throughout or too quick to tell.
func TestBeyond(t *testing.T) {
	ms := func(a, b, c float64) times {
		return times{time.Duration(a * 1e6), time.Duration(b * 1e6), time.Duration(c * 1e6)}
	}
	for _, tt := range []struct {
		name        string
		skein, peer times
		mark        bool
	}{
		{"both in proportion, one slower", ms(5, 50, 500), ms(1, 10, 100), false},
		{"with the square", ms(1, 100, 10000), ms(1, 10, 100), true},
		{"only from some size on", ms(1, 10, 1000), ms(1, 10, 100), true},
		{"in proportion, the peer does not grow", ms(1, 10, 100), ms(1, 1, 1), true},
		{"too quick to tell", ms(0.1, 0.4, 3), ms(0.1, 0.1, 0.5), false},
		{"neither grows", ms(30, 31, 30), ms(1, 1, 1), false},
	} {
		if got := tt.skein.beyond(tt.peer); got > 1.5 != tt.mark {
			t.Errorf("%s: %.2f times the peer's growth, want a mark: %v", tt.name, got, tt.mark)
		}
	}
}

func TestOnlyLastingGrowthIsMarked(t *testing.T) {
	marked := func(least []times) bool { return least[0].beyond(times{1e7, 1e8, 1e9}) > 1.5 }
	for _, tt := range []struct {
		fastRound, wantRounds int
		mark                  bool
	}{{2, 3, false}, {4, 12, false}, {13, 12, true}} {
		rounds := 0
		least, err := leastTimes(3, 10, func(n int) ([]time.Duration, error) {
			if n == 1000 {
				if rounds++; rounds != tt.fastRound {
					n *= 2
				}
			}
			return []time.Duration{time.Duration(n) * time.Millisecond}, nil
		}, marked)
		if err != nil || rounds != tt.wantRounds || marked(least) != tt.mark {
			t.Errorf("%+v: got %v, %v after %d rounds", tt, least, err, rounds)
		}
	}
}

func TestEveryCommandOfTheNewerTypesIsMeasured(t *testing.T) {
	measured := map[string]bool{}
	for _, sub := range subjects {
		for _, line := range lines(sub.constant + ";" + sub.linear) {
			measured[strings.ToLower(strings.Fields(repeated.ReplaceAllString(line, ""))[0])] = true
		}
	}
	for _, spec := range types.Specs() {
		if name := strings.ToLower(spec.Name); (spec.Group.Module != nil || spec.Group.Name == "array") && !measured[name] {
			t.Errorf("no subject measures %s", name)
		}
	}
}
