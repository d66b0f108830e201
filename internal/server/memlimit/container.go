package memlimit

import (
	"context"
	"fmt"
	"math"
	"os"
	"runtime/debug"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/skeindb/skein/internal/base/gostats"
)

// container is the memory limit of the control group.
//
// The kernel kills a process whose control group exceeds its limit. So the limit acts like
// maxmemory, whose own value is not changed: above room, writes get the OOM error or keys are
// evicted.
//
//	0 |-- room: data and buffers --|-- gap: holes --|-- the rest: runtime, garbage, other buffers --| hard |--| limit
//
// holes.go keeps the holes within their gap. If the rest outgrows its share and the process passes hard,
// room shrinks by the excess. Deleting keys does not change that excess, so it evicts only once.
type container struct {
	limit    atomic.Int64 // bytes that the group may use; 0: any number
	excess   atomic.Int64 // bytes by which room is lowered
	resident atomic.Int64 // bytes, at the last look
	near     atomic.Bool  // so little is left that each write has to look

	// These belong to the goroutine of WatchContainer.
	group  *cgroup   // nil if the limit does not apply
	unread bool      // the last attempt to read the limit has failed
	freed  time.Time // when garbage was last collected because of the limit
	fixed  bool      // GOMEMLIMIT limits Go's heap
}

const (
	// containerBase is what a node without any data needs, with its log and links.
	containerBase = 32 << 20
	// farFromFull is how much room cannot be used up between two looks.
	farFromFull = 512 << 20

	lookEvery = 100 * time.Millisecond // at resident memory
	readEvery = time.Second            // the limit, which may be changed in place
)

// roomOf returns how much data and buffers may take under a limit.
func roomOf(limit int64) int64 { return max(limit-limit/8-containerBase, limit/4) }

func gapOf(limit int64) int64 { return limit/24 + min(containerBase/4, limit/8) }

func hardOf(limit int64) int64 { return limit - limit/16 }

// Cgroup returns the memory limit of the control group and how much of it data and buffers may
// take. Both are 0 if there is no limit.
func (l *Limiter) Cgroup() (limit, room int64) {
	limit = l.container.limit.Load()
	return limit, roomOf(limit)
}

// UseCgroupLimit looks for a limit, unless memory-reserve says how much data there may be.
// It also limits Go's heap, so a node that is embedded in another program must not call it.
// fileLimit is the process's limit on open files.
func (l *Limiter) UseCgroupLimit(fileLimit int) {
	if l.cfg.MemoryReserve.Get() == 0 {
		c := &l.container
		c.group = &cgroup{kernel: kernelFiles{root: "/", keep: filesToKeep(fileLimit)}}
		_, c.fixed = os.LookupEnv("GOMEMLIMIT")
		l.readLimit()
	}
}

// WatchContainer follows the limit and the resident memory until ctx ends. It is not part of the
// cron, which does not run while data is loaded.
func (l *Limiter) WatchContainer(ctx context.Context) {
	c := &l.container
	if c.group == nil {
		return
	}
	defer c.group.kernel.close()
	tick := l.clock.Unmoved().NewAlignedTicker(readEvery)
	defer tick.Stop()
	for waited := time.Duration(0); ; {
		pause := readEvery
		if c.limit.Load() > 0 {
			pause = lookEvery
		}
		tick.Reset(pause)
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		if waited += pause; waited >= readEvery {
			waited = 0
			l.readLimit()
		}
		l.look()
	}
}

// readLimit applies the present limit. If that cannot be read, the last one stays.
func (l *Limiter) readLimit() {
	c := &l.container
	limit, err := c.group.limit()
	if err != nil && !c.unread {
		l.log.Warn("The memory limit of the control group cannot be read, so the last known one applies", "limit_mb", c.limit.Load()>>20, "err", err)
	}
	before := c.limit.Load()
	if c.unread = err != nil; c.unread || limit == before {
		return
	}
	c.limit.Store(limit)
	if limit > 0 && limit < before && l.cfg.AppendOnly.Get() {
		l.log.Warn("The memory limit was lowered. Run BGREWRITEAOF once the data fits, because loading the present append-only file may need the old limit")
	}
	c.excess.Store(0)
	l.engine.Env.ContainerRoom.Store(roomOf(limit))
	if limit == 0 {
		l.log.Info("The control group of this process no longer has a memory limit")
		if c.near.Store(false); !c.fixed {
			debug.SetMemoryLimit(lowerLimit(math.MaxInt64, l.goMemoryLimit()))
		}
	} else {
		l.log.Info(fmt.Sprintf("The control group of this process may use %d MB of memory: data and buffers may take %d MB of it, unless memory-reserve says otherwise", limit>>20, roomOf(limit)>>20))
		if m := l.cfg.MaxMemory.Get(); m > roomOf(limit) {
			l.log.Warn(fmt.Sprintf("maxmemory is %d MB, which is more than the control group's memory limit allows", m>>20))
		}
	}
	l.look()
	l.ApplyMaxMemory()
}

// look compares what is resident with the limit.
func (l *Limiter) look() {
	c := &l.container
	limit := c.limit.Load()
	if limit == 0 {
		return
	}
	room, hard, resident := roomOf(limit), hardOf(limit), anonymousBytes(&c.group.kernel)
	if now := l.clock.Now(); resident > hard && now.Sub(c.freed) > time.Second {
		c.freed = now
		l.heap.Trim()
		debug.FreeOSMemory()
		resident = anonymousBytes(&c.group.kernel)
	}
	counted := l.footprint() + l.forReplicas.Load()
	if resident > 0 {
		c.resident.Store(resident)
		excess := max(resident-counted-(hard-room-gapOf(limit)), 0)
		if resident <= hard { // garbage may use what data does not need
			excess = min(excess, c.excess.Load())
		}
		c.excess.Store(excess)
		if !c.fixed { // the rest is Go's, which collects garbage sooner when that is little
			debug.SetMemoryLimit(lowerLimit(max(hard-limit/32-(resident-gostats.ReadMemory().Total), containerBase*3/4), l.goMemoryLimit()))
		}
	}
	buffered, _ := l.engine.Store.SnapshotBuffer()
	if near := room-c.excess.Load()-counted-bufferCost*buffered < max(room/2, farFromFull); near != c.near.Swap(near) {
		l.ApplyMaxMemory()
	}
}

// anonymousBytes returns the resident memory of this process that the system cannot take
// back, 0 if that is unknown.
func anonymousBytes(kernel *kernelFiles) int64 {
	text, _ := kernel.read("proc/self/statm")
	f := strings.Fields(text)
	if len(f) < 3 {
		return 0
	}
	resident, _ := strconv.ParseInt(f[1], 10, 64)
	shared, _ := strconv.ParseInt(f[2], 10, 64)
	return (resident - shared) * int64(os.Getpagesize())
}
