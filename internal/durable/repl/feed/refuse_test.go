package feed

import (
	"fmt"
	"testing"
	"time"
)

// The first cut costs nothing, each further one a longer time.
func TestSlowReplicas(t *testing.T) {
	var m slowReplicas
	now := streamPoint{at: time.Unix(1000, 0)}
	for i, want := range []time.Duration{0, refuseFirst, 2 * refuseFirst, 4 * refuseFirst} {
		if got := m.cut("a:1", now); got != want {
			t.Errorf("cut %d: refused for %v, want %v", i+1, got, want)
		}
	}
	for range 20 {
		m.cut("a:1", now)
	}
	if got, first := m.left("a:1", now); got != refuseMost || !first {
		t.Errorf("in the end refused for %v, first %v; want %v, true", got, first, refuseMost)
	}
	if _, first := m.left("a:1", now); first {
		t.Errorf("each refusal is told")
	}
	if got, _ := m.left("a:1", streamPoint{at: now.at.Add(refuseMost)}); got != 0 {
		t.Errorf("after the time still refused for %v", got)
	}
	if got, _ := m.left("b:1", now); got != 0 {
		t.Errorf("another one is refused for %v", got)
	}
	for i := range 2 * slowMost {
		m.cut(fmt.Sprint("c:", i), now)
	}
	if len(m) > slowMost {
		t.Errorf("%d replicas remembered, the bound is %d", len(m), slowMost)
	}
}

func TestRefusalEndsWithTheLoad(t *testing.T) {
	var slow slowReplicas
	now := streamPoint{at: time.Unix(1e9, 0), offset: 1 << 30}
	// write lets seconds pass, in each of which the replica asks, and reports whether it is refused after them.
	write := func(seconds int, rate int64) (refused bool) {
		for range seconds {
			now = streamPoint{now.at.Add(time.Second), now.offset + rate}
			left, _ := slow.left("replica", now)
			refused = left > 0
		}
		return refused
	}

	slow.cut("replica", now)
	if write(10, 1000) {
		t.Fatal("refused after one cut")
	}
	slow.cut("replica", now)
	if !write(20, 400) || !write(2, 0) || !write(8, 1000) {
		t.Fatal("let in while the load lasts")
	}
	if write(10, 100) {
		t.Fatal("refused after the load")
	}
	if got := slow.cut("replica", now); got != 2*refuseFirst {
		t.Errorf("the next cut is refused for %v, want %v", got, 2*refuseFirst)
	}
}
