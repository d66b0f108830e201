package fault

import (
	"cmp"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"runtime/pprof"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/cryptotest"
	"testing/synctest"
	"time"

	"github.com/skeindb/skein/test/fault/simgo"
)

var (
	seedsFlag    = flag.String("seeds", "", "run a seed, or a range such as 1..1000, in place of the fixed set")
	faultsFlag   = flag.String("faults", "all", "with -seeds: the ingredients, separated by commas; all names every one, and -NAME takes one out")
	scheduleFlag = flag.String("schedule", "", "run the schedule in a file, or the scenario with this name")
	logFlag      = flag.Bool("log", false, "print the timeline with the nodes' whole logs, also if all checks pass")
	shrinkFlag   = flag.Int("shrink", 1, "how many failing seeds to shrink and print")
	jobsFlag     = flag.Int("jobs", runtime.GOMAXPROCS(0), "runs at a time")
)

// fixedSeeds are the seeds that make test-all runs.
const fixedSeeds = "1..100"

var binaryDir string

var binary = sync.OnceValues(func() (path string, err error) {
	if binaryDir, err = os.MkdirTemp("", "skein-fault-"); err != nil {
		return "", err
	}
	var mutated map[string]string
	if err := json.Unmarshal([]byte(cmp.Or(os.Getenv(mutatedEnv), "{}")), &mutated); err != nil {
		return "", err
	}
	return simgo.Build(binaryDir, mutated)
})

func TestMain(m *testing.M) {
	code := m.Run()
	os.RemoveAll(binaryDir)
	os.Exit(code)
}

func newRunner(t *testing.T) Runner {
	path, err := binary()
	if err != nil {
		t.Fatal(err)
	}
	return Runner{Binary: path, Verbose: *logFlag}
}

// TestChild is the main function of the processes that a Runner starts.
func TestChild(t *testing.T) {
	mode := os.Getenv(childEnv)
	if mode == "" {
		t.Skip("runs only in a process that a Runner has started")
	}
	text, err := io.ReadAll(os.Stdin)
	if err != nil {
		t.Fatal(err)
	}
	s, err := Parse(string(text))
	if err != nil {
		t.Fatal(err)
	}
	cryptotest.SetGlobalRandom(t, s.Seed)
	if path := os.Getenv(profileEnv); path != "" {
		f, err := os.Create(path)
		if err != nil {
			t.Fatal(err)
		}
		pprof.StartCPUProfile(f)
	}
	results := make(chan Result)
	go func() { // outside the bubble, like the profiler
		result := <-results
		pprof.StopCPUProfile()
		json.NewEncoder(os.Stdout).Encode(result)
		os.Exit(0)
	}()
	never := make(chan struct{}) // waiting for a channel from outside stops the bubble's clock
	synctest.Test(t, func(*testing.T) {
		Run(s, mode == "verbose", func(result Result) {
			results <- result
			<-never
		})
	})
}

// TestFaultSeeds runs generated schedules: the fixed set, or those that -seeds names.
func TestFaultSeeds(t *testing.T) {
	seeds, faults := fixedSeeds, "all"
	if *seedsFlag != "" {
		seeds, faults = *seedsFlag, *faultsFlag
	}
	runSeeds(t, seeds, faults)
}

// TestFaultSmallClusters runs generated schedules for clusters in which replicas vote.
func TestFaultSmallClusters(t *testing.T) { runSeeds(t, "1..16", "all,"+Small) }

// TestFaultOneMachine runs generated schedules in which one machine of three falters.
func TestFaultOneMachine(t *testing.T) { runSeeds(t, "1..16", OneMachine) }

// TestFaultOneReplica does the same in three shards with one replica each.
func TestFaultOneReplica(t *testing.T) { runSeeds(t, "1..16", OneReplica) }

// TestFaultOverload runs generated schedules in which nothing breaks, and clients offer more than fits.
func TestFaultOverload(t *testing.T) { runSeeds(t, "1..12", Overload) }

func runSeeds(t *testing.T, seeds, faults string) {
	first, last := parseSeeds(t, seeds)
	names, runner := parseFaults(t, faults), newRunner(t)
	results := make([]Result, last-first+1)
	inParallel(len(results), func(i int) {
		seed := first + uint64(i)
		result := runner.Run(Generate(seed, names))
		if result.Check != "" {
			fmt.Printf("seed %d: %s: %s\n", seed, result.Check, result.Message)
		}
		if *logFlag {
			fmt.Printf("%s\n%s\n", Generate(seed, names), result.Timeline)
		}
		result.Timeline = ""
		results[i] = result
	})
	var cpu time.Duration
	writes, lost, shrunk, failures := 0, 0, 0, map[string]int{}
	for i, result := range results {
		cpu, writes, lost = cpu+result.CPU, writes+result.Writes, lost+result.Lost
		if result.Check == "" {
			continue
		}
		failures[result.Check]++
		if shrunk++; shrunk <= *shrinkFlag && !*logFlag {
			seed := first + uint64(i)
			s := Generate(seed, names)
			s, result = Shrink(s, runner.Run(s), runner.Run)
			fmt.Printf("\nSeed %d fails; replay it with: make fault SEED=%d FAULTS=%s\nThis shorter schedule fails the same check:\n\n%s\n%s\n", seed, seed, faults, s, result.Timeline)
		}
	}
	t.Logf("%d seeds, %v of CPU each; %d acknowledged writes, %d of them lost where that is allowed",
		len(results), (cpu / time.Duration(len(results))).Round(time.Millisecond), writes, lost)
	for _, check := range slices.Sorted(maps.Keys(failures)) {
		t.Errorf("%d seeds fail the check %q", failures[check], check)
	}
}

// TestFaultScenarios runs the schedules in testdata, or the one that -schedule names.
func TestFaultScenarios(t *testing.T) {
	paths, _ := filepath.Glob("testdata/*.txt")
	if name := *scheduleFlag; strings.ContainsAny(name, "/.") {
		paths = []string{name}
	} else if name != "" {
		paths = []string{"testdata/" + name + ".txt"}
	}
	runner := newRunner(t)
	for _, path := range paths {
		name := strings.TrimSuffix(filepath.Base(path), ".txt")
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			result := runner.Run(readSchedule(t, path))
			switch {
			case result.Check != "":
				t.Errorf("%s: %s\n%s", result.Check, result.Message, result.Timeline)
			case result.Unfired > 0:
				t.Errorf("%d steps wait for a point or a phase that was not reached\n%s", result.Unfired, result.Timeline)
			case *logFlag:
				t.Log("\n" + result.Timeline)
			}
		})
	}
}

// TestFaultRunsRepeat checks that a schedule gives the same events at the same times in each run.
func TestFaultRunsRepeat(t *testing.T) {
	runner := newRunner(t)
	first, last := uint64(1), uint64(8)
	if *seedsFlag != "" {
		first, last = parseSeeds(t, *seedsFlag)
	}
	inParallel(int(last-first+1), func(i int) {
		s := Generate(first+uint64(i), Ingredients())
		if a, b := runner.Run(s), runner.Run(s); a.Trace != b.Trace {
			t.Errorf("seed %d: two runs have the traces %x and %x", s.Seed, a.Trace, b.Trace)
		}
	})
}

func readSchedule(t *testing.T, path string) Schedule {
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	s, err := Parse(string(text))
	if err != nil {
		t.Fatalf("%s: %v", path, err)
	}
	return s
}

func parseSeeds(t *testing.T, text string) (first, last uint64) {
	from, to, isRange := strings.Cut(text, "..")
	if !isRange {
		to = from
	}
	first, err := strconv.ParseUint(from, 10, 64)
	last, err2 := strconv.ParseUint(to, 10, 64)
	if err != nil || err2 != nil || last < first {
		t.Fatalf("-seeds %q: want a number, or a range such as 1..1000", text)
	}
	return first, last
}

func parseFaults(t *testing.T, text string) (names []string) {
	for word := range strings.SplitSeq(text, ",") {
		name, without := strings.CutPrefix(word, "-")
		switch {
		case word == "all":
			names = Ingredients()
		case word == AlwaysSafe || word == Small || word == OneMachine || word == OneReplica || word == Overload:
			names = append(names, word)
		case !slices.Contains(Ingredients(), name):
			t.Fatalf("-faults %q: want all or some of %s", word, strings.Join(Ingredients(), ","))
		case without:
			names = slices.DeleteFunc(names, func(n string) bool { return n == name })
		default:
			names = append(names, name)
		}
	}
	return names
}

// inParallel calls f for 0 to n-1, with -jobs calls at a time.
func inParallel(n int, f func(i int)) {
	var wg sync.WaitGroup
	slots := make(chan struct{}, max(*jobsFlag, 1))
	for i := range n {
		slots <- struct{}{}
		wg.Go(func() {
			f(i)
			<-slots
		})
	}
	wg.Wait()
}
