package ft

import (
	"cmp"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/data/mem"
	"github.com/skeindb/skein/internal/search/aggregate"
	"github.com/skeindb/skein/internal/search/merge"
	"github.com/skeindb/skein/internal/search/schema"
)

const (
	cursorsPerIndex = 128  // as in Redis
	cursorRows      = 1000 // in one reply, by default
	cursorBytes     = 1 << 30
)

// cursors are the unread results of FT.AGGREGATE on the node that has run it.
type cursors struct {
	heap      *mem.Heap
	transient *atomic.Int64 // command.Env.Transient
	mu        sync.Mutex
	open      map[int]*cursor
}

type cursor struct {
	index        indexName
	user         string
	patterns     []string // of the user; the cursor is invalid once they change
	rows         storedRows
	total, count int
	maxIdle      time.Duration
	used         time.Time
	busy         bool

	// If argv is set, each row has only a key as the name of its first pair, and that command reads the values.
	spec *command.Spec
	argv [][]byte
}

type indexName struct {
	db   int
	name string
}

func (s *Search) newCursor(c *command.Ctx, name string, plan *aggregate.Plan, total int) *cursor {
	session, idleMs := engine.SessionOf(c), int(s.config.SearchCursorMaxIdle.Get())
	return &cursor{index: indexName{c.Client.DBIndex(), name}, user: session.User(), patterns: session.KeyPatterns(false), used: s.e.Clock.Now(), total: total,
		count: cmp.Or(plan.CursorCount, cursorRows), maxIdle: time.Duration(min(cmp.Or(plan.MaxIdleMs, idleMs), idleMs)) * time.Millisecond}
}

// openCursor replies with the first rows, and keeps the others.
func (s *Search) openCursor(c *command.Ctx, name string, plan *aggregate.Plan, rows [][]aggregate.Pair, total int) error {
	return s.beginCursor(c, s.newCursor(c, name, plan, total), len(rows), func(i int) []aggregate.Pair { return rows[i] })
}

// openCursorOnKeys is openCursor for rows that are too large to keep.
func (s *Search) openCursorOnKeys(c *command.Ctx, name string, plan *aggregate.Plan, keys []string) error {
	cur := s.newCursor(c, name, plan, len(keys))
	for _, arg := range c.Argv {
		cur.argv = append(cur.argv, slices.Clone(arg))
	}
	cur.spec, cur.argv[1] = c.Spec, []byte(name) // an alias may move
	return s.beginCursor(c, cur, len(keys), func(i int) []aggregate.Pair { return []aggregate.Pair{{Name: keys[i]}} })
}

func (s *Search) beginCursor(c *command.Ctx, cur *cursor, rows int, row func(int) []aggregate.Pair) (err error) {
	page, id := make([][]aggregate.Pair, min(cur.count, rows)), 0
	for i := range page {
		page[i] = row(i)
	}
	if page, err = s.fill(c, cur, page); err != nil {
		return err
	}
	if room := s.cursors.room(c.MemoryLimit()); cur.count < rows {
		if id, err = s.cursors.add(cur, encodeRows(cur.count, rows, row, room), room); err != nil {
			return err
		}
	}
	replyPage(c, cur.total, page, id)
	return nil
}

// fill returns the rows of a page. If the cursor has only keys, they are those of the documents that still match.
func (s *Search) fill(c *command.Ctx, cur *cursor, page [][]aggregate.Pair) (rows [][]aggregate.Pair, err error) {
	if cur.argv == nil {
		return page, nil
	} else if cur.index.db != c.Client.DBIndex() {
		return nil, schema.Error("ERR The cursor belongs to another database")
	}
	spec, argv := c.Spec, c.Argv
	defer func() { c.Spec, c.Argv = spec, argv }()
	c.Spec, c.Argv = cur.spec, slices.Concat(cur.argv, schema.Bytes(aggregate.PageOption, strconv.Itoa(len(page))))
	for _, row := range page {
		c.Argv = append(c.Argv, []byte(row[0].Name))
	}
	err = s.run(c, func(def *schema.Index, args [][]byte, dialect int) (*task, error) {
		t, err := s.parseAggregate(def, args, dialect)
		if err == nil {
			t.reply = func(_ *command.Ctx, answers []merge.Answer, deadline time.Time) (err error) {
				rows, _, _, err = runPlan(t.Stream, &answers[0], t.Limits(deadline))
				return err
			}
		}
		return t, err
	}, noSuchIndex)
	return rows, err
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
	id, cur := s.cursors.find(c, s.e.Clock.Now())
	if cur == nil {
		return schema.Errorf("Cursor not found, id: %.30s", c.Arg(3))
	}
	rest := cur.rows
	rows, err := s.fill(c, cur, rest.next(cmp.Or(count, cur.count)))
	if err != nil { // the page can be read again
		s.cursors.putBack(id, cur.rows.unread)
		return err
	}
	replyPage(c, cur.total, rows, s.cursors.putBack(id, rest.unread))
	return nil
}

func (s *Search) deleteCursor(c *command.Ctx) error {
	id, cur := s.cursors.find(c, s.e.Clock.Now())
	if cur == nil {
		return schema.Error("Cursor does not exist")
	}
	s.cursors.putBack(id, nil)
	c.OK()
	return nil
}

// find returns the cursor that the command names, or nil. Nobody else finds it until putBack.
func (cs *cursors) find(c *command.Ctx, now time.Time) (int, *cursor) {
	given, _ := command.ParseInt(c.Arg(3))
	id, session := int(given), engine.SessionOf(c)
	cs.mu.Lock()
	defer cs.mu.Unlock()
	cur := cs.open[id]
	if cur == nil || cur.busy || cur.idle(now) || cur.user != session.User() || !slices.Equal(cur.patterns, session.KeyPatterns(false)) {
		return 0, nil
	}
	cur.busy, cur.used = true, now
	return id, cur
}

// putBack returns the cursor's ID, or deletes it and returns 0 if nothing is unread.
func (cs *cursors) putBack(id int, unread []byte) int {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	if cs.open[id].busy, cs.open[id].rows.unread = false, unread; len(unread) == 0 {
		cs.delete(id)
		return 0
	}
	return id
}

// delete deletes a cursor. The caller holds mu.
func (cs *cursors) delete(id int) {
	cs.transient.Add(-cs.open[id].rows.bytes)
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
	return min(max((limit-cs.heap.Used()+held)/2, command.TransientShare(limit)), cursorBytes)
}

func (cs *cursors) add(cur *cursor, encoded []byte, room int64) (id int, err error) {
	stored := false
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
	cs.transient.Add(cur.rows.bytes)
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

func (cur *cursor) idle(now time.Time) bool { return !cur.busy && now.Sub(cur.used) > cur.maxIdle }

func (cs *cursors) expire(now time.Time) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	for id, cur := range cs.open {
		if cur.idle(now) {
			cs.delete(id)
		}
	}
}

// DropCursors frees some bytes for keys, but leaves cursors of up to keep bytes. Those that have been idle longest go first.
func (s *Search) DropCursors(bytes, keep int64) {
	cs := &s.cursors
	cs.mu.Lock()
	defer cs.mu.Unlock()
	_, held := cs.measure(indexName{})
	if bytes = min(bytes, held-keep); bytes <= 0 {
		return
	}
	for _, id := range slices.SortedFunc(maps.Keys(cs.open), func(a, b int) int { return cs.open[a].used.Compare(cs.open[b].used) }) {
		if cur := cs.open[id]; bytes > 0 && !cur.busy {
			s.e.Log.Warn("A search cursor was deleted, because keys need its memory", "index", cur.index.name, "cursor", id, "bytes", cur.rows.bytes)
			bytes -= cur.rows.bytes
			cs.delete(id)
		}
	}
}
