package proxy

import (
	"bytes"
	"fmt"
	"maps"
	"slices"

	"github.com/skeindb/skein/internal/command"
)

func (p *Proxy) standaloneInfo(c asker, home reply) reply {
	if home.Failed() {
		return home
	}
	var text []byte
	inKeyspace := false
	for line := range bytes.Lines(bytes.TrimPrefix(home.Text(), []byte("txt:"))) {
		switch string(line) {
		case "redis_mode:cluster\r\n", "server_mode:cluster\r\n":
			line = bytes.Replace(line, []byte("cluster"), []byte("standalone"), 1)
		case "cluster_enabled:1\r\n":
			line = []byte("cluster_enabled:0\r\n")
		case "# Keyspace\r\n":
			inKeyspace = p.o.View().SoleOwner() == nil
			if inKeyspace {
				text = p.appendKeyspace(c, append(text, line...))
			}
		case "\r\n":
			inKeyspace = false
		}
		if !inKeyspace {
			text = append(text, line...)
		}
	}
	return c.textReply(withUsableReplicas(p.o.View(), text))
}

func (p *Proxy) serverRole(c asker, r request) reply {
	return standaloneRole(p.o.View(), c.atAnyPrimary(r))
}

// asStandalone treats INFO and ROLE within the reply to a transaction in the same way.
func (p *Proxy) asStandalone(c asker, queue []request, whole reply) reply {
	if !slices.ContainsFunc(queue, func(r request) bool { return p.policies[r.Spec.ID].standalone }) {
		return whole
	}
	results := whole.Elems()
	if len(results) != len(queue) {
		return whole
	}
	for i, r := range queue {
		switch r.Spec.Proxy {
		case command.DescribesServer:
			results[i] = p.standaloneInfo(c, results[i])
		case command.DescribesRole:
			results[i] = standaloneRole(p.o.View(), results[i])
		}
	}
	return arrayReply(results...)
}

func (p *Proxy) appendKeyspace(c asker, dst []byte) []byte {
	type count struct{ keys, expires, ttl float64 }
	sums := map[int]count{}
	for _, one := range c.askSome(p.links.Request("info", "keyspace"), patience, hasSlots) {
		for line := range bytes.Lines(one.Text()) {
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
