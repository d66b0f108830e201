package proxy

import (
	"bytes"
	"fmt"
	"maps"
	"slices"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/command"
)

// serverInfo returns the INFO of the primary of this node's shard, with the keys of all shards.
func serverInfo(c *Client, r request) reply {
	switch {
	case len(r.argv) == 2 && command.Word(r.argv[1], "proxy"):
		c.KeepErrors()
		return proxyInfo(c)
	case len(r.argv) == 2 && bytes.EqualFold(r.argv[1], []byte("proxy-health")):
		return c.health()
	}
	return standaloneInfo(c, atAnyPrimary(c, r))
}

func standaloneInfo(c *Client, home reply) reply {
	if home.failed() {
		return home
	}
	var text []byte
	inKeyspace := false
	for line := range bytes.Lines(bytes.TrimPrefix(home.text(), []byte("txt:"))) {
		switch string(line) {
		case "redis_mode:cluster\r\n", "server_mode:cluster\r\n":
			line = bytes.Replace(line, []byte("cluster"), []byte("standalone"), 1)
		case "cluster_enabled:1\r\n":
			line = []byte("cluster_enabled:0\r\n")
		case "# Keyspace\r\n":
			if inKeyspace = c.p.o.View().SoleOwner() == nil; inKeyspace {
				text = appendKeyspace(c, append(text, line...))
			}
		case "\r\n":
			inKeyspace = false
		}
		if !inKeyspace {
			text = append(text, line...)
		}
	}
	return c.textReply(withUsableReplicas(c.p.o.View(), text))
}

func serverRole(c *Client, r request) reply { return standaloneRole(c.p.o.View(), atAnyPrimary(c, r)) }

// asStandalone treats INFO and ROLE within the reply to a transaction in the same way.
func asStandalone(c *Client, queue []request, whole reply) reply {
	if !slices.ContainsFunc(queue, func(r request) bool { return c.p.policies[r.spec.ID].standalone }) {
		return whole
	}
	results := whole.elems()
	if len(results) != len(queue) {
		return whole
	}
	for i, r := range queue {
		switch r.spec.Proxy {
		case command.DescribesServer:
			results[i] = standaloneInfo(c, results[i])
		case command.DescribesRole:
			results[i] = standaloneRole(c.p.o.View(), results[i])
		}
	}
	return arrayReply(results...)
}

func appendKeyspace(c *Client, dst []byte) []byte {
	type count struct{ keys, expires, ttl float64 }
	sums := map[int]count{}
	for _, one := range c.askSome(c.p.request("info", "keyspace"), patience, hasSlots) {
		for line := range bytes.Lines(one.text()) {
			var db int
			var n count
			if _, err := fmt.Sscanf(string(line), "db%d:keys=%f,expires=%f,avg_ttl=%f", &db, &n.keys, &n.expires, &n.ttl); err == nil {
				sums[db] = count{sums[db].keys + n.keys, sums[db].expires + n.expires, sums[db].ttl + n.ttl*n.expires}
			}
		}
	}
	for _, db := range slices.Sorted(maps.Keys(sums)) {
		n := sums[db]
		dst = fmt.Appendf(dst, "db%d:keys=%.0f,expires=%.0f,avg_ttl=%.0f\r\n", db, n.keys, n.expires, n.ttl/max(n.expires, 1))
	}
	return dst
}

// proxyInfo answers INFO proxy, which leads tools to this node's ordinary port. It asks no other node,
// because the tools are needed most while a primary is down.
func proxyInfo(c *Client) reply {
	me := c.p.o.View().Myself()
	return resp.AppendBulk(nil, fmt.Appendf(nil, "# Proxy\r\nproxy_node:id=%s,ip=%s,port=%d,tls_port=%d\r\n", me.ID, me.Addr.IP, me.Addr.Port, me.Addr.TLSPort))
}
