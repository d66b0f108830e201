package definitions

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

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
}

// Specs returns the subcommands of CLUSTER.
func (cs Commands) Specs() []*command.Spec {
	const flags = command.Session | command.Admin | command.NoScript | command.NoMulti | command.Stale | command.SkipMonitor | command.SkipSlowlog | command.Internal
	spec := func(name string, more command.Flags, run func(*command.Ctx) error, syntax, summary string) *command.Spec {
		return &command.Spec{Name: name, Group: command.Cluster, Since: "8.0.0", Arity: -3, Flags: flags | more, Syntax: syntax, Summary: summary,
			Complexity: "O(N), N being the size of the definitions.", Run: func(c *command.Ctx) {
				if cs.Catalog == nil {
					c.Error(command.ErrNoCluster)
				} else if err := run(c); err != nil {
					c.Error(err.Error())
				}
			}}
	}
	return []*command.Spec{
		spec("exchange", command.Peers|command.Loading, cs.answer, "entries [checksum...]", "Used between nodes to exchange their definitions."),
		spec("definitions", 0, cs.serve, "<action: SUMS | EXPORT | COMPARE | SET> [argument...]", "Used by tools to compare, copy and set the definitions of a cluster."),
	}
}

// Exchange is Options.Exchange for a node of this release: CLUSTER EXCHANGE entries [kind sum]... The reply has the
// standing, the refusal and the entries, and then kinds and sums likewise.
func (cs Commands) Exchange(ctx context.Context, n *model.NodeView, q Message) (a Message, err error) {
	args, rights := []string{"CLUSTER", "EXCHANGE", q.Entries.String()}, peers.Internal
	for kind, sum := range q.Sums {
		if args = append(args, kind, sum); cs.needsTrust(kind, sum) {
			rights = peers.Trusted
		}
	}
	reply, err := cs.Peers.Ask(ctx, n.ID, rights, args...)
	if peers.TurnedAway(err) {
		a.Refusal = err.Error()
	}
	if errors.Is(err, peers.ErrUntrusted) { // the other kinds need no trust
		q.Sums = maps.Clone(q.Sums)
		if maps.DeleteFunc(q.Sums, cs.needsTrust); len(q.Sums) > 0 {
			rest, err := cs.Exchange(ctx, n, Message{Sums: q.Sums, Entries: q.Entries.Only(func(kind string) bool { return q.Sums[kind] != "" })})
			rest.Refusal = a.Refusal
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
	a.Entries, err = Parse(reply.Elems[2].Text())
	return a, err
}

func (cs Commands) needsTrust(kind, _ string) bool {
	k := cs.Catalog.Kind(kind)
	return k == nil || k.Right != nil
}

func (cs Commands) answer(c *command.Ctx) (err error) {
	s, q, a := engine.SessionOf(c), Message{Sums: map[string]string{}}, Message{}
	if !s.IsInternal() {
		return errors.New("ERR This command is only allowed for other nodes")
	}
	for i := 3; i+1 < len(c.Argv); i += 2 {
		q.Sums[string(c.Arg(i))] = string(c.Arg(i + 1))
	}
	asked := len(q.Sums)
	if !cs.Peers.Trusted(s) {
		maps.DeleteFunc(q.Sums, cs.needsTrust)
	}
	if q.Entries, err = Parse(string(c.Arg(2))); err == nil {
		cs.Peers.Shield(s, func() { a, err = cs.Catalog.Answer(q) })
	}
	if err != nil {
		return errors.New("ERR " + err.Error())
	} else if len(q.Sums) < asked {
		a.Refusal = peers.ErrUntrusted.Error()
	}
	c.Array(3 + 2*len(a.Sums))
	c.Int(int64(a.Standing))
	c.BulkString(a.Refusal)
	c.BulkString(a.Entries.String())
	for kind, sum := range a.Sums {
		c.BulkString(kind)
		c.BulkString(sum)
	}
	return nil
}

func proxied(c *command.Ctx) bool { return engine.SessionOf(c).Dispatcher() != nil }

// Changed implements command.Definitions.
func (cs Commands) Changed(c *command.Ctx, kind, name, text string, gone bool) {
	origin := OrdinaryPort
	if proxied(c) {
		origin = ProxyPort
	}
	cs.Catalog.Changed(kind, name, Entry{Text: text, Gone: gone}, origin)
}

// Rewritten implements command.Definitions.
func (cs Commands) Rewritten(c *command.Ctx, kind string) {
	engine.SessionOf(c).Later(func() { cs.Catalog.Rewritten(kind) })
}

// Run implements command.Definitions. At the proxy port, the reply waits until the other nodes have the change.
func (cs Commands) Run(c *command.Ctx, run func(*command.Ctx)) {
	if !proxied(c) {
		run(c)
		return
	}
	s, ctx, before, replyAt := engine.SessionOf(c), cs.Peers.KeepCredentials(cs.Context), cs.Catalog.Table(), len(c.Buf)
	if cs.Peers.Shield(s, func() { run(c) }); c.Failed {
		return
	}
	alone, replyEnd := !s.InTransaction(), len(c.Buf)
	s.AfterLocks(func() {
		if !cs.Peers.Credentials(ctx).GiveTrust() && !cs.hasSecret(cs.newsSince(before)) {
			return // no node would take the change, so the proxy port sends the command to each
		}
		if err := cs.spread(ctx, before); err != nil && alone && len(c.Buf) == replyEnd {
			c.Buf = c.Buf[:replyAt]
			c.Error(err.Error())
		}
	})
}

func (cs Commands) newsSince(before Table) Table {
	cs.Catalog.Merge(nil)
	return before.Lacks(cs.Catalog.Table())
}

func (cs Commands) hasSecret(t Table) bool {
	for _, k := range cs.Catalog.kinds {
		for name := range t[k.Name] {
			if k.Scope != nil && k.Scope(name)&Secret != 0 {
				return true
			}
		}
	}
	return false
}

// spread gives all nodes what the catalog has gained since before.
func (cs Commands) spread(ctx context.Context, before Table) error {
	if news := cs.newsSince(before); len(news) == 0 {
		return nil
	} else if err := cs.Catalog.Confirm(ctx, news); err != nil {
		return errors.New("ERR The change was made, but " + command.Clean([]byte(err.Error()), 500))
	}
	return nil
}

// serve runs CLUSTER DEFINITIONS:
//
//	SUMS                      kind, name and checksum of this node's definitions that should be the same on all nodes
//	EXPORT                    kind, name, text and perhaps "secret", for the definitions that may go to another cluster
//	COMPARE kind name text    "same", "differs", or "absent" if SET would replace nothing that someone has chosen
//	SET kind name text        changes a definition on all nodes
func (cs Commands) serve(c *command.Ctx) error {
	is := func(form string, args int) bool { return command.Word(c.Arg(2), form) && len(c.Argv) == 3+args }
	var rows [][]string
	switch cat := cs.Catalog; {
	case is("sums", 0):
		cat.eachPresent(func(k *Kind, name, text string, _ bool) {
			if k.Scope(name)&Compared != 0 {
				rows = append(rows, []string{k.Name, name, Sum(text)})
			}
		})
	case is("export", 0):
		for _, k := range cat.kinds {
			for name, e := range cat.Table()[k.Name] {
				switch {
				case k.Scope == nil || k.Scope(name)&(Shared|NotExported) != Shared || e.Gone || k.Released(e) || !e.ForAll() && !cat.o.Syncs():
				case k.Scope(name)&Secret != 0:
					rows = append(rows, []string{k.Name, name, e.Text, "secret"})
				default:
					rows = append(rows, []string{k.Name, name, e.Text})
				}
			}
		}
	case is("compare", 3), is("set", 3):
		return cs.serveOne(c, cat.Kind(string(c.Arg(3))), string(c.Arg(4)), string(c.Arg(5)), is("set", 3))
	default:
		return errors.New(command.ErrSyntax)
	}
	for _, row := range rows {
		if err := checkRight(c, cs.Catalog.Kind(row[0])); err != nil {
			return err
		}
	}
	slices.SortFunc(rows, slices.Compare)
	c.Array(len(rows))
	for _, row := range rows {
		c.Array(len(row))
		for _, text := range row {
			c.BulkString(text)
		}
	}
	return nil
}

func (cs Commands) serveOne(c *command.Ctx, k *Kind, name, text string, set bool) error {
	if k == nil || k.Apply == nil || k.Scope(name)&Shared == 0 {
		return errors.New("ERR The catalog has no such kind or name")
	} else if err := checkRight(c, k); err != nil {
		return err
	}
	if !set {
		texts, _ := k.Present()
		_, known := cs.Catalog.Table()[k.Name][name]
		switch own, has := texts[name]; {
		case has && own == text:
			c.Simple("same")
		case known || has && k.Scope(name)&Unset == 0:
			c.Simple("differs")
		default:
			c.Simple("absent")
		}
		return nil
	}
	ctx, before, err := cs.Peers.KeepCredentials(cs.Context), cs.Catalog.Table(), error(nil)
	cs.Catalog.update(func() {
		if text, err = k.Apply(name, Entry{Text: text}); err == nil {
			cs.Catalog.Changed(k.Name, name, Entry{Text: text}, ProxyPort)
			cs.Catalog.record()
		}
	})
	if errors.Is(err, ErrLater) {
		return errors.New("TRYAGAIN This node is a replica, or takes no writes now")
	} else if err != nil {
		return errors.New("ERR " + command.Clean([]byte(strings.TrimPrefix(err.Error(), "ERR ")), 500))
	} else if err = cs.spread(ctx, before); err == nil {
		c.OK()
	}
	return err
}

// checkRight fails unless the client could change definitions of a kind with that kind's own command.
func checkRight(c *command.Ctx, k *Kind) error {
	if k.Right == nil {
		return nil
	}
	full := strings.Join(k.Right, "|")
	if name, _ := c.Env.Table.NameFor(k.Right[0]); !strings.EqualFold(name, k.Right[0]) ||
		!engine.SessionOf(c).Permits(c.Env.Table.ByName(full), bytes.Split([]byte(full), []byte("|"))) {
		return errors.New("NOPERM This needs the right to run the '" + full + "' command, which must not be renamed")
	}
	return nil
}
