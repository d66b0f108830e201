// Package simgo builds test binaries in which a testing/synctest bubble can hold whole
// servers and behaves the same in every run.
//
// The standard runtime cannot do either. It does not advance a bubble's clock while a
// goroutine waits for a mutex, so a lock that is held across a slow disk write stops the test
// for good. And it chooses select cases, map order and preemption points at random. Build
// therefore compiles with a few lines of the runtime replaced, through go build -overlay. The
// Go installation is not modified, and no binary that users run is built this way.
package simgo

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// Env is the environment that the binary needs in order to be deterministic: one processor,
// and no garbage collection unless the test asks for one.
func Env() []string {
	return []string{"GOMAXPROCS=1", "GOGC=off", "GOMEMLIMIT=1GiB", "GODEBUG=asyncpreemptoff=1"}
}

// An edit replaces text that occurs exactly once in a file of package runtime.
type edit struct{ file, old, new string }

var edits = []edit{
	// A goroutine that waits for a mutex is idle, like one that waits for a channel.
	{"runtime2.go", "var isIdleInSynctest = [len(waitReasonStrings)]bool{",
		"var isIdleInSynctest = [len(waitReasonStrings)]bool{\n" +
			"waitReasonSyncMutexLock: true, waitReasonSyncRWMutexRLock: true, waitReasonSyncRWMutexLock: true,"},
	// A mutex decides by the bubble's clock whether a waiter starves.
	{"sema.go", "func internal_sync_nanotime() int64 {",
		"func internal_sync_nanotime() int64 {\nif b := getg().bubble; b != nil { return b.now }"},
	// No goroutine is preempted after a span of real time.
	{"proc.go", `const haveSysmon = GOARCH != "wasm"`, "const haveSysmon = false"},
	// Hash functions have fixed keys.
	{"rand.go", "globalRand.state.Init(*seed)", "globalRand.state.Init([32]byte{1})"},
	// Maps, math/rand, select and simultaneous timers draw from one fixed sequence (SplitMix64).
	{"rand.go", "func rand() uint64 {", `func rand() uint64 {
	if getg().bubble == nil { return threadRand() }
	bubbleRandState += 0x9e3779b97f4a7c15
	z := bubbleRandState
	z = (z ^ z>>30) * 0xbf58476d1ce4e5b9
	z = (z ^ z>>27) * 0x94d049bb133111eb
	return z ^ z>>31
}

var bubbleRandState uint64

//go:nosplit
func threadRand() uint64 {`},
	// For speed alone: the heap is never collected, so it is filled with huge pages, and few stacks have to grow.
	{"mem_linux.go", "	// Disable huge pages if the GODEBUG for it is set.", "sysHugePageOS(v, n)"},
	{"stack.go", "var startingStackSize uint32 = fixedStack", "var startingStackSize uint32 = 16 << 10"},
	{"select.go", "cheaprandn(uint32(norder + 1))", "randn(uint32(norder + 1))"},
	{"time.go", "t.rand = cheaprand()", "t.rand = uint32(rand())"},
}

// Build compiles the tests of the package in the current directory and returns the path of
// the binary, which is in dir. The first build recompiles the standard library. others maps the
// absolute paths of further source files to those that are compiled in their place.
func Build(dir string, others map[string]string) (string, error) {
	out, err := exec.Command("go", "env", "GOROOT").Output()
	if err != nil {
		return "", fmt.Errorf("simgo: go env GOROOT: %w", err)
	}
	root := strings.TrimSpace(string(out))
	if strings.Contains(root, "toolchain@") {
		// A toolchain that go has downloaded is in the module cache, where overlays do not apply.
		link := filepath.Join(dir, "goroot")
		if err := os.Symlink(root, link); err != nil {
			return "", fmt.Errorf("simgo: %w", err)
		}
		root = link
	}
	overlay, err := writeOverlay(dir, filepath.Join(root, "src", "runtime"), others)
	if err != nil {
		return "", fmt.Errorf("simgo: %w", err)
	}
	binary := filepath.Join(dir, "sim.test")
	build := exec.Command(filepath.Join(root, "bin", "go"), "test", "-c", "-trimpath", "-vet=off", "-ldflags=-w", "-overlay", overlay, "-o", binary, ".")
	build.Env = append(os.Environ(), "CGO_ENABLED=0", "GOROOT="+root)
	if out, err := build.CombinedOutput(); err != nil {
		return "", fmt.Errorf("simgo: go test -c: %w\n%s", err, out)
	}
	return binary, nil
}

// writeOverlay writes the edited files and the list of them to dir, and returns the list's path.
func writeOverlay(dir, runtime string, others map[string]string) (string, error) {
	replace := map[string]string{}
	maps.Copy(replace, others)
	for _, e := range edits {
		original, edited := filepath.Join(runtime, e.file), filepath.Join(dir, e.file)
		from := original
		if replace[original] != "" {
			from = edited
		}
		text, err := os.ReadFile(from)
		if err != nil {
			return "", err
		}
		if n := bytes.Count(text, []byte(e.old)); n != 1 {
			return "", fmt.Errorf("%s contains %q %d times, want once: adapt the edits in simgo.go to this version of Go", original, e.old, n)
		}
		if err := os.WriteFile(edited, bytes.Replace(text, []byte(e.old), []byte(e.new), 1), 0o644); err != nil {
			return "", err
		}
		replace[original] = edited
	}
	list, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return "", err
	}
	path := filepath.Join(dir, "overlay.json")
	return path, os.WriteFile(path, list, 0o644)
}
