package feed

import (
	"fmt"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/clients"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/durable/changelog"
	"github.com/skeindb/skein/internal/durable/repl/local"
	"github.com/skeindb/skein/internal/durable/role"
)

const (
	errNoPrimaryLink = "NOMASTERLINK Can't SYNC while not connected with my master"
	errFailingOver   = "NOMASTERLINK Can't SYNC while failing over"
	errRecovering    = "LOADING This primary is checking whether a replica has newer data. See cluster_state_reason in its CLUSTER INFO"
	errOtherNode     = "WRONGNODE This is not the node that the replica follows. Its node ID is "
	errOldReplica    = "ERR a full sync without the EOF capability needs a snapshot file, which this server cannot create"
	errUnsharded     = "NOMASTERLINK This cluster has unsharded databases. Only current Skein cluster nodes and tools can replicate it" // after ERR, Redis would try SYNC
)

// PSync implements PSYNC id offset, for a session that is no link yet.
func (r *Replicas) PSync(c *command.Ctx) {
	s := engine.SessionOf(c)
	if !r.maySync(c) {
		return
	}
	off, ok := command.ParseInt(c.Arg(2))
	if !ok {
		r.slog.Warn("Replica " + s.Client.Conn().RemoteAddr() + " asks for synchronization but with a wrong offset")
		c.Error(command.ErrNotInteger)
		return
	}
	p := r.peerOf(&s.Client)
	if r.node.Cluster != nil && !p.unsharded && len(r.e.Store.Pins()) > 0 {
		c.Error(errUnsharded)
		return
	}
	id := string(c.Arg(1))
	r.e.Store.PassGlobal() // a transaction that has cut this replica off ends first
	d, rd, h := r.log.TryContinue(id, off)
	if d != changelog.Continue && r.inGrace(p, id, off, &h) {
		c.Error(errGrace)
		return
	}
	r.slog.Info("Replica " + p.name() + " asks for synchronization")
	switch d {
	case changelog.Continue:
		r.Stats.PartialOK.Add(1)
		r.slog.Info(fmt.Sprintf("Partial resynchronization request from %s accepted. Sending %d bytes of backlog starting from offset %d.", p.name(), h.Next-off, off))
		if p.observer { // it may join the stream without knowing the selected database
			r.log.Reselect()
		}
		p.serveContinue(c, rd, &h)
		return
	case changelog.FullAsked:
		r.slog.Info("Full resync requested by replica " + p.name())
	case changelog.FullID:
		r.Stats.PartialErr.Add(1)
		r.slog.Info(fmt.Sprintf("Partial resynchronization not accepted: Replication ID mismatch (Replica asked for '%s', my replication IDs are '%s' and '%s')", local.Printable(id), h.ID, h.ID2))
	case changelog.FullOffset:
		r.Stats.PartialErr.Add(1)
		r.slog.Info(fmt.Sprintf("Unable to partial resync with replica %s for lack of backlog (Replica request was: %d).", p.name(), off))
	}
	r.startFull(c, p, true)
}

// Sync implements SYNC, which servers older than PSYNC use, and tools that want a
// snapshot.
func (r *Replicas) Sync(c *command.Ctx) {
	s := engine.SessionOf(c)
	if s.Client.IsReplica() || s.Client.IsPrimary() || !r.maySync(c) {
		return
	}
	r.startFull(c, r.peerOf(&s.Client), false)
}

// maySync reports whether replicas can be served. It refuses them while there is no data
// set to send.
func (r *Replicas) maySync(c *command.Ctx) bool {
	st := r.node.Role.State()
	if st.LinkDown() {
		// This replica may have the last copy of its shard, and a cluster that is down refuses reads.
		if !st.Phase.InFullSync() && r.wantsBackup(&engine.SessionOf(c).Client) {
			return true
		}
		c.Error(errNoPrimaryLink)
		return false
	}
	if r.log.InRecovery() {
		if r.wantsCopy(&engine.SessionOf(c).Client) {
			return true
		}
		c.Error(errRecovering)
		return false
	}
	if s := r.held.State(); s.On && (s.Behind || r.barred(c)) {
		c.Error(errNoPrimaryLink) // its data would replace what others have
		return false
	}
	if st.Failover != role.NoFailover {
		c.Error(errFailingOver)
		return false
	}
	return true
}

// wantsBackup reports whether a connection asks only for a snapshot, and will never serve its data.
func (r *Replicas) wantsBackup(client *clients.Client) bool {
	p, ok := client.Link.Replica.(*peer)
	r.mu.Lock()
	defer r.mu.Unlock()
	return ok && p.observer && p.rdbOnly
}

// wantsCopy reports whether a connection asks for a snapshot of this very node, as --rdb does. A backup
// and a replica would take it for the data of the shard.
func (r *Replicas) wantsCopy(client *clients.Client) bool {
	p, ok := client.Link.Replica.(*peer)
	r.mu.Lock()
	defer r.mu.Unlock()
	if !ok || p.isSide {
		return false
	}
	return p.rdbOnly && !p.observer
}

func (r *Replicas) startFull(c *command.Ctx, p *peer, psync bool) {
	if text, refused := r.refusedFull(p); refused {
		c.Error(text)
		return
	}
	r.mu.Lock()
	p.psync = psync
	sized, filter, side := !p.eof, p.filter, p.isSide
	r.mu.Unlock()
	if filter && sized {
		c.Error("ERR Filtered replica requires EOF capability")
		return
	}
	if side && (sized || filter) {
		c.Error("ERR An RDB channel requires EOF capability, and takes no filter")
		return
	}
	if psync && r.offerSide(c, p) {
		return
	}
	if sized && r.node.NewSpool == nil {
		c.Error(errOldReplica)
		return
	}
	r.Stats.Full.Add(1)
	if side {
		p.client.MarkSnapshotOnly()
	}
	p.become(c)
	if filter {
		r.sendFiltered(p)
		return
	}
	r.requestFull(p)
}
