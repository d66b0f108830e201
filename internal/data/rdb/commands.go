package rdb

import (
	"fmt"
	"io"
	"strconv"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/data/store"
)

// AsCommands writes the content of an RDB as the commands that create it. That is the base of an
// append-only file with aof-use-rdb-preamble no.
func AsCommands(out io.Writer, r *Reader, types *store.Types) error {
	r.s.types = types
	w, db := &CommandWriter{out: out}, -1
	for w.err == nil {
		event, err := r.Next()
		if err != nil {
			return err
		}
		switch event {
		case EventEnd:
			w.flush()
			return w.err
		case EventAux:
			if name, value := r.Aux(); string(name) == ScriptAux {
				w.Put([]byte("SCRIPT"), []byte("LOAD"), value)
			} else if string(name) == IndexesAux {
				w.Put([]byte("FT._MERGE"), value)
			}
		case EventPin:
			w.Put([]byte("PINDB"), strconv.AppendInt(nil, int64(r.pinned), 10), strconv.AppendInt(nil, int64(r.pins[r.pinned]), 10))
		case EventFunction:
			w.Put([]byte("FUNCTION"), []byte("LOAD"), r.Function())
		case EventKey:
			k, v := r.Key(), r.Value()
			codec := v.codec(types)
			if codec == nil {
				return fmt.Errorf("rdb: key %q holds a value of a module, which no command can create", clip(k.Name))
			}
			if k.DB != db {
				db, w.buf = k.DB, resp.AppendSelect(w.buf, k.DB)
			}
			before := w.commands
			codec.Rewrite(w, k.Name, v)
			v.finish()
			w.endBatch()
			if k.ExpireAtMs != 0 && w.commands > before {
				w.Put([]byte("PEXPIREAT"), k.Name, strconv.AppendInt(nil, k.ExpireAtMs, 10))
			}
			if k.NoEvict && w.commands > before {
				w.Put(NoEvictCommand(k.Name)...)
			}
		}
	}
	return w.err
}

// NoEvictCommand returns the command that protects a key from eviction. A DUMP payload lacks that mark.
func NoEvictCommand(key []byte) [][]byte {
	return [][]byte{[]byte("BLESS"), []byte("SET"), key, []byte("NO-EVICT")}
}

// The most elements, and about the most bytes, that one command of a batch adds.
const (
	batchElements = 64
	batchBytes    = 1 << 20
)

const commandBuffer = 64 << 10

// CommandWriter takes the commands of Codec.Rewrite. It copies their arguments, and remembers the
// first error of its output.
type CommandWriter struct {
	out      io.Writer
	each     func(args ...[]byte) // if set, it gets the commands instead of out
	err      error
	buf      []byte
	commands int

	// The command that Add is building.
	args     [][]byte // its name and key
	items    []byte   // its other arguments, one after the other
	ends     []int    // where each of them ends
	elements int
}

// EachCommand calls fn with each command that creates v under a key that does not exist. The arguments are
// valid during the call.
func EachCommand(codec Codec, key []byte, v *Value, fn func(args ...[]byte)) {
	w := &CommandWriter{each: fn}
	codec.Rewrite(w, key, v)
	w.endBatch()
}

// Put writes one command, after the one that Add is building.
func (w *CommandWriter) Put(args ...[]byte) {
	w.endBatch()
	w.put(args)
}

func (w *CommandWriter) put(args [][]byte) {
	w.commands++
	if w.each != nil {
		w.each(args...)
		return
	}
	if w.buf = resp.AppendCommand(w.buf, args...); len(w.buf) >= commandBuffer {
		w.flush()
	}
}

// Add adds an element, which has the given arguments, to a command such as RPUSH that takes many.
// The command is written when it is full, or after Rewrite. All calls for one key must name the
// same command.
func (w *CommandWriter) Add(command string, key []byte, element ...[]byte) {
	if w.elements == 0 {
		w.args = append(w.args[:0], []byte(command), key)
	}
	for _, arg := range element {
		w.items = append(w.items, arg...)
		w.ends = append(w.ends, len(w.items))
	}
	if w.elements++; w.elements == batchElements || len(w.items) > batchBytes {
		w.endBatch()
	}
}

func (w *CommandWriter) endBatch() {
	if w.elements == 0 {
		return
	}
	from := 0
	for _, to := range w.ends {
		w.args = append(w.args, w.items[from:to])
		from = to
	}
	w.put(w.args)
	w.elements, w.items, w.ends = 0, w.items[:0], w.ends[:0]
}

func (w *CommandWriter) flush() {
	if w.err == nil && len(w.buf) > 0 {
		_, w.err = w.out.Write(w.buf)
	}
	w.buf = w.buf[:0]
}
