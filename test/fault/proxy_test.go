package fault

import "testing"

// TestFaultProxyOnOneMachine lets partial faults hit a forwarding node or its owner.
func TestFaultProxyOnOneMachine(t *testing.T) {
	runSeedsWith(t, func(s Schedule) Schedule { return WithProxy(Generate(s.Seed, []string{OneMachine})) }, "1..4")
}

// Even seeds have safe writes, so that the shard is read-only while one of its machines is away.
func TestFaultProxyWithOneReplica(t *testing.T) {
	runSeedsWith(t, func(s Schedule) Schedule {
		g := &generator{Schedule: WithProxy(Generate(2*s.Seed, []string{OneReplica}))}
		if s.Seed%2 == 0 {
			g.config("all", "hide-cluster-errors yes")
		}
		return g.Schedule
	}, "1..2")
}
