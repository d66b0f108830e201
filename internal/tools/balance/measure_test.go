package balance

import (
	"errors"
	"fmt"
	"io"
	"net"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/resp"
)

// A redirected key counts as missing only if its slot has moved, and not after a failover.
func TestMeasureRedirectedKey(t *testing.T) {
	const moved = "-MOVED 1 127.0.0.1:1\r\n"
	for _, tt := range []struct {
		name, role, afterReadOnly string
		size                      int64
		err                       error
	}{
		{"the slot has moved", "master", moved, 0, nil},
		{"a demoted node", "slave", ":56\r\n", 56, nil},
		{"a demoted node that serves no reads", "slave", moved, 0, ErrRefused},
	} {
		t.Run(tt.name, func(t *testing.T) {
			ours, theirs := net.Pipe()
			defer ours.Close()
			go func() {
				replies := map[string]string{"MEMORY": moved, "READONLY": "+OK\r\n", "INFO": fmt.Sprintf("+role:%s\r\n", tt.role)}
				for r := resp.NewReader(theirs); ; {
					request, err := r.Next()
					if err != nil {
						return
					}
					name := request.Elems[0].Text()
					if name == "READONLY" {
						replies["MEMORY"] = tt.afterReadOnly
					}
					io.WriteString(theirs, replies[name])
				}
			}()
			conn, err := client.On(ours, "", "", time.Minute)
			if err != nil {
				t.Fatal(err)
			}
			replies, err := (&probe{conn: conn}).ask([][]string{{"MEMORY", "USAGE", "key"}})
			if !errors.Is(err, tt.err) || err == nil && replies[0].Int != tt.size {
				t.Errorf("got %v, %v; want %d bytes, %v", replies, err, tt.size, tt.err)
			}
		})
	}
}
