package sim

import (
	"testing"

	"github.com/skeindb/skein/internal/cluster/model"
)

// Each row gives one fault to a shard of two nodes, in a cluster of three shards with a node timeout of 5 s.
func TestLastReplica(t *testing.T) {
	for _, tt := range []struct {
		name     string
		fault    func(primary, replica *node)
		after    int64
		members  int // of the first primary's set, besides itself
		replaced bool
	}{
		{"a busy one stays", func(_, r *node) { r.stream = streamBusy }, 30 * second, 1, false},
		{"one that gets nothing stays", func(p, _ *node) { p.stream = streamUnsent }, 4 * second, 1, false},
		{"and leaves after a node timeout", func(p, _ *node) { p.stream = streamUnsent }, 7 * second, 0, false},
		{"one that shuts down leaves", func(_, r *node) { r.stream = streamStopping }, 2 * second, 0, false},
		{"one that cannot write to its disk leaves", func(_, r *node) { r.stream, r.trouble = streamBusy, model.HealthDiskError }, 2 * second, 0, false},
		{"one that gets nothing and must not take over leaves", func(p, r *node) {
			settings := r.m.Settings()
			settings.ReplicaNoFailover = true
			r.m.Configure(r.times(), settings)
			p.stream = streamUnsent
		}, 7 * second, 0, false},
		{"a dead one leaves", func(_, r *node) { r.kill() }, second, 0, false},
		{"a frozen one leaves", func(_, r *node) { r.pause() }, 4 * second, 0, false},
	} {
		w := threeSafeShards(6)
		primary, replica := w.nodes[0], w.nodes[3]
		if must := primary.view.Safe.Must; len(must) != 1 || must[0].ID != replica.id {
			t.Fatalf("the set begins with %v", must)
		}
		tt.fault(primary, replica)
		w.runUntil(w.now+tt.after, nil)
		members, replaced := len(primary.view.Safe.Must), primary.view.Myself().Flags.Has(model.FlagReplica)
		if w.err != nil || members != tt.members || replaced != tt.replaced {
			t.Errorf("%s: %d members, replaced: %v, %v", tt.name, members, replaced, w.err)
		}
	}
}

func threeSafeShards(nodes int) *Simulation {
	w := newSimulation(1, Options{Nodes: nodes, Safe: true})
	w.defaultSettings(5000)
	w.cfg.SafeWrites, w.cfg.ShareHealth = true, true
	w.createShards(3)
	w.runUntil(w.now+30*second, nil)
	return w
}

// The stream of a primary with two replicas stalls. It hands over only if both could go on without it.
func TestSuccessorNeedsAReplica(t *testing.T) {
	for _, tt := range []struct {
		name     string
		fault    func(first, other *node)
		members  int // of the first primary's set, besides itself
		replaced bool
	}{
		{"both work", func(_, _ *node) {}, 0, true},
		{"the successor stalls too, and does not hand back", func(a, b *node) {
			a.later(12*second, func() { a.stream, b.stream = streamUnsent, streamUnsent })
		}, 0, true},
		{"both are busy", func(a, b *node) { a.stream, b.stream = streamBusy, streamBusy }, 2, false},
		{"one is dead", func(_, b *node) { b.kill() }, 0, false},
		{"one freezes meanwhile", func(a, b *node) { a.later(2*second, b.pause) }, 0, false},
		{"one has a disk error", func(_, b *node) { b.trouble = model.HealthDiskError }, 0, false},
	} {
		w := threeSafeShards(9)
		primary := w.nodes[0]
		primary.stream = streamUnsent
		tt.fault(w.nodes[3], w.nodes[6])
		w.runUntil(w.now+40*second, nil)

		members, replaced := len(primary.view.Safe.Must), primary.view.Myself().Flags.Has(model.FlagReplica)
		if w.err != nil || members != tt.members || replaced != tt.replaced {
			t.Errorf("%s: %d members, replaced: %v, %v", tt.name, members, replaced, w.err)
		}
	}
}

func TestStalledStreams(t *testing.T) {
	faults := []string{"stall", "stall", "kill", "power", "oneway", "pause", "failover"}
	seeds(t, Options{Nodes: 3, Voters: true, Safe: true, Faults: faults}, 1, 30)
	seeds(t, Options{Nodes: 9, Safe: true, Faults: faults}, 1, 10)
}

// A replaced primary has bumped its epoch, so its successor follows it. It must not serve that node its old data.
func TestReplacedPrimaryWithGreaterEpoch(t *testing.T) {
	seeds(t, Options{Nodes: 4, Voters: true, Safe: true, Faults: AllFaults(true)}, 139, 139)
}
