package link

import (
	"bufio"
	"io"
	"net"
	"slices"
	"sync/atomic"

	"github.com/skeindb/skein/internal/base/resp"
)

// KeepBuffer is the largest buffer that is kept for reuse.
const KeepBuffer = 64 << 10

// Requests are encoded commands. Long arguments are not copied, so they must not change until they are written.
type Requests struct {
	buf  []byte
	long []longArgument
}

type longArgument struct {
	at   int // its place in buf
	data []byte
}

// Add encodes a command.
func (q *Requests) Add(argv [][]byte) {
	q.buf = resp.AppendHeader(q.buf, resp.Array, int64(len(argv)))
	for _, arg := range argv {
		if len(arg) <= KeepBuffer {
			q.buf = resp.AppendBulk(q.buf, arg)
			continue
		}
		q.buf = resp.AppendHeader(q.buf, resp.Bulk, int64(len(arg)))
		q.long = append(q.long, longArgument{len(q.buf), arg})
		q.buf = append(q.buf, "\r\n"...)
	}
}

// size returns the length of the encoded commands.
func (q *Requests) size() int {
	n := len(q.buf)
	for _, arg := range q.long {
		n += len(arg.data)
	}
	return n
}

// Flush writes head and the requests, and empties q.
func (q *Requests) Flush(w io.Writer, head []byte) error {
	buf, long, from := slices.Insert(q.buf, 0, head...), q.long, 0
	*q = Requests{}
	if cap(buf) <= KeepBuffer {
		q.buf = buf[:0]
	}
	for _, arg := range long {
		to := len(head) + arg.at
		for _, part := range [][]byte{buf[from:to], arg.data} {
			if _, err := w.Write(part); err != nil {
				return err
			}
		}
		from = to
	}
	_, err := w.Write(buf[from:])
	return err
}

// input is the reading side of a link. It notes that bytes arrive.
type input struct {
	conn  net.Conn
	moved *atomic.Bool
	signs *atomic.Int64 // see Peers.SignsOfLife
	first [128]byte
	ahead []byte // the unread part of first
}

// await waits for input without a read buffer, which thousands of blocked commands would each hold.
func (in *input) await() error {
	n, err := in.Read(in.first[:])
	in.ahead = in.first[:n]
	if n > 0 {
		return nil
	}
	return err
}

func (in *input) Read(b []byte) (int, error) {
	if len(in.ahead) > 0 {
		n := copy(b, in.ahead)
		in.ahead = in.ahead[n:]
		return n, nil
	}

	n, err := in.conn.Read(b)
	if n > 0 {
		in.moved.Store(true)
		in.signs.Add(1)
	}
	return n, err
}

func (p *Pool) borrowReader(from io.Reader) *bufio.Reader {
	r, ok := p.readers.Get().(*bufio.Reader)
	if !ok {
		return bufio.NewReaderSize(from, 16<<10)
	}
	r.Reset(from)
	return r
}

func (p *Pool) returnReader(r *bufio.Reader) {
	r.Reset(nil)
	p.readers.Put(r)
}
