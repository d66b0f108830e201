package health

import (
	"testing"
	"time"
)

func TestRatioOfAnIdleNodeEnds(t *testing.T) {
	var r ratio
	began := time.Unix(100, 0)
	r.update(began, 6, 2)
	r.update(began.Add(time.Second), 6, 2)
	if r.value == nil || *r.value != 3 {
		t.Errorf("after an idle second, the value is %v, want 3", r.value)
	}
	r.update(began.Add(ratioLife+time.Second), 6, 2)
	if r.value != nil {
		t.Errorf("an idle node still has the value %v", *r.value)
	}
}

func TestOneOperationIsSingular(t *testing.T) {
	p := &Picture{Nodes: []*Node{{Ops: 1}}, Shards: []Shard{{}}}
	if got, want := p.healthy(), "Healthy: 1 node, 1 operation per second."; got != want {
		t.Errorf("healthy() = %q, want %q", got, want)
	}
}
