package prompt

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/tools/terminal"
)

// Pretty returns a reply with types, quotes and numbered elements, and a line end.
func Pretty(v resp.Reply, quote func(string) string) string {
	var b strings.Builder
	quoter(quote).pretty(&b, v, "")
	return b.String()
}

type quoter func(string) string

// IsAggregate reports whether a reply is of a kind that has elements.
func IsAggregate(v resp.Reply) bool {
	return v.Kind == resp.Array || v.Kind == resp.Set || v.Kind == resp.Push || v.Kind == resp.Map
}

// pretty writes a reply and a line end. Further lines begin with indent.
func (q quoter) pretty(b *strings.Builder, v resp.Reply, indent string) {
	switch {
	case v.Null:
		b.WriteString("(nil)")
	case IsAggregate(v) && len(v.Elems) > 0:
		q.prettyElements(b, v, indent)
		return
	case IsAggregate(v):
		b.WriteString("(empty " + map[resp.Kind]string{resp.Array: "array", resp.Set: "set", resp.Push: "push", resp.Map: "hash"}[v.Kind] + ")")
	case v.Err() != nil:
		b.WriteString("(error) " + v.Text())
	case v.Kind == resp.Integer:
		b.WriteString("(integer) " + v.Text())
	case v.Kind == resp.Double:
		b.WriteString("(double) " + v.Text())
	case v.Kind == resp.BigNumber:
		b.WriteString("(big number) " + v.Text())
	case v.Kind == resp.Bool:
		b.WriteString("(" + v.Text() + ")")
	case v.Kind == resp.Bulk:
		b.WriteString(q(v.Text()))
	default:
		b.WriteString(v.Text())
	}
	b.WriteByte('\n')
}

func (q quoter) prettyElements(b *strings.Builder, v resp.Reply, indent string) {
	mark, step := ')', 1
	switch v.Kind {
	case resp.Map:
		mark, step = '#', 2
	case resp.Set:
		mark = '~'
	}
	width := len(strconv.Itoa(len(v.Elems) / step))
	below := indent + strings.Repeat(" ", width+2)
	for i := 0; i < len(v.Elems); i += step {
		if i > 0 {
			b.WriteString(indent)
		}
		fmt.Fprintf(b, "%*d%c ", width, i/step+1, mark)
		if v.Kind == resp.Map {
			var key strings.Builder
			q.pretty(&key, v.Elems[i], below)
			b.WriteString(strings.TrimSuffix(key.String(), "\n") + " => ")
			if isMultiline(v.Elems[i+1]) {
				b.WriteString("\n" + below)
			}
		}
		q.pretty(b, v.Elems[i+step-1], below)
	}
}

func isMultiline(v resp.Reply) bool {
	switch {
	case len(v.Elems) == 0:
		return false
	case len(v.Elems) == 1 || len(v.Elems) == 2 && v.Kind == resp.Map:
		return isMultiline(v.Elems[len(v.Elems)-1])
	}
	return true
}

// Quote returns s in double quotes, in a form that the prompt accepts as input.
func Quote(s string) string {
	return `"` + terminal.Escape(quoteEscaper.Replace(s)) + `"`
}

var quoteEscaper = strings.NewReplacer(`\`, `\\`, `"`, `\"`)

// IsReport reports whether a command answers with a text for people, which is never quoted.
func IsReport(args []string) bool {
	switch strings.ToLower(args[0]) {
	case "info", "lolwut":
		return true
	}
	switch strings.ToLower(strings.Join(args[:min(len(args), 2)], " ")) {
	case "cluster nodes", "cluster info", "client list", "client info", "latency graph", "latency doctor",
		"memory doctor", "memory malloc-stats", "debug htstats", "debug htstats-key", "debug client-eviction":
		return true
	}
	return false
}

// Fields returns a map reply, which RESP2 sends as a flat array.
func Fields(v resp.Reply) map[string]resp.Reply {
	m := map[string]resp.Reply{}
	for i := 0; i+1 < len(v.Elems); i += 2 {
		m[v.Elems[i].Text()] = v.Elems[i+1]
	}
	return m
}
