package store

import (
	"math/rand/v2"
	"sync/atomic"
)

// The access field of a record has 24 bits and one of two meanings, which all records of
// a database share:
//
//	| second of the last access, modulo 2^24 |       AccessClock, AccessIdle, AccessWrite
//	| minute u16 (high) | uses u8 (low)      |       AccessUses
//
// uses grows with the logarithm of the number of accesses. It falls by one for every
// decay period without an access since minute, the time of its last update. Fields are
// not rewritten when the meaning changes: old values mislead eviction until the keys are
// used. Source: the description of eviction by frequency of use in the documentation of
// Redis.

// AccessKind is the meaning of the access field.
type AccessKind uint8

const (
	AccessClock AccessKind = iota
	AccessIdle             // the clock, and eviction uses it: files keep it
	AccessUses             // the counter; files keep it
	AccessWrite            // like AccessIdle, but only writes count as accesses
)

// firstUses is the counter of a new key. It is above 0 so that new keys are not evicted
// first.
const firstUses = 5

// accessSettings may change at any time.
type accessSettings struct {
	kinds     []atomic.Uint32 // by the number of the database
	decay     atomic.Uint32   // minutes, 0: never
	logFactor atomic.Int64
}

// SetAccess sets the meaning of the access fields from now on: kind, except in the databases
// that own lists. An access raises a counter
// that is n above firstUses with probability 1/(n*logFactor+1); it falls by one every
// decayMinutes (0: never). Any goroutine may call it, whatever locks it holds.
func (st *Store) SetAccess(kind AccessKind, own map[int]AccessKind, logFactor, decayMinutes int64) {
	st.access.logFactor.Store(max(logFactor, 0))
	st.access.decay.Store(uint32(min(max(decayMinutes, 0), 1<<17)))
	for db := range st.access.kinds {
		k, ok := own[db]
		if !ok {
			k = kind
		}
		st.access.kinds[db].Store(uint32(k))
	}
}

// AccessKind returns the meaning of the access fields.
func (db *DB) AccessKind() AccessKind { return AccessKind(db.st.access.kinds[db.index].Load()) }

// firstAccess returns the access field of a key that is created at the given second.
func (db *DB) firstAccess(second uint32) uint32 {
	if db.AccessKind() == AccessUses {
		return uses(second, firstUses)
	}
	return second
}

func uses(second uint32, n uint8) uint32 { return second/60<<8 | uint32(n) }

// Access returns the access field.
func (o *Obj) Access() uint32 {
	return uint32(o.rec[offAccess]) | uint32(o.rec[offAccess+1])<<8 | uint32(o.rec[offAccess+2])<<16
}

func (o *Obj) setAccess(v uint32) {
	o.rec[offAccess], o.rec[offAccess+1], o.rec[offAccess+2] = byte(v), byte(v>>8), byte(v>>16)
}

// AdaptAccess makes a key count as new if it has come from a database whose access fields have the other meaning.
func (o *Obj) AdaptAccess(from *DB, second uint32) {
	if (from.AccessKind() == AccessUses) != (o.db.AccessKind() == AccessUses) {
		o.setAccess(o.db.firstAccess(second))
	}
}

// Touch records an access at the given second.
func (o *Obj) Touch(second uint32) {
	if o.db.AccessKind() == AccessUses {
		o.use(second)
		return
	}
	o.setAccess(second)
}

// TouchRead is Touch for an access that changes nothing.
func (o *Obj) TouchRead(second uint32) {
	switch kind := o.db.AccessKind(); {
	case kind < AccessUses:
		o.setAccess(second)
	case kind == AccessUses:
		o.use(second)
	}
}

func (o *Obj) use(second uint32) {
	n := o.Uses(second)
	above := float64(n) - firstUses
	if n < 255 && rand.Float64()*(max(above, 0)*float64(o.db.st.access.logFactor.Load())+1) < 1 {
		n++
	}
	o.setAccess(uses(second, n))
}

// IdleSeconds returns the seconds since the last access. It has no meaning with
// AccessUses.
func (o *Obj) IdleSeconds(second uint32) uint32 { return (second - o.Access()) & (1<<24 - 1) }

// Uses returns the access counter as of the given second. It has a meaning only with
// AccessUses.
func (o *Obj) Uses(second uint32) uint8 {
	v := o.Access()
	n := uint32(v & 255)
	// A command that began earlier, such as a long script, may find a stamp that is ahead of its clock.
	const ahead = 60
	if decay, minutes := o.db.st.access.decay.Load(), (second/60-v>>8)&0xffff; decay != 0 && minutes <= 0xffff-ahead {
		n -= min(n, minutes/decay)
	}
	return uint8(n)
}

// AccessFacts returns what a file stores about a key's use: the seconds since the last
// access, or the counter, or neither. -1 stands for a value that is not stored.
func (o *Obj) AccessFacts(second uint32) (idle int64, freq int) {
	switch o.db.AccessKind() {
	case AccessIdle, AccessWrite:
		return int64(o.IdleSeconds(second)), -1
	case AccessUses:
		return -1, int(o.Uses(second))
	}
	return -1, -1
}

// maxIdleSec is the longest idle time that a record can hold.
const maxIdleSec = 1<<24 - 1

// SetAccessFacts gives a key that was created at the given second the use that a file or
// another node reports; -1 means not reported. It ignores the value that does not fit
// AccessKind.
func (o *Obj) SetAccessFacts(second uint32, idle int64, freq int) {
	switch counted := o.db.AccessKind() == AccessUses; {
	case counted && freq >= 0:
		o.setAccess(uses(second, uint8(min(freq, 255))))
	case !counted && idle > 0:
		o.setAccess(second - uint32(min(idle, maxIdleSec)))
	}
}
