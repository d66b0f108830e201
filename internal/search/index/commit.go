package index

import (
	"bytes"
	"slices"

	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/mem"
	"github.com/skeindb/skein/internal/search/schema"
)

// Commit applies the batch, which must not be used afterwards. If the heap has no room, Commit removes the
// batch's keys from the index and returns ErrNoMemory.
//
// A query sees the batch if its Result.Version is at least version, which is 0 if there was nothing to do.
func (b *Batch) Commit() (version uint64, err error) {
	defer b.release()
	x := b.x
	if len(b.changes) == 0 {
		return 0, nil
	}
	b.skipOverwritten()
	x.writer.Lock()
	defer x.writer.Unlock()
	if x.closed {
		return 0, nil
	}
	if need := b.estimateBytes(); need > 0 {
		if x.arena.Heap.ClaimWithin(need, mem.Replaying, 0) {
			defer x.arena.Heap.Unclaim(need)
		} else {
			err = ErrNoMemory
		}
	}
	for i := range b.changes {
		c := &b.changes[i]
		if c.put = c.put && err == nil; c.put && len(c.vectors) > 0 {
			x.addVectors(c)
		}
	}
	x.lock()
	defer x.mu.Unlock()
	x.version++
	for i := range b.changes {
		if c := &b.changes[i]; !c.skipped {
			x.apply(c)
		}
	}
	x.eraseRemoved(2 * len(b.changes)) // so that writers cannot outrun sweep
	x.shrink()
	return x.version, err
}

// skipOverwritten leaves only the last change of each key.
func (b *Batch) skipOverwritten() {
	if len(b.changes) == 1 {
		return
	}
	seen := make(map[string]bool, len(b.changes))
	for i := len(b.changes) - 1; i >= 0; i-- {
		c := &b.changes[i]
		if seen[string(c.key)] {
			c.skipped, c.put = true, false
		}
		seen[string(c.key)] = true
	}
}

// estimateBytes returns a generous estimate of what the commit allocates.
func (b *Batch) estimateBytes() (n int64) {
	for i := range b.changes {
		if c := &b.changes[i]; c.put {
			n += int64(8*len(c.record) + 2*len(c.names) + 256*len(c.terms) + 2*len(c.blobs) + 512*len(c.vectors))
		}
	}
	for i := range b.x.fields {
		if v := b.x.fields[i].vectors; v != nil && n > 0 {
			n += int64(v.Graph.GrowthBytes(v.Graph.Arena, len(b.changes)))
		}
	}
	return n
}

// addVectors puts a document's vectors into their graphs, or takes them over from its previous version.
// Queries go on during the search for their neighbours, and ignore them until they have an owner.
func (x *Index) addVectors(c *change) {
	old, vectors := x.findDoc(c.key), c.vectors
	for f := range x.fields {
		set := x.fields[f].vectors
		if set == nil {
			continue
		}
		var had []uint32
		if old != 0 {
			had = x.record(x.docs.At(old)).nodes(f)
		}
		nodes := c.record.nodes(f)
		for i, v := range vectors[:len(nodes)] {
			if i < len(had) && bytes.Equal(set.Graph.Vector(had[i]).Data, v.Data) {
				nodes[i] = had[i]
				continue
			}
			place := set.Locate(v)
			x.lock()
			nodes[i] = set.Insert(v, &place)
			x.mu.Unlock()
		}
		vectors = vectors[len(nodes):]
	}
}

func (x *Index) apply(c *change) {
	old, hash := x.findDoc(c.key), ds.Hash(c.key)
	if c.put {
		x.resolveTerms(c)
		if old != 0 && len(x.paused) == 0 {
			if d := x.docs.At(old); bytes.Equal(x.record(d), c.record) { // no indexed value has changed
				d.expireAtMs, d.score, d.slot = c.doc.expireAtMs, c.doc.score, c.doc.slot
				return
			}
		}
		x.byKey.Add(&x.arena, hash, x.add(c, old))
	}
	if old == 0 {
		return
	}
	d := x.docs.At(old)
	x.byKey.Remove(&x.arena, hash, old)
	x.live, x.length = x.live-1, x.length-int64(d.length)
	if len(x.paused) == 0 && len(x.removed) == 0 {
		x.erase(old)
		return
	}
	d.removed, x.removed = x.version, append(x.removed, old)
	for _, id := range x.termsOf(d) {
		x.terms.At(id).removed++
	}
}

// resolveTerms finds or creates the terms of a change, and puts their numbers into its record.
func (x *Index) resolveTerms(c *change) {
	for i := range c.terms {
		t := &c.terms[i]
		if t.id = x.findTerm(c.name(t), t.hash); t.id == 0 {
			t.id = x.addTerm(c.name(t), t.hash)
		}
	}
	x.eachTokens(c.record, func(tokens []token) {
		for i, t := range tokens {
			if t != valueBreak {
				tokens[i] = token(c.terms[t.term()-1].id<<1) | t&1
			}
		}
	})
}

func (x *Index) eachTokens(r record, visit func([]token)) {
	visit(r.missing())
	for i := range x.fields {
		if t := x.fields[i].Type; t == schema.Text || t == schema.Tag {
			visit(r.tokens(i))
		}
	}
}

// termsOf returns the distinct terms of a document. The result is valid until the next call.
func (x *Index) termsOf(d *document) []uint32 {
	ids := x.scratch[:0]
	x.eachTokens(x.record(d), func(tokens []token) {
		for _, t := range tokens {
			if t != valueBreak {
				ids = append(ids, t.term())
			}
		}
	})
	if cap(ids) <= 1<<14 {
		x.scratch = ids
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

func (x *Index) addTerm(name []byte, hash uint64) uint32 {
	a := &x.arena
	id := x.terms.Add(a, term{name: a.Store(name), nameLen: uint32(len(name))})
	x.byName.Add(a, hash, id)
	if spaceOf(name) != stemSpace {
		x.termOrder.Insert(a, orderedTerm{head(name), id}, x.termsBefore(name))
	}
	if spaceOf(name) == wordSpace {
		x.words++
	}
	return id
}

func (x *Index) removeTerm(id uint32) {
	a, name := &x.arena, x.name(id)
	x.byName.Remove(a, ds.Hash(name), id)
	if spaceOf(name) != stemSpace {
		x.termOrder.Remove(a, x.termsBefore(name))
	}
	if spaceOf(name) == wordSpace {
		x.words--
	}
	a.Free(x.terms.At(id).name)
	x.terms.Remove(a, id)
}

func postingsBefore(doc uint32) func(posting) bool {
	return func(p posting) bool { return p.doc < doc }
}

func (x *Index) add(c *change, older uint32) uint32 {
	a, d := &x.arena, c.doc
	d.record, d.added, d.removed, d.older = a.Store(c.record), x.version, never, older
	id := x.docs.Add(a, d)
	for _, t := range c.terms {
		x.terms.At(t.id).postings.Insert(a, posting{id, t.freq, t.fields}, postingsBefore(id))
	}
	for i := range x.fields {
		f := &x.fields[i]
		f.eachNumber(c.record, i, id, func(n number) { f.numbers.Insert(a, n, n.follows) })
		if f.vectors != nil {
			for _, node := range c.record.nodes(i) {
				f.vectors.SetOwner(node, id)
			}
		}
	}
	x.live, x.length, x.postings = x.live+1, x.length+int64(d.length), x.postings+len(c.terms)
	return id
}

// erase frees a document that no query can see. The versions of a key must be erased in order, because a
// vector that they share goes with the last.
func (x *Index) erase(id uint32) {
	a, d := &x.arena, x.docs.At(id)
	for _, termID := range x.termsOf(d) {
		t := x.terms.At(termID)
		if x.postings--; d.removed != never {
			t.removed--
		}
		if t.postings.Remove(a, postingsBefore(id)); t.postings.Len() == 0 {
			x.removeTerm(termID)
		}
	}
	for i := range x.fields {
		f := &x.fields[i]
		f.eachNumber(x.record(d), i, id, func(n number) { f.numbers.Remove(a, n.follows) })
		if f.vectors == nil {
			continue
		}
		for _, node := range x.record(d).nodes(i) {
			if f.vectors.Owner(node) == id {
				f.vectors.Delete(node)
			}
		}
	}
	a.Free(d.record)
	x.docs.Remove(a, id)
}

// eraseRemoved erases at most n of the removed documents that no query can see any more. It reports
// whether there may be more.
func (x *Index) eraseRemoved(n int) bool {
	if len(x.removed) == 0 {
		return false
	}
	oldest := x.version
	for r := range x.paused {
		oldest = min(oldest, r.version)
	}
	for ; n > 0 && len(x.removed) > 0 && x.docs.At(x.removed[0]).removed <= oldest; n-- {
		x.erase(x.removed[0])
		x.removed = x.removed[1:]
	}
	return n == 0
}

// sweep erases the documents that were kept for a query that has ended. It lets others in between.
func (x *Index) sweep() {
	for more := true; more; {
		x.writer.Lock()
		x.lock()
		more = x.eraseRemoved(8)
		x.shrink()
		x.mu.Unlock()
		x.writer.Unlock()
	}
}

// shrink frees the tables of an index that has become empty.
func (x *Index) shrink() {
	if x.docs.Len() == 0 && x.docs.Last() > 0 && len(x.paused) == 0 {
		x.free()
	}
}
