package restorer

import (
	"bytes"
	"context"
	"fmt"
	"math"
	"strconv"
	"time"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/data/rdb"
	"github.com/skeindb/skein/internal/tools/archive"
	"github.com/skeindb/skein/internal/tools/dataset"
	"github.com/skeindb/skein/internal/types"
)

// writer sends commands to the owners of their keys, in batches. A node works on one batch while the
// next is filled. One goroutine uses it. Its connections are closed when its context ends.
type writer struct {
	ctx     context.Context
	t       *target
	shiftMs int64
	pipes   []pipe // by primary
	conns   map[string]*client.Conn
	payload []byte
	sent    map[int]int64 // keys, by database
	kept    map[int]int64 // if set, keys that exist are kept, and counted here
	// compressed says that the target compresses strings. It does that harder for RESTORE than for SET, so that they fit again.
	compressed bool
}

type pipe struct {
	conn          *client.Conn
	db            int
	filling, sent batch
}

type batch struct {
	bytes []byte
	ends  []int // of the commands
	db    int   // of all of them
}

const (
	batchBytes = 128 << 10
	// A larger value is sent as commands, because it may exceed proto-max-bulk-len.
	maxPayload = 256 << 20
	// How long a cluster may refuse a key because it is changing.
	steadyTime = 30 * time.Second
)

func (t *target) writer(ctx context.Context) *writer {
	return &writer{ctx: ctx, t: t, pipes: make([]pipe, len(t.Primaries)), conns: map[string]*client.Conn{}, sent: map[int]int64{}}
}

var (
	restoreWord, replaceWord, absoluteWord = []byte("RESTORE"), []byte("REPLACE"), []byte("ABSTTL")
	setWord, expireAtWord                  = []byte("SET"), []byte("PXAT")
)

func (w *writer) shifted(ms int64) int64 { return ms + min(w.shiftMs, math.MaxInt64-ms) }

func (w *writer) put(k *dataset.Key) error {
	w.sent[k.DB]++
	var digits [20]byte
	expiry := append(digits[:0], '0')
	if k.ExpireAtMs != 0 {
		expiry = strconv.AppendInt(digits[:0], w.shifted(k.ExpireAtMs), 10)
	}
	if w.t.needsRebuild(k, w.shiftMs != 0) {
		return w.rebuild(k, bytes.Clone(expiry))
	}
	if k.Type == rdb.TypeString && w.kept == nil && !w.compressed { // SET spares both sides a checksum and a copy
		if value, ok := rdb.PlainString(k.Body); ok && k.ExpireAtMs == 0 {
			return w.send(w.t.slotOf(k), k.DB, setWord, k.Name, value)
		} else if ok && w.t.hasPXAT {
			return w.send(w.t.slotOf(k), k.DB, setWord, k.Name, value, expireAtWord, expiry)
		}
	}
	w.payload = rdb.AppendPayload(w.payload[:0], k.Type, k.Body)
	if w.kept != nil {
		return w.send(w.t.slotOf(k), k.DB, restoreWord, k.Name, expiry, w.payload, absoluteWord)
	}
	return w.send(w.t.slotOf(k), k.DB, restoreWord, k.Name, expiry, w.payload, replaceWord, absoluteWord)
}

// needsRebuild reports whether a value must be sent as commands. Redis and Valkey cannot read each
// other's format of a hash with field TTLs; Skein reads both.
func (t *target) needsRebuild(k *dataset.Key, shift bool) bool {
	if k.Type.HasFieldTTLs() {
		info := t.Primaries[t.Owners[t.slotOf(k)]].Info
		if shift || info["skein_version"] == "" && (info["valkey_version"] != "") != (k.Type == rdb.TypeHashValkey) {
			return true
		}
	}
	return k.Type != rdb.TypeString && len(k.Body) > maxPayload
}

// rebuild creates a value with the commands of its type, one after the other.
func (w *writer) rebuild(k *dataset.Key, expiry []byte) error {
	if w.kept != nil {
		if v, err := w.t.AskIn(k.DB, w.t.Primaries[w.t.Owners[w.t.slotOf(k)]].Addr, "EXISTS", string(k.Name)); err != nil || v.Int > 0 {
			w.kept[k.DB]++
			return err
		}
	}
	commands := bytes.NewBuffer(resp.AppendCommand(nil, []byte("DEL"), k.Name))
	if err := rdb.Rewrite(commands, types.Table(), k.Name, k.Type, k.Body); err != nil {
		return err
	}
	if k.ExpireAtMs != 0 {
		commands.Write(resp.AppendCommand(nil, []byte("PEXPIREAT"), k.Name, expiry))
	}
	return new(archive.Splitter).Commands(commands.Bytes(), func(argv [][]byte, _ []byte) error {
		if archive.Is(argv[0], "hpexpireat") {
			ms, _ := strconv.ParseInt(string(argv[2]), 10, 64)
			argv[2] = strconv.AppendInt(nil, w.shifted(ms), 10)
		}
		return w.slowly(w.t.Primaries[w.t.Owners[w.t.slotOf(k)]].Addr, k.DB, resp.AppendCommand(nil, argv...))
	})
}

func (w *writer) send(slot uint16, db int, args ...[]byte) error {
	i := w.t.Owners[slot]
	b := &w.pipes[i].filling
	if len(b.bytes) >= batchBytes || b.db != db {
		if err := w.flush(i); err != nil {
			return err
		}
	}
	b.bytes = resp.AppendCommand(b.bytes, args...)
	b.ends, b.db = append(b.ends, len(b.bytes)), db
	return nil
}

// flush reads the replies to a primary's last batch, and sends the next.
func (w *writer) flush(i int) (err error) {
	p, addr := &w.pipes[i], w.t.Primaries[i].Addr
	start := 0
	if len(p.sent.ends) > 0 {
		p.conn.SetLimit(10 * client.ReplyTime)
	}
	for _, end := range p.sent.ends {
		line, err := p.conn.Line() // all replies are one line
		if err != nil {
			return fmt.Errorf("%s: %w", addr, err)
		}
		if bytes.HasPrefix(line, []byte("-")) && !w.keeps(p.sent.db, resp.ReplyError(line[1:])) {
			if err := w.slowly(addr, p.sent.db, p.sent.bytes[start:end]); err != nil {
				return err
			}
		}
		start = end
	}
	if cap(p.sent.bytes) > 8*batchBytes {
		p.sent.bytes = nil
	}
	p.sent, p.filling = p.filling, batch{bytes: p.sent.bytes[:0], ends: p.sent.ends[:0]}
	if len(p.sent.ends) == 0 {
		return nil
	}
	if p.conn == nil {
		if p.conn, err = w.t.Login.Open(w.ctx, addr); err != nil {
			return err
		}
	}
	if p.db != p.sent.db {
		p.db = p.sent.db
		_, err = p.conn.Ask(client.ReplyTime, "SELECT", strconv.Itoa(p.db))
	}
	if err == nil {
		p.conn.SetLimit(10 * client.ReplyTime)
		_, err = p.conn.Write(p.sent.bytes)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", addr, err)
	}
	return nil
}

// keeps reports whether an error reply only says that a key is kept, and counts that key.
func (w *writer) keeps(db int, err error) bool {
	if w.kept == nil || !client.HasCode(err, "BUSYKEY") {
		return false
	}
	w.kept[db]++
	return true
}

// finish waits until all commands have been carried out.
func (w *writer) finish() error {
	for n := range 2 * len(w.pipes) {
		if err := w.flush(n % len(w.pipes)); err != nil {
			return err
		}
	}
	return nil
}

// unsteady reports whether an error reply is one that a cluster gives while it changes.
func unsteady(err error) bool {
	return client.HasCode(err, "TRYAGAIN", "CLUSTERDOWN", "BUSY", "NOREPLICAS")
}

// slowly runs one command. It follows redirections, and waits while the cluster changes.
func (w *writer) slowly(addr string, db int, cmd []byte) error {
	asking := false
	for end := time.Now().Add(steadyTime); ; {
		v, err := w.once(addr, db, asking, cmd)
		if err != nil {
			return fmt.Errorf("%s: %w", addr, err)
		} else if v.Err() == nil || w.keeps(db, v.Err()) {
			return nil
		}
		to, redirected := client.ParseRedirect(v.Err(), addr)
		if time.Now().After(end) || !redirected && !unsteady(v.Err()) {
			argv, _, _ := (&resp.Parser{MaxBulk: -1}).Next(cmd, nil)
			return fmt.Errorf("%s refuses the key %.100q: %w", addr, argv[1], v.Err())
		}
		if asking = to.Ask; redirected {
			addr = to.Addr
		} else {
			time.Sleep(100 * time.Millisecond)
		}
	}
}

func (w *writer) once(addr string, db int, asking bool, cmd []byte) (v resp.Reply, err error) {
	name := addr + "/" + strconv.Itoa(db)
	c := w.conns[name]
	if c == nil {
		if c, err = w.t.Login.Open(w.ctx, addr); err == nil && db != 0 {
			_, err = c.Ask(client.ReplyTime, "SELECT", strconv.Itoa(db))
		}
		w.conns[name] = c
	}
	if err == nil && asking {
		_, err = c.Ask(client.ReplyTime, "ASKING")
	}
	if err != nil {
		return v, err
	}
	c.SetLimit(10 * client.ReplyTime)
	if _, err := c.Write(cmd); err != nil {
		return v, err
	}
	return c.Next()
}
