package txn

import (
	"slices"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/request"
	"github.com/skeindb/skein/internal/command/watch"
	"github.com/skeindb/skein/internal/data/store"
)

// Plan gives c, whose command is EXEC, the arguments and keys of all queued commands, and finds the locks that they and the
// watched keys need. sent is EXEC with its own arguments, and db the selected database. open says that the client has sent MULTI.
// It follows Borrow, and may be repeated.
func (q *Queue) Plan(c *command.Ctx, sent [][]byte, db int, st *store.Store, open bool, watcher *watch.Watcher) {
	m := q.mem
	c.Keys = c.Keys[:0]
	m.planned, m.own = request.Queue{Parts: q.parts, Sent: sent}, command.OwnScripts{}
	q.traits &= request.Aborts
	if !open || q.Failed() {
		return
	}

	if m.earlier != nil {
		q.parts, m.earlier = slices.Concat(append(m.earlier, q.parts)...), nil
	}
	q.addConditions(sent, db)
	m.planned.Parts = q.parts
	q.findPrograms()
	if q.flags&(command.Global|command.OwnLocks) != 0 || m.own.Missing { // it may load that script itself
		q.traits |= request.Global
	}

	exec, keys, argv := c.Spec, m.allKeys[:0], append(m.allArgs[:0], c.Argv[0])
	for i := range q.parts {
		p := &q.parts[i]
		c.DB = st.DB(p.DB)
		p.Plan(c)
		if p.Spec.Program != nil {
			q.noteScript(p)
		}
		if request.SetsRules(p.Spec) {
			q.traits |= request.ChangesRules | request.Global
		}
		for _, k := range c.Keys {
			k.Arg += len(argv)
			keys = append(keys, k)
			m.planned.Locks.Add(k.Slot)
		}
		argv = append(argv, p.Argv...)
	}
	for _, w := range watcher.Keys() {
		m.planned.Locks.Add(st.DB(w.DB).SlotOf([]byte(w.Name)))
	}

	m.allArgs, m.allKeys = argv, c.Keys
	c.Spec, c.Argv, c.Keys = exec, argv, keys
}

func (q *Queue) noteScript(p *request.Part) {
	q.traits |= request.HasScript
	if p.Program != nil && (p.Program.Undeclared || p.Program.Stateful) {
		q.traits |= request.Global
	}
	q.noteFlags(p.Spec.CallFlags(p.Program)) // a function may have been replaced since it was queued
}

// findPrograms looks up the scripts and functions of the queue. If some are unknown, it repeats that until
// nothing changes, because another client may have loaded or deleted them between two lookups.
func (q *Queue) findPrograms() {
	own := &q.mem.own
	for changed := true; changed; changed = changed && own.Missing {
		changed, own.Missing = false, false
		for i := range q.parts {
			if p := &q.parts[i]; p.Spec.Program != nil {
				found := p.Spec.Program(p.Argv)
				changed = changed || (found == nil) != (p.Program == nil)
				p.Program, own.Missing = found, own.Missing || found == nil
			}
		}
	}
}

// Describe turns the request of EXEC itself into that of the planned transaction.
func (q *Queue) Describe(r *request.Request) {
	r.All = (r.Own | q.flags) &^ (q.lacking & (command.Stale | command.Loading))
	r.Traits = q.traits
	if r.Is(request.Global) || q.flags&command.Subscribes != 0 { // under the global lock it may contain CLIENT PAUSE
		r.Traits |= request.Alone
	}

	if q.mem != nil {
		r.Queue = &q.mem.planned
	} else { // it has ended
		r.Queue = &request.Queue{Sent: r.Ctx.Argv}
	}
}

// ChangesRules reports whether the planned transaction changes users or settings.
func (q *Queue) ChangesRules() bool { return q.traits&request.ChangesRules != 0 }

// ChangesRulesInSteps reports whether several of its commands do.
func (q *Queue) ChangesRulesInSteps() bool {
	steps := 0
	for _, p := range q.parts {
		if request.SetsRules(p.Spec) {
			steps++
		}
	}
	return steps > 1
}

// ChangesCluster reports whether one of its commands administers the cluster.
func (q *Queue) ChangesCluster() bool {
	return slices.ContainsFunc(q.parts, func(p request.Part) bool { return p.Spec.Group == command.Cluster && p.Spec.Flags&command.Admin != 0 })
}

// OwnScripts returns what the running transaction has done to the script cache.
func (q *Queue) OwnScripts() *command.OwnScripts { return &q.mem.own }
