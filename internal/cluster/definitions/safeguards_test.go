package definitions

import "testing"

// Two libraries have swapped their functions while a node was down. That is no conflict, so neither is deleted.
func TestSwappedFunctionsArriveTogether(t *testing.T) {
	inWorld(t, 2, true, func(w *world, a, b *node) {
		a.set(OrdinaryPort, "x", "f()")
		a.set(OrdinaryPort, "y", "g()")
		w.do(func() { b.away = true })
		a.set(OrdinaryPort, "x", "h()")
		a.set(OrdinaryPort, "y", "f()")
		a.set(OrdinaryPort, "x", "g()")
		b.restart()
		w.endWith("[] [x:g() y:f()]")
	})
}

func TestNodeOutsideAClusterExchangesNothing(t *testing.T) {
	inWorld(t, 2, true, func(w *world, a, b *node) {
		w.do(func() { b.alone = true })
		b.Observe(b.view())
		a.set(ProxyPort, "alice", "cluster")
		b.set(ProxyPort, "bob", "stranger")
		if answer, _ := b.Answer(Message{Sums: map[string]string{"user": "other"}, Entries: a.Table()}); len(answer.Entries) > 0 {
			w.t.Errorf("the node gives the cluster %s", answer.Entries)
		}
		b.has("[bob:stranger] []")
	})
}
