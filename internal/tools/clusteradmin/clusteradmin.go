// Package clusteradmin implements "skein cluster". It makes a cluster, adds and removes nodes,
// and moves slots, as redis-cli --cluster does. It works as a client, with nodes of every
// kind. Each command shows its plan before it acts. It may be interrupted at any time, and
// continues from there when it is run again.
//
// Read cmd.go (flags and help), commands.go (the subcommands), plan.go (which node gets which
// slots), move.go (slot migration), fit.go (declarative topology).
package clusteradmin

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/tools/client"
	"github.com/skeindb/skein/internal/tools/health"
	"github.com/skeindb/skein/internal/tools/terminal"
)

// tool is one run of the command.
type tool struct {
	ctx            context.Context
	in             *bufio.Reader
	out            *terminal.Progress
	user, password string
	yes            bool
	tls            client.TLS
	dial           client.DialFunc
	conns          map[string]*client.Conn
}

// replyTime is how long one reply may take. The longest is that of a MIGRATE with many
// keys.
const replyTime = time.Minute

func (t *tool) close() {
	for _, c := range t.conns {
		c.Close()
	}
}

// do sends a command to a node. An error reply is returned as an error.
func (t *tool) do(addr string, args ...string) (resp.Reply, error) {
	c := t.conns[addr]
	if c == nil {
		conn, err := t.dial(context.WithoutCancel(t.ctx), addr)
		if err != nil {
			return resp.Reply{}, err
		}
		if c, err = client.On(conn, t.user, t.password, replyTime); err != nil {
			return resp.Reply{}, fmt.Errorf("%s: %w", addr, err)
		}
		t.conns[addr] = c
	}
	v, err := c.Ask(replyTime, args...)
	switch {
	case client.Refused(err):
		err = fmt.Errorf("%s: %s: %w", addr, strings.Join(args[:min(len(args), 3)], " "), err)
	case err != nil:
		c.Close()
		delete(t.conns, addr)
	}
	return v, err
}

// look returns the cluster as a node sees it.
func (t *tool) look(seed string) (*health.Picture, error) {
	w := health.New(health.Options{Seeds: []string{seed}, Dial: t.dial, Auth: func() (string, string) { return t.user, t.password }})
	defer w.Close()
	p := w.Look(context.WithoutCancel(t.ctx))
	switch {
	case len(p.Nodes) > 0 && !p.Nodes[0].Up && len(p.Nodes) == 1:
		return nil, errors.New(p.Nodes[0].Addr + " does not answer: " + p.Nodes[0].Error)
	case !p.Cluster:
		return nil, errors.New(seed + " is no node of a cluster: it wants cluster-enabled yes")
	}
	return p, nil
}

// node returns the node that an operator has named.
func node(p *health.Picture, name string) (*health.Node, error) {
	if strings.HasPrefix(name, ":") {
		name = "127.0.0.1" + name
	}
	var found []*health.Node
	for _, n := range p.Nodes {
		if n.Addr == name && !n.Replaced {
			return n, nil
		}
		if name != "" && (strings.HasPrefix(n.ID, name) || n.Addr == name) {
			found = append(found, n)
		}
	}
	if len(found) != 1 {
		return nil, fmt.Errorf("%d nodes of the cluster are called %q", len(found), name)
	}
	return found[0], nil
}

// agree asks whether to carry out the plan that was shown.
func (t *tool) agree() error {
	if t.yes {
		return nil
	}
	fmt.Fprint(t.out, "Go on? (yes) ")
	answer, _ := t.in.ReadString('\n')
	if answer = strings.ToLower(strings.TrimSpace(answer)); answer != "yes" && answer != "y" {
		return errors.New("nothing was done")
	}
	return nil
}

// settleTime is how long the nodes may take to agree.
const settleTime = time.Minute

// settled waits until the cluster is as wanted. ok returns what is still missing, "" if
// nothing is.
func (t *tool) settled(what string, ok func() string) error { return t.within(settleTime, what, ok) }

func (t *tool) within(limit time.Duration, what string, ok func() string) error {
	for end := time.Now().Add(limit); ; {
		missing := ok()
		if missing == "" {
			return nil
		}
		if time.Now().After(end) {
			return fmt.Errorf("%s: %s after %v", what, missing, limit)
		}
		select {
		case <-t.ctx.Done():
			return errInterrupted
		case <-time.After(100 * time.Millisecond):
		}
	}
}

var errInterrupted = errors.New("interrupted; run it again to go on")

func (t *tool) check(seed string) error {
	p, err := t.look(seed)
	if err != nil {
		return err
	}
	fmt.Fprintln(t.out, p.Verdict)
	for _, m := range p.Moves {
		fmt.Fprintf(t.out, "slot %d is in the middle of a move from %.8s to %.8s: skein cluster fix ends it\n", m.Slot, m.From, m.To)
	}
	for _, a := range p.Advice {
		fmt.Fprintln(t.out, "  → "+a)
	}
	if p.Level == health.Alarm || len(p.Moves) > 0 {
		return errors.New("the cluster needs mending")
	}
	return nil
}
