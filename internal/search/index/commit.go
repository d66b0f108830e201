package index

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/mem"
	"github.com/skeindb/skein/internal/search/lexicon"
	"github.com/skeindb/skein/internal/search/offheap"
	"github.com/skeindb/skein/internal/types/module"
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
			x.addVectors(c, b.Park)
		}
	}
	x.lock()
	defer x.unlock()
	x.version++
	for i := range b.changes {
		if c := &b.changes[i]; !c.skipped {
			b.apply(c)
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
			n += int64(8*len(c.draft) + 2*len(c.names) + 256*len(c.terms) + 2*len(c.blobs) + 512*len(c.vectors))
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
func (x *Index) addVectors(c *change, park bool) {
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
		nodes := module.AsSlice[uint32](c.section(valueSection(f)))
		for i, v := range vectors[:len(nodes)] {
			if i < len(had) && bytes.HasSuffix(set.Graph.Vector(had[i]).Data, v.Data) {
				nodes[i] = had[i]
				continue
			}
			if park && set.HNSW {
				x.lock()
				nodes[i] = set.Park(v)
				x.mu.Unlock()
				continue
			}
			place := set.Locate(v)
			x.lock()
			nodes[i] = set.Insert(v, &place)
			set.Repair() // so that replacing vectors does not pile up dead ones
			x.mu.Unlock()
		}
		vectors = vectors[len(nodes):]
	}
}

func (b *Batch) apply(c *change) {
	x := b.x
	old, hash, id := x.findDoc(c.key), ds.Hash(c.key), uint32(0)
	counted := old != 0 && c.put && x.docs.At(old).countsLike(&c.doc)
	if old != 0 && !counted {
		x.count(x.docs.At(old), -1)
	}
	if c.put && !counted {
		x.count(&c.doc, 1)
	}

	if c.put {
		r := b.encode(c)
		if old != 0 && len(x.paused) == 0 {
			if d := x.docs.At(old); bytes.Equal(x.record(d), r) { // no indexed value has changed
				d.expireAtMs, d.score, d.slot = c.doc.expireAtMs, c.doc.score, c.doc.slot
				return
			}
		}
		id = x.add(c, r)
		x.byKey.Add(&x.arena, hash, id)
	}
	if old == 0 {
		return
	}
	if x.byKey.Remove(&x.arena, hash, old); len(x.paused) == 0 && len(x.removed) == 0 {
		x.erase(old)
	} else {
		x.keep(old, id)
	}
}

// encode finds or creates the terms of a change, and returns its record.
func (b *Batch) encode(c *change) record {
	x := b.x
	for i := range c.terms {
		t := &c.terms[i]
		name := c.name(t)
		if t.id = x.terms.Find(name, t.hash); t.id != 0 {
			continue
		}
		if t.id = x.terms.Add(name, t.hash, spaceOf(name) != stemSpace); spaceOf(name) == wordSpace {
			x.words++
		}
	}
	b.record = b.record[:0]
	for i := range c.ends {
		section := c.section(i)
		if x.hasTokens(i) {
			b.tokens = x.appendTokens(b.tokens[:0], c, module.AsSlice[draftToken](section))
			section = b.tokens
		}
		b.record = append(binary.AppendUvarint(b.record, uint64(len(section))), section...)
	}
	return b.record
}

func (x *Index) add(c *change, r record) uint32 {
	a, d := &x.arena, c.doc
	d.record, d.size, d.added = a.Store(r), uint32(len(r)), x.version
	id := x.docs.Add(a, d)
	for _, t := range c.terms {
		x.terms.Insert(t.id, lexicon.Posting{Doc: id, Freq: max(t.freq, 1), Fields: t.fields})
	}
	x.postings += len(c.terms)
	for i := range x.fields {
		f := &x.fields[i]
		f.eachNumber(r, i, id, func(n number) { offheap.Insert(a, &f.numbers, n, n.follows) })
		if f.vectors != nil {
			for _, node := range r.nodes(i) {
				f.vectors.SetOwner(node, id)
			}
		}
	}
	return id
}

// termsOf returns the distinct terms of a document, in the empty slice ids if they fit.
func (x *Index) termsOf(d *document, ids []uint32) []uint32 {
	for section, r := 0, x.record(d); len(r) > 0; section++ {
		var tokens []byte
		if tokens, r = r.cut(); !x.hasTokens(section) {
			continue
		}
		for i := 0; i < len(tokens); {
			var term, stem uint32
			if term, stem, i = x.readToken(tokens, i, true); stem != 0 {
				ids = append(ids, term, stem)
			} else if term != 0 {
				ids = append(ids, term)
			}
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// keep removes a document from this version on, but leaves it to the paused queries.
func (x *Index) keep(id, successor uint32) {
	if x.removals == nil {
		x.removals, x.older, x.removedWith = map[*document]removal{}, map[uint32]uint32{}, map[uint32]int{}
	}
	d := x.docs.At(id)
	d.added |= removedFlag
	x.removed, x.removals[d], x.older[successor] = append(x.removed, id), removal{x.version, successor}, id
	for _, term := range x.termsOf(d, make([]uint32, 0, 128)) {
		x.removedWith[term]++
	}
}

// erase frees a document that no query can see. The versions of a key must be erased in order, because a
// vector that they share goes with the last.
func (x *Index) erase(id uint32) {
	a, d := &x.arena, x.docs.At(id)
	for _, term := range x.termsOf(d, make([]uint32, 0, 128)) {
		if x.postings--; d.added&removedFlag != 0 {
			if x.removedWith[term]--; x.removedWith[term] == 0 {
				delete(x.removedWith, term)
			}
		}
		if x.terms.Delete(term, id); x.terms.Docs(term) > 0 {
			continue
		}
		if spaceOf(x.terms.Name(term)) == wordSpace {
			x.words--
		}
		x.terms.Remove(term)
	}
	for i := range x.fields {
		f := &x.fields[i]
		f.eachNumber(x.record(d), i, id, func(n number) { offheap.Remove(a, &f.numbers, n.follows) })
		if f.vectors == nil {
			continue
		}
		for _, node := range x.record(d).nodes(i) {
			if f.vectors.Owner(node) == id {
				f.vectors.Delete(node)
			}
		}
	}
	delete(x.older, x.removals[d].successor)
	delete(x.removals, d)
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
	for ; n > 0 && len(x.removed) > 0 && x.removals[x.docs.At(x.removed[0])].version <= oldest; n-- {
		x.erase(x.removed[0])
		x.removed = x.removed[1:]
	}
	if len(x.removed) == 0 {
		x.removed, x.removals, x.older, x.removedWith = nil, nil, nil, nil
	}
	return n == 0
}

// sweep erases the documents that were kept for a query that has ended. It lets others in between.
func (x *Index) sweep() {
	for more := true; more; {
		x.change(func() {
			more = x.eraseRemoved(8)
			x.shrink()
		})
	}
}

// shrink frees the tables of an index that has become empty.
func (x *Index) shrink() {
	if x.docs.Len() == 0 && x.docs.Last() > 0 && len(x.paused) == 0 {
		x.free()
	}
}
