package fault

import (
	"time"

	"github.com/skeindb/skein/internal/base/config"
)

// watermarks has a time for each group: a copy of the data must have every write to the group
// that was acknowledged before it, except those that were already allowed to be lost. 0 means
// that the copy need not have anything.
type watermarks [groupCount]time.Duration

func (w watermarks) lowest(o watermarks) watermarks {
	for i := range w {
		w[i] = min(w[i], o[i])
	}
	return w
}

// holdings is what a node must have, by the promises of docs/reference/persistence.md and by what
// replication was seen to deliver. The node may have more.
type holdings struct {
	has        watermarks    // in memory
	rdb        watermarks    // in dump.rdb
	aofWritten watermarks    // in the AOF, if the machine keeps running
	aofSynced  watermarks    // in the AOF after a power loss
	recent     []stamped     // has, at each sample since the AOF has been current and undisturbed
	noSave     bool          // the last SHUTDOWN said NOSAVE
	tampered   bool          // a step has truncated, deleted or replaced files
	keptAll    bool          // with safe writes: it has all that it confirmed as a member of its shard's last in-sync set
	keptSince  time.Duration // when keptAll last became true

	mark     *mark         // the position in its primary's stream that a replica is to reach next
	syncedAt time.Duration // of the last mark that it has reached
}

type stamped struct {
	at  time.Duration
	has watermarks
}

// A mark is a primary's replication offset at one time, and what it had then.
type mark struct {
	stamped
	primary *process
	offset  int64
}

const (
	aofWriteTime = 300 * time.Millisecond  // within which a replica writes what it has applied
	aofSyncTime  = 2200 * time.Millisecond // "the last second, or two if the disk is slow"
)

// trackReplication raises a replica's watermarks when it reaches a mark.
func (r *run) trackReplication(n *node) {
	p := r.primaryOf(n)
	if p == nil || p == n || !p.up() || p.state.View == nil || p.state.Loading || p.state.Repl.Replica ||
		!n.state.Repl.LinkUp || n.state.Repl.Host != p.ip || !n.net.ConnectedTo(p.net, clientPort) {
		n.mark = nil
		return
	}
	if m := n.mark; m != nil && m.primary == p.process {
		if n.state.Repl.Offset < m.offset {
			return
		}
		n.has, n.syncedAt, n.lacksWrite = m.has, m.at, false
	}
	n.mark = &mark{stamped{r.now(), p.has}, p.process, p.state.Repl.Offset}
}

// trackAOF raises the watermarks of the AOF as time passes.
func (r *run) trackAOF(n *node) {
	n.noteFailedSync()
	if !n.state.AOFCurrent || n.state.Loading || n.paused() || n.disk.failure != "" || r.now()-n.changedAt < 2*sampleEvery {
		n.recent = n.recent[:0]
		return
	}
	n.recent = append(n.recent, stamped{r.now(), n.has})
	syncs := n.cfg.AppendFsync.Get() != config.FsyncNo && !n.cfg.NoAppendfsyncOnRewrite.Get()
	for i := len(n.recent) - 1; i >= 0; i-- {
		if r.now()-n.recent[i].at >= aofWriteTime+2*n.disk.slowest {
			n.aofWritten = n.recent[i].has
			break
		}
	}
	for r.now()-n.recent[0].at >= aofSyncTime+2*n.disk.slowest {
		if syncs {
			n.aofSynced = n.recent[0].has
		}
		n.recent = n.recent[1:]
	}
}

// noteFailedSync applies the rule that a node cuts its AOF to what was synced when an fsync fails.
func (n *node) noteFailedSync() {
	if n.disk.aofSyncFailed {
		n.aofWritten, n.disk.aofSyncFailed = n.aofWritten.lowest(n.aofSynced), false
	}
}

// killed applies the promises about writes that a primary has answered to a process that dies now.
func (r *run) killed(n *node) {
	r.endImports(n)
	n.keptAll = n.keptAll && n.syncsAlways() && len(n.recent) > 0 && r.now()-n.recent[0].at >= aofWriteTime+2*n.disk.slowest
	if len(n.recent) > 0 && r.now()-n.recent[0].at >= aofWriteTime+2*n.disk.slowest {
		for _, g := range r.groups {
			// Writes that the node got by replication or migration were answered by another one.
			if since, leads := g.ledBy(n); !leads || r.now()-since < aofWriteTime+2*n.disk.slowest {
				continue
			}
			n.aofWritten[g.index] = n.has[g.index]
			if n.syncsAlways() {
				n.aofSynced[g.index] = n.has[g.index]
			}
		}
	}
	n.recent, n.mark = nil, nil
}

func (n *node) syncsAlways() bool {
	return n.cfg.AppendFsync.Get() == config.FsyncAlways && !n.cfg.NoAppendfsyncOnRewrite.Get()
}

// shutDown applies the promises of SHUTDOWN: the files are complete.
func (r *run) shutDown(n *node) {
	r.endImports(n)
	n.keptAll = n.keptAll && n.opened && !n.state.Loading && len(n.recent) > 0
	if n.opened && !n.state.Loading {
		if len(n.recent) > 0 {
			n.aofWritten, n.aofSynced = n.has, n.has
		}
		if len(n.cfg.Save.Get()) > 0 && !n.noSave {
			n.rdb = n.has
		}
	}
	n.recent, n.mark = nil, nil
}

// load sets what a starting node must find in its files. It may overwrite either file with that.
func (n *node) load() {
	n.noteFailedSync()
	if n.has = n.rdb; n.cfg.AppendOnly.Get() {
		n.has = n.aofWritten
	}
	n.rdb, n.aofWritten, n.aofSynced = n.rdb.lowest(n.has), n.aofWritten.lowest(n.has), n.aofSynced.lowest(n.has)
	n.syncedAt = longAgo
	n.keptAll = n.keptAll && n.cfg.AppendOnly.Get()
}

// setFiles records that a set of files was replaced.
func (h *holdings) setFiles(set fileSet, rdb, aof watermarks) {
	h.keptAll, h.tampered = false, true
	if set.has("rdb") {
		h.rdb = rdb
	}
	if set.has("aof") {
		h.aofWritten, h.aofSynced = aof, aof
	}
}

// dropGroup records that the node need not have anything of a group any more.
func (n *node) dropGroup(g *group) {
	i := g.index
	n.has[i], n.rdb[i], n.aofWritten[i], n.aofSynced[i] = 0, 0, 0, 0
	for j := range n.recent {
		n.recent[j].has[i] = 0
	}
	if n.mark != nil {
		n.mark.has[i] = 0
	}
	if b := n.disk.backup; b != nil {
		b.rdb[i], b.aof[i] = 0, 0
	}
}

// raise records that a move has brought the node a group's writes up to a time.
func (n *node) raise(g *group, to time.Duration) {
	if n.has[g.index] = to; n.mark != nil {
		n.mark.has[g.index] = to
	}
}

// raiseAOF records that those writes are synced.
func (n *node) raiseAOF(g *group, to time.Duration) {
	n.aofWritten[g.index], n.aofSynced[g.index] = to, to
	for j := range n.recent {
		n.recent[j].has[g.index] = to
	}
}
