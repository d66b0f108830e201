package ft

import (
	"cmp"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/data/mem"
	"github.com/skeindb/skein/internal/search/aggregate"
	"github.com/skeindb/skein/internal/search/schema"
)

const (
	cursorsPerIndex = 128  // as in Redis
	cursorRows      = 1000 // in one reply, by default
	cursorBytes     = 1 << 30
)

// cursors are the unread results of FT.AGGREGATE on the node that has run it.
type cursors struct {
	heap *mem.Heap
	mu   sync.Mutex
	open map[int]*cursor
}

type cursor struct {
	index        indexName
	user         string
	patterns     []string // of the user; the cursor is invalid once they change
	rows         storedRows
	total, count int
	maxIdle      time.Duration
	used         time.Time
}

type indexName struct {
	db   int
	name string
}

// openCursor replies with the first rows, and keeps the others.
func (s *Search) openCursor(c *command.Ctx, name string, plan *aggregate.Plan, rows [][]aggregate.Pair, total int) (err error) {
	session, idleMs := engine.SessionOf(c), int(s.config.SearchCursorMaxIdle.Get())
	cur := &cursor{index: indexName{c.Client.DBIndex(), name}, user: session.User(), patterns: session.KeyPatterns(false), used: s.e.Clock.Now(), total: total,
		count: cmp.Or(plan.CursorCount, cursorRows), maxIdle: time.Duration(min(cmp.Or(plan.MaxIdleMs, idleMs), idleMs)) * time.Millisecond}
	n, id := min(cur.count, len(rows)), 0
	if n < len(rows) {
		if id, err = s.cursors.add(cur, rows[n:], c.MemoryLimit()); err != nil {
			return err
		}
	}
	replyPage(c, total, rows[:n], id)
	return nil
}

func replyPage(c *command.Ctx, total int, rows [][]aggregate.Pair, id int) {
	c.Array(2)
	replyRows(c, total, rows)
	c.Int(int64(id))
}

func (s *Search) readCursor(c *command.Ctx) error {
	r, count := &schema.Reader{Args: c.Argv[4:]}, 0
	if r.Is("COUNT") {
		count = r.Int(0, math.MaxInt)
	}
	if r.More() {
		r.Unknown()
	}
	if r.Err != nil {
		return r.Err
	}
	rows, total, id, ok := s.cursors.take(c, count, s.e.Clock.Now())
	if !ok {
		return schema.Errorf("Cursor not found, id: %.30s", c.Arg(3))
	}
	replyPage(c, total, rows, id)
	return nil
}

func (s *Search) deleteCursor(c *command.Ctx) error {
	if _, _, _, ok := s.cursors.take(c, -1, s.e.Clock.Now()); !ok {
		return schema.Error("Cursor does not exist")
	}
	c.OK()
	return nil
}

// take returns the next rows of the cursor that the command names, and its ID, which is 0 after the last row.
// A negative count deletes the cursor.
func (cs *cursors) take(c *command.Ctx, count int, now time.Time) (rows [][]aggregate.Pair, total, id int, ok bool) {
	given, _ := command.ParseInt(c.Arg(3))
	id, session := int(given), engine.SessionOf(c)
	cs.mu.Lock()
	defer cs.mu.Unlock()
	cur := cs.open[id]
	if cur == nil || cur.idle(now) || cur.user != session.User() || !slices.Equal(cur.patterns, session.KeyPatterns(false)) {
		return nil, 0, 0, false
	}
	if rows, cur.used = cur.rows.next(cmp.Or(count, cur.count)), now; count < 0 || len(cur.rows.unread) == 0 {
		cs.delete(id)
		id = 0
	}
	return rows, cur.total, id, true
}

// delete deletes a cursor. The caller holds mu.
func (cs *cursors) delete(id int) {
	cs.open[id].rows.free(cs.heap)
	delete(cs.open, id)
}

// room returns how many bytes all cursors may take. That is half of what the data leaves free of a memory limit, so that
// readers do not crowd out keys, but at least a small share, so that a full cache can still be read.
func (cs *cursors) room(limit int64) int64 {
	if limit <= 0 {
		return cursorBytes
	}
	cs.mu.Lock()
	defer cs.mu.Unlock()
	_, held := cs.measure(indexName{})
	return min(max((limit-cs.heap.Used()+held)/2, limit/100), cursorBytes)
}

func (cs *cursors) add(cur *cursor, rows [][]aggregate.Pair, memoryLimit int64) (id int, err error) {
	room, stored := cs.room(memoryLimit), false
	encoded := encodeRows(rows, room)
	cs.mu.Lock()
	defer cs.mu.Unlock()
	if n, bytes := cs.measure(cur.index); n >= cursorsPerIndex {
		return 0, schema.Error("Too many cursors allocated for index")
	} else if bytes+int64(len(encoded)) <= room {
		cur.rows, stored = storeRows(cs.heap, encoded)
	}
	if !stored {
		return 0, schema.Error("OOM The open cursors would take too much memory")
	}
	for id == 0 || cs.open[id] != nil {
		id = int(rand.Int32())
	}
	if cs.open == nil {
		cs.open = map[int]*cursor{}
	}
	cs.open[id] = cur
	return id, nil
}

// measure returns the number of an index's cursors, and the size of all. The caller holds mu.
func (cs *cursors) measure(index indexName) (n int, bytes int64) {
	for _, cur := range cs.open {
		if bytes += cur.rows.bytes; cur.index == index {
			n++
		}
	}
	return n, bytes
}

func (cs *cursors) count(index indexName) (ofIndex, all int) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	ofIndex, _ = cs.measure(index)
	return ofIndex, len(cs.open)
}

func (cur *cursor) idle(now time.Time) bool { return now.Sub(cur.used) > cur.maxIdle }

func (cs *cursors) expire(now time.Time) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	for id, cur := range cs.open {
		if cur.idle(now) {
			cs.delete(id)
		}
	}
}
