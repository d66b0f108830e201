package memlimit

import (
	"fmt"
	"math"
	"os"
	"path/filepath"
	"runtime/debug"
	"runtime/metrics"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/skeindb/skein/internal/data/mem"
)

// container is the memory limit of the control group.
//
// The kernel kills a process whose control group exceeds its limit. So the limit acts like
// maxmemory, whose own value is not changed: above room, writes get the OOM error or keys are
// evicted.
//
//	0 |------ room ------|-- fragmentation --|-- buffers outside maxmemory, garbage --| hard |--| limit
//
// Fragmentation beyond 1/32 of the limit counts as used, because data of another size cannot reuse
// it. As a last resort, so does resident memory above hard, such as huge pages that the kernel has
// rebuilt from partly freed ones.
type container struct {
	limit int64        // bytes that the group may use; 0: any number
	over  atomic.Int64 // resident bytes beyond hard
	near  atomic.Bool  // so little is left that each write has to look
	freed time.Time    // when garbage was last collected because of this; for the cron
	fixed bool         // GOMEMLIMIT limits Go's heap
}

const (
	// containerBase is what a node without any data needs, with its log and links.
	containerBase = 32 << 20
	// farFromFull is how much room cannot be used up between two ticks of the cron.
	farFromFull = 512 << 20
)

// room is how much data and buffers may take, 0 without a limit.
func (c *container) room() int64 {
	if c.limit == 0 {
		return 0
	}
	return max(c.limit-c.limit/8-containerBase, c.limit/4)
}

// wasted returns the bytes that count as used although no data is there.
func (c *container) wasted(h *mem.Heap) int64 {
	if c.limit == 0 {
		return 0
	}
	return max(h.Taken()-h.Booked()-c.limit/32, 0) + c.over.Load()
}

func (c *container) hard() int64 { return c.limit - c.limit/16 }

// UseCgroupLimit looks for a limit, unless memory-reserve says how much data there may be.
// It also limits Go's heap, so a node that is embedded in another program must not call it.
func (l *Limiter) UseCgroupLimit() {
	if l.cfg.MemoryReserve.Get() > 0 {
		return
	}
	c := &l.container
	if c.limit = groupLimit("/"); c.limit == 0 {
		return
	}
	_, c.fixed = os.LookupEnv("GOMEMLIMIT")
	l.watchContainer()
	l.log.Info(fmt.Sprintf("The control group of this process may use %d MB of memory: data and buffers may take %d MB of it, unless memory-reserve says otherwise", c.limit>>20, c.room()>>20))
	if m := l.cfg.MaxMemory.Get(); m > c.room() {
		l.log.Warn(fmt.Sprintf("maxmemory is %d MB, which is more than the control group's memory limit allows", m>>20))
	}
}

// watchContainer compares what is resident with the limit. The cron calls it at each tick.
func (l *Limiter) watchContainer() {
	c := &l.container
	if c.limit == 0 {
		return
	}
	resident := anonymousBytes()
	if now := l.clock.Now(); resident > c.hard() && now.Sub(c.freed) > time.Second {
		c.freed = now
		l.heap.Trim()
		debug.FreeOSMemory()
		resident = anonymousBytes()
	}
	c.over.Store(max(resident-c.hard(), 0))
	if !c.fixed { // the rest is Go's, which collects garbage sooner when that is little
		debug.SetMemoryLimit(lowerLimit(max(c.hard()-(resident-goMemory()), containerBase*3/4), l.goMemoryLimit()))
	}
	left := c.room() - l.Used() - l.net.Queued() - c.wasted(l.heap)
	if near := left < max(c.room()/2, farFromFull); near != c.near.Load() {
		c.near.Store(near)
		l.ApplyMaxMemory()
	}
}

// anonymousBytes returns the resident memory of this process that the system cannot take
// back, 0 on systems without /proc.
func anonymousBytes() int64 {
	text, _ := os.ReadFile("/proc/self/statm")
	f := strings.Fields(string(text))
	if len(f) < 3 {
		return 0
	}
	resident, _ := strconv.ParseInt(f[1], 10, 64)
	shared, _ := strconv.ParseInt(f[2], 10, 64)
	return (resident - shared) * int64(os.Getpagesize())
}

// goMemory returns what debug.SetMemoryLimit limits.
func goMemory() int64 {
	m := []metrics.Sample{{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"}}
	metrics.Read(m)
	return int64(m[0].Value.Uint64() - m[1].Value.Uint64())
}

// groupLimit returns the least memory limit of the control groups that this process is in,
// of version 1 or 2, and of those above them; 0 if there is none. The files lie under root.
func groupLimit(root string) int64 {
	read := func(path string) string {
		text, _ := os.ReadFile(filepath.Join(root, path))
		return strings.TrimSpace(string(text))
	}
	// Lines are "4:memory:/a/b" in version 1, "0::/a/b" in version 2.
	groups := map[string]string{}
	for line := range strings.Lines(read("proc/self/cgroup")) {
		if f := strings.SplitN(strings.TrimSpace(line), ":", 3); len(f) == 3 {
			for _, name := range strings.Split(f[1], ",") {
				groups[name] = f[2]
			}
		}
	}
	least := int64(math.MaxInt64)
	// Lines are "36 32 0:33 /top /sys/fs/cgroup/memory rw - cgroup cgroup rw,memory".
	for line := range strings.Lines(read("proc/self/mountinfo")) {
		left, right, _ := strings.Cut(line, " - ")
		mount, kind := strings.Fields(left), strings.Fields(right)
		if len(mount) < 5 || len(kind) < 3 {
			continue
		}
		controller, file := "", "memory.max"
		switch {
		case kind[0] == "cgroup" && strings.Contains(","+kind[2]+",", ",memory,"):
			controller, file = "memory", "memory.limit_in_bytes"
		case kind[0] != "cgroup2":
			continue
		}
		group, known := groups[controller]
		if !known {
			continue
		}
		// A container sees its own group as the top, or the path that it has outside.
		group, below := strings.CutPrefix(group+"/", strings.TrimSuffix(mount[3], "/")+"/")
		if !below {
			group = ""
		}
		for dir := filepath.Clean("/" + group); ; dir = filepath.Dir(dir) {
			// Without a limit it says "max", or a number near the largest.
			if n, err := strconv.ParseInt(read(filepath.Join(mount[4], dir, file)), 10, 64); err == nil && n > 0 {
				least = min(least, n)
			}
			if dir == "/" {
				break
			}
		}
	}
	if least >= 1<<60 {
		return 0
	}
	return least
}

// Cgroup returns the memory limit of the control group and how much of it data and buffers may
// take. Both are 0 if there is no limit.
func (l *Limiter) Cgroup() (limit, room int64) { return l.container.limit, l.container.room() }
