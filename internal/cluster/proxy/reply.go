package proxy

import (
	"slices"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/cluster/proxy/link"
)

// reply and request are what this package handles most.
type (
	reply   = link.Reply
	request = link.Request
)

func okReply() reply { return reply("+OK\r\n") }

func intReply(n int64) reply { return resp.AppendHeader(nil, resp.Integer, n) }

func arrayReply(elems ...reply) reply {
	r := resp.AppendHeader(nil, resp.Array, int64(len(elems)))
	for _, e := range elems {
		r = append(r, e...)
	}
	return r
}

func (c *Client) nullArray() reply {
	if c.identity.RESP3 {
		return reply("_\r\n")
	}
	return reply("*-1\r\n")
}

func (c *Client) textReply(text []byte) reply {
	w := resp.Writer{Proto: 2}
	if c.identity.RESP3 {
		w.Proto = 3
	}
	w.VerbatimBytes("txt", text)
	return w.Buf
}

func cloneArgs(argv [][]byte) [][]byte {
	argv = slices.Clone(argv)
	for i := range argv {
		argv[i] = slices.Clone(argv[i])
	}
	return argv
}

func errorReply(text string) reply { return resp.AppendError(nil, text) }
