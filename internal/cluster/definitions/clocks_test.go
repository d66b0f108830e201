package definitions

import (
	"testing"
	"time"

	"github.com/skeindb/skein/internal/base/clock"
)

func TestRunningNodeTakesAChangeWhateverItsClockSaid(t *testing.T) {
	for _, corrected := range []bool{false, true} {
		inWorld(t, 2, false, func(w *world, a, b *node) {
			b.clock.Move(24 * time.Hour)
			w.do(func() { b.config["alice"] = "r" })
			b.restart()
			if corrected {
				w.do(func() { b.clock = new(clock.Clock) })
				b.restart()
			}

			time.Sleep(round)
			a.set(ProxyPort, "alice", "rwx")
			b.has("[alice:rwx] []")
		})
	}
}

func TestDeletionByASlowClockReachesANodeThatWasAway(t *testing.T) {
	inWorld(t, 2, false, func(w *world, a, b *node) {
		w.do(func() { b.config["alice"] = "on" })
		b.restart()
		b.clock.Move(24 * time.Hour)
		manyDeletions("user", b, a)

		w.do(func() { b.away = true })
		a.set(ProxyPort, "alice", "")
		w.do(func() { b.away = false })
		w.endWith("[] []")
	})
}
