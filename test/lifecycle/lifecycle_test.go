package lifecycle

import (
	"flag"
	"os"
	"os/signal"
	"regexp"
	"slices"
	"syscall"
	"testing"

	"github.com/skeindb/skein/test/proc"
)

var onlyWorkloads = flag.String("workloads", "", "run only the workloads whose names match this regular expression")

// sample lists the events that run under -short, by layout.
var sample = map[string][]string{
	"standalone":   {"full-memory", "full-cache-beside-queue", "settings", "scripts"},
	"one-shard":    {"failover", "unshard"},
	"three-shards": {"kill-other-shard"},
	"balancer":     {"rotate-secret"},
}

func TestMain(m *testing.M) {
	proc.QuietClients()
	signal.Ignore(syscall.SIGXFSZ) // servers inherit this, so limitFiles makes their writes fail and does not kill them
	code := m.Run()
	proc.RemoveBinary()
	os.Exit(code)
}

// Goal: every workload keeps its invariant through every event, in every layout.
// Method: each event gets new servers with drawn settings, on which all workloads run side by side.
func TestSkein(t *testing.T) {
	runTables(t, proc.Skein(t).WithProcs(4)) // with one processor, an event seldom overlaps with a command
}

// Goal: the checks demand nothing that Redis does not provide.
func TestRedis88(t *testing.T) {
	proc.Long(t)
	runTables(t, proc.Redis88.Program(t))
}

func runTables(t *testing.T, p proc.Program) {
	for _, l := range layouts {
		if l.skeinOnly && !p.Skein || testing.Short() && sample[l.name] == nil {
			continue
		}
		t.Run(l.name, func(t *testing.T) {
			for _, e := range events {
				applies := (p.Skein || e.onRedis == nil || e.onRedis(l)) && (e.needs == nil || e.needs(l))
				if applies && (!testing.Short() || slices.Contains(sample[l.name], e.name)) {
					t.Run(e.name, func(t *testing.T) { runEvent(deployTuned(t, p, l, newTuner(t, p, e), e.args...), e) })
				}
			}
		})
	}
}

func runEvent(d *deployment, e event) {
	selected := regexp.MustCompile(*onlyWorkloads)
	d.traffic.expected, d.traffic.evicts = slices.Concat(e.errors, d.layout.errors), e.evicts
	if d.traffic.graceful = e.graceful && d.layout.balanced; d.layout.balanced {
		d.traffic.expected = append(d.traffic.expected, e.proxyErrors...)
	}
	defer d.traffic.stop()
	if e.before != nil {
		e.before(d)
	}
	for i, w := range workloads {
		if selected.MatchString(w.name) && (w.needs == nil || w.needs(d.layout)) {
			d.traffic.start(w, tagOf(i))
		}
	}
	if len(d.traffic.apps) == 0 {
		d.t.Fatalf("no workload matches %q", *onlyWorkloads)
	}
	stopTuning := d.tuner.keepChanging(d)
	defer stopTuning()
	backup := startBackup(d)
	d.traffic.waitProgress(10)
	e.run(d)
	d.settle()
	d.traffic.waitProgress(10)
	d.traffic.stop()
	stopTuning()
	d.t.Logf("errors that clients got: %v", d.traffic.seen)
	if backup != nil {
		backup.check()
	}
	checkCopies(d)
}

func TestSampleNamesExistingRows(t *testing.T) {
	for name, sampled := range sample {
		i := slices.IndexFunc(layouts, func(l layout) bool { return l.name == name })
		for _, want := range sampled {
			if i < 0 || !slices.ContainsFunc(events, func(e event) bool { return e.name == want && (e.needs == nil || e.needs(layouts[i])) }) {
				t.Errorf("the tables have no %s/%s", name, want)
			}
		}
	}
}
