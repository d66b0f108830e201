package mixed

import (
	"cmp"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/skeindb/skein/test/proc"
)

// The operator follows Redis's runbooks. It knows only Redis's commands, tools and file names. After each
// procedure it restarts servers in a random order, starts those that it has removed, and reads all keys.
// A test fails if Skein gets into trouble before Redis does with the same seed.

var (
	operatorSeeds = flag.Int("operator.seeds", 0, "how many seeds TestOperator tries; by default 1, or 10 with -long")
	operatorFirst = flag.Uint64("operator.first", 1, "the first of these seeds")
	operatorSteps = flag.Int("operator.steps", 0, "procedures for each seed; by default 2, or 5 with -long")
)

// A runbook is a kind of deployment with its procedures.
type runbook struct {
	name       string
	install    func(*site)
	procedures map[string]func(*site)
}

var runbooks = []runbook{
	{"cluster", installCluster, clusterProcedures},
	{"standalone", installPair, pairProcedures},
}

// TestOperator runs procedures that a seed chooses.
func TestOperator(t *testing.T) {
	t.Parallel()
	seeds, steps := 1, 2
	if *long {
		seeds, steps = 10, 5
	}
	for i := range uint64(cmp.Or(*operatorSeeds, seeds)) {
		for _, book := range runbooks {
			seed := *operatorFirst + i
			t.Run(fmt.Sprint(book.name, "/", seed), func(t *testing.T) {
				names, dice := slices.Sorted(maps.Keys(book.procedures)), rand.New(rand.NewPCG(seed, 0))
				var plan []string
				for range cmp.Or(*operatorSteps, steps) {
					plan = append(plan, names[dice.IntN(len(names))])
				}
				compareOperators(t, book, seed, plan)
			})
		}
	}
}

// TestOperatorProcedures runs each procedure by itself. Without -long, it runs one that Skein used to undo.
func TestOperatorProcedures(t *testing.T) {
	t.Parallel()
	for _, book := range runbooks {
		for _, name := range slices.Sorted(maps.Keys(book.procedures)) {
			if *long || name == "give-up-primary" {
				t.Run(book.name+"/"+name, func(t *testing.T) { compareOperators(t, book, *operatorFirst, []string{name}) })
			}
		}
	}
}

func compareOperators(t *testing.T, book runbook, seed uint64, plan []string) {
	t.Parallel()
	reference := proc.Redis7
	if *long {
		reference = proc.Redis88
	}
	redis := reference.Program(t)
	ours := operate(t, proc.Skein(t), book, seed, plan)
	if ours.problem == "" && !*long {
		return // Redis cannot do better
	}
	theirs := operate(t, redis, book, seed, plan)
	if ours.problem != "" && (theirs.problem == "" || ours.checks < theirs.checks) {
		t.Errorf("Skein ends worse than Redis in %v, after %d checks: %s", plan, ours.checks, ours.problem)
	} else if theirs.problem != "" {
		t.Logf("Redis stops after %d checks: %s; Skein: %s", theirs.checks, theirs.problem, cmp.Or(ours.problem, "no trouble"))
	}
}

// runResult says how often all keys were right, and what trouble came then, if any.
type runResult struct {
	checks  int
	problem string
}

func operate(t *testing.T, p proc.Program, book runbook, seed uint64, plan []string) (result runResult) {
	s := &site{t: t, program: p, dice: rand.New(rand.NewPCG(seed, 1)), values: map[string][]string{}}
	defer func() {
		for _, n := range slices.Concat(s.nodes, s.removed) {
			n.Kill()
		}
		switch v := recover().(type) {
		case nil:
		case trouble:
			result = runResult{s.checks, string(v)}
		default:
			panic(v)
		}
	}()
	s.logsWrites = s.chance()
	book.install(s)
	s.settle()
	s.writeAll()
	for i, name := range plan {
		s.dice = rand.New(rand.NewPCG(seed, uint64(i)+2)) // so that both servers get the same choices
		writes := s.chance()
		t.Logf("%s: %s; appendonly %v, writes afterwards %v", p.Name, name, s.logsWrites, writes)
		book.procedures[name](s)
		s.settle()
		s.verifyWhole()
		if writes {
			s.writeAll()
		}
		s.restartSome()
		s.settle()
		s.verify()
		s.bootRemoved()
	}
	return runResult{checks: s.checks}
}
