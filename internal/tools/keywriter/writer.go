// Package keywriter sends the commands of "skein restore" and "skein import" to the owners of their keys, in batches.
//
// It has one reaction to a redirect, a closed connection and a silent primary that has been replaced: it reads the
// layout again, and resends what has not run. Whether a successor has the earlier writes is for the caller to check.
//
// Read writer.go, pipe.go and routes.go. One goroutine uses a Writer, and several Writers share their Routes.
package keywriter

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/resp"
)

// Command is a command on one key.
type Command struct {
	Bytes []byte // in RESP
	DB    int
	Slot  uint16 // of the key's name, also in an unsharded database
	Tag   int64  // for the caller
	Once  bool   // it must not run twice

	askAt string // the node that an ASK reply has named
}

var (
	// ErrUnsteady says that the target has not settled within Writer.Patience.
	ErrUnsteady = errors.New("the target refuses the data")
	// ErrUncertain says that a command with Once has got no reply.
	ErrUncertain = errors.New("the connection broke under a command that cannot be repeated")
)

// Writer sends commands. A node works on one batch while the next is filled. After an error, call Close.
type Writer struct {
	Routes *Routes
	// Open returns a connection that ends with its context.
	Open func(ctx context.Context, addr string) (*client.Conn, error)
	// Reply gets the final reply to each command, errors too. The command is borrowed. An error ends the writing.
	Reply func(addr string, c *Command, v resp.Reply) error
	// Patience is how long commands are repeated while none gets through.
	Patience time.Duration
	// AwaitRoom also repeats commands after OOM, for a target that frees memory by compressing in the background.
	AwaitRoom bool

	pipes   map[string]*pipe
	setback setback
}

// setback is the commands that must be sent again, and why. They are at most two batches for each node.
type setback struct {
	commands  []Command
	cause     error
	informant string // a node that has replied MOVED, and so has a newer layout
	suspect   string // a node whose connection has failed
}

// passing are the errors of a cluster that changes, or of a node that is not ready.
var passing = []string{"MOVED", "ASK", "TRYAGAIN", "CLUSTERDOWN", "LOADING", "READONLY", "MASTERDOWN", "BUSY", "NOREPLICAS"}

// Put queues a copy of a command.
func (w *Writer) Put(ctx context.Context, c Command) error {
	if err := w.queue(ctx, c); err != nil || len(w.setback.commands) == 0 {
		return err
	}
	return w.Flush(ctx)
}

// Flush returns when all commands have their final replies.
func (w *Writer) Flush(ctx context.Context) error {
	var deadline time.Time
	for left := 0; ; {
		if err := w.drain(ctx); err != nil || len(w.setback.commands) == 0 {
			return err
		}
		s := w.setback
		w.setback = setback{}

		switch {
		case len(s.commands) != left:
			left, deadline = len(s.commands), time.Now().Add(w.Patience)
		case time.Now().Before(deadline):
			sleep(ctx, 100*time.Millisecond)
		case client.HasCode(s.cause, "OOM"):
			return s.cause
		default:
			return fmt.Errorf("%w: %v", ErrUnsteady, s.cause)
		}
		if err := ctx.Err(); err != nil {
			return err
		}

		if w.Routes.Layout().Owners != nil {
			w.Routes.refresh(ctx, s.informant, s.suspect) // if that fails, so does the next try
		}
		for _, c := range s.commands {
			if err := w.queue(ctx, c); err != nil {
				return err
			}
		}
	}
}

// Close drops the connections and the queued commands. The Writer can be used again.
func (w *Writer) Close() {
	for _, p := range w.pipes {
		p.disconnect()
	}
	w.pipes, w.setback = nil, setback{}
}

// queue adds a command to the batch of its node. It first sends that if it is full, or for another database.
func (w *Writer) queue(ctx context.Context, c Command) error {
	addr := c.askAt
	if addr == "" {
		addr = w.Routes.Layout().owner(c.DB, c.Slot)
	}
	if w.pipes == nil {
		w.pipes = map[string]*pipe{}
	}
	p := w.pipes[addr]
	if p == nil {
		p = &pipe{addr: addr}
		w.pipes[addr] = p
	}

	if !p.filling.takes(c) {
		if err := w.exchange(ctx, p); err != nil {
			return err
		}
	}
	p.filling.add(c)
	return nil
}

// drain sends all batches, and then reads all replies.
func (w *Writer) drain(ctx context.Context) error {
	for range 2 {
		for _, p := range w.pipes {
			if err := w.exchange(ctx, p); err != nil {
				return err
			}
		}
	}
	return nil
}

// exchange reads the replies to a node's last batch, and sends the next.
func (w *Writer) exchange(ctx context.Context, p *pipe) error {
	if len(p.sent.commands)+len(p.filling.commands) == 0 {
		return nil
	}
	p.prepare(ctx)
	stop := w.Routes.Watch(ctx, p.addr, p.hangUp)
	defer stop()

	for i := range p.sent.commands {
		c := &p.sent.commands[i]
		v, err := p.receive(c)
		if err != nil {
			return w.broken(p, p.sent.commands[i:], err)
		}
		p.breaks = 0
		if err := w.judge(p.addr, c, v); err != nil {
			return err
		}
	}
	p.sent.clear()
	if len(p.filling.commands) == 0 {
		return nil
	}

	err := p.connect(w.Open)
	if client.Refused(err) && !client.HasCode(err, passing...) { // the login, or the database
		return err
	} else if err != nil {
		return w.broken(p, nil, err)
	}
	if err := p.send(); err != nil {
		return w.broken(p, p.sent.commands, err)
	}
	return nil
}

// judge passes a reply on, or keeps its command for another try.
func (w *Writer) judge(addr string, c *Command, v resp.Reply) error {
	err := v.Err()
	again := err != nil && (client.HasCode(err, passing...) || (w.AwaitRoom && client.HasCode(err, "OOM")))
	if err != nil && !again && w.setback.hasSlotOf(c) { // it may need a key that has yet to be written
		w.setback.add(*c, "")
		return nil
	}
	if !again {
		return w.Reply(addr, c, v)
	}

	askAt := ""
	if to, redirected := client.ParseRedirect(err, addr); to.Ask {
		askAt = to.Addr
	} else if redirected {
		w.setback.informant = addr
	}
	w.setback.add(*c, askAt)
	w.setback.cause = fmt.Errorf("%s: %w", addr, err)
	return nil
}

// broken gives up a connection, and keeps the unanswered and the unsent commands for another try.
func (w *Writer) broken(p *pipe, unanswered []Command, err error) error {
	p.disconnect()
	for _, c := range unanswered {
		if c.Once {
			return fmt.Errorf("%s: %w: %w", p.addr, ErrUncertain, err)
		}
		w.setback.add(c, "")
	}
	for _, c := range p.filling.commands {
		w.setback.add(c, "")
	}

	p.sent.clear()
	p.filling.clear()
	w.setback.cause, w.setback.suspect = fmt.Errorf("%s: %w", p.addr, err), p.addr
	if len(unanswered) == 0 {
		return nil
	}

	p.breaks++
	if p.breaks >= maxBreaks || client.TimedOut(err) { // after silenceTime without a successor
		return w.setback.cause
	}
	return nil
}

func (s *setback) hasSlotOf(c *Command) bool {
	return slices.ContainsFunc(s.commands, func(earlier Command) bool { return earlier.DB == c.DB && earlier.Slot == c.Slot })
}

func (s *setback) add(c Command, askAt string) {
	c.Bytes, c.askAt = bytes.Clone(c.Bytes), askAt
	s.commands = append(s.commands, c)
}
