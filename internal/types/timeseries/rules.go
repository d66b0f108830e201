package timeseries

import (
	"bytes"
	"slices"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/store"
)

// A compaction rule is stored in its source, and its target names the source. A rule works only while the two
// keys name each other. So deleting, replacing, moving or copying one of them needs no change of the other:
// the half that is left is ignored, and dropped by a later write.
//
// What a rule writes is not propagated. Replicas compute it, as they do in Redis.
type rule struct {
	grid
	open int64 // the start of the bucket that sum is about, but at least 0; -1 before the first sample
	sum  accumulator

	targetAt, targetBytes uint32 // in the inline value
}

func newRule(kind aggregator, g grid) rule {
	r := rule{grid: g, open: -1, sum: accumulator{kind: kind}}
	r.sum.reset(0, 0, false)
	return r
}

// finder points o at a key, and reports whether it exists.
type finder func(key []byte, o *store.Obj) bool

// findTarget points o at the target of a rule of the series source, and reports whether the rule works.
func findTarget(find finder, source, target []byte, o *store.Obj) bool {
	if bytes.Equal(source, target) || !find(target, o) || o.Type() != TypeID {
		return false
	}
	t := open(o)
	return t.hasSource && bytes.Equal(t.source(), source)
}

// findSource points o at the source of the series s with a key, and returns its rule for s, or nil.
func findSource(find finder, key []byte, s *series, o *store.Obj) *rule {
	if !s.hasSource || bytes.Equal(key, s.source()) || !find(s.source(), o) || o.Type() != TypeID {
		return nil
	}
	source := open(o)
	for i := range source.allRules() {
		if r := &source.allRules()[i]; bytes.Equal(source.target(r), key) {
			return r
		}
	}
	return nil
}

// pending returns the aggregate of the bucket that the source has not written to s yet, or nil. It uses o.
func pending(find finder, key []byte, s *series, o *store.Obj) *sample {
	if r := findSource(find, key, s, o); r != nil && r.open >= 0 && r.sum.valid {
		return &sample{r.open, r.sum.result()}
	}
	return nil
}

// working returns the metadata of the series that o is on, without the links that do not work. It uses other.
func working(c *command.Ctx, key []byte, o, other *store.Obj) metadata {
	s := open(o)
	m := s.metadata()
	if findSource(c.FindKey, key, &s, other) == nil {
		m.source = nil
	}
	m.rules = slices.DeleteFunc(m.rules, func(r namedRule) bool { return !findTarget(c.FindKey, key, r.target, other) })
	return m
}

// compactor applies the changes of a source to its rules.
type compactor struct {
	c      *command.Ctx
	o      *store.Obj // on the source
	s      *series
	broken bool // a rule's target is gone
}

// target prepares a rule's target for a change, and records the change.
func (k *compactor) target(r *rule, event string) (t series, ok bool) {
	o, name := k.c.Obj(2), k.s.target(r)
	if !findTarget(k.c.FindKey, k.o.Key(), name, o) {
		k.broken = true
		return t, false
	}
	k.c.Write(o)
	k.c.ChangedKey(k.c.DB, bytes.Clone(name), event)
	return edit(o), true
}

// end drops the rules that do not work. It makes k.s invalid.
func (k *compactor) end() {
	if k.broken {
		m := working(k.c, k.o.Key(), k.o, k.c.Obj(2))
		m.store(k.o)
	}
}

// added is called after x was put into the source. newest says that it is newer than all other samples.
func (k *compactor) added(x sample, newest bool) {
	for i := range k.s.allRules() {
		r := &k.s.allRules()[i]
		bucket := r.start(x.time)
		switch start := max(bucket, 0); {
		case newest && start > r.open:
			k.advance(r, bucket, x)
			r.sum.add(x)
		case newest && start == r.open:
			r.sum.add(x)
		case start >= k.openBucket(r),
			newest && !k.c.LoggedBefore(command.JSONAndRulesRevision): // the open bucket is ahead of it only after a deletion
			k.reopen(r, bucket)
		default:
			if t, ok := k.target(r, ""); ok {
				k.rewrite(&t, r, bucket)
			}
		}
	}
	k.end()
}

// openBucket returns the start of the bucket that a rule has not written yet, but at least 0.
func (k *compactor) openBucket(r *rule) int64 {
	last, _ := k.s.last()
	return max(r.open, r.start(last.time), 0)
}

// advance writes the open bucket, and opens the one with the sample x.
func (k *compactor) advance(r *rule, bucket int64, x sample) {
	r.sum.leave(x)
	previous, valid := r.sum.line.previous, r.sum.valid
	if valid && r.open >= 0 {
		if t, ok := k.target(r, "ts.add:dest"); ok {
			if y := (sample{r.open, r.sum.result()}); y.time >= t.horizon() && !t.ignores(y, keepLast) {
				t.put(y, keepLast)
			}
		}
	}
	r.open = max(bucket, 0)
	if r.sum.reset(uint64(r.open), r.end(bucket), false); valid {
		r.sum.enter(previous)
	}
}

// compute reads a bucket of the source again.
func (k *compactor) compute(r *rule, bucket int64) accumulator {
	sum, lo := accumulator{kind: r.sum.kind}, max(bucket, 0)
	if sum.reset(uint64(lo), r.end(bucket), false); sum.kind == aggTWA {
		if near := k.s.before(lo); near.n > 0 {
			sum.enter(near.samples[0])
		}
	}
	k.s.scan(lo, r.lastOf(bucket), false, func(x sample) bool {
		sum.add(x)
		return true
	})
	return sum
}

func (k *compactor) reopen(r *rule, bucket int64) {
	r.open, r.sum = max(bucket, 0), k.compute(r, bucket)
}

// rewrite writes a closed bucket to the target again, unless it has no values.
func (k *compactor) rewrite(t *series, r *rule, bucket int64) {
	sum := k.compute(r, bucket)
	if sum.kind == aggTWA {
		if near := k.s.after(r.lastOf(bucket)); near.n > 0 {
			sum.leave(near.samples[0])
		}
	}
	if sum.valid {
		t.put(sample{max(bucket, 0), sum.result()}, keepLast)
	}
}

// remove deletes samples from the source, and their aggregates from the targets. It returns the number of samples.
func (k *compactor) remove(from, to int64) int64 {
	last, any := k.s.last()
	n := k.s.remove(from, to)
	for i := 0; i < int(k.s.rules) && from <= to; i++ {
		r := &k.s.allRules()[i]
		open := max(r.open, r.start(last.time), 0)
		old := k.c.LoggedBefore(command.JSONAndRulesRevision)
		// Reading the bucket again would lose its samples beyond the retention period, so it needs a reason.
		if to >= open && any && (old || n > 0 || r.open < 0 || open >= k.s.horizon()) {
			k.reopen(r, r.start(open))
		}
		newest, left := k.s.last()
		emptied := !old && n > 0 && (!left || newest.time < open)
		if from >= open && !emptied {
			continue
		}
		t, ok := k.target(r, "")
		if ok && from < open {
			first, final := r.start(from), r.start(min(to, open-1))
			t.remove(max(first, 0), max(final, 0))
			if k.rewrite(&t, r, first); final != first {
				k.rewrite(&t, r, final)
			}
		}
		if ok && emptied {
			k.rewind(&t, r)
		}
	}
	k.end()
	return n
}

// rewind is called when a deletion has emptied the open bucket. The last bucket that was written to the target t is taken
// back, and is open again. If the source has lost samples of it that the rule needs, the aggregate stays in the target,
// and the next sample opens a bucket.
func (k *compactor) rewind(t *series, r *rule) {
	emptied := r.open
	r.open, r.sum = -1, newRule(r.sum.kind, r.grid).sum
	written, ok := t.last()
	bucket := r.start(written.time)
	if last, any := k.s.last(); !ok || written.time != max(bucket, 0) || written.time >= emptied || any && r.start(last.time) != bucket {
		return
	}
	sum := k.compute(r, bucket)
	switch {
	case sum.valid && written.time >= k.s.horizon() && (sum.kind == aggTWA || sum.result() == written.value):
	case sum.kind.resumable():
		sum.resume(written.value)
	default:
		return
	}
	r.open, r.sum = written.time, sum
	t.remove(written.time, written.time)
}

// Renamed implements command.Linker.
func (Type) Renamed(c *command.Ctx, o *store.Obj, old []byte) {
	s, other := open(o), c.Obj(2)
	find := func(key []byte, to *store.Obj) bool { return !bytes.Equal(key, o.Key()) && c.FindKey(key, to) }
	update := func(change func(m *metadata)) {
		c.Write(other)
		c.ChangedKey(c.DB, bytes.Clone(other.Key()), "")
		t := open(other)
		m := t.metadata()
		change(&m)
		m.store(other)
	}
	own := s.metadata() // without the links that do not work, which the new key could revive
	if findSource(find, old, &s, other) == nil {
		own.source = nil
	} else {
		update(func(m *metadata) {
			i := m.ruleFor(old)
			renamed := m.rules[i]
			// A rule for the key that was overwritten must not write to this one.
			m.rules = slices.DeleteFunc(slices.Delete(m.rules, i, i+1), func(r namedRule) bool { return bytes.Equal(r.target, o.Key()) })
			if renamed.target = o.Key(); m.size()+len(o.Key()) <= maxMetadata {
				m.rules = slices.Insert(m.rules, min(i, len(m.rules)), renamed)
			}
		})
	}
	own.rules = slices.DeleteFunc(own.rules, func(r namedRule) bool {
		works := findTarget(find, old, r.target, other)
		if works {
			update(func(m *metadata) { m.source = o.Key() })
		}
		return !works
	})
	own.store(o)
}
