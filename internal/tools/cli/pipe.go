package cli

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/tools/cmdline"
	"github.com/skeindb/skein/internal/tools/terminal"
)

// tally counts the replies of --pipe, and prints the errors among them.
type tally struct {
	errOut          io.Writer
	errors, replies int
}

func (c *tally) add(v resp.Reply) {
	c.replies++
	if v.Err() != nil {
		c.errors++
		fmt.Fprintln(c.errOut, terminal.Escape(v.Text()))
	}
}

const allSent = "All data transferred. Waiting for the last reply..."

// runPipe is --pipe. The input is commands, as RESP or as lines.
func (t *tool) runPipe() error {
	if err := t.connect(); err != nil {
		return err
	}
	var l *layout
	if t.wholeCluster() {
		// Without a layout everything goes to this node, and its redirects count as errors.
		l, _ = t.layout()
	}
	count := &tally{errOut: t.errOut}
	var err error
	if l != nil && (len(l.primaries) > 1 || l.primaries[0] != t.addr) {
		err = t.pipeToCluster(l, count)
	} else {
		err = t.pipeToServer(count)
	}
	if err != nil {
		return fmt.Errorf("--pipe stopped after %d replies and %d errors: %w", count.replies, count.errors, err)
	}
	fmt.Fprintf(t.out, "Last reply received from server.\nerrors: %d, replies: %d\n", count.errors, count.replies)
	return cmdline.Exit(min(count.errors, 1))
}

// pipeToServer sends the input unchanged and reads the replies at the same time. Finally it sends
// ECHO with a random word, whose reply marks the end.
func (t *tool) pipeToServer(count *tally) error {
	if err := t.connect(); err != nil {
		return err
	}
	conn, last := t.conn, rand.Text()
	extendDeadline := func() {
		if t.pipeTimeout > 0 {
			conn.SetReadDeadline(time.Now().Add(time.Duration(t.pipeTimeout) * time.Second))
		}
	}
	sent := make(chan struct{})
	var inputErr error
	go func() {
		defer extendDeadline()
		defer close(sent)
		// A failed write shows up in the reading goroutine, after any reply that explains it.
		if _, err := io.Copy(conn, t.in); errors.As(err, new(*os.PathError)) {
			inputErr = err
		}
		if _, err := conn.Write(resp.AppendCommandStrings([]byte("\r\n"), "ECHO", last)); err == nil {
			fmt.Fprintln(t.out, allSent)
		}
	}()
	for {
		v, err := conn.Next()
		if errors.Is(err, os.ErrDeadlineExceeded) {
			return fmt.Errorf("no replies for %d seconds; the input may end in the middle of a command", t.pipeTimeout)
		} else if err != nil {
			return err
		}
		if v.Text() == last {
			<-sent
			return inputErr
		}
		count.add(v)
		select {
		case <-sent:
			extendDeadline()
		default:
		}
	}
}
