package growth

import (
	"bufio"
	"fmt"
	"net"
	"strconv"

	"github.com/skeindb/skein/internal/base/resp"
)

// client is a connection. Its methods panic with refused where the server does not do
// what it is asked; measure catches that.
type client struct {
	addr string
	net.Conn
	r      *resp.Reader
	w      *bufio.Writer
	others []*client
}

// refused is an error reply, or the end of the connection.
type refused struct{ error }

func dial(addr string) *client {
	c, err := net.Dial("tcp", addr)
	if err != nil {
		panic(refused{err})
	}
	return &client{addr: addr, Conn: c, r: resp.NewReader(c), w: bufio.NewWriterSize(c, 64<<10)}
}

// more opens a connection that lives as long as c.
func (c *client) more() *client {
	o := dial(c.addr)
	c.others = append(c.others, o)
	return o
}

func (c *client) close() {
	for _, o := range c.others {
		o.Conn.Close()
	}
	c.Conn.Close()
}

// send writes a command; numbers become text.
func (c *client) send(args ...any) {
	line := make([]string, 0, len(args))
	for _, a := range args {
		switch a := a.(type) {
		case string:
			line = append(line, a)
		case []string:
			line = append(line, a...)
		case int:
			line = append(line, strconv.Itoa(a))
		default:
			panic(fmt.Sprintf("growth: argument %T", a))
		}
	}
	if _, err := c.w.Write(resp.AppendCommandStrings(nil, line...)); err != nil {
		panic(refused{err})
	}
}

// reply reads one.
func (c *client) reply() resp.Reply {
	if err := c.w.Flush(); err != nil {
		panic(refused{err})
	}
	v, err := c.r.Next()
	if err == nil {
		err = v.Err()
	}
	if err != nil {
		panic(refused{err})
	}
	return v
}

// do runs one command.
func (c *client) do(args ...any) resp.Reply {
	c.send(args...)
	return c.reply()
}

// each runs n commands in pipelines.
func (c *client) each(n int, args func(i int) []any) {
	const batch = 500
	for i := 0; i < n; i += batch {
		end := min(i+batch, n)
		for k := i; k < end; k++ {
			c.send(args(k)...)
		}
		for range end - i {
			c.reply()
		}
	}
}

// repeat runs one command n times.
func (c *client) repeat(n int, args ...any) {
	c.each(n, func(int) []any { return args })
}

// list returns prefix0, prefix1 and so on.
func list(prefix string, n int) []string {
	l := make([]string, n)
	for i := range l {
		l[i] = prefix + strconv.Itoa(i)
	}
	return l
}

// pairs is list with a value behind each.
func pairs(prefix string, n int, value func(i int) string) []string {
	l := make([]string, 0, 2*n)
	for i := range n {
		l = append(l, prefix+strconv.Itoa(i), value(i))
	}
	return l
}
