package store

import (
	"sync"
	"sync/atomic"
)

// DBSIZE and INFO must see the keyspace as it is between two commands, without waiting for
// one that runs. So a change in the number of keys is first noted beside the slot's lock, and
// is published when the lock is released. A command that holds several locks publishes the
// sum in one step: no reader sees half of a RENAME, a transaction or a script.
//
// The published count of database 0 is spread over the stripes, whose cache lines a writer
// has anyway. While a reader adds them up, writers wait before they publish. Those that were
// already publishing hold different locks, so it does not matter which of them it sees.
type published struct {
	mu      sync.Mutex   // a leaf
	reading atomic.Bool  // a reader holds mu
	dbs     []keyCounter // by number of the database; 0 is unused

	// A reader looks only at the stripes in which something has happened since the last one.
	changed  stripeGroups
	sums     [Stripes / groupStripes]Count // of database 0; guarded by mu
	marked   stripeGroups                  // by Defer
	flushing sync.Mutex                    // held from taking marked until their entries are in the log
}

// stripeGroups has a bit for each groupStripes stripes. Between two readers it is seldom written.
type stripeGroups struct{ bits atomic.Uint32 }

const groupStripes = Stripes / 32

func (g *stripeGroups) add(stripe int) {
	if bit := uint32(1) << (uint(stripe) / groupStripes % 32); g.bits.Load()&bit == 0 {
		g.bits.Or(bit)
	}
}

// take empties the set and returns its bits.
func (g *stripeGroups) take() uint64 {
	if g.bits.Load() == 0 {
		return 0
	}
	return uint64(g.bits.Swap(0))
}

// addGroups adds the stripes for which the bits of a stripeGroups stand.
func (s *StripeSet) addGroups(groups uint64) {
	for ; groups != 0; groups &= groups - 1 {
		first := trailingZeros(groups) * groupStripes
		s[first/64] |= (1<<groupStripes - 1) << (first % 64)
	}
}

type keyCounter struct{ keys, volatile atomic.Int64 }

func (c *keyCounter) add(d delta) {
	if d.keys != 0 {
		c.keys.Add(int64(d.keys))
	}
	if d.volatile != 0 {
		c.volatile.Add(int64(d.volatile))
	}
}

// Count is the number of visible keys in a database, and of those with an expiry.
type Count struct{ Keys, Volatile int }

// delta is a change of a database's Count.
type delta struct{ db, keys, volatile int32 }

// fits reports whether o is for the same database, and can be added to d without overflow.
func (d delta) fits(o delta) bool {
	return d.db == o.db && int64(d.keys+o.keys) == int64(d.keys)+int64(o.keys) &&
		int64(d.volatile+o.volatile) == int64(d.volatile)+int64(o.volatile)
}

// addKeys changes the number of keys in a slot, and of those with an expiry.
func (db *DB) addKeys(slot uint16, keys, volatile int32) {
	s := db.slot(slot)
	n, v := s.n.Load(), s.volatile.Load()
	if keys != 0 {
		s.n.Store(n + keys)
	}
	if volatile != 0 {
		s.volatile.Store(v + volatile)
	}
	if !db.st.SlotHidden(slot) {
		db.addVisible(slot, n, v, keys, volatile)
	}
}

// addKey is addKeys for one new key without an expiry, the most frequent case.
func (db *DB) addKey(slot uint16) {
	s := db.slot(slot)
	n := s.n.Load()
	if n&(n+1) == 0 || db.st.SlotHidden(slot) { // the size class can change only at a power of two
		db.addKeys(slot, 1, 0)
		return
	}
	s.n.Store(n + 1)
	db.st.note(slot, delta{db: int32(db.index), keys: 1})
}

// addVisible records that clients, who saw n keys in a slot and v of them with an expiry, will
// see that many more.
func (db *DB) addVisible(slot uint16, n, v, keys, volatile int32) {
	if from, to := sizeClass(n), sizeClass(n+keys); from != to {
		db.sizes.all.move(slot, from, to)
	}
	if volatile != 0 {
		if from, to := sizeClass(v), sizeClass(v+volatile); from != to {
			db.sizes.volatile.move(slot, from, to)
		}
	}
	db.st.note(slot, delta{int32(db.index), keys, volatile})
}

// note keeps a change until the slot's lock is released.
func (st *Store) note(slot uint16, d delta) {
	switch i, s := StripeOf(slot), &st.stripes[StripeOf(slot)]; {
	case !s.mu.changed:
		s.mu.changed, s.first = true, d
		if st.global.held {
			st.global.noted.add(i)
		}
	case s.first.fits(d):
		s.first.keys += d.keys
		s.first.volatile += d.volatile
	default:
		if st.more[i] == nil {
			st.more[i] = new([]delta)
		}
		s.mu.more, *st.more[i] = true, merge(*st.more[i], d)
	}
}

// merge adds d to a list that has one entry for each database, or several if one cannot hold the sum.
func merge(list []delta, d delta) []delta {
	for i := len(list) - 1; i >= 0; i-- {
		if l := &list[i]; l.fits(d) {
			l.keys += d.keys
			l.volatile += d.volatile
			return list
		}
	}
	return append(list, d)
}

// takeChanges moves what was noted in stripe i to list.
func (st *Store) takeChanges(i int, list []delta) []delta {
	s := &st.stripes[i]
	list = merge(list, s.first)
	if s.mu.more {
		for _, d := range *st.more[i] {
			list = merge(list, d)
		}
		*st.more[i] = (*st.more[i])[:0]
	}
	s.mu.changed, s.mu.more = false, false
	return list
}

// Publish makes Counts show what was changed under the lock of a slot, which the caller
// holds. Unlock does that too; Publish is for telling others of a change before then.
func (st *Store) Publish(slot uint16) {
	if i := StripeOf(slot); st.stripes[i].mu.changed {
		st.publishStripe(i)
	}
}

func (st *Store) publishStripe(i int) {
	s := &st.stripes[i]
	if d := s.first; d.db == 0 && !s.mu.more && !st.published.reading.Load() { // the usual case of publish
		s.mu.changed = false
		s.count.add(d)
		st.published.changed.add(i)
		return
	}
	var room [2]delta
	st.publish(i, st.takeChanges(i, room[:0]))
}

// PublishSet is Publish for several locks.
func (st *Store) PublishSet(set *StripeSet) {
	var room [4]delta
	last := -1
	list := room[:0]
	for w, word := range set {
		for ; word != 0; word &= word - 1 {
			if i := w<<6 + trailingZeros(word); st.stripes[i].mu.changed {
				last, list = i, st.takeChanges(i, list)
			}
		}
	}
	if last >= 0 {
		st.publish(last, list)
	}
}

// publish adds changes to the published counts. The caller holds the lock of the stripe.
func (st *Store) publish(stripe int, list []delta) {
	p := &st.published
	exclusive := len(list) > 1 || p.reading.Load()
	if exclusive {
		p.mu.Lock()
	}
	for _, d := range list {
		c := &st.stripes[stripe].count
		if d.db != 0 {
			c = &p.dbs[d.db]
		}
		c.add(d)
	}
	p.changed.add(stripe)
	if exclusive {
		p.mu.Unlock()
	}
}

// Counts fills dst with the counts of the databases from number first on, as they were after
// the last completed command. It waits for no command. A caller that holds the global lock
// (global) also sees its own changes.
func (st *Store) Counts(dst []Count, first int, global bool) {
	if global {
		for i := range dst {
			dst[i] = st.DB(first + i).visible()
		}
		return
	}
	st.readPublished(dst, first)
	p := &st.published
	p.flushing.Lock()
	defer p.flushing.Unlock()
	for groups := p.marked.take(); groups != 0; groups &= groups - 1 {
		for i := range groupStripes {
			st.stripes[trailingZeros(groups)*groupStripes+i].mu.flushDeferred() // what the counts reveal must be in the log
		}
	}
}

func (st *Store) readPublished(dst []Count, first int) {
	p := &st.published
	p.mu.Lock()
	defer p.mu.Unlock()
	p.reading.Store(true)
	defer p.reading.Store(false)
	for i := range dst {
		var sum Count
		if first+i > 0 {
			sum.add(&p.dbs[first+i])
		} else {
			sum = st.sumStripes()
		}
		dst[i] = Count{sum.Keys, min(sum.Volatile, sum.Keys)} // a writer may be between the two
	}
}

func (n *Count) add(c *keyCounter) {
	n.Keys += int(c.keys.Load())
	n.Volatile += int(c.volatile.Load())
}

// sumStripes returns the count of database 0. The caller holds published.mu.
func (st *Store) sumStripes() (total Count) {
	p := &st.published
	for groups := p.changed.take(); groups != 0; groups &= groups - 1 {
		g, sum := trailingZeros(groups), Count{}
		for i := range groupStripes {
			sum.add(&st.stripes[g*groupStripes+i].count)
		}
		p.sums[g] = sum
	}
	for _, sum := range &p.sums {
		total.Keys += sum.Keys
		total.Volatile += sum.Volatile
	}
	return total
}

// visible adds up the slots that are not hidden. The caller holds the global lock.
func (db *DB) visible() (c Count) {
	for slot := db.NextOccupied(0); slot < Slots; slot = db.NextOccupied(slot + 1) {
		if s := db.slot(uint16(slot)); !db.st.SlotHidden(uint16(slot)) {
			c.Keys += int(s.n.Load())
			c.Volatile += int(s.volatile.Load())
		}
	}
	return c
}

// noteAll adds the visible keys of db to the count of its number (sign 1), or takes them off
// (-1). The caller holds the global lock.
func (db *DB) noteAll(sign int32) {
	for slot := db.NextOccupied(0); slot < Slots; slot = db.NextOccupied(slot + 1) {
		if s := db.slot(uint16(slot)); !db.st.SlotHidden(uint16(slot)) {
			db.st.note(uint16(slot), delta{int32(db.index), sign * s.n.Load(), sign * s.volatile.Load()})
		}
	}
}
