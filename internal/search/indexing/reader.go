package indexing

import (
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/search/document"
	"github.com/skeindb/skein/internal/search/index"
	"github.com/skeindb/skein/internal/search/schema"
)

// A Reader returns the documents of a query as they were when it searched the index, although writers go on.
//
// It is opened before the search. From then on, each writer leaves it a copy of what it has written, with the index's
// version. So a key without copies is unchanged and can be read from the store, and one with a copy that is old enough is
// known too. Only if a key was first changed after the search is its old value lost. The query then searches again with
// the same Reader, which now knows that key and all the others. So it rarely needs a third attempt, however many
// keys it reads and however often they change. A Reader of pages keeps no rows, so commands, expiry and
// eviction leave it the old values too.
type Reader struct {
	x          *Index
	projection *document.Projection
	nowMs      int64
	memory     *index.Account
	over       atomic.Bool // it has run out of memory, or is closed
	paging     atomic.Bool

	mu      sync.Mutex
	copies  map[string]*rowCopy // the latest of each key
	passing int64               // bytes of the rows that the last Rows has read and not kept
}

type rowCopy struct {
	row     document.Row
	version uint64
	older   *rowCopy
}

// ErrChanged asks for another search.
var ErrChanged = errors.New("catalog: a document has changed since the search")

// Errors that end a query.
const (
	ErrBusy     = schema.Error(command.ErrBusy)
	ErrTooLarge = index.ErrTooLarge
)

// NewReader opens a Reader for a command, which must close it.
func (x *Index) NewReader(c *command.Ctx, p *document.Projection, memory *index.Account) *Reader {
	r := &Reader{x: x, projection: p, nowMs: c.Now, memory: memory}
	if !p.Empty() {
		r.copies = map[string]*rowCopy{}
		x.changeReaders(func(all []*Reader) []*Reader { return append(all, r) })
	}
	return r
}

// Room returns how many bytes all queries together may take.
func Room(c *command.Ctx) int64 {
	room := c.MaxExpansion()
	if c.Env.ContainerRoom.Load() != 0 {
		const copies = 3 // the rows, their encoding between nodes, and the reply
		room = min(room, max(c.Env.Headroom()/copies, 1<<20))
	}
	return room
}

// Close ends the copying.
func (r *Reader) Close() {
	if !r.projection.Empty() {
		r.mu.Lock()
		r.over.Store(true)
		r.mu.Unlock()
		r.x.changeReaders(func(all []*Reader) []*Reader {
			return slices.DeleteFunc(all, func(other *Reader) bool { return other == r })
		})
	}
}

func (x *Index) changeReaders(change func([]*Reader) []*Reader) {
	x.mu.Lock()
	defer x.mu.Unlock()
	all := change(slices.Clone(*x.readers.Load()))
	x.readers.Store(&all)
}

// Rows returns the documents of hits that a search has found in a version of the index.
func (r *Reader) Rows(c *command.Ctx, hits []index.Hit, version uint64, deadline time.Time) ([]document.Row, error) {
	return r.rows(c, hits, version, deadline, false)
}

// WillPage is called before the search whose rows Page reads.
func (r *Reader) WillPage() { r.paging.Store(true) }

// Page is Rows for a caller that no longer needs the last page. With keep, the rows stay for another search.
func (r *Reader) Page(c *command.Ctx, p *index.Page, keep bool) ([]document.Row, error) {
	r.memory.Add(-r.passing)
	return r.rows(c, p.Hits, p.Version, time.Time{}, keep)
}

func (r *Reader) rows(c *command.Ctx, hits []index.Hit, version uint64, deadline time.Time, keep bool) (rows []document.Row, err error) {
	r.passing = 0
	if rows = make([]document.Row, len(hits)); r.projection.Empty() {
		return rows, nil
	}
	k, fromStore := changedKey{db: r.x.db}, make([]bool, len(hits))
	for i := range hits {
		if i%256 == 255 && !deadline.IsZero() && time.Now().After(deadline) {
			return nil, index.ErrTimeout
		}
		k.slot, k.name = uint16(hits[i].Slot), append(k.name[:0], hits[i].Key...)
		if err := r.x.lock(c, k.slot); err != nil {
			return nil, err
		}
		found := r.latest(hits[i].Key)
		if fromStore[i] = found == nil; fromStore[i] {
			rows[i] = r.read(k, c.Obj(0))
			r.passing += r.count(k, &rows[i])
		}
		c.Unlock()
		for found != nil && found.version > version {
			found = found.older
		}
		if found != nil {
			rows[i] = found.row
		} else if !fromStore[i] {
			err = ErrChanged // the other keys are read all the same, for the next attempt
		}
		if r.over.Load() {
			return nil, ErrTooLarge
		} else if rows[i].Err != nil {
			return nil, schema.Errorf("ERR %v", rows[i].Err)
		}
	}
	for i := 0; i < len(hits) && (keep || err != nil); i++ {
		if r.passing = 0; fromStore[i] {
			r.keepOriginal(hits[i].Key, rows[i])
		}
	}
	return rows, err
}

func (r *Reader) latest(key string) *rowCopy {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.copies[key]
}

// keepOriginal keeps the row that a key had when r was opened, unless a writer has left a newer one, which the next search sees.
func (r *Reader) keepOriginal(key string, row document.Row) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.copies[key] == nil {
		r.copies[key] = &rowCopy{row: row}
	}
}

// read returns the row of a key, whose lock the caller holds. o is scratch memory.
func (r *Reader) read(k changedKey, o *store.Obj) document.Row {
	row := document.Row{Err: ErrChanged} // of a deleted key, which no search finds in this version
	if r.x.find(k, o) {
		row = r.projection.Read(o, r.nowMs, r.memory.Limit)
	}
	return row
}

func (r *Reader) count(k changedKey, row *document.Row) int64 {
	bytes := row.Bytes() + int64(len(k.name))
	if !r.memory.Add(bytes) {
		r.over.Store(true)
	}
	return bytes
}

// changing takes a copy of a key before its first change. The caller holds its lock.
func (r *Reader) changing(k changedKey) {
	if r.latest(string(k.name)) == nil {
		o := cursors.Get().(*store.Obj)
		defer cursors.Put(o)
		if expired := r.x.find(k, o) && o.ExpireAt() != 0 && o.ExpireAt() < r.nowMs; !expired { // or the search does not find it
			r.changed(k, 0, o)
		}
	}
}

// changed takes a writer's copy of a key.
func (r *Reader) changed(k changedKey, version uint64, o *store.Obj) {
	if r.over.Load() {
		return // the query fails
	}
	latest := &rowCopy{row: r.read(k, o), version: version}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.over.Load() {
		return
	}
	r.count(k, &latest.row)
	latest.older, r.copies[string(k.name)] = r.copies[string(k.name)], latest
}
