package link

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"math"
	"slices"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/command/outage"
)

// Reply is one value as it goes over the wire. Most replies are passed on without being decoded.
type Reply []byte

var errMalformed = errors.New("its reply is malformed")

// AppendReply reads one value of RESP2 or RESP3.
func AppendReply(dst Reply, r *bufio.Reader) (Reply, error) {
	for left := int64(1); left > 0; left-- {
		start := len(dst)
		for more := true; more; {
			part, err := r.ReadSlice('\n')
			more = err == bufio.ErrBufferFull
			if err != nil && !more {
				return dst, err
			}
			dst = append(dst, part...)
		}
		body, children, ok := shape(dst[start:])
		if !ok {
			return dst, errMalformed
		}
		for left += children; body > 0; {
			n := int(min(body, int64(max(64*(len(dst)-start), len(dst), 1<<20)))) // memory grows with what has arrived
			dst = slices.Grow(dst, n)[:len(dst)+n]
			if _, err := io.ReadFull(r, dst[len(dst)-n:]); err != nil {
				return dst, err
			}
			body -= int64(n)
		}
	}
	return dst, nil
}

// shortString returns the size of the bulk string with which b begins, or 0 unless it has a whole one. That is the commonest reply.
func shortString(b []byte) int {
	if len(b) < len("$0\r\n\r\n") || b[0] != byte(resp.Bulk) {
		return 0
	}
	i, n := 1, 0
	for ; i < 5 && b[i]-'0' <= 9; i++ {
		n = 10*n + int(b[i]-'0')
	}
	n += i + 4
	if i == 1 || b[i] != '\r' || n > len(b) {
		return 0
	}
	return n
}

// shape returns how many bytes and how many values follow the first line of a value.
func shape(line []byte) (body, children int64, ok bool) {
	if len(line) < len("_\r\n") {
		return 0, 0, false
	}
	switch kind := resp.Kind(line[0]); kind {
	case resp.Bulk, resp.BulkError, resp.Verbatim, resp.Array, resp.Set, resp.Push, resp.Map, resp.Attribute:
		n, ok := command.ParseInt(line[1 : len(line)-2])
		switch {
		case !ok || n < 0 || n > math.MaxInt32<<8:
			return 0, 0, n == -1
		case kind == resp.Array || kind == resp.Set || kind == resp.Push:
			return 0, n, true
		case kind == resp.Map:
			return 0, 2 * n, true
		case kind == resp.Attribute:
			return 0, 2*n + 1, true
		}
		return n + 2, 0, true
	}
	return 0, 0, true
}

// The methods below take a complete reply.

func (r Reply) line() []byte { return r[:bytes.IndexByte(r, '\n')+1] }

func (r Reply) Failed() bool {
	return r[0] == byte(resp.Error) || r[0] == byte(resp.BulkError) || r.Missing()
}

// NoReply is the error of a command whose outcome is unknown. Like any error reply it can be inspected and passed on,
// but Client.answer closes the connection instead of sending it.
func NoReply() Reply { return Reply(string(engine.Declined) + "the outcome is unknown\r\n") }

func (r Reply) Missing() bool { return r[0] == engine.Declined }

func (r Reply) Null() bool {
	return r[0] == byte(resp.Null) || string(r) == "$-1\r\n" || string(r) == "*-1\r\n"
}

// Text returns a string, a number or an error without its framing.
func (r Reply) Text() []byte {
	line := r.line()
	if body, _, _ := shape(line); body > 0 {
		return r[len(line) : len(r)-2]
	}
	return line[1 : len(line)-2]
}

func (r Reply) Int() int64 {
	n, _ := command.ParseInt(r.Text())
	return n
}

// Elems returns the elements of an aggregate, and nil for other replies.
func (r Reply) Elems() (elems []Reply) {
	_, n, _ := shape(r.line())
	for r = r[len(r.line()):]; n > 0; n-- {
		size := 0
		for left := int64(1); left > 0; left-- {
			line := r[size:].line()
			body, children, _ := shape(line)
			size, left = size+len(line)+int(body), left+children
		}
		elems, r = append(elems, r[:size]), r[size:]
	}
	return elems
}

func Words(args ...string) (argv [][]byte) {
	for _, a := range args {
		argv = append(argv, []byte(a))
	}
	return argv
}

// Decline returns the reply that stands for a refusal on a link.
func Decline(why outage.Refusal) Reply { return Reply(string(engine.Declined) + why.Text + "\r\n") }
