package proc

import (
	"cmp"
	"hash/fnv"
	"os"
	"strconv"
	"sync"
	"testing"
)

// procsMix lists the values of GOMAXPROCS that servers run with. Memory use and the
// interleaving of commands depend on it, and the machines that run the tests have few
// processors. The empty string leaves the choice to the Go runtime, as in production.
var procsMix = [...]string{"", "64", "1", "16", "4"}

// procsVar names a variable that replaces the mix: a number for all servers, or "default"
// for the Go runtime's choice. GOMAXPROCS in the environment also replaces it.
const procsVar = "SKEIN_PROCS"

// DefaultProcs, as Program.Procs, leaves GOMAXPROCS to the Go runtime. It is for tests that
// measure time.
const DefaultProcs = -1

// WithProcs returns the program with a fixed GOMAXPROCS, or with DefaultProcs.
func (p Program) WithProcs(n int) Program {
	p.Procs = n
	return p
}

// servers counts the servers that each running test has created.
var servers = struct {
	sync.Mutex
	of map[testing.TB]int
}{of: map[testing.TB]int{}}

// nextIndex returns how many servers the test has created before this one.
func nextIndex(t testing.TB) int {
	servers.Lock()
	defer servers.Unlock()
	i := servers.of[t]
	if servers.of[t]++; i == 0 {
		t.Cleanup(func() {
			servers.Lock()
			defer servers.Unlock()
			delete(servers.of, t)
		})
	}
	return i
}

// chooseProcs returns GOMAXPROCS for server number index of a test, or "" to leave it unset.
// The program's own value comes first, then the environment, then the mix. The choice is the
// same in every run, and consecutive servers of a test get different values.
func chooseProcs(own int, test string, index int) string {
	switch forced := cmp.Or(os.Getenv("GOMAXPROCS"), os.Getenv(procsVar)); {
	case own > 0:
		return strconv.Itoa(own)
	case own == DefaultProcs, forced == "default":
		return ""
	case forced != "":
		return forced
	case Race: // with many more threads than processors, a server under the race detector barely runs
		return ""
	}
	h := fnv.New32a()
	h.Write([]byte(test))
	return procsMix[(int(h.Sum32()>>8)+index)%len(procsMix)]
}

// ServerEnv returns the environment for a server that a test starts without a Node. It has
// GOMAXPROCS from the mix, which is logged if the test fails.
func ServerEnv(t testing.TB) []string {
	procs := chooseProcs(0, t.Name(), nextIndex(t))
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("a server ran with %s", describeProcs(procs))
		}
	})
	return serverEnv(procs)
}

func serverEnv(procs string) []string {
	return append(os.Environ(), "GORACE=halt_on_error=1", "GOMAXPROCS="+procs) // empty counts as unset
}

func describeProcs(procs string) string {
	if procs == "" {
		return "the default GOMAXPROCS"
	}
	return "GOMAXPROCS=" + procs
}
