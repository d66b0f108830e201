package ft

import (
	"cmp"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/search/aggregate"
	"github.com/skeindb/skein/internal/search/catalog"
	"github.com/skeindb/skein/internal/search/expr"
	"github.com/skeindb/skein/internal/search/schema"
)

const (
	cursorsPerIndex = 128  // as in Redis
	cursorRows      = 1000 // in one reply, by default
	cursorBytes     = 1 << 30
)

// cursors are the unread results of FT.AGGREGATE on the node that has run it.
type cursors struct {
	mu   sync.Mutex
	open map[int]*cursor
}

type cursor struct {
	index        indexName
	user         string
	patterns     []string // of the user; the cursor is invalid once they change
	rows         [][]aggregate.Pair
	total, count int
	bytes        int64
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
	cur := &cursor{index: indexName{c.Client.DBIndex(), name}, user: session.User(), patterns: session.KeyPatterns(false), rows: rows, total: total,
		count: cmp.Or(plan.CursorCount, cursorRows), maxIdle: time.Duration(min(cmp.Or(plan.MaxIdleMs, idleMs), idleMs)) * time.Millisecond}
	first, id := cur.next(0, s.e.Clock.Now()), 0
	for _, row := range rows {
		for _, p := range row {
			cur.bytes += valueBytes(p.Value)
		}
		cur.bytes += 24
	}
	if len(cur.rows) > 0 {
		if id, err = s.cursors.add(cur, min(catalog.Room(c), cursorBytes)); err != nil {
			return err
		}
	}
	replyPage(c, total, first, id)
	return nil
}

func valueBytes(v expr.Value) int64 {
	n := 72 + int64(len(v.Str))
	for _, element := range v.List {
		n += valueBytes(element)
	}
	return n
}

func replyPage(c *command.Ctx, total int, rows [][]aggregate.Pair, id int) {
	c.Array(2)
	replyRows(c, total, rows)
	c.Int(int64(id))
}

func (cur *cursor) next(count int, now time.Time) (rows [][]aggregate.Pair) {
	n := min(cmp.Or(count, cur.count), len(cur.rows))
	rows, cur.rows, cur.used = cur.rows[:n], cur.rows[n:], now
	return rows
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
	if _, _, _, ok := s.cursors.take(c, math.MaxInt, s.e.Clock.Now()); !ok {
		return schema.Error("Cursor does not exist")
	}
	c.OK()
	return nil
}

// take returns the next rows of the cursor that the command names, and its ID, which is 0 after the last row.
func (cs *cursors) take(c *command.Ctx, count int, now time.Time) (rows [][]aggregate.Pair, total, id int, ok bool) {
	given, _ := command.ParseInt(c.Arg(3))
	id, session := int(given), engine.SessionOf(c)
	cs.mu.Lock()
	defer cs.mu.Unlock()
	cur := cs.open[id]
	if cur == nil || cur.idle(now) || cur.user != session.User() || !slices.Equal(cur.patterns, session.KeyPatterns(false)) {
		return nil, 0, 0, false
	}
	if rows = cur.next(count, now); len(cur.rows) == 0 {
		delete(cs.open, id)
		id = 0
	}
	return rows, cur.total, id, true
}

func (cs *cursors) add(cur *cursor, room int64) (id int, err error) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	if n, bytes := cs.measure(cur.index); n >= cursorsPerIndex {
		return 0, schema.Error("Too many cursors allocated for index")
	} else if bytes+cur.bytes > room {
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
		if bytes += cur.bytes; cur.index == index {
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
	maps.DeleteFunc(cs.open, func(_ int, cur *cursor) bool { return cur.idle(now) })
}
