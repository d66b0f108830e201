package feed

import (
	"slices"
	"sort"

	"github.com/skeindb/skein/internal/durable/changelog"
)

// waitQueues has the waits for acknowledgements. Those that ask for the same copies are in one queue, in the order of their
// targets. So an acknowledgement visits only the waits that it ends, and one more in each queue. Replicas.mu guards it.
type waitQueues map[demand][]*wait

// demand is what a wait asks for, except its offset.
type demand struct {
	history     changelog.Mark
	local, want int
	where       medium
	excuses     bool
}

func (w *wait) demand() demand { return demand{w.target.At(0), w.local, w.want, w.where, w.excuses} }

func (q waitQueues) add(w *wait) {
	d := w.demand()
	queue := q[d]
	q[d] = slices.Insert(queue, sort.Search(len(queue), func(i int) bool { return !w.target.Covers(queue[i].target) }), w)
}

// remove does nothing if w is not in a queue. It moves the waits ahead of w, which are usually few.
func (q waitQueues) remove(w *wait) {
	d := w.demand()
	queue := q[d]
	i := slices.Index(queue, w)
	switch {
	case i < 0:
	case len(queue) == 1:
		delete(q, d)
	default:
		copy(queue[1:], queue[:i])
		queue[0] = nil
		q[d] = queue[1:]
	}
}

// met returns the waits for which isMet is true. That must then be true for all earlier targets with the same demand.
func (q waitQueues) met(isMet func(*wait) bool) (met []*wait) {
	for _, queue := range q {
		for _, w := range queue {
			if !isMet(w) {
				break
			}
			met = append(met, w)
		}
	}
	return met
}
