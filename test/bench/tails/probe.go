package tails

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"net"
	"syscall"
	"time"
)

// longestWrite is how long the sending of a GET takes at most. If it took longer this program was made to wait,
// before the request left or after, and nobody knows how long the server took.
const longestWrite = 100 * time.Microsecond

// probe sends a GET a millisecond and returns when each was sent and answered. The kernel says when the reply came:
// this program shares its processor with the client of the big work, and may look much later. The first GET does
// not count, since it waits for the connection to be accepted. The pauses differ, or all probes would fall into step.
func probe(addr string, end time.Time) ([]span, error) {
	c, err := dial(addr)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	raw, err := c.Conn.(*net.TCPConn).SyscallConn()
	if err != nil {
		return nil, err
	}
	raw.Control(func(fd uintptr) { err = syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_TIMESTAMP, 1) })
	if err != nil {
		return nil, err
	}
	var gets []span
	b := make([]byte, 4096)
	for first := true; time.Now().Before(end); first = false {
		req := fmt.Appendf(b[:0], "GET key:%d\r\n", rand.IntN(*keys))
		began := time.Now()
		if _, err := c.Write(req); err != nil {
			return nil, err
		}
		known := !first && time.Since(began) < longestWrite
		reply, came, err := receive(raw, b)
		if err != nil || !bytes.HasPrefix(reply, []byte("$")) || !bytes.HasSuffix(reply, []byte("\r\n")) {
			return nil, fmt.Errorf("GET: %q, %v", reply, err)
		}
		if known {
			gets = append(gets, span{began, came})
		}
		time.Sleep(rand.N(2 * time.Millisecond))
	}
	return gets, nil
}

// receive reads once, and returns when the bytes arrived. That is now if the kernel has not noted it,
// as for the first ones after it was asked to.
func receive(raw syscall.RawConn, b []byte) (data []byte, at time.Time, err error) {
	var notes [64]byte
	var n, noted int
	waited := raw.Read(func(fd uintptr) bool {
		n, noted, _, _, err = syscall.Recvmsg(int(fd), b, notes[:], 0)
		return err != syscall.EAGAIN
	})
	if err = cmp.Or(waited, err); err != nil {
		return nil, at, err
	}
	if noted == 0 {
		return b[:n], time.Now(), nil
	}
	var stamp syscall.Timeval
	_, err = binary.Decode(notes[syscall.CmsgLen(0):noted], binary.NativeEndian, &stamp)
	return b[:n], time.Unix(stamp.Unix()), err
}
