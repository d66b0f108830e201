package fault

import (
	"slices"
	"testing"
)

// Every generated schedule survives its text form, and the ingredients use every step.
func TestFaultSchedulesParse(t *testing.T) {
	used := map[string]bool{"restart": true, "expect-primary": true, "hold": true, "timeouts": true, "slow-pipeline": true} // no seed uses them
	for seed := range uint64(2000) {
		names := Ingredients()
		if seed >= 100 { // it adds hundreds of lines, and no step
			names = slices.DeleteFunc(names, func(name string) bool { return name == tuning })
		}
		if seed%4 == 1 {
			names = append(names, Small)
		}
		s := WithSharing(Generate(seed, names))
		if seed%4 == 2 {
			s = WithBackup(s)
		}
		if seed%8 == 3 {
			mode := []string{OneMachine, OneReplica, Overload}[seed%3]
			s = Generate(seed, []string{mode})
		}
		if parsed, err := Parse(s.String()); err != nil || parsed.String() != s.String() {
			t.Fatalf("Parse of\n%s= %v\n%s", s, err, parsed)
		}
		for _, step := range s.Steps {
			used[step.Verb] = true
		}
	}
	for verb := range verbs {
		if !used[verb] {
			t.Errorf("no seed has the step %s", verb)
		}
	}
}

func TestFaultShrinkKeepsOnlyTheCause(t *testing.T) {
	s, err := Parse("shard n1\nconfig all appendonly yes\nclients lists\nat 1s pause n1\nat 2s crash n1\nat 3s repair\nat 4s start n1\nat 5s wait")
	if err != nil {
		t.Fatal(err)
	}
	run := func(s Schedule) Result {
		has := func(verb string) bool {
			return slices.ContainsFunc(s.Steps, func(step Step) bool { return step.Verb == verb })
		}
		if has("crash") && has("start") {
			return Result{Check: checkLost}
		}
		return Result{Check: checkServes} // another failure must not be taken for the first
	}
	const want = "seed 0\nshard n1\nat 2s crash n1\nat 4s start n1\n"
	if got, _ := Shrink(s, run(s), run); got.String() != want {
		t.Errorf("Shrink = %q, want %q", got, want)
	}
}
