package indexing

import (
	"bytes"
	"container/heap"
	"sync"
	"sync/atomic"
	"time"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/search/index"
)

// expiringFields knows when each hash of an index next loses a field. An expired field may stay in its hash for a while,
// and on a replica until the primary deletes it, but no query may find it.
type expiringFields struct {
	firstMs atomic.Int64 // of the queue; 0 if that is empty

	mu    sync.Mutex
	byKey map[string]*expiry
	queue expiryQueue
}

type expiry struct {
	key      changedKey
	atMs     int64
	position int
}

// HideExpiredFields indexes those hashes again that have lost a field by c.Now.
func (cat *Catalog) HideExpiredFields(c *command.Ctx, x *Index, deadline time.Time) error {
	for {
		k, ok := x.expiring.due(c.Now)
		if !ok {
			return nil
		} else if !deadline.IsZero() && time.Now().After(deadline) {
			return index.ErrTimeout
		}
		if err := x.lock(c, k.slot); err != nil {
			return err
		}
		if x.db.SlotOf(k.name) == k.slot { // or else the database was unsharded meanwhile
			cat.changing(k)
			x.update([]changedKey{k}, c.Now)
		}
		c.Unlock()
	}
}

// lock locks a slot for a command, unless x has been dropped.
func (x *Index) lock(c *command.Ctx, slot uint16) error {
	if !c.LockSlot(slot) {
		return ErrBusy
	} else if x.closed.Load() {
		c.Unlock()
		return index.ErrClosed
	}
	return nil
}

func (f *expiringFields) any() bool { return f.firstMs.Load() != 0 }

func (f *expiringFields) due(nowMs int64) (k changedKey, ok bool) {
	if at := f.firstMs.Load(); at == 0 || at > nowMs {
		return k, false
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.queue) == 0 || f.queue[0].atMs > nowMs {
		return k, false
	}
	return f.queue[0].key, true
}

// set records the time of a key; 0 means never.
func (f *expiringFields) set(k changedKey, atMs int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	switch e := f.byKey[string(k.name)]; {
	case e != nil && atMs != 0:
		e.atMs, e.key.slot = atMs, k.slot
		heap.Fix(&f.queue, e.position)
	case e != nil:
		heap.Remove(&f.queue, e.position)
		delete(f.byKey, string(k.name))
	case atMs != 0:
		if f.byKey == nil {
			f.byKey = map[string]*expiry{}
		}
		e = &expiry{changedKey{k.db, k.slot, bytes.Clone(k.name)}, atMs, len(f.queue)}
		f.byKey[string(k.name)] = e
		heap.Push(&f.queue, e)
	}
	if len(f.queue) == 0 {
		f.byKey, f.queue = nil, nil
		f.firstMs.Store(0)
	} else {
		f.firstMs.Store(f.queue[0].atMs)
	}
}

// expiryQueue implements heap.Interface.
type expiryQueue []*expiry

func (q expiryQueue) Len() int           { return len(q) }
func (q expiryQueue) Less(i, j int) bool { return q[i].atMs < q[j].atMs }
func (q *expiryQueue) Push(e any)        { *q = append(*q, e.(*expiry)) }

func (q expiryQueue) Swap(i, j int) {
	q[i], q[j] = q[j], q[i]
	q[i].position, q[j].position = i, j
}

func (q *expiryQueue) Pop() (last any) {
	n := len(*q) - 1
	last, (*q)[n], *q = (*q)[n], nil, (*q)[:n]
	return last
}
