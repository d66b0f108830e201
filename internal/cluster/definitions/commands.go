package definitions

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/peers"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/engine"
)

// Commands connects a catalog to clients and other nodes. Outside a cluster, Catalog is nil.
type Commands struct {
	Catalog *Catalog
	Peers   *peers.Peers
	Context context.Context // ends when the node stops
	// BusyFor returns how long an exchange waits without progress for a node that is up.
	BusyFor func() time.Duration
}

// Specs returns the subcommands of CLUSTER.
func (cs Commands) Specs() []*command.Spec {
	const flags = command.Session | command.Admin | command.NoScript | command.NoMulti | command.Stale | command.SkipMonitor | command.SkipSlowlog | command.Internal
	spec := func(name string, more command.Flags, run func(*command.Ctx) error, syntax, summary string) *command.Spec {
		return &command.Spec{Name: name, Group: command.Cluster, Since: "8.0.0", Arity: -3, Flags: flags | more, Syntax: syntax, Summary: summary,
			Complexity: "O(N), N being the size of the definitions.", Run: func(c *command.Ctx) {
				if cs.Catalog == nil {
					c.Error(command.ErrNoCluster)
					return
				}
				err := run(c)
				if err != nil {
					c.Error(err.Error())
				}
			}}
	}
	return []*command.Spec{
		spec("exchange", command.Peers|command.Loading, cs.answer, "entries [checksum...]", "Used between nodes to exchange their definitions."),
		spec("definitions", 0, cs.serve, "<action: SUMS | EXPORT | SOURCES | PROBLEMS | COMPARE | SET | SHARE | RESET> [argument...]", "Compares, copies or sets the users, settings and other definitions that the nodes of a cluster share."),
	}
}

// Exchange is Options.Exchange: CLUSTER EXCHANGE entries [kind sum]... The reply has the
// standing, the refusal and the entries, and then kinds and sums likewise.
func (cs Commands) Exchange(ctx context.Context, n *model.NodeView, q Message) (a Message, err error) {
	args, rights := []string{"CLUSTER", "EXCHANGE", q.encodeRows()}, peers.Internal
	for kind, sum := range q.Sums {
		args = append(args, kind, sum)
		if cs.needsTrust(kind, sum) {
			rights = peers.Trusted
		}
	}

	busyFor := cs.BusyFor()
	reply, err := cs.Peers.Do(ctx, n.ID, peers.Request{Rights: rights, HungAfter: cmp.Or(q.HungAfter, busyFor), BusyFor: busyFor}, args...)
	if silence, _ := errors.AsType[peers.SilenceError](err); silence.Alive || peers.TurnedAway(err) {
		a.Refusal = err.Error()
	}
	if errors.Is(err, peers.ErrUntrusted) { // the other kinds need no trust
		q.Sums = maps.Clone(q.Sums)
		maps.DeleteFunc(q.Sums, cs.needsTrust)
		if len(q.Sums) > 0 {
			q.Entries = q.Entries.Only(func(kind string) bool { return q.Sums[kind] != "" })
			q.Votes = nil
			rest, err := cs.Exchange(ctx, n, q)
			rest.Refusal, rest.untrusted = a.Refusal, true
			return rest, err
		}
	}
	if err != nil {
		return a, err
	} else if len(reply.Elems) < 3 {
		return a, errMalformed
	}
	a = Message{Standing: Standing(reply.Elems[0].Int), Refusal: reply.Elems[1].Text(), Sums: map[string]string{}}
	for i := 3; i+1 < len(reply.Elems); i += 2 {
		if kind := reply.Elems[i].Text(); q.Sums[kind] != "" {
			a.Sums[kind] = reply.Elems[i+1].Text()
		}
	}
	err = a.decodeRows(reply.Elems[2].Text())
	return a, err
}

func (cs Commands) needsTrust(kind, _ string) bool {
	k := cs.Catalog.Kind(kind)
	return k == nil || k.Right != nil
}

func (cs Commands) answer(c *command.Ctx) (err error) {
	s, q, a := engine.SessionOf(c), Message{Sums: map[string]string{}}, Message{}
	if !s.Client.IsInternal() {
		return errors.New("ERR This command is only allowed for other nodes")
	}
	for i := 3; i+1 < len(c.Argv); i += 2 {
		q.Sums[string(c.Arg(i))] = string(c.Arg(i + 1))
	}
	asked := len(q.Sums)
	if !cs.Peers.Trusted(&s.Client) {
		maps.DeleteFunc(q.Sums, cs.needsTrust)
	}
	err = q.decodeRows(string(c.Arg(2)))
	if err == nil {
		cs.Peers.Shield(c, func() { a, err = cs.Catalog.Answer(q) })
	}
	if err != nil {
		return errors.New("ERR " + err.Error())
	} else if len(q.Sums) < asked {
		a.Refusal = peers.ErrUntrusted.Error()
	}
	c.Array(3 + 2*len(a.Sums))
	c.Int(int64(a.Standing))
	c.BulkString(a.Refusal)
	c.BulkString(a.encodeRows())
	for kind, sum := range a.Sums {
		c.BulkString(kind)
		c.BulkString(sum)
	}
	return nil
}

func proxied(c *command.Ctx) bool { return engine.SessionOf(c).Dispatcher() != nil }

// Changed implements command.Definitions.
func (cs Commands) Changed(c *command.Ctx, kind, name, text string, gone bool) {
	cs.report(c, kind, name, Entry{Text: text, Gone: gone}, mention{})
}

// Amended implements acl.Catalog.
func (cs Commands) Amended(c *command.Ctx, kind, name, text string, named []string) {
	cs.report(c, kind, name, Entry{Text: text}, mentionOf(named))
}

func (cs Commands) report(c *command.Ctx, kind, name string, e Entry, named mention) {
	k, origin := cs.Catalog.changedKind(kind), OrdinaryPort
	if proxied(c) {
		origin = ProxyPort
		cs.Catalog.edits.noteFor(c, key{k.Name, name})
	} else if k.Config != nil && cs.Catalog.Has(k.Name, name) {
		engine.SessionOf(c).AfterLocks(cs.Catalog.settle) // a stored value must be replaced on disk before the reply
	}
	cs.Catalog.changed(kind, name, e, origin, named)
}

// WriteFiles implements command.Definitions.
func (cs Commands) WriteFiles(c *command.Ctx, write func() error) error {
	done, err := cs.Catalog.WriteFiles(write)
	engine.SessionOf(c).Later(done)
	return err
}

// Loaded implements command.Definitions.
func (cs Commands) Loaded(c *command.Ctx, kind string) {
	engine.SessionOf(c).Later(func() { cs.Catalog.Loaded(kind) })
}

// Run implements command.Definitions. At the proxy port, the reply waits until the other nodes have the change.
func (cs Commands) Run(c *command.Ctx, run func(*command.Ctx)) {
	if !proxied(c) {
		run(c)
		return
	}
	s := engine.SessionOf(c)
	ctx := cs.Peers.KeepCredentials(cs.Context)
	replyAt := len(c.Buf)
	changed := cs.Catalog.edits.collect(c, func() {
		cs.Peers.Shield(c, func() { run(c) })
	})
	if c.Failed {
		return
	}
	alone, replyEnd := !s.InTransaction(), len(c.Buf)
	s.AfterLocks(func() {
		news := cs.Catalog.newsOf(changed)
		if !cs.Peers.Credentials(ctx).GiveTrust() && !cs.hasSecret(news) {
			return // no node would take the change, so the proxy port sends the command to each
		}
		err := cs.spread(ctx, news)
		if err != nil && alone && len(c.Buf) == replyEnd {
			c.Buf = c.Buf[:replyAt]
			c.Error(err.Error())
		}
	})
}

func (cs Commands) hasSecret(news Table) bool {
	for at := range news.all() {
		if cs.Catalog.Kind(at.kind).Scope(at.name)&Secret != 0 {
			return true
		}
	}
	return false
}

// spread gives news to all nodes. It also fails if this node cannot save a user or a password. Other changes
// succeed then, because applications make them when they connect, and an operator may need them to free the disk.
func (cs Commands) spread(ctx context.Context, news Table) error {
	if len(news) == 0 {
		return nil
	}
	err := cs.Catalog.Confirm(ctx, news)
	if failure := cs.Catalog.unsaved.Load(); err == nil && failure != nil && cs.hasSecret(news) {
		err = fmt.Errorf("this node cannot save it, so a restart may undo it: %w", *failure)
	}
	if err != nil {
		return errors.New("ERR The change was made, but " + command.Clean([]byte(err.Error()), 500))
	}
	return nil
}
