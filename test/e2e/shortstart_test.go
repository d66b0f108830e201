package e2e

import (
	"net"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/base/resp"
)

func TestEmptyServerServesOnceItsPortIsOpen(t *testing.T) {
	t.Parallel()
	for range 3 {
		n := startNode(t, 2000, "--appendonly", "yes")
		n.Stop()
		addr, first := n.Addr(), make(chan string, 1)
		go func() {
			for ; t.Context().Err() == nil; time.Sleep(100 * time.Microsecond) {
				if conn, err := net.Dial("tcp", addr); err == nil {
					defer conn.Close()
					first <- proxyClient{conn, resp.NewReader(conn)}.do("PING")
					return
				}
			}
		}()
		n.Start()
		if got := <-first; got != "PONG" {
			t.Errorf("the first reply is %q", got)
		}
		n.Stop()
	}
}
