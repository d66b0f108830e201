package grid

import "testing"

func TestOnlyACellThatStaysSlowFails(t *testing.T) {
	for _, tt := range []struct {
		name string
		ours []float64 // by measurement; the last one repeats
		want bool
	}{
		{"a fifth slower than the better release is allowed", []float64{80}, false},
		{"more is not, although the other release is slower still", []float64{79}, true},
		{"one slow measurement is noise", []float64{10, 100}, false},
		{"and so is one fast measurement among slow ones", []float64{10, 100, 10}, true},
	} {
		asked := 0
		rates := compare(3, []string{"ours", "slow release", "fast release"}, func(name string) float64 {
			if name != "ours" {
				return map[string]float64{"slow release": 1, "fast release": 100}[name]
			}
			asked++
			return tt.ours[min(asked, len(tt.ours))-1]
		})
		if got := tooSlow(rates); got != tt.want {
			t.Errorf("%s: rates %v, too slow: %v", tt.name, rates, got)
		}
	}
}
