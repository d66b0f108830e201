package observe

import (
	"os"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// residentBytes returns the resident memory of this process, 0 if unknown. It makes the system call
// behind proc_pidinfo, since that function needs cgo.
func residentBytes() int64 {
	const callPIDInfo, taskInfo = 2, 4 // PROC_INFO_CALL_PIDINFO and PROC_PIDTASKINFO
	var info struct {                  // proc_taskinfo
		_        uint64
		resident uint64
		_        [80]byte
	}

	n, _, errno := syscall.Syscall6(syscall.SYS_PROC_INFO, callPIDInfo, uintptr(os.Getpid()), taskInfo, 0,
		uintptr(unsafe.Pointer(&info)), unsafe.Sizeof(info))
	if errno != 0 || n != unsafe.Sizeof(info) {
		return 0
	}
	return int64(info.resident)
}

// systemMemory returns the memory of the machine, 0 if unknown.
func systemMemory() int64 {
	n, _ := unix.SysctlUint64("hw.memsize")
	return int64(n)
}
