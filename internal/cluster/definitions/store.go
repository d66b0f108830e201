package definitions

import (
	"cmp"
	"crypto/sha256"
	"crypto/subtle"
	"maps"
	"slices"
	"sync"
)

// store holds entries as Table.Merge would, but changes in place, so the cost of a change does not depend on how many it has.
// It keeps maxGone tombstones of each kind.
type store struct {
	mu    sync.RWMutex // a leaf
	kinds map[string]*storedKind

	retires     bool   // tombstones beyond maxGone stay until forget is called; see tombstones.go
	lastRetired uint64 // numbers them
}

type storedKind struct {
	buckets [bucketCount]Entries
	live    Entries  // those that are no tombstones
	gone    []string // the names of the tombstones that are not retired, oldest first

	sum        [sha256.Size]byte // the XOR of the hashes of live and gone
	bucketSums bucketSums        // likewise

	retired     map[string]uint64 // with their numbers
	lastRetired uint64
}

type key struct{ kind, name string }

func (s *store) get(at key) (e Entry, known bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if k := s.kinds[at.kind]; k != nil {
		e, known = k.bucket(at.name)[at.name]
	}
	return e, known
}

// put stores e if it is newer than the entry of that name, and reports whether it has.
func (s *store) put(at key, e Entry) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.kinds == nil {
		s.kinds = map[string]*storedKind{}
	}
	if s.kinds[at.kind] == nil {
		s.kinds[at.kind] = &storedKind{live: Entries{}, retired: map[string]uint64{}}
	}
	k := s.kinds[at.kind]
	if old, known := k.bucket(at.name)[at.name]; known {
		if old.compare(e) >= 0 {
			return false
		}
		k.remove(at.name)
	}
	k.add(at.name, e)

	switch {
	case len(k.gone) <= maxGone:
	case s.retires:
		s.lastRetired++
		k.retired[k.gone[0]], k.lastRetired = s.lastRetired, s.lastRetired
		k.uncount(k.gone[0])
	default:
		k.remove(k.gone[0])
	}
	return true
}

func (k *storedKind) bucket(name string) Entries { return k.buckets[bucketOf(name)] }
func (k *storedKind) entry(name string) Entry    { return k.bucket(name)[name] }

func (k *storedKind) add(name string, e Entry) {
	if k.bucket(name) == nil {
		k.buckets[bucketOf(name)] = Entries{}
	}
	k.bucket(name)[name] = e
	k.toggleInSum(name)
	if e.Gone {
		k.gone = slices.Insert(k.gone, k.goneIndex(name), name)
	} else {
		k.live[name] = e
	}
}

func (k *storedKind) remove(name string) {
	if k.retired[name] == 0 {
		k.uncount(name)
	}
	delete(k.retired, name)
	delete(k.bucket(name), name)
}

// uncount takes an entry out of the checksums, and of live or gone.
func (k *storedKind) uncount(name string) {
	k.toggleInSum(name)
	switch {
	case !k.entry(name).Gone:
		delete(k.live, name)
	case k.gone[0] == name:
		k.gone = k.gone[1:]
	default:
		i := k.goneIndex(name)
		k.gone = slices.Delete(k.gone, i, i+1)
	}
}

func (k *storedKind) goneIndex(name string) int {
	e := k.entry(name)
	i, _ := slices.BinarySearchFunc(k.gone, name, func(other, name string) int {
		return cmp.Or(k.entry(other).compare(e), cmp.Compare(other, name))
	})
	return i
}

func (k *storedKind) toggleInSum(name string) {
	hash := k.bucketSums.toggle(name, k.entry(name))
	subtle.XORBytes(k.sum[:], k.sum[:], hash[:])
}

func (k *storedKind) in(buckets *bucketSet) Entries {
	entries := Entries{}
	for i := range k.buckets {
		if buckets.has(i) {
			maps.Copy(entries, k.buckets[i])
		}
	}
	return entries
}

// read calls f under the lock, if the store has the kind.
func (s *store) read(kind string, f func(*storedKind)) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if k := s.kinds[kind]; k != nil {
		f(k)
	}
}

// sum returns the checksum and the number of a kind's entries.
func (s *store) sum(kind string) (_ string, n int) {
	var sum [sha256.Size]byte
	s.read(kind, func(k *storedKind) { sum, n = k.sum, len(k.live)+len(k.gone)+len(k.retired) })
	return string(sum[:]), n
}

func (s *store) hasTombstones(kind string) (has bool) {
	s.read(kind, func(k *storedKind) { has = len(k.gone)+len(k.retired) > 0 })
	return has
}

func (s *store) bucketSums(kind string) *bucketSums {
	sums := new(bucketSums)
	s.read(kind, func(k *storedKind) { *sums = k.bucketSums })
	return sums
}

// in returns a copy of some buckets of a kind.
func (s *store) in(kind string, buckets *bucketSet) (entries Entries) {
	s.read(kind, func(k *storedKind) { entries = k.in(buckets) })
	return entries
}

// about returns a copy of a kind, without the tombstones of names that are not present.
func (s *store) about(kind string, present map[string]string) (entries Entries) {
	s.read(kind, func(k *storedKind) {
		entries = maps.Clone(k.live)
		for name := range present {
			if e := k.entry(name); e.Gone {
				entries[name] = e
			}
		}
	})
	return entries
}

// table returns a copy of the named kinds, or of all.
func (s *store) table(kinds ...string) Table {
	s.mu.RLock()
	defer s.mu.RUnlock()
	t := Table{}
	for kind, k := range s.kinds {
		if len(kinds) == 0 || slices.Contains(kinds, kind) {
			t[kind] = k.in(nil)
		}
	}
	return t
}

// countForTombstone returns count, or a higher one if a slow clock would have the tombstone retired at once.
func (s *store) countForTombstone(kind string, count uint64) uint64 {
	s.read(kind, func(k *storedKind) {
		if len(k.gone) == maxGone && count <= k.entry(k.gone[0]).Count {
			count = k.entry(k.gone[maxGone-1]).Count + 1
		}
	})
	return count
}

// retirements returns the number of the kind's last retired tombstone, or 0.
func (s *store) retirements(kind string) (last uint64) {
	s.read(kind, func(k *storedKind) { last = k.lastRetired })
	return last
}

// forget removes the retired tombstones up to a number, except for some. It returns the highest Count among them.
func (s *store) forget(kind string, upTo uint64, except Entries) (latest uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	k := s.kinds[kind]
	for name, number := range k.retired {
		if _, needed := except[name]; number <= upTo && !needed {
			latest = max(latest, k.entry(name).Count)
			k.remove(name)
		}
	}
	return latest
}

// drop removes the named kinds, or all.
func (s *store) drop(kinds ...string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.kinds, func(kind string, _ *storedKind) bool { return len(kinds) == 0 || slices.Contains(kinds, kind) })
}
