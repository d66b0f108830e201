package fault

import "testing"

// TestFaultSharing adds cluster-acl-sync to generated schedules: a fixed set, or those that
// -seeds names.
func TestFaultSharing(t *testing.T) { runSeedsWith(t, WithSharing, "1..12") }

// TestFaultProxy does the same with clients of the proxy port.
func TestFaultProxy(t *testing.T) { runSeedsWith(t, WithProxy, "1..8") }

func runSeedsWith(t *testing.T, add func(Schedule) Schedule, seeds string) {
	faults := "all"
	if *seedsFlag != "" {
		seeds, faults = *seedsFlag, *faultsFlag
	}
	first, last := parseSeeds(t, seeds)
	names, runner := parseFaults(t, faults), newRunner(t)
	generate := func(i int) Schedule { return add(Generate(first+uint64(i), names)) }
	results := make([]Result, last-first+1)
	inParallel(len(results), func(i int) { results[i] = runner.Run(generate(i)) })
	shrunk := 0
	for i, result := range results {
		if result.Check == "" {
			continue
		}
		t.Errorf("seed %d: %s: %s", first+uint64(i), result.Check, result.Message)
		if shrunk++; shrunk <= *shrinkFlag {
			s, result := Shrink(generate(i), result, runner.Run)
			t.Logf("this shorter schedule fails the same check:\n\n%s\n%s", s, result.Timeline)
		}
	}
}
