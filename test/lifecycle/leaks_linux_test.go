package lifecycle

import (
	"fmt"
	"maps"
	"math"
	"os"
	"strings"
	"time"

	"github.com/skeindb/skein/test/proc"
)

// levels are sums over all nodes that a leak would raise, by name.
type levels map[string]int64

const (
	liveHeap    = "live heap, kB"
	dataMemory  = "used_memory, kB"
	private     = "private memory, kB"
	cpuTime     = "CPU time, ms"
	goroutines  = "goroutines"
	descriptors = "connections and files"
)

var levelNames = []string{liveHeap, dataMemory, private, goroutines, descriptors, cpuTime}

// idleTime is how long nodes take to close the connections to each other that the workloads have used.
const idleTime = 35 * time.Second

// measure returns the levels while only the queues and the cache are in use, and adds them to the report.
func (m *marathon) measure(when string) levels {
	used := m.cpuMillis()
	time.Sleep(idleTime)
	sums := levels{cpuTime: m.cpuMillis() - used}

	var heaps []int64
	for _, n := range m.nodes {
		files, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", n.PID()))
		if err != nil {
			m.t.Fatal(err)
		}
		heap := heapAfterCollection(n) >> 10
		heaps = append(heaps, heap)
		sums[liveHeap] += heap
		sums[dataMemory] += n.InfoInt("memory", "used_memory") >> 10
		sums[private] += n.Anonymous() >> 10
		sums[goroutines] += n.InfoInt("memory", "mem_go_goroutines")
		sums[descriptors] += int64(len(files))
	}
	m.t.Logf("%s: %v; live heap of each node: %v", when, sums, heaps)
	row := "| " + when + " |"
	for _, name := range levelNames {
		row += fmt.Sprint(" ", sums[name], " |")
	}
	m.levelRows += row + "\n"
	return sums
}

// cpuMillis returns the CPU time that all nodes have used.
func (m *marathon) cpuMillis() (total int64) {
	for _, n := range m.nodes {
		info := n.Info("cpu")
		for _, field := range []string{"used_cpu_user", "used_cpu_sys"} {
			used, err := time.ParseDuration(info[field] + "s")
			if err != nil {
				m.t.Fatal(err)
			}
			total += used.Milliseconds()
		}
	}
	return total
}

// heapAfterCollection returns the bytes that are reachable on a node's Go heap. It takes the least of several
// readings, because pools are emptied only by the second collection, and the node goes on allocating.
func heapAfterCollection(n *proc.Node) int64 {
	least := int64(math.MaxInt64)
	for range 4 {
		n.Must("MEMORY", "PURGE")
		least = min(least, n.InfoInt("memory", "mem_go_heap"))
	}
	return least
}

// checkLevels fails if a level has grown and stays there. The test goes on, so that a long run still checks the data.
func (m *marathon) checkLevels(before, now levels) {
	for range 3 {
		if len(now.above(before)) == 0 {
			return
		}
		now = m.measure("idle")
	}
	if raised := now.above(before); len(raised) > 0 {
		m.t.Errorf("the levels %v have not returned to %v", raised, before)
	}
}

func (l levels) above(before levels) levels {
	raised := maps.Clone(l)
	maps.DeleteFunc(raised, func(name string, now int64) bool {
		if name == cpuTime { // varies more than memory does
			return now <= before[name]*13/10
		}
		return now <= before[name]*11/10
	})
	return raised
}

func (m *marathon) reportLevels() {
	m.t.Logf("\n| After | %s |\n|%s\n%s", strings.Join(levelNames, " | "), strings.Repeat("---|", len(levelNames)+1), m.levelRows)
}
