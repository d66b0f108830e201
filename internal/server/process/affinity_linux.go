package process

import (
	"fmt"
	"os"
	"strconv"
	"syscall"
	"unsafe"
)

// setAffinity binds all threads of the process to processors. New threads inherit the
// setting from the thread that starts them, so it repeats until it finds no new thread.
func setAffinity(cpus []int) error {
	var set [maxCPUs / 64]uint64
	for _, n := range cpus {
		set[n/64] |= 1 << (n % 64)
	}
	done := make(map[int]bool)
	for {
		tasks, err := os.ReadDir("/proc/self/task")
		if err != nil {
			return fmt.Errorf("server: threads: %w", err)
		}
		met := false
		for _, t := range tasks {
			tid, err := strconv.Atoi(t.Name())
			if err != nil || done[tid] {
				continue
			}
			_, _, errno := syscall.RawSyscall(syscall.SYS_SCHED_SETAFFINITY, uintptr(tid), unsafe.Sizeof(set), uintptr(unsafe.Pointer(&set)))
			if errno != 0 && errno != syscall.ESRCH { // the thread may have just ended
				return fmt.Errorf("server: bind to processors: %w", errno)
			}
			done[tid], met = true, true
		}
		if !met {
			return nil
		}
	}
}
