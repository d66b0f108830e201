// Package moduletest runs the commands of one type on a store without an engine, for that type's tests.
package moduletest

import (
	"bytes"
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/mem"
	"github.com/skeindb/skein/internal/data/rdb"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/types/keyspace"
)

// Keyspace is a store whose freed memory is poisoned.
type Keyspace struct {
	*command.Ctx
	Heap *mem.Heap
}

// New returns an empty keyspace with the commands of some types, and those for keys of any type.
func New(t testing.TB, types ...command.DataType) *Keyspace {
	_, benchmark := t.(*testing.B)
	heap, err := mem.New(mem.Options{Poison: !benchmark, Reserve: 64 << 20})
	if err != nil {
		t.Fatal(err)
	}
	st, specs := store.New(heap, store.NewTypes(types...), 1), keyspace.Commands()
	t.Cleanup(func() {
		st.Close()
		if err := heap.Check(); err != nil {
			t.Error(err)
		}
		heap.Close()
	})
	for _, typ := range types {
		specs = append(specs, typ.Commands()...)
	}
	c := &command.Ctx{Writer: &resp.Writer{}, Env: &command.Env{Table: command.NewTable(specs)}, DB: st.DB(0), Now: 1_700_000_000_000, LogOn: true}
	c.Env.SetLimits(command.DefaultLimits())
	return &Keyspace{c, heap}
}

// Run runs a command, and leaves its reply in Buf.
func (k *Keyspace) Run(argv ...[]byte) {
	k.Buf, k.Changes, k.Effects, k.NEffects, k.Dirty = k.Buf[:0], k.Changes[:0], k.Effects[:0], 0, 0
	if k.Reset(k.Env.Table.Lookup(argv), argv); !k.Spec.ArityOK(len(argv)) {
		k.Error(command.WrongArity(k.Spec.Full))
		return
	}
	k.PlanKeys()
	k.Global = k.Spec.NeedsGlobal(argv)
	k.Spec.Run(k.Ctx)
}

// Reply runs a command and returns its reply. It panics unless there is exactly one.
func (k *Keyspace) Reply(args ...string) resp.Reply {
	argv := make([][]byte, len(args))
	for i, a := range args {
		argv[i] = []byte(a)
	}
	k.Run(argv...)
	rd := resp.NewReader(bytes.NewReader(k.Buf))
	r, err := rd.Next()
	if _, more := rd.Next(); err != nil || more == nil {
		panic("moduletest: " + args[0] + " has replied " + string(k.Buf))
	}
	return r
}

// ReplayOn runs on another keyspace what the last command has propagated.
func (k *Keyspace) ReplayOn(t testing.TB, replica *Keyspace) {
	t.Helper()
	effects := k.Effects
	if !k.NoVerbatim && k.Dirty > 0 {
		effects = resp.AppendCommand(effects, k.Argv...)
	}
	for rd := resp.NewReader(bytes.NewReader(effects)); ; {
		call, err := rd.Next()
		if err != nil {
			return
		}
		var argv [][]byte
		for _, arg := range call.Elems {
			argv = append(argv, arg.Str)
		}
		if replica.Run(argv...); replica.Failed {
			t.Errorf("%q on the replica: %s", argv, replica.ErrorText)
		}
	}
}

// Do is Reply for a reply as text: an error with its dash, and an array in brackets.
func (k *Keyspace) Do(args ...string) string { return show(k.Reply(args...)) }

// Line is Do for words that are separated by spaces.
func (k *Keyspace) Line(line string) string { return k.Do(strings.Fields(line)...) }

func show(r resp.Reply) string {
	switch {
	case r.Null:
		return "nil"
	case r.Kind == resp.Error:
		return "-" + r.Text()
	case r.Kind == resp.Array:
		parts := make([]string, len(r.Elems))
		for i, e := range r.Elems {
			parts[i] = show(e)
		}
		return "[" + strings.Join(parts, " ") + "]"
	}
	return r.Text()
}

// Find returns a cursor on a key, which need not exist.
func (k *Keyspace) Find(key string) *store.Obj {
	o := new(store.Obj)
	k.FindKey([]byte(key), o)
	return o
}

// Payload returns the DUMP payload of a module's value with the items, each an int, a float64 or a string.
func Payload(name string, encoding int, items ...any) string {
	p := rdb.AppendModuleID([]byte{byte(rdb.TypeModule)}, name, encoding)
	for _, item := range items {
		switch item := item.(type) {
		case int:
			p = rdb.AppendItemUint(p, uint64(item))
		case float64:
			p = rdb.AppendItemDouble(p, item)
		default:
			p = rdb.AppendItemString(p, []byte(item.(string)), false)
		}
	}
	return string(rdb.AppendDumpFooter(rdb.AppendModuleEnd(p), 0))
}

// Dump returns the payload of the key k after some commands.
func Dump(t testing.TB, typ command.DataType, lines ...string) string {
	k := New(t, typ)
	for _, line := range lines {
		if reply := k.Line(line); k.Failed {
			t.Fatalf("%s: %s", line, reply)
		}
	}
	return string(rdb.AppendDump(nil, k.Find("k"), false))
}

// FuzzDecode restores mutations of payloads as the key k. A value that is accepted must survive the given
// commands, and have a payload that is accepted again. All memory must come back.
func FuzzDecode(f *testing.F, typ command.DataType, lines []string, payloads ...string) {
	for _, p := range payloads {
		const footer = 10
		f.Add([]byte(p[:len(p)-footer]))
	}
	k := New(f, typ)
	f.Fuzz(func(t *testing.T, body []byte) {
		k.Do("RESTORE", "k", "0", string(rdb.AppendDumpFooter(bytes.Clone(body), 0)))
		for _, line := range lines {
			if !k.Find("k").Exists() {
				break
			}
			if reply := k.Do("RESTORE", "again", "0", k.Do("DUMP", "k"), "REPLACE"); reply != "OK" {
				t.Fatalf("its own payload before %s: %s", line, reply)
			}
			k.Line(line)
		}
		if k.DB.Clear(false); k.Heap.Used() != 0 {
			t.Fatalf("%d bytes are left", k.Heap.Used())
		}
	})
}
