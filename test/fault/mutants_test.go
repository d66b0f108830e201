package fault

import (
	"flag"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/skeindb/skein/test/fault/mutants"
	"github.com/skeindb/skein/test/fault/simgo"
)

var mutantsFlag = flag.String("mutants", "", "compile and run the mutants whose names match this regular expression")

// TestFaultMutantsApply checks what needs no compiler: each patch fits, and its scenario or test exists.
func TestFaultMutantsApply(t *testing.T) {
	for _, m := range allMutants(t) {
		t.Run(m.Name, func(t *testing.T) {
			mutate(t, m)
			if m.Test != "" {
				findTest(t, m)
			} else {
				readSchedule(t, scenarioOf(m))
			}
		})
	}
}

// mutantSeeds is how many seeds a scenario is tried with. Some faults show only in certain orders of
// messages, and any change to the server changes the order that a seed gives.
const mutantSeeds = 20

// TestFaultMutantsAreCaught builds the server with each patch. The test or the scenario's check that the
// patch names must then fail, and it must pass without the patch.
func TestFaultMutantsAreCaught(t *testing.T) {
	if *mutantsFlag == "" {
		t.Skip("each mutant is a compilation; run make mutants")
	}
	selects, err := regexp.Compile(*mutantsFlag)
	if err != nil {
		t.Fatal(err)
	}
	selected := 0
	for _, m := range allMutants(t) {
		if !selects.MatchString(m.Name) {
			continue
		}
		selected++
		t.Run(m.Name, func(t *testing.T) {
			if m.Test != "" {
				catchByTest(t, m)
				return
			}
			intact, s := newRunner(t), readSchedule(t, scenarioOf(m))
			binary, err := simgo.Build(t.TempDir(), mutate(t, m))
			if err != nil {
				t.Fatal(err)
			}
			var result Result
			for last := s.Seed + mutantSeeds; result.Check == "" && s.Seed < last; s.Seed++ {
				if result := intact.Run(s); result.Check != "" {
					t.Fatalf("%s fails with seed %d without the patch: %s: %s", m.Scenario, s.Seed, result.Check, result.Message)
				}
				result = Runner{Binary: binary, Verbose: *logFlag}.Run(s)
			}
			switch {
			case result.Check == "":
				t.Errorf("the mutant survives %s\n%s", m.Scenario, result.Timeline)
			case !shows(result.Check, m.Check):
				t.Errorf("%s fails the check %q, want %q: %s\n%s", m.Scenario, result.Check, m.Check, result.Message, result.Timeline)
			case *logFlag:
				t.Log("\n" + result.Timeline)
			default:
				t.Logf("caught by %s: %s: %s", m.Scenario, result.Check, result.Message)
			}
		})
	}
	if selected == 0 {
		t.Errorf("no mutant matches %q", *mutantsFlag)
	}
}

// shows reports whether a failed check is the one that a mutant names. Lost writes may first be noticed
// as an undone deletion, or as a part of a transaction.
func shows(failed, named string) bool {
	return failed == named || (named == checkLost || named == checkDeleted) && (failed == checkLost || failed == checkDeleted || failed == checkData)
}

func allMutants(t *testing.T) []mutants.Mutant {
	all, err := mutants.All()
	if err != nil {
		t.Fatal(err)
	}
	return all
}

func scenarioOf(m mutants.Mutant) string { return "testdata/" + m.Scenario + ".txt" }

// mutate writes a patched copy of the mutant's file, and returns the overlay for it.
func mutate(t *testing.T, m mutants.Mutant) map[string]string {
	original, err := filepath.Abs(filepath.Join("..", "..", m.File))
	if err != nil {
		t.Fatal(err)
	}
	source, err := os.ReadFile(original)
	if err != nil {
		t.Fatal(err)
	}
	patched, err := m.Apply(string(source))
	if err != nil {
		t.Fatal(err)
	}
	copied := filepath.Join(t.TempDir(), filepath.Base(original))
	if err := os.WriteFile(copied, []byte(patched), 0o644); err != nil {
		t.Fatal(err)
	}
	return map[string]string{original: copied}
}
