package compress

import (
	"cmp"
	"slices"
)

const (
	// Learning pauses while the dictionaries that have yet to save their own memory take so much.
	maxUnpaidBytes = 4 << 20
	maxDoubt       = 200
	// At a limit, so many dictionaries are retired together, because it takes a walk to move their values.
	retiredAtOnce = 8
)

// worth returns the bytes that a dictionary saves. For an unpaid one, only those count that the others would not save.
func (d *dictionary) worth() int64 {
	saved, won := d.saved.Load(), d.wonBytes.Load()
	if !d.unpaid.Load() || won == 0 {
		return saved
	}
	return int64(float64(saved) * float64(d.leadBytes.Load()) / float64(won))
}

// pays reports whether a dictionary is worth the memory that it takes.
func (d *dictionary) pays() bool { return d.worth() >= int64(d.cost()) }

func (d *dictionary) cost() int { return cap(d.text) + 2*len(d.head) + anchorSetBytes + filterBytes/8 }

// unpaidBytes returns the memory of the learned dictionaries that have never paid. The caller holds c.learning.
func (c *Compressor) unpaidBytes() (sum int) {
	for _, d := range c.active {
		if d.unpaid.Load() && d.pays() {
			d.unpaid.Store(false)
			c.learner.doubt /= 2
		}
		if d.unpaid.Load() {
			sum += d.cost()
		}
	}
	return sum
}

// Tidy retires the dictionaries that are worth less than they take, and no more than at the last call. It spares a
// database's only one while that has values. Call it every few seconds, but not while values are on their way here.
func (c *Compressor) Tidy() {
	c.learning.Lock()
	defer c.learning.Unlock()

	if c.learner.proven() { // the writes that would end the round may never come
		c.adoptCandidate(true)
		c.beginRound(collectingKinds)
	}

	for _, d := range slices.Clone(c.active) {
		c.set.dropChain(d)
		before := d.worthAtTidy
		d.worthAtTidy = d.worth()
		if d.pays() || d.worthAtTidy > before || (len(c.active) == 1 && d.hasValues()) {
			continue
		}
		if d.unpaid.Load() {
			c.learner.doubt = min(c.learner.doubt+1, maxDoubt)
		}
		c.remove(d)
	}
}

// Shed frees the samples, and retires at once what Tidy would retire later. It is for a load that has not fitted.
func (c *Compressor) Shed() {
	c.learning.Lock()
	defer c.learning.Unlock()

	c.forget()
	for _, d := range slices.Clone(c.active) {
		if !d.pays() && len(c.active) > 1 {
			c.remove(d)
		}
	}
}

// MakeRoom retires the dictionaries that save the least, if a limit has kept a new one out since the last call.
// Their values may grow.
func (s *Set) MakeRoom() {
	for _, d := range s.leastUseful() {
		d.owner.learning.Lock()
		if !d.retired() {
			d.owner.remove(d)
		}
		d.owner.learning.Unlock()
	}
}

// leastUseful returns the dictionaries for MakeRoom: of the server if that is at its limit, or else of the database.
func (s *Set) leastUseful() []*dictionary {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := s.crowded
	if c == nil || Revisit(c.revisit.Load()) == AllValues { // that walk would learn the retired ones again, without end
		return nil
	}
	s.crowded = nil

	var all []*dictionary
	switch {
	case len(c.owned) >= s.maxPerDatabase:
		all = slices.Clone(c.owned)
	case !slices.Contains(s.byID[:], nil):
		all = slices.Clone(s.byID[1:])
	}
	slices.SortFunc(all, func(a, b *dictionary) int { return cmp.Compare(a.saved.Load(), b.saved.Load()) })
	return all[:min(len(all), retiredAtOnce)]
}

// remove retires an active dictionary, and asks for its values to be moved. The caller holds c.learning.
func (c *Compressor) remove(d *dictionary) {
	c.mu.Lock()
	c.active = slices.DeleteFunc(c.active, func(other *dictionary) bool { return other == d })
	c.leave(d)
	if len(c.active) == 1 {
		c.leave(c.active[0])
	}
	if !d.unpaid.Load() { // the values of the unpaid ones can no longer fall back on d
		for _, other := range c.active {
			other.leadBytes.Store(other.wonBytes.Load())
		}
	}
	c.mu.Unlock()

	c.set.retire(d)
	if d.hasValues() {
		c.askRevisit(StrandedValues)
	}
}
