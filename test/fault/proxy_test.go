package fault

import "testing"

// TestFaultProxyOnOneMachine lets partial faults hit a forwarding node or its owner.
func TestFaultProxyOnOneMachine(t *testing.T) {
	runSeedsWith(t, func(s Schedule) Schedule { return WithProxy(Generate(s.Seed, []string{OneMachine})) }, "1..4")
}
