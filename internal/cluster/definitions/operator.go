package definitions

import (
	"bytes"
	"errors"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/engine"
)

// serve runs CLUSTER DEFINITIONS:
//
//	SUMS                      kind, name and checksum of this node's definitions that should be the same on all nodes
//	EXPORT                    kind, name, text and perhaps "secret", for the definitions that may go to another cluster
//	SOURCES                   this node's settings and users, without secrets: see Catalog.sourceRow
//	PROBLEMS                  "unsaved" and an error, or "narrowed" or "overrode", kind and name
//	COMPARE kind name text    "same", "differs", or "absent" if SET would replace nothing that someone has chosen
//	SET kind name text        changes a definition on all nodes
//	SHARE kind name           gives all nodes this node's setting or user, or with "passwords default" or "rules default" only those
//	RESET kind name           gives a setting or a user back to the files: "OK" on all nodes, or "LOCAL" on this one
func (cs Commands) serve(c *command.Ctx) error {
	is := func(form string, args int) bool { return command.Word(c.Arg(2), form) && len(c.Argv) == 3+args }
	switch {
	case is("sums", 0):
		return cs.replyRows(c, cs.Catalog.sumRows())
	case is("export", 0):
		return cs.replyRows(c, cs.exportRows())
	case is("sources", 0):
		err := checkRight(c, []string{"config", "get"})
		if err != nil {
			return err
		}
		return cs.replyRows(c, cs.Catalog.sourceRows())
	case is("problems", 0):
		cs.problems(c)
		return nil
	case is("share", 2):
		return cs.share(c, string(c.Arg(3)), string(c.Arg(4)))
	case !is("compare", 3) && !is("set", 3) && !is("reset", 2):
		return errors.New(command.ErrSyntax)
	}
	k, name := cs.Catalog.Kind(string(c.Arg(3))), string(c.Arg(4))
	scope := Shared
	if is("reset", 2) {
		scope |= PerNode
	}
	if k == nil || k.Apply == nil || k.Scope(name)&scope == 0 || is("reset", 2) && k.Config == nil {
		return errNoSuchName
	}
	err := checkRight(c, k.Right)
	switch {
	case err != nil:
		return err
	case is("compare", 3):
		c.Simple(cs.Catalog.compare(k, name, string(c.Arg(5))))
		return nil
	case is("set", 3):
		return cs.change(c, func() ([]key, error) { return cs.Catalog.set(k, name, string(c.Arg(5))) })
	}
	if twin, ok := k.Config.Twin(name); ok {
		err = checkRight(c, cs.Catalog.Kind(twin.Kind).Right)
	}
	if err != nil {
		return err
	}
	if k.Scope(name)&Shared != 0 && cs.Peers.Credentials(cs.Context).GiveTrust() {
		return cs.change(c, func() ([]key, error) { return cs.Catalog.reset(k, name) })
	}
	_, err = cs.Catalog.reset(k, name)
	if err != nil {
		return replyError(err)
	}
	audit(c)
	c.Simple("LOCAL")
	return nil
}

var errNoSuchName = errors.New("ERR The catalog has no such kind or name")

func (cs Commands) share(c *command.Ctx, kind, name string) error {
	k := cs.Catalog.changedKind(kind)
	if k == nil || k.Config == nil || k.Scope(name)&Shared == 0 || (kind != k.Name && !k.splits(name)) {
		return errNoSuchName
	}
	err := checkRight(c, k.Right)
	if err != nil {
		return err
	}
	return cs.change(c, func() ([]key, error) { return cs.Catalog.share(kind, name) })
}

// share makes the node's present value a change for all nodes.
func (c *Catalog) share(kind, name string) (changed []key, err error) {
	k := c.changedKind(kind)
	c.update(func() {
		v := k.Config.Current(name)
		if v.Gone && !c.Has(k.Name, name) {
			err = errNoSuchName
			return
		}
		c.Changed(kind, name, v.entry(), ProxyPort)
		changed = []key{{k.Name, name}}

		if twin, ok := k.Config.Twin(name); ok && twin.Follow != nil { // or the others would have only this password
			other := c.Kind(twin.Kind)
			c.Changed(other.Split.PasswordsKind, twin.Name, other.Config.Current(twin.Name).entry(), ProxyPort)
			changed = append(changed, key{twin.Kind, twin.Name})
		}
		c.record()
	})
	return changed, err
}

// problems takes no lock of the catalog, so it answers while the disk hangs.
func (cs Commands) problems(c *command.Ctx) {
	var rows [][]string
	if failure := cs.Catalog.unsaved.Load(); failure != nil {
		rows = append(rows, []string{"unsaved", (*failure).Error()})
	}
	for problem, keys := range map[string]*sync.Map{"narrowed": &cs.Catalog.narrowed, "overrode": &cs.Catalog.overrode} {
		for member := range keys.Range {
			if at := member.(key); checkRight(c, cs.Catalog.Kind(at.kind).Right) == nil {
				rows = append(rows, []string{problem, at.kind, at.name})
			}
		}
	}
	writeRows(c, rows)
}

// replyRows replies with rows that each begin with a kind.
func (cs Commands) replyRows(c *command.Ctx, rows [][]string) error {
	for _, row := range rows {
		err := checkRight(c, cs.Catalog.Kind(row[0]).Right)
		if err != nil {
			return err
		}
	}
	writeRows(c, rows)
	return nil
}

func writeRows(c *command.Ctx, rows [][]string) {
	slices.SortFunc(rows, slices.Compare)
	c.Array(len(rows))
	for _, row := range rows {
		c.Array(len(row))
		for _, text := range row {
			c.BulkString(text)
		}
	}
}

func (c *Catalog) sumRows() (rows [][]string) {
	c.eachPresent(func(k *Kind, name, text string, _ bool) {
		if k.Scope(name)&Compared != 0 {
			rows = append(rows, []string{k.Name, name, Sum(text)})
		}
	})
	return rows
}

func (cs Commands) exportRows() (rows [][]string) {
	for at, e := range cs.Catalog.Export(cs.Context).all() {
		row := []string{at.kind, at.name, e.Text}
		if cs.Catalog.Kind(at.kind).Scope(at.name)&Secret != 0 {
			row = append(row, "secret")
		}
		rows = append(rows, row)
	}
	return rows
}

func (c *Catalog) sourceRows() (rows [][]string) {
	c.update(func() {
		for _, k := range c.kinds {
			if k.Config == nil {
				continue
			}
			present, _ := k.Present()
			c.reread(k)
			for _, name := range union(slices.Collect(maps.Keys(present)), k.Config.Names(), namesOf(k, c.choices)) {
				rows = append(rows, c.sourceRow(k, name))
			}
		}
	})
	return rows
}

// sourceRow returns the kind and the name, followed by pairs of a field and its value. The caller holds mu.
func (c *Catalog) sourceRow(k *Kind, name string) []string {
	at, scope := key{k.Name, name}, k.Scope(name)
	now, files := k.Config.Current(name), k.Config.Configured(name).Value
	differs := !k.same(now, files)
	ch, chosen := c.choices[at]
	if !chosen {
		ch.source = fromFiles
		if last, changed := c.local.get(at); differs && changed {
			ch.source, ch.atMs = fromNode, last.Count
		}
	} else if next, edited, _ := c.afterOwnEdit(k, name, ch); edited && !k.same(next, ch.Value) {
		ch.stored = false // an edit waits for the next start
	}
	sum, problem := "", ""
	if !now.Gone {
		sum = Sum(k.Config.Canonical(now.Text))
	}
	if ch.overrode {
		problem = "a command has overridden an edit"
	}
	if ch.narrowed {
		problem = "order unknown, access not widened"
	}
	if err := c.unapplied[at].err; err != nil {
		problem = "cannot apply " + k.show(name, ch.Value) + ": " + err.Error()
	}
	protected := k.Config.Protects(name, now)
	protectedByFiles := k.Config.Protects(name, files)
	twin, _ := k.Config.Twin(name)
	return []string{k.Name, name,
		"value", k.show(name, now),
		"checksum", sum,
		"files", k.show(name, files),
		"source", string(ch.source),
		"time-ms", strconv.FormatUint(ch.atMs, 10),
		"differs", strconv.FormatBool(differs),
		"stored", strconv.FormatBool(ch.stored),
		"shared", strconv.FormatBool(scope&Shared != 0),
		"compared", strconv.FormatBool(scope&(Shared|Compared) != 0),
		"protected", strconv.FormatBool(protected),
		"protected-by-files", strconv.FormatBool(protectedByFiles),
		"twin-kind", twin.Kind,
		"twin-name", twin.Name,
		"problem", problem}
}

func (c *Catalog) compare(k *Kind, name, text string) string {
	own := k.current(name)
	switch {
	case own == Value{Text: text}:
		return "same"
	case c.Shares(k.Name, name), !own.Gone && k.Scope(name)&Unset == 0:
		return "differs"
	}
	return "absent"
}

// change runs SET or RESET, and replies when the other nodes have the result.
func (cs Commands) change(c *command.Ctx, run func() ([]key, error)) error {
	ctx := cs.Peers.KeepCredentials(cs.Context)
	changed, err := run()
	if err != nil {
		return replyError(err)
	}
	audit(c)
	err = cs.spread(ctx, cs.Catalog.newsOf(changed))
	if err == nil {
		c.OK()
	}
	return err
}

// audit logs a change with its action, kind and name. The value may be a secret.
func audit(c *command.Ctx) { c.Audit(c.Argv[:5]) }

func replyError(err error) error {
	if errors.Is(err, ErrLater) {
		return errors.New("TRYAGAIN This node is a replica, or takes no writes now")
	}
	return errors.New("ERR " + command.Clean([]byte(strings.TrimPrefix(err.Error(), "ERR ")), 500))
}

// set changes a definition as a command at the proxy port would.
func (c *Catalog) set(k *Kind, name, text string) (changed []key, err error) {
	setOne := func(kind, name, text string) {
		k := c.changedKind(kind)
		text, err = k.Apply(name, Entry{Text: text})
		if err == nil {
			c.Changed(kind, name, Entry{Text: text}, ProxyPort)
			c.record()
			changed = append(changed, key{k.Name, name})
		}
	}
	c.update(func() {
		setOne(k.Name, name, text)
		if err != nil || k.Config == nil {
			return
		}
		if twin, ok := k.Config.Twin(name); ok && twin.Follow != nil {
			setOne(c.Kind(twin.Kind).Split.PasswordsKind, twin.Name, twin.Follow(text))
		}
	})
	return changed, err
}

// reset gives a name and its twin back to the files.
func (c *Catalog) reset(k *Kind, name string) (changed []key, err error) {
	changed = []key{{k.Name, name}}
	if twin, ok := k.Config.Twin(name); ok {
		changed = append(changed, key{twin.Kind, twin.Name})
	}
	c.update(func() {
		news := Table{}
		for _, at := range changed {
			k := c.Kind(at.kind)
			e := c.onDisk(k, at.name).entry()
			if k.Scope(at.name)&Shared == 0 {
				_, err = k.Apply(at.name, e)
				if err == nil {
					c.Changed(at.kind, at.name, e, OrdinaryPort)
				}
				continue
			}
			e.Count = c.nextCount(at, c.nowMs())
			e.Node = c.o.View().Myself().ID.String() + toFiles
			news.Put(at.kind, at.name, e)
		}
		c.publish(news)
	})
	if refusal := c.refusal(c.newsOf(changed)); refusal != "" {
		err = errors.New("The reset was made, but this node has yet to apply it: " + refusal)
	}
	return changed, err
}

// checkRight fails unless the client may run a command, such as Kind.Right.
func checkRight(c *command.Ctx, right []string) error {
	if right == nil {
		return nil
	}
	full := strings.Join(right, "|")
	name, _ := c.Env.Table.NameFor(right[0])
	if !strings.EqualFold(name, right[0]) || !engine.SessionOf(c).Permits(c.Env.Table.ByName(full), bytes.Split([]byte(full), []byte("|"))) {
		return errors.New("NOPERM This needs the right to run the '" + full + "' command, which must not be renamed")
	}
	return nil
}
