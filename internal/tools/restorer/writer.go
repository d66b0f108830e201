package restorer

import (
	"bytes"
	"context"
	"fmt"
	"math"
	"strconv"
	"time"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/hashslot"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/data/rdb"
	"github.com/skeindb/skein/internal/tools/dataset"
	"github.com/skeindb/skein/internal/tools/keywriter"
	"github.com/skeindb/skein/internal/tools/terminal"
	"github.com/skeindb/skein/internal/tools/transfer"
)

// writer turns keys into commands for the target. One goroutine uses it. Its connections are closed when its context ends.
type writer struct {
	ctx              context.Context
	t                *target
	plan             *transfer.Plan     // nil unless it restores keys
	progress         *terminal.Progress // likewise
	out              keywriter.Writer
	shiftMs          int64
	payload, command []byte
	lastReply        resp.Reply
	sent             map[int]int64 // keys that the target has confirmed, by database
	kept             map[int]int64 // if set, keys that exist are kept, and counted here too
	afterUnfinished  bool          // a key that exists may come from an unfinished restore
}

const (
	// wholeKey is the tag of a command that restores a key by itself.
	wholeKey = 1
	// markOfKey is that of the BLESS SET which may follow.
	markOfKey = 2
	// How long a cluster may refuse a key because it is changing.
	steadyTime = 30 * time.Second
)

func (t *target) writer(ctx context.Context) *writer {
	w := &writer{ctx: ctx, t: t, sent: map[int]int64{}}
	w.out = keywriter.Writer{Routes: t.Routes, Open: t.Login.Open, Reply: w.judge, Patience: steadyTime}
	return w
}

var (
	restoreWord, replaceWord, absoluteWord = []byte("RESTORE"), []byte("REPLACE"), []byte("ABSTTL")
	setWord, expireAtWord                  = []byte("SET"), []byte("PXAT")
)

func (w *writer) shifted(ms int64) int64 { return ms + min(w.shiftMs, math.MaxInt64-ms) }

// put restores a key.
func (w *writer) put(k *dataset.Key) error {
	if !k.NoEvict {
		return w.putValue(k)
	}

	// Whether the target keeps a key of its own, which must stay as it is, shows only in the reply.
	awaitKept := func() (n int64, err error) {
		if w.kept != nil {
			err = w.finish()
		}
		return w.kept[k.DB], err
	}
	before, err := awaitKept()
	if err == nil {
		err = w.putValue(k)
	}
	if err != nil {
		return err
	}
	if after, err := awaitKept(); err != nil || after > before {
		return err
	}
	return w.send(keywriter.Command{DB: k.DB, Slot: hashslot.Slot(k.Name), Tag: markOfKey}, rdb.NoEvictCommand(k.Name)...)
}

func (w *writer) putValue(k *dataset.Key) error {
	c := keywriter.Command{DB: k.DB, Slot: hashslot.Slot(k.Name), Tag: wholeKey}
	var digits [20]byte
	expiry := append(digits[:0], '0')
	if k.ExpireAtMs != 0 {
		expiry = strconv.AppendInt(digits[:0], w.shifted(k.ExpireAtMs), 10)
	}
	k, whole, err := w.t.adapt(k, w.shiftMs)
	if err != nil {
		return err
	} else if !whole {
		return w.rebuild(k, bytes.Clone(expiry))
	}
	if w.kept != nil && len(k.Body) > transfer.LargeKey {
		stays, err := w.keepsOwn(k)
		if err != nil || stays {
			return err
		}
	}
	if k.Type == rdb.TypeString && w.kept == nil { // SET spares both sides a checksum and a copy
		if value, ok := rdb.PlainString(k.Body); ok && k.ExpireAtMs == 0 {
			return w.send(c, setWord, k.Name, value)
		} else if ok && w.t.hasPXAT {
			return w.send(c, setWord, k.Name, value, expireAtWord, expiry)
		}
	}
	w.payload = rdb.AppendPayload(w.payload[:0], k.Type, k.Body)
	if w.kept != nil {
		return w.send(c, restoreWord, k.Name, expiry, w.payload, absoluteWord)
	}
	return w.send(c, restoreWord, k.Name, expiry, w.payload, replaceWord, absoluteWord)
}

// keepsOwn reports whether the target has a key of the same name, and counts that as kept.
func (w *writer) keepsOwn(k *dataset.Key) (bool, error) {
	if err := w.finish(); err != nil {
		return false, err
	}
	n, err := w.ask(keywriter.Command{DB: k.DB, Slot: hashslot.Slot(k.Name), Bytes: resp.AppendCommand(nil, []byte("EXISTS"), k.Name)})
	if err != nil || n == 0 { // the user need not have the right, and RESTORE finds out too
		return false, nil
	}
	w.kept[k.DB]++
	w.sent[k.DB]++
	return true, nil
}

// send queues c with the given arguments.
func (w *writer) send(c keywriter.Command, args ...[]byte) error {
	const keptBytes = 1 << 20
	c.Bytes = resp.AppendCommand(w.command[:0], args...)
	if cap(c.Bytes) <= keptBytes {
		w.command = c.Bytes
	}
	return w.out.Put(w.ctx, c)
}

// run carries out one command, after all earlier ones.
func (w *writer) run(c keywriter.Command) error {
	if err := w.finish(); err != nil {
		return err
	}
	if err := w.out.Put(w.ctx, c); err != nil {
		return err
	}
	return w.finish()
}

// ask runs a command with an integer reply. The writer can be used again after an error.
func (w *writer) ask(c keywriter.Command) (int64, error) {
	err := w.run(c)
	if err != nil {
		w.out.Close() // or the next command would wait for this one's reply again
	}
	return w.lastReply.Int, err
}

// finish waits until all commands have been carried out.
func (w *writer) finish() error { return w.out.Flush(w.ctx) }

// judge takes the final reply to a command.
func (w *writer) judge(addr string, c *keywriter.Command, v resp.Reply) error {
	w.lastReply = v
	switch err := v.Err(); {
	case err == nil:
	case w.kept != nil && client.HasCode(err, "BUSYKEY"):
		w.kept[c.DB]++
	case c.Tag == markOfKey && client.Is(err, client.NoSuchKey): // it has expired, or was evicted at once, which checkKeys finds
	default:
		argv, _, _ := (&resp.Parser{MaxBulk: -1}).Next(c.Bytes, nil)
		if c.Tag == markOfKey {
			return fmt.Errorf("%s cannot protect the key %.100q from eviction: %w", addr, argv[2], err)
		}
		return fmt.Errorf("%s refuses the key %.100q: %w", addr, argv[1], err)
	}

	if c.Tag == wholeKey {
		w.sent[c.DB]++
	}
	return nil
}
