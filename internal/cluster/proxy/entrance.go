package proxy

import (
	"fmt"

	"github.com/skeindb/skein/internal/base/resp"
)

// entrance answers INFO proxy, which leads tools to this node's ordinary port. It asks no other node,
// because the tools are needed most while a primary is down.
func (c *Client) entrance() reply {
	me := c.p.o.View().Myself()
	return resp.AppendBulk(nil, fmt.Appendf(nil, "# Proxy\r\nproxy_node:id=%s,ip=%s,port=%d,tls_port=%d\r\n", me.ID, me.Addr.IP, me.Addr.Port, me.Addr.TLSPort))
}
