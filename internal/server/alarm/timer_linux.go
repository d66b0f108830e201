package alarm

import (
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

type timerFD struct {
	fd    uintptr
	rings uint64
}

func newTimer() timer {
	fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_CLOEXEC)
	if err != nil {
		return nil
	}
	return &timerFD{fd: uintptr(fd)}
}

func (t *timerFD) set(after time.Duration) {
	spec := unix.ItimerSpec{Value: unix.NsecToTimespec(int64(after))}
	unix.TimerfdSettime(int(t.fd), 0, &spec, nil) // a raw system call, which cannot fail with these arguments
}

// wait gives up its processor at once. An ordinary system call would keep it for 10 ms, and the runtime's monitor
// would wake up 60 times meanwhile.
//
//go:nosplit
//go:norace
func (t *timerFD) wait() {
	entersyscallblock()
	syscall.RawSyscall(syscall.SYS_READ, t.fd, uintptr(unsafe.Pointer(&t.rings)), unsafe.Sizeof(t.rings))
	exitsyscall()
}

func (t *timerFD) close() { unix.Close(int(t.fd)) }

// The runtime keeps these two available: see go.dev/issue/67401.

//go:linkname entersyscallblock runtime.entersyscallblock
func entersyscallblock()

//go:linkname exitsyscall runtime.exitsyscall
func exitsyscall()
