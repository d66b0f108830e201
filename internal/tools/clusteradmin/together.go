package clusteradmin

import (
	"cmp"
	"errors"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/tools/health"
)

// mostSources is how many nodes send slots to one target at a time. The target uses a core for each.
const mostSources = 3

// nextGroup returns the transfers at the start of a plan that may run at the same time: those from different
// sources to one target. A target with a replica gets one at a time, because the replica applies them all on one
// core, and each hand-over waits for it. So does one with safe writes, where the voters decide each hand-over.
func nextGroup(p *health.Picture, plan []transfer) []transfer {
	to, n := plan[0].to, 1
	if to.Safe || slices.ContainsFunc(p.Nodes, func(r *health.Node) bool { return r.Primary == to.ID }) {
		return plan[:1]
	}
	for n < min(len(plan), mostSources) && plan[n].to == to && !slices.ContainsFunc(plan[:n], func(m transfer) bool { return m.from == plan[n].from }) {
		n++
	}
	return plan[:n]
}

// allAtOnce runs the transfers of a group at the same time, by atOnce. It leaves the slots in them that need another
// kind of migration. After an error, each of the other sources completes its present job.
func (t *tool) allAtOnce(group []transfer, b *progress) error {
	var running sync.WaitGroup
	var failed atomic.Bool
	errs := make([]error, len(group))
	for i := range group {
		running.Go(func() {
			own, m := *t, &group[i]
			own.conns = map[string]*client.Conn{}
			defer own.close()
			for len(m.slots) > 0 && !failed.Load() && t.ctx.Err() == nil {
				job := m.firstJob()
				if err := own.atOnce(job, b); errors.Is(err, errNotAtOnce) {
					return
				} else if err != nil {
					errs[i] = err
					failed.Store(true)
					return
				}
				m.slots = m.slots[len(job.slots):]
			}
		})
	}
	running.Wait()
	return cmp.Or(errs...)
}
