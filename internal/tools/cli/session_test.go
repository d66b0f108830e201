package cli

import (
	"context"
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/base/resp"
)

// A command is sent at most once, and none is sent outside the transaction that it was typed in.
// The server closes the connection instead of replying to DROP, and after replying to IDLE.
func TestLostConnection(t *testing.T) {
	for _, tt := range []struct{ name, typed, received, failed string }{
		{"a lost reply is reported", "PING DROP PING", "PING DROP PING", "DROP"},
		{"an idle connection is replaced", "IDLE INCR", "IDLE INCR", ""},
		{"the rest of a transaction is not sent", "MULTI DROP INCR EXEC PING", "MULTI DROP PING", "DROP INCR EXEC"},
		{"a lost WATCH stops the transaction", "WATCH IDLE GET MULTI INCR EXEC MULTI", "WATCH IDLE GET MULTI", "MULTI INCR EXEC"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			var received, failed []string
			var servers sync.WaitGroup
			s := &session{ctx: t.Context(), dial: func(context.Context, string) (net.Conn, error) {
				ours, theirs := net.Pipe()
				servers.Go(func() {
					defer theirs.Close()
					for r := resp.NewReader(theirs); ; {
						v, err := r.Next()
						if err != nil {
							return
						}
						name := v.Elems[0].Text()
						if received = append(received, name); name == "DROP" {
							return
						}
						if io.WriteString(theirs, "+OK\r\n"); name == "IDLE" {
							return
						}
					}
				})
				return ours, nil
			}}
			for _, name := range strings.Fields(tt.typed) {
				if _, err := s.ask([]string{name}); err != nil {
					failed = append(failed, name)
				}
				if name == "IDLE" {
					servers.Wait()
					s.used = time.Time{}
				}
			}
			s.hangUp()
			servers.Wait()
			if got, bad := strings.Join(received, " "), strings.Join(failed, " "); got != tt.received || bad != tt.failed {
				t.Errorf("received %q and %q failed, want %q and %q", got, bad, tt.received, tt.failed)
			}
		})
	}
}
