package admit

import (
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/clients"
	"github.com/skeindb/skein/internal/command/gate"
	"github.com/skeindb/skein/internal/command/outage"
	"github.com/skeindb/skein/internal/command/route"
	"github.com/skeindb/skein/internal/data/store"
)

// Terms is the state of the server under which a request was admitted. In Redis nothing changes while
// a command runs. Here much does, so the state is read once, and the commands of a transaction, the calls
// of a script and the blocked clients that they serve are all judged by that reading. Otherwise a script
// could be refused its second write. The user's rights and the script (Ctx.Program) are fixed at admission too.
//
// Whoever changes the state and must be sure that no command has older terms waits for the running
// commands (locking.Table.Running). If the cluster has replaced this node without waiting, see engine/lostwrites.go.
type Terms struct {
	View       *route.View
	Limits     *command.Limits
	demands    *store.Demands // on the databases
	misconf    *string        // the reply to writes, if Gates has gate.Misconf
	Gates      gate.Set
	Generation uint32

	LeaseOver bool // the node's lease has run out, so no slot is served

	// Whether the cluster acts as one server depends on more than the view. These are set only for
	// a transaction or a script; a single command asks at most once anyway.
	fixed      bool
	standalone bool // route.Router.Standalone
	spans      bool // route.Router.SpansSlots
	oneShard   bool // clients.Port.OneShard
}

// Current reports whether Read would find the same again, unless a database is or was unsharded.
func (s *Server) Current(t *Terms) bool {
	sameRole := t.Generation == s.generation.Load() && t.View == s.view.Load()
	return sameRole && t.Gates == s.Gates.Load() && t.Gates&gate.Misconf == 0 && s.Env.HasLimits(t.Limits)
}

// Read reads the present state into t, all but the lease, which depends on the caller's clock. The
// caller holds the request's locks.
func (s *Server) Read(t *Terms) {
	t.Generation = s.generation.Load()
	t.View, t.Limits, t.demands = s.view.Load(), s.Env.Limits(), s.Store.Demands()
	t.Gates = s.Gates.Load()
	if t.Gates&(gate.Replica|gate.Misconf) != 0 {
		t.settleGates(s.Gates.MisconfText())
	}
}

// settleGates makes the gates agree with the view, which was read before them, and with the reply
// to writes, which was read after them.
func (t *Terms) settleGates(misconf *string) {
	if !t.View.Replica {
		t.Gates &^= gate.Replica
	}
	t.misconf = misconf
	if misconf == nil {
		t.Gates &^= gate.Misconf
	}
}

// FixShape decides for a whole transaction or script whether the cluster acts as one server. p may be nil.
func (t *Terms) FixShape(p *clients.Proxy) {
	t.fixed = true
	t.standalone = t.View.Standalone()
	t.spans = t.standalone && t.View.Router.SpansSlots()
	t.oneShard = p != nil && p.Port.OneShard()
}

// FreeShape undoes that for a single command.
func (t *Terms) FreeShape() { t.fixed = false }

// Standalone reports whether this cluster node behaves like a standalone server.
func (t *Terms) Standalone() bool {
	if t.fixed {
		return t.standalone
	}
	return t.View.Standalone()
}

// OneShard reports whether a client uses the proxy port of a cluster that can act as one server. p may be nil.
func (t *Terms) OneShard(p *clients.Proxy) bool {
	if t.fixed {
		return t.oneShard
	}
	return p != nil && p.Port.OneShard()
}

// DBRefusal returns the error reply if the keys of a database may not be used, or "".
func (t *Terms) DBRefusal(db *store.DB) string { return t.demands.Refusal(db) }

// SpansSlots reports whether keys of several slots may be used together, and counts the use if so.
func (t *Terms) SpansSlots() bool {
	router := t.View.Router
	if router == nil || (t.fixed && !t.spans) || (!t.fixed && !router.SpansSlots()) {
		return false
	}
	router.CountSpan()
	return true
}

// readOnly reports whether the node is a replica that takes no writes.
func (t *Terms) readOnly() bool {
	return t.Gates&(gate.Replica|gate.ReadOnly) == gate.Replica|gate.ReadOnly
}

// whyUnserved returns the kind of outage of a node that serves no data now.
func (t *Terms) whyUnserved() outage.Kind {
	switch {
	case t.View.Starting:
		return outage.Starting
	case t.View.Replica || t.LeaseOver:
		return outage.NotPrimary
	}
	return outage.Down
}

// unsafeToWrite returns the error of a primary that cannot save or replicate a write, or "".
func (t *Terms) unsafeToWrite() string {
	switch {
	case t.Gates&gate.Replica != 0:
	case t.Gates&gate.Misconf != 0:
		return *t.misconf
	case t.Gates&gate.MinReplicas != 0:
		return ErrNoReplicas
	}
	return ""
}

// settingGates are the gates that CONFIG SET opens and closes.
const settingGates = gate.ReadOnly | gate.Stale | gate.Misconf | gate.MinReplicas | gate.Import

// roleGates are the gates that depend on the role.
const roleGates = gate.Replica | gate.Stale | gate.Diverged

// Adopt takes over what a transaction's own administrative command has changed, between two readings, for the commands after it.
func (t *Terms) Adopt(spec *command.Spec, before, after *Terms) {
	if spec.Flags&command.SetsRole != 0 && !t.View.Cluster {
		t.View, t.Gates = after.View, t.Gates&^roleGates|after.Gates&roleGates
	}
	if after.Limits != before.Limits {
		changed := (before.Gates ^ after.Gates) & settingGates
		t.Limits, t.Gates = after.Limits, t.Gates&^changed|after.Gates&changed
		if after.misconf != nil {
			t.misconf = after.misconf
		}
	}
}

// ExpireMode returns what happens to the expired keys that a client's command finds. While writes are paused nothing may
// enter the log, not even because of a read. A write never just hides an expired key, even
// if the node's role has changed since it was admitted: it would create the key a second time.
func (t *Terms) ExpireMode(cl *clients.Client, spec *command.Spec) command.ExpireMode {
	write, importing := spec.Flags&command.Write != 0, t.Gates&gate.Import != 0
	mayDelete := !t.View.Replica && !t.LeaseOver && !t.Gates.HidesExpired()
	switch {
	case !cl.Rule().Original:
		return command.ExpireIgnore
	case !mayDelete && !write:
		return command.ExpireHide
	case importing && cl.Flags&clients.FlagImportSource != 0:
		return command.ExpireIgnore
	case importing && !write:
		return command.ExpireHide
	}
	return command.ExpireDelete
}
