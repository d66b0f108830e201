package byslot

import (
	"testing"
	"time"

	"github.com/skeindb/skein/internal/command/upkeep"
)

func TestOutrunTargetSlowsWritersAndDelaysThePause(t *testing.T) {
	for _, maySlow := range []bool{true, false} {
		l := targetLag{brake: new(upkeep.Brake), slots: &upkeep.Slots{1}}
		now := time.Unix(1000, 0)
		for step := range int64(50) {
			now = now.Add(tickEvery)
			l.update(4*step, step, WaitingToPause, maySlow, now)
		}
		if slowed := l.brake.Share(0) == upkeep.LeastShare; slowed != maySlow || l.draining(now) != maySlow {
			t.Errorf("maySlow %v: slowed %v, draining %v", maySlow, slowed, l.draining(now))
		}

		for step := range int64(drainPatience / tickEvery) {
			now = now.Add(tickEvery)
			l.update(4*(50+step), 50+step, WaitingToPause, maySlow, now)
		}
		if l.draining(now) {
			t.Error("the hand-over waits without end")
		}

		l.release()
		l.update(1000, 200, WaitingToPause, maySlow, now)
		if l.brake.On() {
			t.Error("writers are slowed after the job")
		}
	}
}
