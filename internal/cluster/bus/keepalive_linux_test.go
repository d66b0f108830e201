package bus

import (
	"net"
	"syscall"
	"testing"

	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/testkit/fakepeer"
)

// An accepted link asks a silent peer in time, and gives up in time.
func TestAcceptedLinksKeepAlive(t *testing.T) {
	n := newNodeWith(t, func(o *Options) { tuned(o, func(s *model.Settings) { s.NodeTimeout = 15000 }) })
	p := fakepeer.Primary(t, "b", 2, quarter(1))
	fakepeer.Meet(n.port, p)
	found := 0
	n.links.mu.Lock()
	defer n.links.mu.Unlock()
	for id, l := range n.links.m {
		l.mu.Lock()
		conn, ok := l.conn.(*net.TCPConn)
		l.mu.Unlock()
		if !ok || !id.Inbound() {
			continue
		}
		found++
		raw, err := conn.SyscallConn()
		if err != nil {
			t.Fatal(err)
		}
		raw.Control(func(fd uintptr) {
			for name, want := range map[string][2]int{"idle": {syscall.TCP_KEEPIDLE, 30}, "interval": {syscall.TCP_KEEPINTVL, 10}, "count": {syscall.TCP_KEEPCNT, 3}} {
				if got, err := syscall.GetsockoptInt(int(fd), syscall.IPPROTO_TCP, want[0]); err != nil || got != want[1] {
					t.Errorf("%s: %d, %v, want %d", name, got, err, want[1])
				}
			}
		})
	}
	if found == 0 {
		t.Error("no accepted link")
	}
}
