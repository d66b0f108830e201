package fault

import "testing"

// TestFaultBackup adds a continuous backup to generated schedules, and restores random times.
func TestFaultBackup(t *testing.T) {
	seeds, faults := "1..200", "all"
	if *seedsFlag != "" {
		seeds, faults = *seedsFlag, *faultsFlag
	} else if testing.Short() {
		seeds = "1..3"
	}
	first, last := parseSeeds(t, seeds)
	names, runner := parseFaults(t, faults), newRunner(t)
	generate := func(i int) Schedule { return WithBackup(Generate(first+uint64(i), names)) }
	results := make([]Result, last-first+1)
	inParallel(len(results), func(i int) { results[i] = runner.Run(generate(i)) })
	shrunk := 0
	for i, result := range results {
		if *logFlag {
			t.Logf("%s\n%s", generate(i), result.Timeline)
		}
		if result.Check == "" {
			continue
		}
		t.Errorf("seed %d: %s: %s", first+uint64(i), result.Check, result.Message)
		if shrunk++; shrunk <= *shrinkFlag && !*logFlag {
			s, result := Shrink(generate(i), result, runner.Run)
			t.Logf("this shorter schedule fails the same check:\n\n%s\n%s", s, result.Timeline)
		}
	}
}
