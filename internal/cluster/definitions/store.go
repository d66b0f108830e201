package definitions

import (
	"cmp"
	"crypto/sha256"
	"crypto/subtle"
	"fmt"
	"maps"
	"slices"
	"sync"
)

// store holds entries as Table.Merge would, but changes in place, so the cost of a change does not depend on how many it has.
type store struct {
	mu    sync.RWMutex // a leaf
	kinds map[string]*storedKind
}

type storedKind struct {
	entries Entries
	sum     [sha256.Size]byte // the XOR of the entries' hashes
	gone    []string          // the names of deletions, oldest first
}

type key struct{ kind, name string }

func (s *store) get(at key) (e Entry, known bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if k := s.kinds[at.kind]; k != nil {
		e, known = k.entries[at.name]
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
		s.kinds[at.kind] = &storedKind{entries: Entries{}}
	}
	k := s.kinds[at.kind]
	if old, known := k.entries[at.name]; known {
		if old.compare(e) >= 0 {
			return false
		}
		k.remove(at.name)
	}
	k.entries[at.name] = e
	k.toggleInSum(at.name)
	if e.Gone {
		k.gone = slices.Insert(k.gone, k.goneIndex(at.name), at.name)
	}
	if len(k.gone) > maxGone {
		k.remove(k.gone[0])
	}
	return true
}

func (k *storedKind) remove(name string) {
	if k.entries[name].Gone {
		if i := k.goneIndex(name); i == 0 {
			k.gone = k.gone[1:]
		} else {
			k.gone = slices.Delete(k.gone, i, i+1)
		}
	}
	k.toggleInSum(name)
	delete(k.entries, name)
}

func (k *storedKind) goneIndex(name string) int {
	i, _ := slices.BinarySearchFunc(k.gone, name, func(a, b string) int {
		return cmp.Or(k.entries[a].compare(k.entries[b]), cmp.Compare(a, b))
	})
	return i
}

func (k *storedKind) toggleInSum(name string) {
	e := k.entries[name]
	hash := sha256.Sum256(fmt.Appendln(nil, name, e.Count, e.Node, e.Gone, len(e.Text), e.Text))
	subtle.XORBytes(k.sum[:], k.sum[:], hash[:])
}

// sum returns the checksum and the number of a kind's entries.
func (s *store) sum(kind string) (sum string, n int) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	k := cmp.Or(s.kinds[kind], &storedKind{})
	return string(k.sum[:]), len(k.entries)
}

// table returns a copy of the named kinds, or of all.
func (s *store) table(kinds ...string) Table {
	s.mu.RLock()
	defer s.mu.RUnlock()
	t := Table{}
	for kind, k := range s.kinds {
		if len(kinds) == 0 || slices.Contains(kinds, kind) {
			t[kind] = maps.Clone(k.entries)
		}
	}
	return t
}

// drop removes the named kinds, or all.
func (s *store) drop(kinds ...string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.kinds, func(kind string, _ *storedKind) bool { return len(kinds) == 0 || slices.Contains(kinds, kind) })
}
