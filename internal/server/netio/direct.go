package netio

import (
	"errors"
	"io"
	"net"
	"os"
	"syscall"
)

// Direct returns a connection to another server whose small transfers are raw system calls, like those
// of clients. Any other call wakes the runtime's monitor thread, which costs a replica that is idle
// between two writes of its primary more than the write does. One goroutine may read and one write at
// a time. What is no plain socket is returned as it is.
func Direct(c net.Conn) net.Conn {
	if _, ok := c.(*net.TCPConn); !ok {
		return c
	}
	return newDirect(c)
}

// newDirect returns nil if c is no plain socket.
func newDirect(c net.Conn) *direct {
	rc := rawConn(c)
	if rc == nil {
		return nil
	}
	d := &direct{Conn: c, rc: rc}
	d.read = func(fd uintptr) bool {
		d.in.n, d.in.err = readFD(int(fd), d.in.buf)
		return d.in.err != syscall.EAGAIN || d.noWait
	}
	d.write = func(fd uintptr) bool {
		d.out.n, d.out.err = writeFD(int(fd), d.out.buf)
		return true
	}
	return d
}

type direct struct {
	net.Conn
	rc          syscall.RawConn
	read, write func(fd uintptr) bool // of in and out; made once, as they would be allocated
	in, out     struct {
		buf []byte
		n   int
		err error
	}
	busy bool // the last read filled its buffer: the monitor has to see to it that others run, too

	noWait bool // a read of an empty socket fails with a timeout, which TLS survives
}

func (d *direct) Read(b []byte) (n int, err error) {
	if d.noWait && !d.busy { // the last read has emptied the socket
		return 0, os.ErrDeadlineExceeded
	}
	if d.busy && !d.noWait || len(b) == 0 {
		n, err = d.Conn.Read(b)
	} else {
		n, err = d.readRaw(b)
	}
	d.busy = n == len(b)
	return n, err
}

// CloseWrite closes the sending side.
func (d *direct) CloseWrite() error {
	if half, ok := d.Conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return errors.ErrUnsupported
}

func (d *direct) readRaw(b []byte) (int, error) {
	d.in.buf = b
	switch err := d.rc.Read(d.read); {
	case err != nil:
		return 0, err
	case d.noWait && (d.in.err == syscall.EAGAIN || d.in.err == syscall.EINTR):
		return 0, os.ErrDeadlineExceeded
	case d.in.err == syscall.EINTR:
		return d.Conn.Read(b)
	case d.in.err != nil:
		return 0, &net.OpError{Op: "read", Net: "tcp", Source: d.LocalAddr(), Addr: d.RemoteAddr(), Err: d.in.err}
	case d.in.n == 0:
		return 0, io.EOF
	}
	return d.in.n, nil
}

// writeNow writes what the socket takes without waiting.
func (d *direct) writeNow(b []byte) (int, error) {
	d.out.buf = b
	err := d.rc.Write(d.write)
	if d.out.buf = nil; err != nil {
		return 0, err
	}
	return max(d.out.n, 0), d.out.err
}

func (d *direct) Write(b []byte) (int, error) {
	n, _ := d.writeNow(b)
	if n == len(b) {
		return n, nil
	}
	rest, err := d.Conn.Write(b[n:]) // waits, or fails and gives the reason
	return n + rest, err
}
