package engine

// waitQueues has the commands that wait for one key. Those of one command.Block.Group have a queue of their own, so that a walk
// can skip them together. If thousands of consumers of a group wait for a stream, a new entry thus visits two of them: one
// takes it, and the next finds the group idle. Groups share nothing, so their order among each other does not matter.
//
// waiters.mu guards it. No command joins during a walk. A place or a queue that leaves keeps its next pointer, so the walk can go on from it.
type waitQueues struct {
	plain  waitQueue             // of the commands without a group; the queues of the groups follow it
	groups map[string]*waitQueue // by name; usually nil
}

// waitQueue has commands in the order in which they came.
type waitQueue struct {
	first, last *place
	prev, next  *waitQueue
	mustRun     int32 // commands without Idle, which a walk may not skip
}

// queueFor returns the queue of a command, which it adds if necessary.
func (w *waitQueues) queueFor(p *parked) *waitQueue {
	if p.group == "" {
		return &w.plain
	}
	if q := w.groups[p.group]; q != nil {
		return q
	}

	q := &waitQueue{prev: &w.plain, next: w.plain.next}
	if q.next != nil {
		q.next.prev = q
	}
	w.plain.next = q
	if w.groups == nil {
		w.groups = map[string]*waitQueue{}
	}
	w.groups[p.group] = q
	return q
}

func (q *waitQueue) add(at *place) {
	at.queue, at.prev = q, q.last
	if !at.skippable() {
		q.mustRun++
	}
	if q.last == nil {
		q.first = at
	} else {
		q.last.next = at
	}
	q.last = at
}

func (w *waitQueues) remove(at *place) {
	q := at.queue
	at.out = true
	if !at.skippable() {
		q.mustRun--
	}
	if at.prev == nil {
		q.first = at.next
	} else {
		at.prev.next = at.next
	}
	if at.next == nil {
		q.last = at.prev
	} else {
		at.next.prev = at.prev
	}

	if q.first == nil && q != &w.plain {
		q.prev.next = q.next
		if q.next != nil {
			q.next.prev = q.prev
		}
		delete(w.groups, at.p.group)
	}
}

func (w *waitQueues) empty() bool { return w.plain.first == nil && w.plain.next == nil }

// first returns the first place of a walk, or nil.
func (w *waitQueues) first() *place { return w.plain.firstFromHere() }

// firstFromHere returns the first place of q, which may be nil, or of a later queue.
func (q *waitQueue) firstFromHere() *place {
	for ; q != nil; q = q.next {
		if q.first != nil {
			return q.first
		}
	}
	return nil
}

func (at *place) skippable() bool { return at.p.idle != nil && at.p.group != "" }

// following returns the next place of a walk, or nil.
func (at *place) following() *place {
	for next := at.next; next != nil; next = next.next {
		if !next.out {
			return next
		}
	}
	return at.afterGroup()
}

// afterGroup is following, but skips the rest of the place's queue.
func (at *place) afterGroup() *place { return at.queue.next.firstFromHere() }
