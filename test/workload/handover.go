package workload

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/skeindb/skein/test/proc"
)

// MoveVictims are who may fail while slots move.
var MoveVictims = []string{"source", "target", "source replica", "target replica"}

// The points of a hand-over, each a message that is under way while the fault comes.
// At "taken" the target owns the slots and the source has heard nothing of it, in
// "over" it has.
var handoverPoints = []struct{ name, message string }{
	{"asked to pause", "REQUEST-PAUSE"},
	{"paused", "PAUSED"},
	{"asked for the slots", "REQUEST-FAILOVER"},
	{"granted", "FAILOVER-GRANTED"},
	{"taken", "FAILOVER-GRANTED"},
	{"over", ""},
}

// The faults. A short one ends long before the others could take the node for
// failed, a long one when they do, and a primary's replica has succeeded it. A node
// that is cut off still has clients. "break" ends the connection of the move alone.
var handoverFaults = []string{"kill", "stop short", "stop long", "cut short", "cut long", "break"}

// HandoverTimeout is the node timeout of a cluster in which nodes fail in a hand-over.
const HandoverTimeout = time.Second

// HandoverFaults has nodes fail exactly in the hand-over of slots between a shard of each of
// the first two kinds; the third has neither replica nor part in it.
// Goal: whatever happens to one node, afterwards
// one shard owns them all, no acknowledged write is lost, no key is in two places or
// where it does not belong, and each side's log of migrations tells what came of it.
// Method: relays before all nodes hold the messages of the hand-over; slots that go
// to and fro under writers that know what each key may hold. HANDOVER=all makes
// every combination, HANDOVER=granted/kill/source one. With safe, writes are safe; then nothing is
// granted by a message between the two sides.
func HandoverFaults(t *testing.T, scenarios []string, safe bool, one, two, third proc.Program) {
	switch only := os.Getenv("HANDOVER"); {
	case only == "all":
		scenarios = nil
		for _, p := range handoverPoints {
			for _, f := range handoverFaults {
				for _, v := range MoveVictims {
					if (f != "break" || v == "target" && p.name != "over") && !(safe && p.message == "FAILOVER-GRANTED") {
						scenarios = append(scenarios, p.name+"/"+f+"/"+v)
					}
				}
			}
		}
	case only != "":
		scenarios = strings.Split(only, ",")
	}
	const first, slots = 100, 50
	h := &Handover{First: first, Last: first + slots - 1, Safe: safe}
	args := []string{"--cluster-node-timeout", fmt.Sprint(HandoverTimeout.Milliseconds())}
	if safe {
		args = append(args, "--cluster-safe-writes", "yes", "--cluster-safe-alone", "yes")
	}
	h.C, h.Relays = proc.FormRelayedOf(t, []proc.Shard{{Primary: one, Replicas: []proc.Program{one}}, {Primary: two, Replicas: []proc.Program{two}}, {Primary: third}}, args...)
	h.Shards = [][]*proc.Node{{h.C.Nodes[0], h.C.Nodes[3]}, {h.C.Nodes[1], h.C.Nodes[4]}}
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	tags := TagsIn(30, first, slots)
	for id := range 3 {
		var keys []string
		for _, tag := range tags {
			keys = append(keys, fmt.Sprintf("{%s}:%d", tag, id))
		}
		w := NewSureWriter(h.C, id, keys)
		h.Writers = append(h.Writers, w)
		go w.Run(ctx)
	}
	for _, s := range scenarios {
		if !t.Run(s, func(t *testing.T) { h.run(t, s) }) {
			break // the cluster may be in disorder
		}
	}
	stop()
	t.Log(h.Writers.Check(t, h.C))
}

// Handover is slots that go to and fro between the first two shards of a cluster, with
// a replica each, and a third without slots of interest or replica, while writers work.
type Handover struct {
	C           *proc.Cluster
	Relays      *proc.Relays
	Shards      [][]*proc.Node
	First, Last int
	Safe        bool
	Writers     SureWriters
}

// waitForSync waits until each shard with a replica can lose a node, while writes are safe.
func (h *Handover) waitForSync(t *testing.T) {
	t.Helper()
	for _, n := range h.C.Primaries() {
		if !h.Safe || len(h.C.Replicas(n)) == 0 {
			continue
		}
		proc.Wait(t, proc.Patience, n.String()+" has a replica in step", func() string {
			info, err := n.ClusterInfo()
			if err != nil || info["cluster_safe_members"] == "0" {
				return fmt.Sprint(info["cluster_safe_members"], err)
			}
			return ""
		})
	}
}

func (h *Handover) run(t *testing.T, scenario string) {
	parts := strings.Split(scenario, "/")
	point, fault, victim := parts[0], parts[1], parts[2]
	i := slices.IndexFunc(handoverPoints, func(p struct{ name, message string }) bool { return p.name == point })
	message := handoverPoints[i].message

	h.waitForSync(t)
	from, to := h.Sides(t)
	at := slices.Index(MoveVictims, victim)
	v := []*proc.Node{from, to, h.Other(from), h.Other(to)}[at]
	h.Writers.Progress(t, 50, "before the move")

	var reached <-chan struct{}
	if message != "" {
		reached = h.Relays.HoldAt(message)
	}
	defer h.Relays.Release()
	Migrate(t, from, to, h.First, h.Last)
	name := LastJob(t, from)["name"]
	if message == "" {
		WaitJob(t, from, "success")
	} else {
		select {
		case <-reached:
		case <-time.After(proc.Patience):
			t.Fatalf("no %s: %v", message, LastJob(t, from))
		}
	}
	if point == "taken" {
		h.Relays.Cut(from, true, false)
		defer h.Relays.Cut(from, false, false)
		h.Relays.Release()
		proc.Wait(t, proc.Patience, "the target owns the slots", func() string {
			if me := to.Myself(); !me.Serves(h.First) || !me.Serves(h.Last) {
				return fmt.Sprint(me.Slots, LastJob(t, to))
			}
			return ""
		})
	}
	began := time.Now()
	h.harm(t, v, fault, at < 2)
	h.Settle(t)
	owner := h.Owner(t)
	for _, n := range h.C.Nodes {
		h.WantTruth(t, n, name, owner == h.ShardOf(to))
	}
	want := -1
	switch before := point != "taken" && point != "over"; {
	case !before:
		want = h.ShardOf(to)
	case h.Safe && point == "asked for the slots": // the source may answer although the other side is gone
	case point != "granted" && at < 2 && !strings.HasSuffix(fault, "short"), point == "granted" && fault == "kill" && v == to:
		want = h.ShardOf(from)
	}
	if want >= 0 && owner != want {
		t.Errorf("shard %d owns the slots, want %d", owner, want)
	}
	h.Writers.Progress(t, 50, "after the fault")
	t.Logf("in order again after %v, shard %d had the slots, shard %d has them", time.Since(began).Round(time.Millisecond), h.ShardOf(from), owner)
	h.Check(t, owner)
}

// harm does it to a node while a message is held, lets that go on, and undoes it.
func (h *Handover) harm(t *testing.T, v *proc.Node, fault string, primary bool) {
	t.Helper()
	kind, length, _ := strings.Cut(fault, " ")
	var heal func()
	switch kind {
	case "kill":
		v.Kill()
		length, heal = "long", v.Start
	case "stop":
		v.Freeze()
		heal = func() { v.Signal(syscall.SIGCONT) }
	case "cut":
		h.Relays.Cut(v, true, true)
		heal = func() { h.Relays.Cut(v, false, false) }
	case "break":
		h.Relays.Break(v)
		heal = func() {}
	}
	h.Relays.Release()
	for _, n := range h.C.Nodes { // what has heard nothing until now hears
		if n != v || kind != "cut" {
			h.Relays.Cut(n, false, false)
		}
	}
	switch {
	case length == "short":
		time.Sleep(HandoverTimeout / 4)
	case length == "long" && primary:
		successor := h.Other(v)
		proc.Wait(t, proc.Patience, successor.String()+" succeeds", func() string { return notPrimary(successor) })
	case length == "long":
		h.waitFailed(t, v)
	}
	heal()
}

// waitFailed waits until the primary without replica knows that a node has failed.
func (h *Handover) waitFailed(t *testing.T, v *proc.Node) {
	t.Helper()
	witness := h.C.Nodes[2]
	proc.Wait(t, proc.Patience, v.String()+" failed", func() string {
		peers, err := witness.Peers()
		for _, p := range peers {
			if p.Port == v.Port && p.Is("fail") {
				return ""
			}
		}
		return fmt.Sprint(peers, err)
	})
}

// Settle waits until all nodes agree who owns the slots, and nothing goes on.
func (h *Handover) Settle(t *testing.T) {
	t.Helper()
	h.C.WaitHealthy(proc.Patience)
	proc.Wait(t, proc.Patience, "one owner", func() string {
		owners := map[string]bool{}
		for _, n := range h.C.Nodes {
			peers, err := n.Peers()
			if err != nil {
				return err.Error()
			}
			for _, p := range peers {
				for slot := h.First; slot <= h.Last; slot++ {
					if p.Serves(slot) {
						owners[p.ID] = true
					}
				}
			}
		}
		if len(owners) != 1 {
			return fmt.Sprint(owners)
		}
		return ""
	})
	for _, n := range h.C.Nodes {
		proc.Wait(t, proc.Patience, "no migration at "+n.String(), func() string {
			for _, j := range SlotJobs(t, n) {
				if !FinalState(j["state"]) {
					return fmt.Sprint(j)
				}
			}
			return ""
		})
	}
}

// Owner is the shard that owns the slots.
func (h *Handover) Owner(t *testing.T) int {
	t.Helper()
	for k, shard := range h.Shards {
		for _, n := range shard {
			if n.Myself().Serves(h.First) {
				return k
			}
		}
	}
	t.Fatal("neither shard owns the slots")
	return -1
}

func (h *Handover) Sides(t *testing.T) (from, to *proc.Node) {
	t.Helper()
	from, to = h.primaryOf(t, h.Owner(t)), h.primaryOf(t, 1-h.Owner(t))
	for _, n := range []*proc.Node{from, to} {
		if len(h.C.Replicas(n)) != 1 {
			t.Fatalf("%s has not its replica", n)
		}
	}
	return from, to
}

func (h *Handover) primaryOf(t *testing.T, shard int) *proc.Node {
	t.Helper()
	for _, n := range h.Shards[shard] {
		if n.IsPrimary() {
			return n
		}
	}
	t.Fatalf("shard %d has no primary", shard)
	return nil
}

func (h *Handover) ShardOf(n *proc.Node) int {
	return slices.IndexFunc(h.Shards, func(s []*proc.Node) bool { return slices.Contains(s, n) })
}

// Other is the other node of the shard.
func (h *Handover) Other(n *proc.Node) *proc.Node {
	s := h.Shards[h.ShardOf(n)]
	return s[1-slices.Index(s, n)]
}

// WantTruth looks at what a node that still knows of the migration says of it.
func (h *Handover) WantTruth(t *testing.T, n *proc.Node, name string, moved bool) {
	t.Helper()
	for _, j := range SlotJobs(t, n) {
		if j["name"] == name && (j["state"] == "success") != moved {
			t.Errorf("%s: the slots have moved: %v, but the log says %v", n, moved, j)
		}
	}
}

// Check holds the writers still and looks at all keys, also of replicas.
func (h *Handover) Check(t *testing.T, owner int) {
	t.Helper()
	for _, w := range h.Writers {
		defer w.Pause()()
	}
	for _, w := range h.Writers {
		w.Check(t, h.C)
	}
	for _, n := range append([]*proc.Node{h.C.Nodes[2]}, h.Shards[1-owner]...) {
		for slot := h.First; slot <= h.Last; slot++ {
			if k := SlotKeys(n, slot); k > 0 {
				t.Errorf("%s has %d keys of slot %d", n, k, slot)
			}
		}
	}
	for _, s := range h.Shards {
		p := s[0]
		if !p.IsPrimary() {
			p = s[1]
		}
		proc.WaitForSync(t, p, h.Other(p))
	}
}

func notPrimary(n *proc.Node) string {
	if role := RoleOf(n); role != "master" {
		return role
	}
	return ""
}
