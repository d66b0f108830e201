package sim

import "github.com/skeindb/skein/internal/cluster/model"

// sick keeps nodes from serving although they answer on the bus.
func (f *faults) sick() {
	trouble := []model.Health{model.HealthDiskError, model.HealthBusyScript, model.HealthStuckLock}[f.w.rnd.IntN(3)]
	for _, n := range f.victims() {
		f.w.tracef(n, "cannot serve: %v", trouble)
		n.trouble = trouble
		f.lasting(func() { n.trouble = 0 })
	}
}
