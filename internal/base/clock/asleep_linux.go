package clock

import (
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// ahead is by how much the clock that counts suspended time was ahead of the monotonic
// one at the start.
var ahead = func() time.Duration {
	least := time.Duration(1<<63 - 1)
	for range 5 { // use the reading that was disturbed least
		before := time.Since(begin)
		least = min(least, boottime()-before)
	}
	return least
}()

// boottime makes a raw system call, because any other would wake the runtime's monitor thread at each tick.
func boottime() time.Duration {
	var ts unix.Timespec
	if _, _, e := unix.RawSyscall(unix.SYS_CLOCK_GETTIME, unix.CLOCK_BOOTTIME, uintptr(unsafe.Pointer(&ts)), 0); e != 0 {
		return 0
	}
	return time.Duration(ts.Nano())
}

// Asleep returns how long the machine has been suspended since the process began. The
// monotonic clock stands still during that time (clock_gettime(2)). Asleep makes a system
// call. If the call is interrupted, the result may be too small by the time of the
// interruption, but is never too large.
func Asleep() time.Duration {
	boot := boottime()
	return max(boot-time.Since(begin)-ahead, 0)
}
