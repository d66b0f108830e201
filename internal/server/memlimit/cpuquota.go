package memlimit

import (
	"strconv"
	"strings"
	"time"
)

// CPUQuota reads how often a CPU quota has stopped the process's control groups, or those above them. One goroutine may use it.
type CPUQuota struct {
	group cgroup
	last  map[string]throttling // by file
	reads int
}

// throttling is the counters of one cpu.stat.
type throttling struct {
	periods, times int64 // all in which the group has run under a quota, and those in which it has used that up
	stopped        time.Duration
}

// searchEvery is how many calls of Read pass until it looks at the groups without a quota again.
const searchEvery = 10

// NewCPUQuota returns a reader. fileLimit is the process's limit on open files.
func NewCPUQuota(fileLimit int) *CPUQuota {
	return &CPUQuota{group: cgroup{kernel: kernelFiles{root: "/", keep: filesToKeep(fileLimit) / 4}}}
}

// Close closes its files.
func (q *CPUQuota) Close() { q.group.kernel.close() }

// Read returns how often and for how long the process was stopped since the last call, which was elapsed ago.
func (q *CPUQuota) Read(elapsed time.Duration) (times int64, stopped time.Duration, err error) {
	err = q.findGroups()
	if err != nil {
		return 0, 0, err
	}

	search := q.reads%searchEvery == 0
	q.reads++
	for _, file := range q.group.files {
		was, known := q.last[file]
		if was.periods == 0 && !search {
			continue
		}
		text, err := q.group.read(file)
		if err != nil {
			return 0, 0, err
		}

		is := parseThrottling(text)
		q.last[file] = is
		if !known || was.periods == 0 || is.periods <= was.periods {
			continue
		}
		// The kernel adds up the time of all processors, but a period can only pass once.
		n := is.times - was.times
		d := min(is.stopped-was.stopped, elapsed*time.Duration(n)/time.Duration(is.periods-was.periods))
		if d > stopped {
			times, stopped = n, d
		}
	}
	return times, stopped, nil
}

// findGroups follows the process into other groups.
func (q *CPUQuota) findGroups() error {
	g := &q.group
	member, err := g.read("proc/self/cgroup")
	if err != nil || member == g.member {
		return err
	}
	mounts, err := g.read("proc/self/mountinfo")
	if err != nil {
		return err
	}

	stat := []string{"cpu.stat"}
	g.member, g.files = member, groupFiles(member, mounts, "cpu", stat, stat)
	q.last, q.reads = map[string]throttling{}, 0
	g.kernel.close()
	_, err = g.read("proc/self/cgroup") // so that it is among the files that stay open
	return err
}

func parseThrottling(text string) (t throttling) {
	for line := range strings.Lines(text) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), " ")
		n, _ := strconv.ParseInt(value, 10, 64)
		switch name {
		case "nr_periods":
			t.periods = n
		case "nr_throttled":
			t.times = n
		case "throttled_time": // version 1
			t.stopped = time.Duration(n)
		case "throttled_usec":
			t.stopped = time.Duration(n) * time.Microsecond
		}
	}
	return t
}
