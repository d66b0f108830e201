package engine

import (
	"sync"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/store"
)

// localKeys are the keys that clients of a writable replica have written. The primary does
// not know them and will not delete them when they expire. Some may be gone, or have no
// expiry.
type localKeys struct {
	mu sync.Mutex
	m  map[localKey]struct{}
}

type localKey struct {
	db  int
	key string
}

// add notes changed keys. The caller holds the locks of their slots.
func (l *localKeys) add(changes []command.Change) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.m == nil {
		l.m = map[localKey]struct{}{}
	}
	for i := range changes {
		l.m[localKey{changes[i].DB, string(changes[i].Key)}] = struct{}{}
	}
}

// LocalKeys returns how many keys that clients wrote to a replica are watched for their expiry.
func (e *Engine) LocalKeys() int {
	e.localKeys.mu.Lock()
	defer e.localKeys.mu.Unlock()
	return len(e.localKeys.m)
}

// take returns all recorded keys and empties the set.
func (l *localKeys) take() map[localKey]struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	m := l.m
	l.m = nil
	return m
}

// put adds a key again that must be looked at later.
func (l *localKeys) put(k localKey) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.m == nil {
		l.m = map[localKey]struct{}{}
	}
	l.m[k] = struct{}{}
}

// expireLocal deletes the local keys that have expired, until stop returns true.
func (e *Engine) expireLocal(stop func() bool) {
	var c command.Ctx
	c.Env = e.Env
	late := false
	for k := range e.localKeys.take() {
		if late = late || stop(); late || e.expireLocalKey(&c, k) {
			e.localKeys.put(k)
		}
	}
}

// expireLocalKey deletes a key, or fields of it, if expired. later reports that it has yet
// to expire.
func (e *Engine) expireLocalKey(c *command.Ctx, k localKey) (later bool) {
	key := []byte(k.key)
	at := command.KeyIn(e.Store.DB(k.db), 0, key)
	e.Store.Lock(at.Slot)
	defer e.Store.Unlock(at.Slot)
	if !e.View().Replica { // promoted: the expiry cycle covers every key
		return false
	}
	if !e.MayDelete() {
		return true
	}
	c.Reset(nil, nil)
	c.DB, c.Now, c.LogOn = e.Store.DB(k.db), e.expiryTime(e.Now()), e.logOn.Load()
	var o store.Obj
	if !c.DB.Find(at.Slot, at.Hash, key, &o) {
		return false
	}
	c.ExpireDue(&o)
	if len(c.Effects) > 0 {
		e.log.Append(k.db, k.db, c.Effects)
	}
	e.Carry(c.Changes...)
	e.AddDirty(c.ExpiredFields + c.ExpiredKeys)
	e.Stats.ExpiredFields.Add(c.ExpiredFields)
	e.Stats.Expired.Add(c.ExpiredKeys)
	c.ExpiredFields, c.ExpiredKeys = 0, 0
	return c.DB.Find(at.Slot, at.Hash, key, &o) && (o.ExpireAt() != 0 || o.FieldsExpire())
}
