package lifecycle

import (
	"fmt"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/testkit/testrecord"
)

const recordClients = 2

// records replaces and reads values of all basic types and many sizes, in all shards. Invariant: each
// is exactly what was last written.
type records struct {
	keys [recordClients][32]recordKey // each client has its own
}

type recordKey struct {
	name     string
	kind     testrecord.Kind
	possible []testrecord.Record // the last acknowledged write, and the uncertain ones since
}

func newRecords(tag string) application {
	w := &records{}
	for c := range w.keys {
		for i := range w.keys[c] {
			kind := testrecord.KindOf(uint64(i / 2))
			w.keys[c][i] = recordKey{fmt.Sprintf("%srecord:%d:%d", []string{tag, ""}[i%2], c, i), kind, []testrecord.Record{{Kind: kind}}}
		}
	}
	return w
}

// step uses several keys, because only few combinations of sizes and settings may show a fault.
func (w *records) step(c *client) error {
	own := &w.keys[c.index]
	for range 4 {
		if err := own[c.rand.IntN(len(own))].use(c); err != nil {
			return err
		}
	}
	return nil
}

// use reads the key or replaces it.
func (k *recordKey) use(c *client) error {
	if c.rand.IntN(3) == 0 {
		// PERSIST makes it a write. A node that has just become a replica may answer a read with an old value.
		r := c.multi(k.name, command{"PERSIST", k.name}, k.kind.Read(k.name))
		if r.failure != "" {
			return nil
		}
		return k.judge(r.Elems[1])
	}

	rec := testrecord.New(k.kind, c.rand.Uint64())
	commands := []command{{"DEL", k.name}}
	for _, args := range rec.Write(k.name) {
		commands = append(commands, args)
	}
	switch c.multi(k.name, commands...).outcome {
	case acknowledged:
		k.possible = []testrecord.Record{rec}
	case uncertain:
		k.possible = append(k.possible, rec)
	}
	return nil
}

func (k *recordKey) judge(got resp.Reply) error {
	for _, rec := range k.possible {
		if rec.Check(got) == nil {
			return nil
		}
	}
	return fmt.Errorf("%v differs from the last acknowledged write, and from %d uncertain ones: %w", k.kind.Read(k.name), len(k.possible)-1, k.possible[0].Check(got))
}

func (w *records) check(read reader) error {
	for _, own := range w.keys {
		for _, k := range own {
			args := k.kind.Read(k.name)
			if err := k.judge(read(args[0], args[1], args[2:]...)); err != nil {
				return err
			}
		}
	}
	return nil
}
