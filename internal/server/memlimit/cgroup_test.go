package memlimit

import (
	"os"
	"path/filepath"
	"testing"
)

// The limit is found wherever the system shows it. Method: files as such systems have them.
func TestGroupLimit(t *testing.T) {
	const (
		v2    = "30 23 0:26 / /sys/fs/cgroup rw,nosuid - cgroup2 cgroup2 rw,nsdelegate\n"
		v1    = "33 32 0:30 / /sys/fs/cgroup/cpu rw - cgroup cgroup rw,cpu\n36 32 0:33 / /sys/fs/cgroup/memory rw - cgroup cgroup rw,memory\n"
		inner = "36 32 0:33 /docker/4f /sys/fs/cgroup/memory ro - cgroup cgroup rw,memory\n"
		none  = "9223372036854771712\n"
	)
	for _, tt := range []struct {
		name, mounts, groups string
		files                map[string]string // under /sys/fs/cgroup
		want                 int64
	}{
		{"version 2, in a container", v2, "0::/\n", map[string]string{"memory.max": "268435456\n"}, 256 << 20},
		{"version 2 without a limit", v2, "0::/a/b\n", map[string]string{"a/b/memory.max": "max\n", "a/memory.max": "max\n"}, 0},
		{"version 2, the limit is that of a slice above", v2, "0::/a/b\n", map[string]string{"a/b/memory.max": "900\n", "a/memory.max": "800\n"}, 800},
		{"version 2, memory.high is lower", v2, "0::/\n", map[string]string{"memory.max": "900\n", "memory.high": "700\n"}, 700},
		{"version 2, only memory.high", v2, "0::/\n", map[string]string{"memory.max": "max\n", "memory.high": "700\n"}, 700},
		{"a file that cannot be understood is an error", v2, "0::/\n", map[string]string{"memory.max": ""}, -1},
		{"version 1", v1, "5:cpu,cpuacct:/x\n4:memory:/a\n0::/\n", map[string]string{"memory/a/memory.limit_in_bytes": "700\n", "memory/memory.limit_in_bytes": none}, 700},
		{"version 1 without a limit", v1, "4:memory:/a\n", map[string]string{"memory/a/memory.limit_in_bytes": none, "memory/memory.limit_in_bytes": none}, 0},
		{"version 1, the container shows its group as the top", inner, "4:memory:/docker/4f\n", map[string]string{"memory/memory.limit_in_bytes": "600\n"}, 600},
		{"version 1, a group below that", inner, "4:memory:/docker/4f/sub\n", map[string]string{"memory/sub/memory.limit_in_bytes": "500\n", "memory/memory.limit_in_bytes": "600\n"}, 500},
		{"both versions, memory is ruled by version 1", v1 + "42 32 0:39 / /sys/fs/cgroup/unified rw - cgroup2 cgroup2 rw\n", "4:memory:/a\n0::/\n", map[string]string{"memory/a/memory.limit_in_bytes": "400\n"}, 400},
		{"no control groups", "", "", nil, 0},
	} {
		t.Run(tt.name, func(t *testing.T) {
			root := t.TempDir()
			put := func(path, text string) {
				path = filepath.Join(root, path)
				if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
					t.Fatal(err)
				}
				if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
					t.Fatal(err)
				}
			}
			put("proc/self/mountinfo", tt.mounts)
			put("proc/self/cgroup", tt.groups)
			for path, text := range tt.files {
				put("sys/fs/cgroup/"+path, text)
			}
			g := cgroup{kernel: kernelFiles{root: root}}
			defer g.kernel.close()
			if got, err := g.limit(); (err != nil) != (tt.want < 0) || err == nil && got != tt.want {
				t.Errorf("limit %d, %v; want %d", got, err, tt.want)
			}
		})
	}
}
