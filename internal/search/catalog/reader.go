package catalog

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
// keys it reads and however often they change.
type Reader struct {
	x          *Index
	projection *document.Projection
	nowMs      int64
	room       atomic.Int64 // bytes

	mu     sync.Mutex
	copies map[string]*rowCopy // the latest of each key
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
	ErrTooLarge = schema.Error("OOM The query needs too much memory. Ask for fewer documents or fields")
)

// NewReader opens a Reader for a command, which must close it.
func (x *Index) NewReader(c *command.Ctx, p *document.Projection) *Reader {
	r := &Reader{x: x, projection: p, nowMs: c.Now}
	if !p.Empty() {
		r.copies = map[string]*rowCopy{}
		r.room.Store(Room(c))
		x.changeReaders(func(all []*Reader) []*Reader { return append(all, r) })
	}
	return r
}

// Room returns how many bytes the documents of a query may take.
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
func (r *Reader) Rows(c *command.Ctx, hits []index.Hit, version uint64, deadline time.Time) (rows []document.Row, err error) {
	rows = make([]document.Row, len(hits))
	for i := 0; i < len(hits) && !r.projection.Empty(); i++ {
		if i%256 == 255 && !deadline.IsZero() && time.Now().After(deadline) {
			return nil, index.ErrTimeout
		}
		slot := uint16(hits[i].Slot)
		if err := r.x.lock(c, slot); err != nil {
			return nil, err
		}
		r.mu.Lock()
		found := r.copies[hits[i].Key]
		r.mu.Unlock()
		if found == nil {
			found = r.changed(changedKey{r.x.db, slot, []byte(hits[i].Key)}, 0, c.Obj(0))
		}
		c.Unlock()
		for found != nil && found.version > version {
			found = found.older
		}
		switch {
		case r.room.Load() < 0:
			return nil, ErrTooLarge
		case found == nil:
			err = ErrChanged // the other keys are read all the same, for the next attempt
		case found.row.Err != nil:
			return nil, schema.Errorf("ERR %v", found.row.Err)
		default:
			rows[i] = found.row
		}
	}
	return rows, err
}

// changed copies a key, whose lock the caller holds. o is scratch memory.
func (r *Reader) changed(k changedKey, version uint64, o *store.Obj) *rowCopy {
	room := r.room.Load()
	if room < 0 {
		return nil
	}
	latest := &rowCopy{version: version}
	if r.x.find(k, o) {
		latest.row = r.projection.Read(o, r.nowMs, room)
	} else {
		latest.row.Err = ErrChanged // no search finds it in this version
	}
	r.room.Add(-latest.row.Bytes() - int64(len(k.name)))
	r.mu.Lock()
	defer r.mu.Unlock()
	latest.older, r.copies[string(k.name)] = r.copies[string(k.name)], latest
	return latest
}
