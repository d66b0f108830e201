package observe

import (
	"bytes"
	"os"
	"runtime"
	"syscall"
	"time"

	"github.com/skeindb/skein/internal/base/gostats"
)

// processFacts do not change while the process runs.
type processFacts struct {
	id             int
	executable, os string
	systemMemory   int64
}

func readProcessFacts() processFacts {
	executable, _ := os.Executable()
	return processFacts{os.Getpid(), executable, osName(), systemMemory()}
}

// processMemory is what the system and Go's runtime say about memory.
type processMemory struct{ rss, goHeap, goTotal int64 }

func readProcessMemory() processMemory {
	heap, total := goMemory()
	return processMemory{residentBytes(), heap, total}
}

// cpuTimes returns the processor times of this process.
func cpuTimes() (system, user time.Duration) {
	var u syscall.Rusage
	if syscall.Getrusage(syscall.RUSAGE_SELF, &u) != nil {
		return 0, 0
	}
	return time.Duration(u.Stime.Nano()), time.Duration(u.Utime.Nano())
}

// osName returns the system's name as uname gives it: "Linux 6.1.0 x86_64".
func osName() string {
	release, err := os.ReadFile("/proc/sys/kernel/osrelease")
	name := map[string]string{"linux": "Linux", "darwin": "Darwin", "freebsd": "FreeBSD"}[runtime.GOOS]
	arch := map[string]string{"amd64": "x86_64", "arm64": "aarch64"}[runtime.GOARCH]
	if name == "" {
		name = runtime.GOOS
	}
	if arch == "" {
		arch = runtime.GOARCH
	}
	if err != nil {
		return name + " " + arch
	}
	return name + " " + string(bytes.TrimSpace(release)) + " " + arch
}

// goMemory returns how much live memory is on Go's heap, and how much Go's runtime has from
// the system. Neither contains data of the keyspace.
func goMemory() (heap, total int64) {
	m := gostats.ReadMemory()
	return m.Objects, m.Total
}
