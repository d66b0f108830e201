//go:build !race

package rawio

import (
	"syscall"
	"unsafe"
)

// Read and Write transfer bytes through a non-blocking socket. They do not tell the
// scheduler about the system call, which cannot take long. The scheduler would take the
// processor away from a call that works in the kernel for more than 20 us, as a write over
// loopback does, and give it to another thread, again and again. Unlike read and write, the
// calls for sockets do not pass through the layer of files.

// Read reads what has arrived.
func Read(fd int, p []byte) (int, error) {
	n, _, e := syscall.RawSyscall6(syscall.SYS_RECVFROM, uintptr(fd), uintptr(unsafe.Pointer(unsafe.SliceData(p))), uintptr(len(p)), 0, 0, 0)
	if e != 0 {
		return -1, e
	}
	return int(n), nil
}

// Peek returns 1 if a byte has arrived, and 0 at the end of the input. It reads nothing.
func Peek(fd int) (int, error) {
	var b byte
	n, _, e := syscall.RawSyscall6(syscall.SYS_RECVFROM, uintptr(fd), uintptr(unsafe.Pointer(&b)), 1, syscall.MSG_PEEK|syscall.MSG_DONTWAIT, 0, 0)
	if e != 0 {
		return -1, e
	}
	return int(n), nil
}

// Write writes what the socket takes.
func Write(fd int, p []byte) (int, error) {
	n, _, e := syscall.RawSyscall6(syscall.SYS_SENDTO, uintptr(fd), uintptr(unsafe.Pointer(unsafe.SliceData(p))), uintptr(len(p)), syscall.MSG_NOSIGNAL, 0, 0)
	if e != 0 {
		return -1, e
	}
	return int(n), nil
}

// Close closes a socket.
func Close(fd int) error {
	if _, _, e := syscall.RawSyscall(syscall.SYS_CLOSE, uintptr(fd), 0, 0); e != 0 {
		return e
	}
	return nil
}

// WriteParts writes up to MaxParts pieces with one system call. It returns how much the socket has
// taken, which may be nothing.
func WriteParts(fd int, parts [][]byte) (int, error) {
	var v [MaxParts]syscall.Iovec
	for i, p := range parts {
		v[i].Base = unsafe.SliceData(p)
		v[i].SetLen(len(p))
	}
	n, _, e := syscall.RawSyscall(syscall.SYS_WRITEV, uintptr(fd), uintptr(unsafe.Pointer(&v)), uintptr(len(parts)))
	if e == syscall.EAGAIN || e == syscall.EINTR {
		return 0, nil
	}
	if e != 0 {
		return 0, e
	}
	return int(n), nil
}
