package fault

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/skeindb/skein/test/fault/simgo"
)

// childEnv tells the test binary to run the schedule on its standard input. Its value is
// "verbose" or "quiet".
const childEnv = "SKEIN_FAULT_CHILD"

// realTimeLimit ends a run in which a goroutine never blocks, so that virtual time stands still.
const realTimeLimit = 2 * time.Minute

// Runner runs each schedule in a process of its own. A run then starts from the same state
// every time, and a panic of the server is a result like any other.
type Runner struct {
	Binary  string // built by simgo.Build
	Verbose bool   // return the timeline with the nodes' logs, also if all checks pass
}

// Run runs a schedule.
func (r Runner) Run(s Schedule) Result {
	ctx, cancel := context.WithTimeout(context.Background(), realTimeLimit)
	defer cancel()
	cmd := exec.CommandContext(ctx, r.Binary, "-test.run=^TestChild$")
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGQUIT) } // prints the stacks
	cmd.WaitDelay = 10 * time.Second
	cmd.Env = append(simgo.Env(), childEnv+"="+map[bool]string{true: "verbose", false: "quiet"}[r.Verbose], profileEnv+"="+os.Getenv(profileEnv))
	dir, err := os.MkdirTemp("/dev/shm", "skein-fault-run-") // a backup syncs its files many times
	if err != nil {
		dir, err = os.MkdirTemp("", "skein-fault-run-")
	}
	if err != nil {
		return Result{Check: checkProcess, Message: err.Error()}
	}
	defer os.RemoveAll(dir)
	cmd.Env = append(cmd.Env, "TMPDIR="+dir, "GOCOVERDIR="+os.Getenv("GOCOVERDIR"))
	var stdout, stderr bytes.Buffer
	cmd.Stdin, cmd.Stdout, cmd.Stderr = strings.NewReader(s.String()), &stdout, &stderr
	err = cmd.Run()
	var result Result
	if err == nil {
		err = json.Unmarshal(stdout.Bytes(), &result)
	}
	if err != nil {
		first, _, _ := strings.Cut(stderr.String(), "\n")
		result = Result{Check: checkProcess, Message: fmt.Sprintf("the run ended with %v: %s", err, first), Timeline: stdout.String() + stderr.String()}
	}
	if cmd.ProcessState != nil {
		result.CPU = cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
	}
	return result
}

// profileEnv names a file to which a run writes its CPU profile.
const profileEnv = "SKEIN_FAULT_PROFILE"

// Shrink removes steps, settings and workloads from a schedule for as long as the same check
// fails. It returns the smallest schedule found and its result.
func Shrink(s Schedule, failure Result, run func(Schedule) Result) (Schedule, Result) {
	fails := func(candidate Schedule) bool {
		result := run(candidate)
		if result.Check != failure.Check {
			return false
		}
		s, failure = candidate, result
		return true
	}
	for before := ""; before != s.String(); {
		before = s.String()
		minimize(s.Steps, func(steps []Step) bool { c := s; c.Steps = steps; return fails(c) })
		minimize(s.Tunings, func(tunings []Tuning) bool { c := s; c.Tunings = tunings; return fails(c) })
		if !s.NoExcuses && !s.NoFaults { // its checks hold only with its settings
			minimize(s.Config, func(config []Setting) bool { c := s; c.Config = config; return fails(c) })
		}
		minimize(s.Clients, func(clients []string) bool { c := s; c.Clients = clients; return fails(c) })
		minimize(s.Databases, func(dbs []int) bool { c := s; c.Databases = dbs; return fails(c) })
	}
	return s, failure
}

// minimize offers keep the list without one run of elements at a time, long runs first, and
// continues with each list that keep accepts.
func minimize[T any](list []T, keep func([]T) bool) {
	for size := (len(list) + 1) / 2; size > 0; size /= 2 {
		for i := 0; i < len(list); {
			if shorter := slices.Concat(list[:i], list[min(i+size, len(list)):]); keep(shorter) {
				list = shorter
			} else {
				i += size
			}
		}
	}
}
