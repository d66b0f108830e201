package engine

import (
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/gate"
	"github.com/skeindb/skein/internal/command/outage"
	"github.com/skeindb/skein/internal/command/route"
	"github.com/skeindb/skein/internal/data/store"
)

// terms is the state of the server under which a command was admitted. In Redis nothing changes while
// a command runs. Here much does, so the state is read once, and the commands of a transaction, the calls
// of a script and the blocked clients that they serve are all judged by that reading. Otherwise a script
// could be refused its second write.
//
// terms has no pointer to the engine, so its methods cannot read anything newer. TestLiveStateIsReadOnce
// lists the functions that may. The user's rights (login) and the script (Ctx.Program) are fixed at
// admission too.
//
// Whoever changes the state and must be sure that no command has older terms waits for the running
// commands (barrier.go). If the cluster has replaced this node without waiting, see lostwrites.go.
type terms struct {
	view       *route.View
	limits     *command.Limits
	demands    *store.Demands // on the databases
	misconf    *string        // the reply to writes, if gates has gate.Misconf
	gates      gate.Set
	generation uint32 // see confirm.go

	leaseOver bool // the node's lease has run out, so no slot is served

	// Whether the cluster acts as one server depends on more than the view. These are set only for
	// a transaction or a script; a single command asks at most once anyway.
	fixed      bool
	standalone bool // route.Router.Standalone
	spans      bool // route.Router.SpansSlots
	oneShard   bool // Dispatcher.OneShard
}

// readTerms reads the present state into t, all but the lease, which depends on the caller's clock. The
// caller holds the command's locks.
func (e *Engine) readTerms(t *terms) {
	t.generation = e.generation.Load()
	t.view, t.limits, t.demands = e.view.Load(), e.Env.Limits(), e.Store.Demands()
	t.gates = e.Gates.Load()
	if t.gates&(gate.Replica|gate.Misconf) != 0 {
		t.settleGates(e.Gates.MisconfText())
	}
}

// settleGates makes the gates agree with the view, which was read before them, and with the reply
// to writes, which was read after them.
func (t *terms) settleGates(misconf *string) {
	if !t.view.Replica {
		t.gates &^= gate.Replica
	}
	if t.misconf = misconf; misconf == nil {
		t.gates &^= gate.Misconf
	}
}

// presentTerms returns the terms of a command that would be admitted now.
func (e *Engine) presentTerms() (t terms) {
	e.readTerms(&t)
	t.leaseOver = e.Lease.Lapsed(e.nanos())
	return t
}

// fixShape decides for a whole transaction or script whether the cluster acts as one server. d may be nil.
func (t *terms) fixShape(d *dispatch) {
	t.standalone = t.view.Standalone()
	t.spans = t.standalone && t.view.Router.SpansSlots()
	t.oneShard = d != nil && d.OneShard()
}

// spansSlots reports whether keys of several slots may be used together, and counts the use if so.
func (t *terms) spansSlots() bool {
	router := t.view.Router
	if router == nil || t.fixed && !t.spans || !t.fixed && !router.SpansSlots() {
		return false
	}
	router.CountSpan()
	return true
}

// readOnly reports whether the node is a replica that takes no writes.
func (t *terms) readOnly() bool {
	return t.gates&(gate.Replica|gate.ReadOnly) == gate.Replica|gate.ReadOnly
}

// whyUnserved returns the kind of outage of a node that serves no data now.
func (t *terms) whyUnserved() outage.Kind {
	switch {
	case t.view.Starting:
		return outage.Starting
	case t.view.Replica || t.leaseOver:
		return outage.NotPrimary
	}
	return outage.Down
}

// unsafeToWrite returns the error of a primary that cannot save or replicate a write, or "".
func (t *terms) unsafeToWrite() string {
	switch {
	case t.gates&gate.Replica != 0:
	case t.gates&gate.Misconf != 0:
		return *t.misconf
	case t.gates&gate.MinReplicas != 0:
		return errNoReplicas
	}
	return ""
}

// settingGates are the gates that CONFIG SET opens and closes.
const settingGates = gate.ReadOnly | gate.Stale | gate.Misconf | gate.MinReplicas | gate.Import

// roleGates are the gates that depend on the role.
const roleGates = gate.Replica | gate.Stale

// runAdmin runs an administrative command of a transaction. The settings and the role that it changes
// apply to the commands after it.
func (x *executor) runAdmin(spec *command.Spec) {
	before := x.e.presentTerms()
	spec.Run(&x.ctx)
	t, after := &x.terms, x.e.presentTerms()
	if spec.Flags&command.SetsRole != 0 && !t.view.Cluster {
		t.view, t.gates = after.view, t.gates&^roleGates|after.gates&roleGates
	}
	if after.limits != before.limits {
		changed := (before.gates ^ after.gates) & settingGates
		t.limits, t.gates = after.limits, t.gates&^changed|after.gates&changed
		if after.misconf != nil {
			t.misconf = after.misconf
		}
	}
}

// View returns the view for the running command. In a transaction or a script, that is the one with
// which it was admitted.
func (x *executor) View() *route.View {
	if x.multi.inAtomicUnit {
		return x.terms.view
	}
	return x.e.view.Load()
}

// LeaseOver reports whether this node was paused for so long before the running command, transaction or
// script that it may have been replaced (route.Lease).
func (x *executor) LeaseOver() bool {
	if x.multi.inAtomicUnit {
		return x.terms.leaseOver
	}
	return x.e.Lease.Lapsed(x.e.nanos())
}

// Standalone reports whether this cluster node behaves like a standalone server for the running command.
func (x *executor) Standalone() bool {
	if x.multi.inAtomicUnit && x.terms.fixed {
		return x.terms.standalone
	}
	return x.View().Standalone()
}

// OneShard implements command.Client.
func (x *executor) OneShard() bool {
	if x.multi.inAtomicUnit && x.terms.fixed {
		return x.terms.oneShard
	}
	d := x.dispatch.Load()
	return d != nil && d.OneShard()
}

// DBRefusal implements command.Client.
func (x *executor) DBRefusal(db *store.DB) string { return x.terms.demands.Refusal(db) }
