package client

import (
	"context"
	"fmt"
	"net"
	"testing"

	"github.com/skeindb/skein/internal/base/resp"
)

func TestStandaloneModeAloneIsNoSignOfAProxyPort(t *testing.T) {
	for enabled, wantProxy := range map[string]bool{"1": false, "0": true} {
		near, far := net.Pipe()
		go func() {
			info := "skein_version:0.4.0\r\nredis_mode:standalone\r\ncluster_enabled:" + enabled
			for r := resp.NewReader(far); ; {
				request, err := r.Next()
				switch {
				case err != nil:
					return
				case request.Elems[0].Text() == "CONFIG":
					far.Write(resp.AppendCommandStrings(nil, "cluster-enabled", "yes"))
				default:
					fmt.Fprintf(far, "$%d\r\n%s\r\n", len(info), info)
				}
			}
		}()

		c, err := Login{Dial: func(context.Context, string) (net.Conn, error) { return near, nil }}.Open(t.Context(), "node")
		if err != nil {
			t.Fatal(err)
		}
		if node, err := c.ProxyNode(); err != nil || (node != nil) != wantProxy {
			t.Errorf("with cluster_enabled:%s, the node behind the port is %v (%v)", enabled, node, err)
		}
	}
}
