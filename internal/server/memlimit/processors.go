package memlimit

import "math"

// Each processor has a thread, a network loop, counters, and caches in Go's allocator. containerBase
// covers baseProcessors of them. The rest must fit into the share of the limit that data cannot have.
const (
	baseProcessors    = 4
	limitPerProcessor = 32 << 20
)

// Processors returns how many of the wanted processors the memory limit of the control group has room for.
// If the limit cannot be read, it returns all of them and the error.
func Processors(wanted int) (int, error) {
	g := cgroup{kernel: kernelFiles{root: "/"}}
	limit, err := g.limit()
	return min(wanted, processorsFor(limit)), err
}

// processorsFor returns how many processors fit under a limit, of which 0 means none.
func processorsFor(limit int64) int {
	if limit == 0 {
		return math.MaxInt
	}
	return max(int(limit/limitPerProcessor), baseProcessors)
}
