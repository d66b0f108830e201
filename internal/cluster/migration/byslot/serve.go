package byslot

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/clients"
	"github.com/skeindb/skein/internal/command/engine"
)

// The source's replies to SYNC and RDBCHANNEL. For a Skein target the first is followed by the
// source's cluster-slot-migration-write-pause-timeout.
const (
	replySync     = "RDBCHANNELSYNCSLOTS"
	replySnapshot = "SLOTSSNAPSHOT"
)

var streamEOF = resp.AppendCommandStrings(nil, "CLUSTER", "SYNCSLOTS", "STREAM-EOF")

// visitor records what a target has announced about itself on an internal connection. It belongs to
// the session's goroutine, and does not change once the connection is a channel.
type visitor struct {
	node string
	job  string // the name that a Skein target has for this attempt; "" for a Redis
	safe bool
	x    *exporter // set by SYNC
}

func visitorOf(cl *clients.Client) *visitor {
	v, ok := cl.Link.Replica.(*visitor)
	if !ok {
		v = new(visitor)
		cl.Link.Replica = v
	}
	return v
}

// Heard implements clients.ReplicaPeer.
func (*visitor) Heard() {}

// Closed implements clients.ReplicaPeer. It may be called under slot locks, by a CLIENT KILL in a
// transaction.
func (v *visitor) Closed() {
	if x := v.x; x != nil {
		x.m.spawn(func() { x.step(Event{Kind: EvLost, Text: "Connection lost to target node"}) })
	}
}

// configure runs CLUSTER SYNCSLOTS CONF from a target.
func (m *Mover) configure(c *command.Ctx, v *visitor, args [][]byte) {
	for ; len(args) > 0; args = args[2:] {
		switch option, value := args[0], string(args[1]); {
		case command.Word(option, "node-id"):
			if _, known := m.o.Cluster.Node(value); !known {
				c.Error("ERR Node " + printable(args[1]) + " not found in cluster")
				return
			}
			v.node = value
		case command.Word(option, "capa"):
			if capa, job, _ := strings.Cut(value, ":"); (capa == capability || capa == safeCapability) && isID([]byte(job)) {
				v.job, v.safe = job, capa == safeCapability
			}
		default:
			c.Error("ERR Unknown option " + printable(option))
			return
		}
	}
	c.OK()
}

// serve runs CLUSTER SYNCSLOTS SYNC, which begins an attempt at the source and makes the connection
// its main channel.
func (m *Mover) serve(c *command.Ctx, v *visitor, id []byte, ranges [][]byte) {
	if m.o.AwaitTargets != nil {
		m.o.AwaitTargets(c, []byte(v.node))
	}

	slots, errText := parseTaskRanges(ranges)
	if errText == "" {
		errText = m.mayServe(v, id, &slots)
	}
	if errText != "" {
		c.Error(errText)
		return
	}
	s, settings := engine.SessionOf(c), m.o.Settings()
	j := Job{Name: cmp.Or(v.job, newName()), Task: string(id), Slots: slots, Source: m.o.Cluster.MyID(), Target: v.node, Redis: !v.safe, Safe: v.safe}
	m.makeRoom(&j)
	m.mu.Lock()
	t := m.task
	switch {
	case m.closed || t != nil && !(t.isFor(&j) && t.waits()) || m.exportingLocked(&slots) >= 0:
		m.mu.Unlock()
		c.Error("ERR Another ASM task is already in progress")
		return
	case t != nil:
		t.retries++
	default:
		t = m.newTaskLocked(j.Task, false, &slots, j.Source, j.Target)
		t.started = t.created
	}
	x := m.newExporter(j)
	x.task, x.conn = t, newSessionConn(s.Client.Conn())
	if j.Redis {
		x.channels = &channels{toRedis: v.job == "", opened: make(chan *sessionConn, 1), began: m.now().Mono}
		x.recs.redis = x.channels.toRedis
	}
	t.job, t.step, t.state = &x.x.Job, x.step, x.x.taskState()
	m.exports = append(m.exports, x)
	m.wg.Add(1)
	m.mu.Unlock()

	v.x = x
	if v.job == "" {
		c.Simple(replySync)
	} else {
		c.Simple(replySync + " " + strconv.FormatInt(settings.WritePause.Milliseconds(), 10))
	}
	s.BecomeReplica()
	m.o.Log.Info("Slot migration was asked for", "task", j.Task, "slots", slots.String(), "node", j.Target)
	go func() { // only now, so that the reply comes first
		defer m.wg.Done()
		x.run()
	}()
}

// mayServe returns why slots cannot go to a visitor, or "".
func (m *Mover) mayServe(v *visitor, id []byte, slots *Slots) (errText string) {
	source, problem := m.sourceOf(slots)
	target, known := m.o.Cluster.Node(v.node)
	switch safe := m.o.Settings().Safe; {
	case v.x != nil:
		return "ERR Another ASM task is already in progress"
	case !isID(id):
		return "ERR Invalid task id"
	case problem != "":
		return "ERR " + problem
	case source != m.o.Cluster.MyID():
		return "ERR This node is not the owner of the slots"
	case !known || !target.Primary || v.node == source:
		return "ERR Destination node " + v.node + " is not a master"
	case target.Refusal != "":
		return target.Refusal
	case safe && v.job == "":
		return "ERR " + errSafeWithRedis
	case safe != v.safe:
		return errSafeDiffers
	case v.job == "" && m.usesOtherDatabases(slots):
		return "ERR " + errOtherDatabases
	}
	return m.openError(slots)
}

const errOtherDatabases = "The slots have keys outside database 0, which is the only one that a Redis cluster has"

func (m *Mover) usesOtherDatabases(slots *Slots) bool {
	st := m.o.Engine.Store
	return st.DBs() > 1 && !slots.All(func(slot int) bool {
		for db := 1; db < st.DBs(); db++ {
			if st.DB(db).SlotLen(uint16(slot)) > 0 {
				return false
			}
		}
		return true
	})
}

// isFor reports whether j is an attempt of this task. The caller holds Mover.mu.
func (t *task) isFor(j *Job) bool {
	return !t.imports && t.id == j.Task && t.target == j.Target && t.slots == j.Slots
}

// makeRoom ends what would be in the way of a new attempt: another task that has failed, or the
// previous attempt of the same task. A target that asks again has given that one up.
func (m *Mover) makeRoom(j *Job) {
	m.mu.Lock()
	same := m.task != nil && m.task.isFor(j)
	m.mu.Unlock()
	if !same {
		m.replaceFailedTask("new migration requested")
		return
	}
	for _, x := range m.allExports() {
		if x.task == nil {
			continue
		}
		x.step(Event{Kind: EvLost, Text: "Connection lost to target node"})
		x.step(Event{Kind: EvProbed, Node: j.Target, Text: probeNever})
		if x.state().Final() {
			select {
			case <-x.ended:
			case <-time.After(cleaningPatience):
			}
		}
	}
}

// serveSnapshot runs CLUSTER SYNCSLOTS RDBCHANNEL, which makes the connection the snapshot channel.
func (m *Mover) serveSnapshot(c *command.Ctx, id string) {
	s := engine.SessionOf(c)
	for _, x := range m.allExports() {
		if ch := x.channels; ch != nil && x.task.id == id && visitorOf(&s.Client).x == nil && ch.claimed.CompareAndSwap(false, true) {
			s.BecomeReplica()
			conn := newSessionConn(s.Client.Conn())
			context.AfterFunc(x.ctx, func() { conn.Close() })
			ch.opened <- conn
			return
		}
	}
	c.Error("ERR No slot migration task in progress")
}

// channels is the part of an exporter that speaks Redis's protocol: it has the snapshot channel, and
// translates the machine's messages.
type channels struct {
	toRedis bool // the target is a Redis
	began   int64
	opened  chan *sessionConn // capacity 1
	claimed atomic.Bool       // RDBCHANNEL has come

	// For the exporter's goroutine only.
	snapshot *sessionConn
	aliveAt  time.Time
	endAside func() // ends the goroutine that sends effects during the snapshot; nil: none runs

	failedCommands string       // of a Redis target, before anything was sent
	caughtUpAt     atomic.Int64 // Mono + 1 of the first ACK that asked for the pause; 0: none yet
}

// accept brings a job whose target has connected to the state waiting-to-snapshot, and reports
// whether it got there.
func (x *exporter) accept() bool {
	if ch := x.channels; ch != nil {
		select {
		case ch.snapshot = <-ch.opened:
		case <-x.ctx.Done(): // the machine does not wait longer than Silence
			return false
		}
		if ch.toRedis {
			err := x.visitTarget(0, func(_ *peer, t redisTarget) error {
				ch.failedCommands = t.failedCommands
				return nil
			})
			if err != nil {
				return false
			}
		}
	}
	redis := len(x.m.redisReplicas(x.ctx)) > 0
	x.hasRedisReplica.Store(redis)
	x.step(Event{Kind: EvAccepted})
	x.tellNote()
	return true
}

// tellNote tells Redis replicas how far an attempt is, so that one that takes over deletes the keys
// of slots that have left.
func (x *exporter) tellNote() {
	if x.hasRedisReplica.Load() {
		x.m.mu.Lock()
		text := x.x.note()
		x.m.mu.Unlock()
		x.m.tellNote(text, true)
	}
}

// beginSnapshot sends what precedes the keys, and begins to send the effects. That needs a goroutine
// of its own, because the target may stop reading them until it has the whole snapshot.
func (x *exporter) beginSnapshot(functions [][]byte) bool {
	stop := make(chan struct{})
	var aside sync.WaitGroup
	x.channels.endAside = func() {
		close(stop)
		aside.Wait()
	}
	aside.Go(func() {
		for x.pump(-1) {
			wake := x.tail.Wake()
			if x.tail.Lag() > 0 {
				wake = nil
			}
			if !sleepUnless(stop, wake) {
				return
			}
		}
	})
	head := resp.AppendCommandStrings([]byte("+"+replySnapshot+"\r\n"), restoreFunctions(functions)...)
	return x.writeSnapshot(head)
}

// sleepUnless waits a moment for wake, unless that is nil. It returns false once stop is closed.
func sleepUnless(stop, wake <-chan struct{}) bool {
	if wake != nil {
		select {
		case <-wake:
		case <-stop:
		case <-time.After(20 * time.Millisecond):
		}
	}
	select {
	case <-stop:
		return false
	default:
		return true
	}
}

// sendRecords sends the keys that the walk and the writers have put out.
func (x *exporter) sendRecords() bool {
	x.spare, _ = x.recs.take(x.spare) // none are large
	for recs := x.spare; len(recs) > 0; {
		n := min(len(recs), pieceMax)
		if !x.writeSnapshot(recs[:n]) {
			return false
		}
		recs = recs[n:]
		x.slow()
	}
	return true
}

func (x *exporter) writeSnapshot(b []byte) bool {
	conn := x.channels.snapshot
	conn.SetWriteDeadline(time.Now().Add(x.m.o.Settings().Silence))
	n, err := conn.Write(b)
	x.m.stats.BytesOut.Add(int64(n))
	if err != nil {
		x.step(Event{Kind: EvLost, Text: fmt.Sprintf("Connection lost to target node: %v", err)})
		return false
	}
	x.step(Event{Kind: EvMsg, Msg: &Msg{Kind: MsgAck}}) // a Redis says nothing before it has the snapshot
	return true
}

// keepAlive sends an empty line once a second, while the snapshot waits for its turn.
func (x *exporter) keepAlive() {
	if ch := x.channels; time.Since(ch.aliveAt) >= time.Second {
		ch.aliveAt = time.Now()
		x.writeSnapshot([]byte("\n"))
	}
}

// hearOffset handles CLUSTER SYNCSLOTS ACK state offset.
func (x *exporter) hearOffset(state string, offset int64) {
	ch := x.channels
	if ch == nil {
		return
	}
	x.confirmed(offset)
	x.step(Event{Kind: EvMsg, Msg: &Msg{Kind: MsgAck}})
	if state == taskCaughtUp && ch.caughtUpAt.CompareAndSwap(0, x.m.now().Mono+1) {
		x.m.spawn(x.requestPause)
	}
}

// lookAtDrain ends a job whose target does not catch up.
func (x *exporter) lookAtDrain() {
	if x.channels == nil {
		return
	}
	at := x.channels.caughtUpAt.Load()
	if at != 0 && x.m.now().Mono-at > max(x.m.o.Settings().DrainTimeout.Milliseconds(), 2*(at-x.channels.began)) {
		x.fail("Sync buffer drain timeout")
	}
}

// requestPause asks for the pause in the target's name, once a Redis target's replicas follow it
// closely. A Skein target has waited for its replicas before it sent the ACK.
func (x *exporter) requestPause() {
	for x.channels.toRedis {
		ok, err := x.confirm(time.Duration(2*x.x.lim.PausedReplicasMax) * time.Millisecond)
		if err != nil || x.ctx.Err() != nil {
			return
		}
		if ok {
			break
		}
	}
	x.step(Event{Kind: EvMsg, Msg: &Msg{Kind: MsgPause}})
}

// sendTranslated sends what stands for a message of the machine in Redis's protocol.
func (x *exporter) sendTranslated(msg *Msg) {
	switch msg.Kind {
	case MsgEOF:
		x.writeSnapshot(msg.Append(nil))
	case MsgPaused:
		// STREAM-EOF cannot be taken back, so it waits until the target has everything. If that takes
		// too long, writes go on and the hand-over begins again.
		if x.awaitApplied(time.Now().Add(time.Duration(x.x.lim.Pause) * time.Millisecond)) {
			x.step(Event{Kind: EvMsg, Msg: &Msg{Kind: MsgFailover}})
			return
		}
		x.step(Event{Kind: EvMsg, Msg: &Msg{Kind: MsgResume}})
		x.m.spawn(x.requestPause)
	case MsgGranted:
		x.write(streamEOF)
	}
}

// awaitApplied reports whether the target has, before the time until, applied everything that was
// sent, and a Redis target's replicas have it too.
func (x *exporter) awaitApplied(until time.Time) bool {
	for x.acked.Load() < x.sent {
		if x.ctx.Err() != nil || time.Now().After(until) {
			return false
		}
		time.Sleep(pollEvery)
	}
	if !x.channels.toRedis {
		return true
	}
	ok, _ := x.confirm(time.Until(until)) // an error has ended the job
	return ok
}

// confirm reports whether the replicas of a Redis target have, within limit, all that it has applied.
// It ends the job if the target has failed to apply a command.
func (x *exporter) confirm(limit time.Duration) (ok bool, err error) {
	err = x.visitTarget(limit, func(p *peer, t redisTarget) (err error) {
		switch {
		case t.failedCommands != x.channels.failedCommands:
			return errors.New("it could not apply a command; its log says which")
		case t.replicas > 0 && x.m.o.Settings().WaitsReplicas:
			ok, err = p.awaitReplicas(t.replicas, limit)
			return err
		}
		ok = true
		return nil
	})
	return ok && err == nil, err
}

// visitTarget calls f, which may take the time wait, with a connection to a Redis target and what its
// INFO says. Any error ends the job.
func (x *exporter) visitTarget(wait time.Duration, f func(*peer, redisTarget) error) error {
	p, err := x.m.logIn(x.ctx, x.target(), connectTime+wait)
	if err == nil {
		defer p.Close()
		defer context.AfterFunc(x.ctx, func() { p.Close() })()
		var t redisTarget
		if t, err = p.inspect(); err == nil {
			err = f(p, t)
		}
	}
	if err != nil {
		x.fail("Failed to verify the target node: %v", err)
	}
	return err
}

// sessionConn is the connection of a session that has become a channel. A write that outlasts its
// deadline closes the connection.
type sessionConn struct {
	conn clients.Conn

	mu       sync.Mutex
	deadline time.Time
	writing  *time.Timer // nil unless a write is in progress
}

func newSessionConn(conn clients.Conn) *sessionConn { return &sessionConn{conn: conn} }

func (c *sessionConn) Write(b []byte) (int, error) {
	c.mu.Lock()
	c.writing = time.AfterFunc(time.Until(c.deadline), c.conn.Close)
	c.mu.Unlock()
	err := c.conn.Write(b)
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.writing.Stop() && err != nil {
		err = os.ErrDeadlineExceeded
	}
	if c.writing = nil; err != nil {
		return 0, err
	}
	return len(b), nil
}

func (c *sessionConn) SetWriteDeadline(t time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.deadline = t; c.writing != nil {
		c.writing.Reset(time.Until(t))
	}
	return nil
}

func (c *sessionConn) Close() error {
	c.conn.Close()
	return nil
}
