package yield

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestWorkYieldsLessOftenOnlyWhileClientsAreSilent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const steps = int(lullAfter / shortest)
		var first, second Lull
		check := func(when string, want int) {
			t.Helper()
			var yields [2]int
			for range steps {
				for i, l := range []*Lull{&first, &second} {
					if !l.Lasts() {
						yields[i]++
					}
				}
				time.Sleep(shortest)
			}
			if yields != [2]int{want, want} {
				t.Errorf("%s, two workers yield %v times in %d steps, want %d", when, yields, steps, want)
			}
		}

		NoteRequest() // which has started the work
		check("at first", int(lullAfter/longest))
		NoteRequest()
		check("after a request", steps)
		check("later", int(lullAfter/longest))
	})
}
