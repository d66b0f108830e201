// Package overload measures how many requests a server completes when it is offered more than it can serve.
// clients.go makes the load, and report.go writes the table and the plot.
package overload

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/test/bench/rig"
)

// loads are the offered rates, as multiples of the capacity.
var loads = []float64{0.5, 1, 2, 5, 10}

// A workload is one command that replies OK, sent by many clients.
type workload struct {
	name    string
	clients int
	command []string
}

// key is in the upper half of the slots.
const key = "a"

// The script is so slow that the requests on a link between nodes amount to seconds of work.
var workloads = []workload{
	{"SET", 50, []string{"SET", key, strings.Repeat("x", 64)}},
	{"Slow script", 200, []string{"EVAL", "for i = 1, 50000 do end return redis.call('SET', KEYS[1], ARGV[1])", "1", key, strings.Repeat("x", 1000)}},
}

// A curve is the result of one workload at one server.
type curve struct {
	name      string
	completed []float64 // requests a second, for each of loads
	failures  int64     // error replies and lost connections
}

func (c curve) peak() float64 { return slices.Max(c.completed) }

// worst returns the lowest rate above the capacity, as a share of the peak.
func (c curve) worst() float64 { return slices.Min(c.completed[slices.Index(loads, 1)+1:]) / c.peak() }

// Run is the benchmark.
func Run(r *rig.Rig) {
	step := r.Flags.Duration("step", 4*time.Second, "how long each load lasts")
	page := r.Flags.String("write", "", "put the table between the markers of this page, and the plot beside it")
	r.Parse("--step=500ms")
	r.PinSelf()

	curves := make([][]curve, len(workloads))
	for i, w := range workloads {
		add := func(name, port string, servers ...*rig.Server) {
			rig.Progress("%s: %s", w.name, name)
			curves[i] = append(curves[i], measure(name, port, w, *step))
			for _, s := range servers {
				s.Kill()
			}
		}

		for _, p := range r.Programs() {
			primary := r.StartNode(p)
			primary.Do("CLUSTER", "ADDSLOTSRANGE", "0", "16383")
			primary.AwaitText("OK", w.command...)
			add(p.Name, primary.Port, primary)
		}

		port := rig.FreePort()
		front, owner := r.StartNode(r.Skein, "--proxy-port", port), r.StartNode(r.Skein)
		front.Do("CLUSTER", "ADDSLOTSRANGE", "0", "8191")
		owner.Do("CLUSTER", "ADDSLOTSRANGE", "8192", "16383")
		owner.Meet([]*rig.Server{front})
		front.AwaitText("cluster_state:ok", "CLUSTER", "INFO")
		owner.AwaitText("OK", w.command...)
		add("Skein, forwarded", port, front, owner)
	}

	text := table(curves, *step)
	fmt.Print(text)
	if *page != "" {
		writePage(*page, text, plot(curves))
	}
}

// measure finds the capacity, and then raises the load step by step. The backlog of a step carries over to the next.
func measure(name, port string, w workload, step time.Duration) curve {
	c := connect("127.0.0.1:"+port, w.clients, resp.AppendCommandStrings(nil, w.command...))
	defer c.close()

	capacity := c.capacity(step / 4)
	c.start()

	result := curve{name: name}
	for _, load := range loads {
		result.completed = append(result.completed, c.offer(load*capacity, step))
	}
	result.failures = c.failures.Load()
	return result
}
