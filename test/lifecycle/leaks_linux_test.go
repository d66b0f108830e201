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
	goroutines  = "goroutines"
	descriptors = "connections and files"
)

var levelNames = []string{liveHeap, dataMemory, private, goroutines, descriptors}

// idleTime is how long nodes take to close the connections to each other that the workloads have used.
const idleTime = 35 * time.Second

// measure returns the levels while only the queues and the cache are in use, and adds them to the report.
func (m *marathon) measure(when string) levels {
	time.Sleep(idleTime)
	sums := levels{}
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

// checkLevels fails if a level has grown by a tenth and stays there. The test goes on, so that a long run still checks the data.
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
	maps.DeleteFunc(raised, func(name string, now int64) bool { return now <= before[name]*11/10 })
	return raised
}

func (m *marathon) reportLevels() {
	m.t.Logf("\n| After | %s |\n|%s\n%s", strings.Join(levelNames, " | "), strings.Repeat("---|", len(levelNames)+1), m.levelRows)
}
