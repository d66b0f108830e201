package netio

import (
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// A connection has the same addresses and options whether a loop serves it or a goroutine.
func TestAcceptedSocket(t *testing.T) {
	for _, loops := range []int{1, -1} {
		var keepAlive atomic.Int64
		w := start(t, Options{loops: loops, Settings: func() Settings { return Settings{KeepAlive: time.Duration(keepAlive.Load())} }})
		for _, host := range []string{"127.0.0.1", "::1"} {
			var err error
			if w.g, err = w.s.ListenTCP([]string{host}, 0, 0, nil); err != nil {
				t.Log(err) // no IPv6
				continue
			}
			if _, is := w.g.lns[0].(*bareListener); is != (loops > 0) {
				t.Errorf("%T with %d loops", w.g.lns[0], loops)
			}
			for i := range 12 { // the later connections with each setting inherit it
				d, want := 300*time.Second, []int{1, 1, 300, 100, 3}
				if i/4 == 1 {
					d, want = 0, []int{1, 0}
				}
				keepAlive.Store(int64(d))
				c := w.dial()
				ours := c.h.c
				if ours.RemoteAddr() != c.LocalAddr().String() || ours.LocalAddr() != c.RemoteAddr().String() || !net.ParseIP(ours.LocalIP()).IsLoopback() {
					t.Errorf("from %s to %s (%s), want from %v to %v", ours.RemoteAddr(), ours.LocalAddr(), ours.LocalIP(), c.LocalAddr(), c.RemoteAddr())
				}
				var got []int
				for _, o := range [][2]int{{unix.IPPROTO_TCP, unix.TCP_NODELAY}, {unix.SOL_SOCKET, unix.SO_KEEPALIVE},
					{unix.IPPROTO_TCP, unix.TCP_KEEPIDLE}, {unix.IPPROTO_TCP, unix.TCP_KEEPINTVL}, {unix.IPPROTO_TCP, unix.TCP_KEEPCNT}}[:len(want)] {
					v, _ := unix.GetsockoptInt(ours.FD(), o[0], o[1])
					got = append(got, v)
				}
				if !slices.Equal(got, want) {
					t.Errorf("%s with %d loops and keepalive %v: options %v, want %v", host, loops, d, got, want)
				}
			}
		}
	}
}
