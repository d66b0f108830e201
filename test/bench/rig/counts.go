package rig

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
)

// WakeUps returns how often the threads of the process have gone to sleep so far.
func (p *Process) WakeUps() (n float64) {
	for _, status := range Must(filepath.Glob(fmt.Sprintf("/proc/%d/task/*/status", p.PID))) {
		n += NumberAfter(readFile(status), "\nvoluntary_ctxt_switches:")
	}
	return n
}

// SystemCalls returns how many system calls the servers make during work. It needs perf, and root.
func (r *Rig) SystemCalls(servers []*Server, work func()) float64 {
	var pids []string
	for _, s := range servers {
		pids = append(pids, strconv.Itoa(s.PID))
	}
	// perf counts for as long as cat runs, whose echo says that it has begun.
	cmd := exec.Command("perf", "stat", "-x,", "-e", "raw_syscalls:sys_enter", "-p", strings.Join(pids, ","), "cat")
	var report strings.Builder
	cmd.Stderr, cmd.Env = &report, append(os.Environ(), "LC_ALL=C")
	in, out := Must(cmd.StdinPipe()), Must(cmd.StdoutPipe())
	perf := r.SpawnCommand(cmd)
	io.WriteString(in, "\n")
	if _, err := out.Read(make([]byte, 1)); err == nil {
		work()
	}
	in.Close()
	perf.Wait()
	count, _, _ := strings.Cut(report.String(), ",")
	n, err := strconv.ParseFloat(count, 64)
	if err != nil {
		Check(fmt.Errorf("perf cannot count system calls: %s", &report))
	}
	return n
}
