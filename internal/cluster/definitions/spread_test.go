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
