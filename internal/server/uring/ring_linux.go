//go:build linux && (amd64 || arm64)

package uring

import (
	"errors"
	"fmt"
	"os"
	"sync/atomic"
	"syscall"
	"unsafe"
)

// The layouts and numbers are those in linux/io_uring.h.

// sqe is an entry of the submission queue.
type sqe struct {
	opcode   uint8
	flags    uint8
	ioprio   uint16
	fd       int32
	off      uint64
	addr     uint64
	len      uint32
	msgFlags uint32
	userData uint64 // index of the Op
	_        [3]uint64
}

// cqe is an entry of the completion queue; res is a count or a negated errno.
type cqe struct {
	userData uint64
	res      int32
	flags    uint32
}

type params struct {
	sqEntries, cqEntries, flags, threadCPU, threadIdle, features, wqFD uint32
	_                                                                  [3]uint32
	sq                                                                 struct {
		head, tail, mask, entries, flags, dropped, array, _ uint32
		userAddr                                            uint64
	}
	cq struct {
		head, tail, mask, entries, overflow, cqes, flags, _ uint32
		userAddr                                            uint64
	}
}

const (
	sysSetup = 425
	sysEnter = 426

	mapRings = 0
	mapSQEs  = 0x10000000

	featSingleMmap = 1 << 0
	enterGetEvents = 1 << 0

	opSend = 26
	opRecv = 27
)

// Ring is a pair of queues shared with the kernel. Only one goroutine may use it at a time.
type Ring struct {
	fd             int
	rings, sqesMem []byte

	sqHead, sqTail *uint32 // the kernel takes from the head, we add at the tail
	cqHead, cqTail *uint32 // the other way round
	sqMask, cqMask uint32
	sqes           []sqe
	cqes           []cqe

	// The transfers between queue and their last harvest. The kernel knows their buffers by addresses, which would
	// not follow a stack that moves. Storing them here makes the compiler put every caller's buffers on the heap.
	queued []*Op
}

// New makes a ring that does up to entries transfers with one system call; entries must be
// a power of two. It returns an error if the kernel has no io_uring, if that lacks
// something needed here, or if a sandbox forbids it. It finds out by trying.
func New(entries int) (*Ring, error) {
	r, err := setup(entries)
	if err != nil {
		return nil, err
	}
	if err := r.try(); err != nil {
		r.Close()
		return nil, err
	}
	return r, nil
}

func setup(entries int) (*Ring, error) {
	var p params
	fd, _, e := syscall.Syscall(sysSetup, uintptr(entries), uintptr(unsafe.Pointer(&p)), 0)
	if e == syscall.ENOMEM { // before Linux 5.12, rings count as locked memory
		return nil, fmt.Errorf("uring: io_uring_setup: %w; the limit of locked memory (ulimit -l, LimitMEMLOCK) may be too low", e)
	}
	if e != 0 {
		return nil, fmt.Errorf("uring: io_uring_setup: %w", e)
	}
	r := &Ring{fd: int(fd)}
	if p.features&featSingleMmap == 0 {
		r.Close()
		return nil, errors.New("uring: the kernel is too old")
	}
	size := max(int(p.sq.array+4*p.sqEntries), int(p.cq.cqes)+int(p.cqEntries)*int(unsafe.Sizeof(cqe{})))
	var err error
	if r.rings, err = mapped(r.fd, mapRings, size); err == nil {
		r.sqesMem, err = mapped(r.fd, mapSQEs, int(p.sqEntries)*int(unsafe.Sizeof(sqe{})))
	}
	if err != nil {
		r.Close()
		return nil, fmt.Errorf("uring: mmap: %w", err)
	}
	word := func(off uint32) *uint32 { return (*uint32)(unsafe.Pointer(&r.rings[off])) }
	r.sqHead, r.sqTail, r.sqMask = word(p.sq.head), word(p.sq.tail), *word(p.sq.mask)
	r.cqHead, r.cqTail, r.cqMask = word(p.cq.head), word(p.cq.tail), *word(p.cq.mask)
	r.sqes = unsafe.Slice((*sqe)(unsafe.Pointer(&r.sqesMem[0])), p.sqEntries)
	r.cqes = unsafe.Slice((*cqe)(unsafe.Pointer(&r.rings[p.cq.cqes])), p.cqEntries)
	for i := range p.sqEntries { // index n of the queue always refers to entry n
		*word(p.sq.array + 4*i) = i
	}
	return r, nil
}

func mapped(fd int, off int64, size int) ([]byte, error) {
	return syscall.Mmap(fd, off, size, syscall.PROT_READ|syscall.PROT_WRITE, syscall.MAP_SHARED|syscall.MAP_POPULATE)
}

// try does one send and two receives through a pair of sockets, so that one receive finds
// no data. The kernel must finish all three without waiting.
func (r *Ring) try() error {
	pair, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("uring: socketpair: %w", err)
	}
	defer syscall.Close(pair[0])
	defer syscall.Close(pair[1])
	ops := []*Op{
		{FD: pair[0], Send: true, Buf: []byte("x")},
		{FD: pair[1], Buf: make([]byte, 8)},
		{FD: pair[1], Buf: make([]byte, 8)},
	}
	tail := r.queue(ops)
	defer r.forget()
	_, _, e := syscall.RawSyscall6(sysEnter, uintptr(r.fd), uintptr(len(ops)), 0, 0, 0, 0)
	if done := r.harvest(); e != 0 || done != len(ops) || atomic.LoadUint32(r.sqHead) != tail {
		return fmt.Errorf("uring: io_uring_enter did %d of %d transfers: %w", done, len(ops), e)
	}
	if ops[0].N != 1 || ops[1].N != 1 || ops[2].Err != syscall.EAGAIN {
		return fmt.Errorf("uring: sockets are not served as needed: %d, %d, %v", ops[0].N, ops[1].N, ops[2].Err)
	}
	return nil
}

// Close closes the ring. Calling it again does nothing.
func (r *Ring) Close() {
	if r.fd < 0 {
		return
	}
	if r.rings != nil {
		syscall.Munmap(r.rings)
	}
	if r.sqesMem != nil {
		syscall.Munmap(r.sqesMem)
	}
	syscall.Close(r.fd)
	*r = Ring{fd: -1}
}

// Do runs ops in order and returns how many it has run: all, unless there is an error. A
// closed ring runs none. Do does not wait for any socket, and does not tell the scheduler
// about the system call (see netio's rawfd_linux.go). So use it only for as many transfers
// as the kernel can do in a fraction of a millisecond.
func (r *Ring) Do(ops []*Op) (n int, err error) {
	if r.fd < 0 {
		return 0, os.ErrClosed
	}
	for n < len(ops) {
		k, err := r.round(ops[n:min(n+len(r.sqes), len(ops))])
		n += k
		if err != nil {
			return n, err
		}
	}
	return n, nil
}

// round does the work of Do for ops that fit into the queue.
func (r *Ring) round(ops []*Op) (n int, err error) {
	released()
	defer acquired()
	tail := r.queue(ops)
	defer r.forget()
	for done := 0; ; {
		left := tail - atomic.LoadUint32(r.sqHead)
		var e syscall.Errno
		if left > 0 {
			_, _, e = syscall.RawSyscall6(sysEnter, uintptr(r.fd), uintptr(left), 0, 0, 0, 0)
		}
		done += r.harvest()
		if done == len(ops) {
			return done, nil
		}
		now := tail - atomic.LoadUint32(r.sqHead)
		taken := len(ops) - int(now)
		for done < taken {
			// The kernel has taken a transfer but not finished it. That should not happen,
			// as try has checked, but the kernel must not keep using the buffer.
			if _, _, e := syscall.Syscall6(sysEnter, uintptr(r.fd), 0, 1, enterGetEvents, 0, 0); e != 0 && e != syscall.EINTR {
				panic(fmt.Sprintf("uring: io_uring_enter with %d transfers under way: %v", taken-done, e))
			}
			done += r.harvest()
		}
		if now == left && e != syscall.EINTR { // no progress: out of memory, or forbidden
			atomic.StoreUint32(r.sqTail, tail-now)
			return done, fmt.Errorf("uring: io_uring_enter: %w", e)
		}
	}
}

// queue puts ops, which must fit, into the submission queue and returns its new tail.
func (r *Ring) queue(ops []*Op) (tail uint32) {
	r.queued = ops
	tail = *r.sqTail // only we write it
	for i, o := range ops {
		s := &r.sqes[tail&r.sqMask]
		*s = sqe{
			opcode:   opRecv,
			fd:       int32(o.FD),
			addr:     uint64(uintptr(unsafe.Pointer(unsafe.SliceData(o.Buf)))),
			len:      uint32(len(o.Buf)),
			msgFlags: syscall.MSG_DONTWAIT,
			userData: uint64(i),
		}
		if o.Send {
			s.opcode = opSend
			s.msgFlags |= syscall.MSG_NOSIGNAL
		}
		tail++
	}
	atomic.StoreUint32(r.sqTail, tail)
	return tail
}

// forget lets the garbage collector have the buffers of the queued transfers.
func (r *Ring) forget() { r.queued = nil }

// harvest collects the available results. The completion queue is twice as long as the
// submission queue and empty between rounds, so it cannot overflow.
func (r *Ring) harvest() (done int) {
	head := *r.cqHead // only we write it
	end := atomic.LoadUint32(r.cqTail)
	for ; head != end; head++ {
		c := &r.cqes[head&r.cqMask]
		o := r.queued[c.userData]
		o.N, o.Err = int(c.res), 0
		if c.res < 0 {
			o.N, o.Err = -1, syscall.Errno(-c.res)
		}
		done++
	}
	atomic.StoreUint32(r.cqHead, head)
	return done
}
