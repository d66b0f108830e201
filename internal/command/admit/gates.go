package admit

import (
	"slices"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/clients"
	"github.com/skeindb/skein/internal/command/gate"
	"github.com/skeindb/skein/internal/command/outage"
	"github.com/skeindb/skein/internal/command/request"
	"github.com/skeindb/skein/internal/data/store"
)

// Clients, imports and scripts check the gates in different orders and with different texts. Clients see both, so the
// functions stay apart.

// checkGates judges the request by the gates and pauses of its terms.
func (c *Check) checkGates() Verdict {
	r, cl, g := &c.Request, c.Client, c.Terms.Gates
	write, replica := r.All&command.Write != 0, g&gate.Replica != 0
	switch order := cl.Rule().Gates; {
	case c.Server.TellsStuck(g, cl, r.Spec):
		return c.Refuse(ErrStuck)
	case order == clients.NoGates:
		return Admitted
	case order != clients.ClientGates:
		return c.checkImport()
	case replica && g&gate.Leaving != 0 && c.needsPrimary():
		c.Outage = outage.Left
		return c.Refuse(ErrShuttingDown)
	}

	if replica && c.wantsRedirect() {
		if to := c.Server.Redirect(); to != nil {
			return c.refuseVerbatim(*to)
		}
		if g.PostponesReadOnly() {
			return c.waitFor(c.Server.Gates.WaitForRole())
		}
	}

	switch {
	case g&gate.OOM != 0 && (r.All&command.DenyOOM != 0 || c.Queueing): // a queue uses memory, whatever the command
		return c.Refuse(errOOM)
	case g&gate.Misconf != 0 && !replica && (write || r.Own&command.HealthCheck != 0):
		return c.Refuse(*c.Terms.misconf)
	case g&(gate.MinReplicas|gate.ReplicasDue) != 0 && !replica && c.needsReplicas():
		c.Outage = c.replicaOutage()
		if c.Confirming {
			return c.Refuse(ErrNoReplicas + adviceNoReplicas)
		}
		return c.Refuse(ErrNoReplicas)
	case write && c.Terms.readOnly():
		if g.PostponesReadOnly() {
			return c.waitFor(c.Server.Gates.WaitForRole())
		}
		return c.refusePassing(ErrReadOnly)
	case OnlyListens(cl, r.Spec):
		return c.Refuse(ErrOnlyListens(r.Spec))
	case g&gate.Stale != 0 && r.All&command.Stale == 0:
		return c.refusePassing(errMasterDown)
	case g&gate.Diverged != 0 && usesData(r):
		return c.refusePassing(errDiverged)
	case g.PostponesLoading() && r.All&command.Loading == 0:
		return c.waitFor(c.Server.Gates.WaitForStart())
	case g&(gate.Loading|gate.OtherData|gate.AsyncLoading) != 0 && !passesLoad(g, r):
		return c.refusePassing(ErrLoading)
	case g&gate.Recovery != 0 && r.All&command.Loading == 0 && !passesRecovery(g, r.Spec):
		return c.refusePassing(ErrRecovery)
	case g.AnyPause():
		return c.waitIf(c.checkPauses())
	}
	return Admitted
}

// TellsStuck reports whether a command gets ErrStuck. A slow script has its own reply, BUSY, which says how to end it.
func (s *Server) TellsStuck(g gate.Set, cl *clients.Client, spec *command.Spec) bool {
	if g&gate.Stuck == 0 || spec.Flags&command.HealthCheck == 0 {
		return false
	}
	return cl.Rule().Gates == clients.ClientGates && !s.ScriptBusy()
}

// OnlyListens reports whether the subscriptions of a RESP2 client forbid a command.
func OnlyListens(cl *clients.Client, spec *command.Spec) bool {
	return cl.Subscriber.Any() && !cl.RESP3() && spec.Flags&command.AllowSubscribed == 0
}

// ErrOnlyListens returns the reply to such a command.
func ErrOnlyListens(spec *command.Spec) string {
	return "ERR Can't execute '" + spec.Full + "': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context"
}

// needsPrimary reports whether a node that has left its role would give the request old data, or pause it for good.
func (c *Check) needsPrimary() bool {
	usesData := c.Request.All&(command.ReadOnly|request.Logs) != 0
	return !c.Client.Parked() && (usesData || c.beginsWatch())
}

// wantsRedirect reports whether a replica's client has asked to be sent to the primary with such a request.
func (c *Check) wantsRedirect() bool {
	flags, all := c.Client.Flags, c.Request.All
	readsPrimary := all&command.ReadOnly != 0 && flags&clients.FlagReadOnly == 0
	return flags&clients.FlagRedirect != 0 && (all&command.Write != 0 || readsPrimary)
}

// beginsWatch reports whether the request is a connection's first WATCH, in a cluster.
func (c *Check) beginsWatch() bool {
	first := c.Client.Watcher.Len() == 0 && !c.Client.InMulti()
	return c.Request.Spec.Proxy == command.Watches && c.Terms.View.Cluster && first
}

// usesData reports whether a request may read or write keys, or anything else that is replicated.
func usesData(r *request.Request) bool {
	return r.All&(command.ReadOnly|command.Write|command.ShowsData) != 0 || r.RunsScript()
}

// passesLoad reports whether a command runs although data is being loaded.
func passesLoad(g gate.Set, r *request.Request) bool {
	switch {
	case r.Own&command.AllowFullSync != 0 && g&(gate.Replica|gate.Recovery) == gate.Replica:
		return true
	case g&(gate.Loading|gate.OtherData) != 0 && r.All&command.Loading == 0:
		return false
	}
	return g&gate.AsyncLoading == 0 || r.Own&command.NoAsyncLoading == 0
}

// passesRecovery reports whether a command that cannot run during a load runs on a primary that may have old data.
func passesRecovery(g gate.Set, spec *command.Spec) bool {
	return spec.Flags&command.AllowRecovery != 0 || (g&gate.Waiting != 0 && spec.Flags&command.AllowWaiting != 0)
}

// checkPauses asks whether a pause stops the request.
func (c *Check) checkPauses() (w gate.Wait, stops bool) {
	r := &c.Request
	q := gate.Request{Access: r.Access(), Keys: r.Ctx.Keys}
	r.Each(c.Server.Store, func(_ request.Part, db *store.DB) {
		if !slices.Contains(q.DBs, db.Index()) {
			q.DBs = append(q.DBs, db.Index())
		}
	})

	if p := r.Program(); p != nil && p.Undeclared && c.Locks.Undeclared() && !c.Locks.Confined() {
		q.Access |= gate.AnyKey
	}
	if clients.LogsInNode(r.Spec, r.Ctx.Argv) {
		q.Access |= gate.Exempt
	}
	if c.beginsWatch() {
		q.Access |= gate.BeginsWatch
	}
	if r.Ctx.Retry {
		q.Access |= gate.Blocked
	}
	return c.Server.Gates.Check(c.Terms.Gates, &q)
}

// checkImport is checkGates for a session that brings slots from another node.
func (c *Check) checkImport() Verdict {
	g, f, keys := c.Terms.Gates, c.Request.Spec.Flags, c.Request.Ctx.Keys
	bringsFunctions := c.Client.Rule().Gates == clients.PullGates && f&command.RestoresFunctions != 0
	bringsKeys := BringsKeys(c.Request.Spec) && len(keys) > 0
	switch {
	case f&(command.SyncsSlots|command.SelectsDB) != 0:
		return Admitted
	case !bringsFunctions && !bringsKeys:
		return c.Refuse(errImportWhat)
	case g&gate.Replica != 0:
		return c.Refuse(ErrReadOnly)
	case g&gate.Loading != 0:
		return c.Refuse(ErrLoading)
	case g&gate.OOM != 0 && f&command.DenyOOM != 0:
		return c.Refuse(errOOM)
	case g&gate.Misconf != 0:
		return c.Refuse(*c.Terms.misconf)
	}

	if text := c.Server.ImportRefusal(keys); text != "" {
		return c.Refuse(text)
	}
	return c.waitIf(c.Server.Gates.Check(g, &gate.Request{Access: gate.Writes}))
}

// BringsKeys reports whether an import may run a command that has keys.
func BringsKeys(spec *command.Spec) bool {
	return spec.Flags&(command.Write|command.ReplicatedRead|command.WritesCache) != 0
}

// ImportsFreely reports whether such a command depends on nothing but ImportRefusal, once keys have been evicted for it.
func ImportsFreely(g gate.Set) bool {
	return g&(gate.Replica|gate.Loading|gate.OOM|gate.Misconf|gate.Asleep) == 0 && !g.AnyPause()
}

// ImportRefusal returns the error for an import's command on some keys, or "". The caller holds their locks.
func (s *Server) ImportRefusal(keys []command.Key) string {
	for _, k := range keys {
		if !s.Store.SlotArriving(k.Slot) {
			return errNotImporting
		}
	}
	return ""
}
