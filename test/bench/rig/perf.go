package rig

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// Sample is one sample of perf.
type Sample struct {
	PID      int
	Time     float64 // seconds of the monotonic clock
	InKernel bool
	Function string
}

// Record runs work while perf watches what the arguments name, such as "-p", pid.
func (r *Rig) Record(work func(), what ...string) []Sample {
	file, log := filepath.Join(r.Dir, "perf.data"), filepath.Join(r.Dir, "perf.log")
	os.Remove(file)
	p := r.Spawn(log, pinned(r.ClientCores, append([]string{"perf", "record", "-q", "-e", "cpu-clock", "-F", "5000", "-k", "monotonic", "-o", file}, what...))...)
	Await("perf records", func() bool {
		select {
		case <-p.done:
			Check(errors.New("perf does not start: " + readFile(log)))
		default:
		}
		info, err := os.Stat(file)
		return err == nil && info.Size() > 0
	})
	work()
	p.Signal(os.Interrupt)
	return parseSamples(output("perf", "script", "-i", file, "-F", "pid,time,ip,sym"))
}

func parseSamples(text string) (all []Sample) {
	for line := range strings.Lines(text) {
		var s Sample
		var address string
		if _, err := fmt.Sscanf(strings.TrimSpace(line), "%d %f: %s %s", &s.PID, &s.Time, &address, &s.Function); err != nil {
			continue // a warning
		}
		if s.InKernel = strings.HasPrefix(address, "ffff"); !s.InKernel {
			name, _, _ := strings.Cut(s.Function, "[")
			s.Function = strings.NewReplacer("(", "", "*", "", ")", "", ".abi0", "").Replace(name[strings.LastIndex(name, "/")+1:])
		}
		all = append(all, s)
	}
	return all
}

// SharesHeader is the header for rows of Shares.
var SharesHeader = []string{"", "Skein's code", "kernel for Skein", "other programs", "idle", "largest functions of Skein", "of the kernel"}

// Shares returns a row that says where the time went. pid is Skein's.
func Shares(name string, pid int, samples []Sample) []string {
	var inCode, inKernel, others, idle int
	code, kernel := map[string]int{}, map[string]int{}
	for _, s := range samples {
		switch {
		case s.PID == 0:
			idle++
		case s.PID != pid:
			others++
		case s.InKernel:
			inKernel++
			kernel[s.Function]++
		default:
			inCode++
			code[s.Function]++
		}
	}
	share := func(n int) string { return fmt.Sprintf("%.0f %%", 100*float64(n)/float64(max(len(samples), 1))) }
	largest := func(of map[string]int, n int) string {
		names := slices.SortedFunc(maps.Keys(of), func(a, b string) int { return cmp.Or(of[b]-of[a], strings.Compare(a, b)) })
		names = names[:min(n, len(names))]
		for i, name := range names {
			names[i] = "`" + name + "` " + share(of[name])
		}
		return strings.Join(names, ", ")
	}
	return []string{name, share(inCode), share(inKernel), share(others), share(idle), largest(code, 3), largest(kernel, 2)}
}
