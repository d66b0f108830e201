package feed

import (
	"sync/atomic"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/durable/changelog"
)

const (
	errWaitReplica    = "ERR WAIT cannot be used with replica instances. Please also note that if a replica is configured to be writable (which is not the default) writes to replicas are just local and are not propagated."
	errWaitAOFReplica = "ERR WAITAOF cannot be used with replica instances. Please also note that writes to replicas are just local and are not propagated."
	errWaitAOFLocal   = "ERR WAITAOF cannot be used when numlocal is set but appendonly is disabled."
	errTimeoutInt     = "ERR timeout is not an integer or out of range"
)

// wait is a client in WAIT or WAITAOF. It is woken when enough replicas have
// acknowledged; its answer is the number at that moment.
type wait struct {
	s       engine.Waiter
	parking engine.Parking
	await   chan struct{}  // for Await, which listens here instead of a session; bound 1
	target  changelog.Mark // after the client's last write
	local   int            // WAITAOF: the own disk must have it too
	want    int            // replicas
	where   medium         // at the replicas
	excuses bool           // replicas that load or have left count as having it

	met atomic.Pointer[copies] // what the client was woken for
}

// copies counts the places that have what a wait asks for.
type copies struct{ local, replicas int }

func (w *wait) metBy(c copies) bool { return c.local >= w.local && c.replicas >= w.want }

// Wait implements WAIT numreplicas timeout.
func (r *Replicas) Wait(c *command.Ctx) {
	if r.node.IsReplica() {
		c.Error(errWaitReplica)
		return
	}
	s := engine.SessionOf(c).Waiter()
	n, ok := command.ParseInt(c.Arg(1))
	if !ok {
		c.Error(command.ErrNotInteger)
		return
	}
	timeout, ok := waitTimeout(c, c.Arg(2))
	if !ok {
		return
	}
	w := &wait{s: s, target: r.log.End().At(s.LogOffset()), want: int(n)}
	if got := r.count(w); got >= w.want || !c.MayBlock {
		c.Int(int64(got))
		return
	}
	r.park(c, w, timeout, func() { c.Int(int64(r.copies(w).replicas)) })
}

// WaitAOF implements WAITAOF numlocal numreplicas timeout.
func (r *Replicas) WaitAOF(c *command.Ctx) {
	s := engine.SessionOf(c).Waiter()
	local, ok := command.ParseInt(c.Arg(1))
	if !ok || local < 0 || local > 1 {
		c.Error(command.ErrOutOfRange + ", value must between 0 and 1")
		return
	}
	n, ok := command.ParseInt(c.Arg(2))
	if !ok || n < 0 {
		c.Error(command.ErrMustPositive)
		return
	}
	timeout, ok := waitTimeout(c, c.Arg(3))
	if !ok {
		return
	}
	if r.node.IsReplica() {
		c.Error(errWaitAOFReplica)
		return
	}
	if _, on := r.log.Durable(); local > 0 && !on {
		c.Error(errWaitAOFLocal)
		return
	}
	w := &wait{s: s, target: r.log.End().At(s.LogOffset()), local: int(local), want: int(n), where: onDisk}
	reply := func(got copies) {
		c.Array(2)
		c.Int(int64(got.local))
		c.Int(int64(got.replicas))
	}
	if got := r.copies(w); w.metBy(got) || !c.MayBlock {
		reply(got)
		return
	}
	r.park(c, w, timeout, func() { reply(r.copies(w)) })
}

func waitTimeout(c *command.Ctx, arg []byte) (ms int64, ok bool) {
	ms, ok = command.ParseInt(arg)
	switch {
	case !ok:
		c.Error(errTimeoutInt)
		return 0, false
	case ms < 0:
		c.Error(command.ErrTimeoutNeg)
		return 0, false
	case ms > 0 && ms > (1<<63-1)-c.Now:
		c.Error(command.ErrTimeout[:len("ERR timeout is ")] + "out of range")
		return 0, false
	}
	return ms, true
}

// park blocks the client until enough replicas have answered, or the timeout.
func (r *Replicas) park(c *command.Ctx, w *wait, timeoutMs int64, reply func()) {
	deadline := int64(0)
	if timeoutMs > 0 {
		deadline = c.Now + timeoutMs
	}
	r.parkUntil(w, deadline, func(bool) { reply() })
}

func (r *Replicas) parkUntil(w *wait, deadlineMs int64, reply func(interrupted bool)) {
	w.parking = w.s.ParkUntil(deadlineMs, func(interrupted bool) {
		r.mu.Lock()
		r.waits.remove(w)
		r.mu.Unlock()
		reply(interrupted)
	})
	// The session is not answered before this command has returned.
	r.mu.Lock()
	r.waits.add(w)
	r.mu.Unlock()
	// Whatever would end the wait may have happened since the command checked for it.
	switch _, logged := r.log.Durable(); {
	case r.node.IsReplica():
		w.parking.RoleLost()
	case w.local > 0 && !logged:
		w.parking.Fail(errWaitAOFLocal)
	default:
		r.askAcks(w.target)
		r.wakeIfMet(w)
	}
}

func (r *Replicas) wakeIfMet(w *wait) {
	switch got := r.copies(w); {
	case !w.metBy(got):
	case w.await != nil:
		select {
		case w.await <- struct{}{}:
		default:
		}
	default:
		w.met.Store(new(got))
		w.parking.Wake()
	}
}

// askAcks puts a GETACK into the stream, unless there is one after target already.
func (r *Replicas) askAcks(target changelog.Mark) {
	if r.node.Cluster != nil && r.e.Gates.Load().RoleUndecided() {
		return // the offset must not change; ACKs arrive every second anyway
	}
	if r.node.IsReplica() {
		return // it only passes on the stream of its primary
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.getackEnd.Covers(target) && r.getackEnd != target {
		return
	}
	end := r.log.AppendControl(getackCommand)
	r.getackEnd = r.log.End().At(end)
}

func (r *Replicas) enough(w *wait) bool { return w.metBy(r.copies(w)) }

// copies returns the counts at the moment when w was woken, or else the present ones.
func (r *Replicas) copies(w *wait) copies {
	if met := w.met.Load(); met != nil {
		return *met
	}
	return copies{r.localCount(w), r.count(w)}
}

// count returns how many replicas have what w waits for.
func (r *Replicas) count(w *wait) (n int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.countLocked(w)
}

func (r *Replicas) countLocked(w *wait) (n int) {
	if w.excuses {
		return w.want - r.owingLocked(w.target, w.where)
	}
	for _, p := range r.peers {
		if p.hasLocked(w.target, w.where) {
			n++
		}
	}
	return n
}

// localCount returns 1 if the own disk has what w waits for, else 0.
func (r *Replicas) localCount(w *wait) int {
	if r.durableMark().Covers(w.target) {
		return 1
	}
	return 0
}

// durableMark returns how much of the stream is on the own disk. The caller does not hold r.mu.
func (r *Replicas) durableMark() changelog.Mark {
	off, on := r.log.Durable()
	if !on {
		return changelog.Mark{}
	}
	return r.log.End().At(off)
}

// checkWaits wakes the clients whose wait is over. The AOF calls it after an fsync. Any
// goroutine may call it, without locks.
func (r *Replicas) checkWaits() {
	r.mu.Lock()
	waiting := len(r.waits) > 0
	r.mu.Unlock()
	if !waiting {
		return
	}

	durable := r.durableMark()
	r.mu.Lock()
	wake := r.waits.met(func(w *wait) bool { return r.countLocked(w) >= w.want && (w.local == 0 || durable.Covers(w.target)) })
	r.mu.Unlock()
	for _, w := range wake {
		r.wakeIfMet(w)
	}
}

// Unlogged is called when the append-only file has ended: who waits for the own disk would
// wait for ever.
func (r *Replicas) Unlogged() {
	r.mu.Lock()
	end := r.waits.met(func(w *wait) bool { return w.local > 0 })
	r.mu.Unlock()
	for _, w := range end {
		w.parking.Fail(errWaitAOFLocal)
	}
}

// AOFSynced is called when the append-only file has reached the disk.
func (r *Replicas) AOFSynced() {
	r.checkWaits()
	r.tellIfOwed()
}
