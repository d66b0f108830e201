// Package testrequest plans requests on an empty store, for the tests of the packages below the engine.
package testrequest

import (
	"bytes"
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/request"
	"github.com/skeindb/skein/internal/command/txn"
	"github.com/skeindb/skein/internal/command/watch"
	"github.com/skeindb/skein/internal/data/mem"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/types"
)

// Kit has a store with four databases, and the commands of all types. Besides those it knows SELECT, EXEC, FLUSH, which
// writes all keys, and SCRIPT, which runs Program and takes one key or none.
type Kit struct {
	Store   *store.Store
	Env     *command.Env
	Program *command.Program
	table   *command.Table
}

// New returns a kit that lasts until the test ends.
func New(t testing.TB) *Kit {
	h, err := mem.New(mem.Options{Shards: 1})
	if err != nil {
		t.Fatal(err)
	}
	k := &Kit{Store: store.New(h, types.Table(), 4), Env: new(command.Env), Program: new(command.Program)}
	t.Cleanup(func() { k.Store.Close(); h.Close() })
	k.Env.SetLimits(command.DefaultLimits())

	spec := func(name string, flags command.Flags) *command.Spec {
		return &command.Spec{Name: name, Group: command.Server, Since: "1.0.0", Arity: -1, Summary: "Does nothing.", Complexity: "O(1)",
			Flags: flags, Run: func(*command.Ctx) {}}
	}
	script := spec("script", command.MayReplicate|command.NoMandatoryKeys)
	script.Keys, script.Program = command.KeyRange(1, -1, 1, command.RW), func([][]byte) *command.Program { return k.Program }
	const always = command.Loading | command.Stale
	k.table = command.NewTable(types.Specs(), []*command.Spec{script,
		spec("select", command.SelectsDB|always), spec("exec", command.RunsQueue|always), spec("flush", command.Write|command.Global)})
	return k
}

// Command returns the resolved request of a line of words, in database 0.
func (k *Kit) Command(line string) *request.Request {
	argv := bytes.Fields([]byte(line))
	c := &command.Ctx{Writer: &resp.Writer{Proto: 2}, Env: k.Env, DB: k.Store.DB(0)}
	c.Reset(k.table.Lookup(argv), argv)
	if c.Spec.HasKeys() {
		c.PlanKeys()
	}

	r := new(request.Request)
	r.Set(c.Spec, c, 0)
	r.Resolve()
	return r
}

// Queue adds a command to a transaction.
func (k *Kit) Queue(q *txn.Queue, line string) {
	r := k.Command(line)
	q.Borrow(new(*txn.Memory))
	q.Add(&request.Part{Spec: r.Spec, Argv: r.Ctx.Argv, DB: q.DB()}, r.CallFlags(), r.Ctx.Keys)
}

// Exec returns the request of a transaction.
func (k *Kit) Exec(q *txn.Queue, watcher *watch.Watcher, conditions ...string) *request.Request {
	r := k.Command("EXEC " + strings.Join(conditions, " "))
	q.Borrow(new(*txn.Memory))
	q.Plan(r.Ctx, r.Ctx.Argv, 0, k.Store, true, watcher)
	q.Describe(r)
	return r
}

// Request returns the request of a command or, if lines has semicolons, of a transaction with the commands between them.
func (k *Kit) Request(lines string) *request.Request {
	if !strings.Contains(lines, ";") {
		return k.Command(lines)
	}

	q := new(txn.Queue)
	for line := range strings.SplitSeq(strings.TrimSuffix(lines, ";"), ";") {
		k.Queue(q, line)
	}
	return k.Exec(q, new(watch.Watcher))
}
