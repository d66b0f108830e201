package health

import (
	"context"
	"net"
	"testing"

	"github.com/skeindb/skein/internal/base/resp"
)

// answering returns options for a server that has this INFO, and answers OK to the rest.
func answering(info string) Options {
	return Options{Dial: func(context.Context, string) (net.Conn, error) {
		near, far := net.Pipe()
		go func() {
			for in := resp.NewReader(far); ; {
				request, err := in.Next()
				if err != nil {
					return
				} else if request.Elems[0].Text() == "INFO" {
					far.Write(resp.AppendBulkString(nil, info))
				} else {
					far.Write([]byte("+OK\r\n"))
				}
			}
		}()
		return near, nil
	}}
}

func TestReplicaIsReadyOnceItHasItsIndexes(t *testing.T) {
	const replica = "role:slave\r\nmaster_link_status:up\r\n"
	for info, ready := range map[string]bool{
		replica + "search_indexes_building:0\r\n":      true,
		replica + "search_indexes_building:1\r\n":      false,
		"role:master\r\nsearch_indexes_building:1\r\n": true,
	} {
		if err := Ready(t.Context(), answering(info), "127.0.0.1:1", Tolerance{}); (err == nil) != ready {
			t.Errorf("%q: %v", info, err)
		}
	}
}
