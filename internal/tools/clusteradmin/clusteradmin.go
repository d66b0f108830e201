// Package clusteradmin implements "skein cluster". It makes a cluster, adds and removes nodes,
// and moves slots, as redis-cli --cluster does. It works as a client, with nodes of every
// kind. Each command shows its plan before it acts. It may be interrupted at any time, and
// continues from there when it is run again.
//
// Read manage.go (the commands), plan.go (who gets what), move.go (slots on their way),
// fit.go (all of it for those who only say how it should be).
package clusteradmin

import (
	"bufio"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/tools/client"
	"github.com/skeindb/skein/internal/tools/health"
)

const usage = `Usage: skein cluster create [--replicas N] HOST:PORT ...
       skein cluster add [--replica-of NODE] HOST:PORT NEW-HOST:PORT    with --replica-of auto: of the primary that has fewest
       skein cluster remove HOST:PORT NODE                              its slots go to the others first
       skein cluster rebalance HOST:PORT                                even shares for all primaries
       skein cluster move HOST:PORT --from NODE --to NODE SLOTS         SLOTS is a number, or a range such as 0-99
       skein cluster fit [--shrink] HOST:PORT,HOST:PORT ...             makes it what is named: the nodes of a shard, those of the next
       skein cluster check HOST:PORT
       skein cluster fix HOST:PORT                                      ends interrupted moves, gives free slots an owner

HOST:PORT is any node of the cluster; NODE an address, or the beginning of an id.
`

// tool is one run of the command.
type tool struct {
	ctx            context.Context
	in             *bufio.Reader
	out            io.Writer
	user, password string
	yes            bool
	bar            bool // show a progress bar, since there is a terminal
	dial           client.DialFunc
	conns          map[string]*client.Conn
}

// replyTime is how long one reply may take. The longest is that of a MIGRATE with many
// keys.
const replyTime = time.Minute

// Main runs the command line after "cluster" and returns the exit code.
func Main(args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	fs := flag.NewFlagSet("skein cluster", flag.ContinueOnError)
	fs.SetOutput(stderr)
	fs.Usage = func() {
		fmt.Fprint(fs.Output(), usage+"\n")
		fs.PrintDefaults()
	}
	t := &tool{in: bufio.NewReader(stdin), out: stdout, conns: map[string]*client.Conn{}}
	fs.StringVar(&t.user, "user", "", "name of the user")
	fs.StringVar(&t.password, "a", os.Getenv("REDISCLI_AUTH"), "password (default: $REDISCLI_AUTH)")
	fs.BoolVar(&t.yes, "yes", false, "act without asking")
	replicas := fs.Int("replicas", 0, "replicas of each primary (create)")
	of := fs.String("replica-of", "", "make the new node a replica (add)")
	from := fs.String("from", "", "who gives slots (move)")
	to := fs.String("to", "", "who gets them (move)")
	shrink := fs.Bool("shrink", false, "only let nodes go that are not named (fit)")
	dialer := client.TLS(fs)
	if len(args) == 0 {
		fs.Usage()
		return 1
	}
	name := args[0]
	rest, err := client.Flags(fs, args[1:])
	if errors.Is(err, flag.ErrHelp) {
		return 0
	} else if err != nil {
		return 1
	}
	if t.dial, err = dialer(); err != nil {
		fmt.Fprintln(stderr, "skein cluster:", err)
		return 1
	}
	if f, ok := stdout.(*os.File); ok {
		info, err := f.Stat()
		t.bar = err == nil && info.Mode()&os.ModeCharDevice != 0
	}
	ctx, cancel := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer cancel()
	t.ctx = ctx
	defer t.close()
	want := map[string]int{"create": -1, "add": 2, "remove": 2, "rebalance": 1, "move": 2, "check": 1, "fix": 1, "fit": -1}[name]
	if want == 0 || want > 0 && len(rest) != want || want < 0 && len(rest) == 0 {
		fs.Usage()
		return 1
	}
	for i := range rest {
		if strings.HasPrefix(rest[i], ":") {
			rest[i] = "127.0.0.1" + rest[i]
		}
	}
	err = map[string]func() error{
		"create":    func() error { return t.create(rest, *replicas) },
		"add":       func() error { return t.add(rest[0], rest[1], *of) },
		"remove":    func() error { return t.remove(rest[0], rest[1]) },
		"rebalance": func() error { return t.rebalance(rest[0]) },
		"move":      func() error { return t.move(rest[0], *from, *to, rest[1]) },
		"check":     func() error { return t.check(rest[0]) },
		"fix":       func() error { return t.fix(rest[0]) },
		"fit":       func() error { return t.fit(rest, *shrink) },
	}[name]()
	if err != nil {
		fmt.Fprintln(stderr, "skein cluster "+name+": "+err.Error())
		return 1
	}
	return 0
}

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
