package definitions

import (
	"testing"
	"time"
)

func TestLaterErrorDoesNotHideARefusal(t *testing.T) {
	inWorld(t, 2, false, func(w *world, a, b *node) {
		w.do(func() { b.paused = true })
		time.AfterFunc(patience/10, func() { w.do(func() { b.away = true }) })
		if a.set(ProxyPort, "f", "1") == nil {
			w.t.Error("the change counts as confirmed")
		}
	})
}

func TestSlowNodeIsWaitedFor(t *testing.T) {
	inWorld(t, 3, false, func(w *world, a, b *node) {
		third := w.nodes[2]
		w.do(func() { b.delay, third.delay = 2*patience, 2*patience })
		a.set(ProxyPort, "alice", "on")
		b.has("[alice:on] []")

		b.set(OrdinaryPort, "alice", "")
		third.set(OrdinaryPort, "alice", "")
		if exported := a.Export(w.t.Context()); len(exported) > 0 {
			w.t.Errorf("without the votes of the slow nodes, a backup gets %s", exported)
		}

		a.stop()
		w.do(func() { a.away = true })
		b.set(ProxyPort, "alice", "off")
		b.stop() // so that only the restarted node asks
		third.stop()
		a.restart()
		a.has("[alice:off] []")
	})
}
