package store

import (
	"cmp"
	"math"
	"math/bits"
	"slices"

	"github.com/skeindb/skein/internal/data/ds"
)

// A sweep for expired keys looks at every key of a slot that has an expiry. If keys expire one by one, a
// sweep for each would cost far more than the deletions. So a sweep of a big slot also lists the keys
// that will expire next, and the slot is swept again only at its horizon: the earliest time at which a
// key that is not in the list may expire. A key that gets an earlier expiry than that joins the list, so
// a short lock that is released in time costs one lookup instead of a sweep. The slot's lock guards its entries.
type upcoming struct {
	keys    [Slots][]upcomingKey // the earliest last
	horizon [Slots]int64         // 0 without a list
}

// upcomingKey names a key by its hash. The key may have gone or changed since.
type upcomingKey struct {
	at   int64
	hash uint64
}

const (
	listedFrom = 32   // keys in a slot
	listShare  = 8    // a list has one of so many keys
	mostListed = 1024 // so that sorting does not hold the lock for long
)

// soonest collects the keys of a sweep that expire first. A nil one collects none.
type soonest struct {
	keys  []upcomingKey
	want  int
	limit int64 // keys from this time on are not among the first

	lives [20]uint32 // all keys, by the bit length of the milliseconds that they have left
}

func newSoonest(keysInSlot int) *soonest {
	if keysInSlot < listedFrom {
		return nil
	}
	want := listLength(keysInSlot)
	return &soonest{keys: make([]upcomingKey, 0, 2*want), want: want, limit: math.MaxInt64}
}

// offer considers a key that expires at the given time. It returns the earliest time of the keys that it
// has turned down or dropped, or 0.
func (s *soonest) offer(at int64, o *Obj) (unlisted int64) {
	if s == nil || at == 0 || at >= s.limit {
		return at
	}
	if s.keys = append(s.keys, upcomingKey{at, Hash(o.Key())}); len(s.keys) < cap(s.keys) {
		return 0
	}
	return s.trim()
}

// countLife counts a key that has so many milliseconds left.
func (s *soonest) countLife(ms int64) {
	if s != nil {
		s.lives[min(bits.Len64(uint64(ms)), len(s.lives)-1)]++
	}
}

// quarterLife returns in about how many milliseconds a quarter of the counted keys will have expired.
func (s *soonest) quarterLife() int64 {
	if s == nil {
		return math.MaxInt64
	}

	var all, expired uint32
	for _, n := range s.lives {
		all += n
	}
	for i, n := range s.lives[:len(s.lives)-1] {
		expired += n
		if expired > all/4 {
			return 1 << i
		}
	}
	return math.MaxInt64
}

// trim sorts the keys and keeps the first. It returns the earliest time of the others, or 0.
func (s *soonest) trim() (unlisted int64) {
	slices.SortFunc(s.keys, func(a, b upcomingKey) int { return cmp.Compare(a.at, b.at) })
	if len(s.keys) <= s.want {
		return 0
	}
	s.keys, s.limit = s.keys[:s.want], s.keys[s.want].at
	return s.limit
}

// finish returns the list, the earliest key last, and what trim returns.
func (s *soonest) finish() (keys []upcomingKey, unlisted int64) {
	if s == nil {
		return nil, 0
	}
	unlisted = s.trim()
	keys = slices.Clone(s.keys)
	slices.Reverse(keys)
	return keys, unlisted
}

// lists returns the lists of the database, and makes them if there are none.
func (db *DB) lists() *upcoming {
	if db.upcoming.Load() == nil {
		db.upcoming.CompareAndSwap(nil, new(upcoming))
	}
	return db.upcoming.Load()
}

// drop empties the list of a slot. It keeps the memory of a short one for the next key.
func (u *upcoming) drop(slot uint16) {
	if u.keys[slot], u.horizon[slot] = u.keys[slot][:0], 0; cap(u.keys[slot]) > 4 {
		u.keys[slot] = nil
	}
}

// listUpcoming adds a key to the list of a big slot if it expires before the horizon and the list has room.
func (db *DB) listUpcoming(slot uint16, key upcomingKey) (listed bool) {
	s := db.slot(slot)
	keysInSlot, horizon := int(s.n.Load()), s.nextExpire.Load()
	if keysInSlot < listedFrom {
		return false
	}
	if all := db.upcoming.Load(); all != nil && all.horizon[slot] != 0 {
		horizon = all.horizon[slot]
	}
	if key.at >= horizon { // also if nothing else in the slot expires, which makes a sweep cheap
		return false
	}
	all := db.lists()
	keys := all.keys[slot]
	if len(keys) >= 2*listLength(keysInSlot) {
		return false
	}
	i, _ := slices.BinarySearchFunc(keys, key, func(a, b upcomingKey) int { return cmp.Compare(b.at, a.at) })
	all.keys[slot], all.horizon[slot] = slices.Insert(keys, i, key), horizon
	return true
}

func listLength(keysInSlot int) int { return min(max(keysInSlot/listShare, 4), mostListed) }

// setUpcoming gives a slot its list and its horizon, 0 for never, and sets when it is due.
func (db *DB) setUpcoming(slot uint16, keys []upcomingKey, horizon int64) {
	all := db.upcoming.Load()
	if len(keys) == 0 {
		if all != nil {
			all.drop(slot)
		}
		db.setNextExpiry(slot, horizon)
		return
	}
	all = db.lists()
	if horizon == 0 {
		horizon = math.MaxInt64
	}
	all.keys[slot], all.horizon[slot] = keys, horizon
	db.setNextExpiry(slot, min(keys[len(keys)-1].at, horizon))
}

// expireUpcoming is ExpireStep from the slot's list. If ok is false, the slot needs a sweep.
func (db *DB) expireUpcoming(slot uint16, now int64, max int, room *dueKeys, expire func(o *Obj)) (done, ok bool) {
	all := db.upcoming.Load()
	if all == nil || all.horizon[slot] == 0 {
		return false, false
	}
	if all.horizon[slot] <= now {
		all.drop(slot)
		return false, false
	}
	keys := all.keys[slot]
	for ; max > 0 && len(keys) > 0 && keys[len(keys)-1].at <= now; max-- {
		db.expireHash(slot, keys[len(keys)-1].hash, now, room, expire)
		keys = keys[:len(keys)-1]
	}
	horizon := all.horizon[slot]
	if horizon == math.MaxInt64 {
		horizon = 0
	}
	db.setUpcoming(slot, keys, horizon)
	return !db.DueSlot(slot, now), true
}

// expireHash calls expire for the keys with that hash whose time has come.
func (db *DB) expireHash(slot uint16, hash uint64, now int64, room *dueKeys, expire func(o *Obj)) {
	found := room[:0]
	var p ds.Probe
	for db.slot(slot).dict.Probe(db.st.Heap, hash, &p); p.Next(); {
		var o Obj
		if db.openRef(slot, p.Ref(), &o); o.hash == hash {
			found = append(found, o)
		}
	}
	for i := range found {
		o := &found[i]
		if at := o.nextTime(); at != 0 && at <= now {
			expire(o)
		}
		if o.Exists() {
			db.noteExpire(slot, o.nextTime()) // it leaves the list
		}
	}
}
