package memlimit

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"
)

// The quota is that of a group above the process's own, and has stopped four processors in half of its periods.
func TestCPUQuotaOfBothVersions(t *testing.T) {
	for _, tt := range []struct{ member, mount, format string }{
		{"0::/pod/app", "1 2 0:3 / /cg rw - cgroup2 cgroup2 rw", "nr_periods %d\nnr_throttled %d\nthrottled_usec %d000"},
		{"1:cpu,cpuacct:/pod/app", "1 2 0:3 / /cg rw - cgroup cgroup rw,cpu,cpuacct", "nr_periods %d\nnr_throttled %d\nthrottled_time %d000000"},
	} {
		root := t.TempDir()
		write := func(path, text string) {
			path = filepath.Join(root, path)
			os.MkdirAll(filepath.Dir(path), 0o755)
			if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		write("proc/self/cgroup", tt.member)
		write("proc/self/mountinfo", tt.mount)
		write("cg/pod/app/cpu.stat", fmt.Sprintf(tt.format, 0, 0, 0))

		q := &CPUQuota{group: cgroup{kernel: kernelFiles{root: root}}}
		for _, step := range []struct {
			periods, times, millis int
			wantTimes              int64
			want                   time.Duration
		}{
			{1000, 500, 9000, 0, 0}, // from before the node's start
			{1010, 505, 10600, 5, 500 * time.Millisecond},
			{1020, 507, 10640, 2, 40 * time.Millisecond},
			{1030, 507, 10640, 0, 0},
		} {
			write("cg/pod/cpu.stat", fmt.Sprintf(tt.format, step.periods, step.times, step.millis))
			if times, d, err := q.Read(time.Second); times != step.wantTimes || d != step.want || err != nil {
				t.Errorf("%s, %+v: stopped %d times for %v, %v", tt.member, step, times, d, err)
			}
		}
	}
}
