package byslot

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/progress"
	"github.com/skeindb/skein/internal/base/resp"
)

// retryEvery is the time between two attempts of a task, as in Redis.
const retryEvery = time.Second

// runImport makes attempts until a task is completed or cancelled.
func (m *Mover) runImport(t *task) {
	flushes := m.o.Engine.Flushes()
	for first := true; ; first = false {
		source, problem := m.sourceOf(&t.slots)
		switch {
		case m.o.Engine.View().Replica:
			m.cancelTask(t, byDemotion)
		case problem != "":
			m.cancelTask(t, problem)
		case source == m.o.Cluster.MyID():
			m.cancelTask(t, "slots owned by myself now")
		case m.o.Engine.Flushes() != flushes:
			m.cancelTask(t, "flush")
		}
		outcome, why := Failed, "Shutting down"
		if t.ctx.Err() == nil {
			m.mu.Lock()
			t.source, t.state, t.started = source, taskConnecting, m.now().Wall
			if !first {
				t.retries++
			}
			m.mu.Unlock()
			outcome, why = m.attempt(t, source)
		}
		m.mu.Lock()
		m.endAttemptLocked(t, outcome, why)
		again := m.task == t
		m.mu.Unlock()
		if !again || m.ctx.Err() != nil {
			return
		}
		select {
		case <-t.ctx.Done():
		case <-time.After(retryEvery):
		}
	}
}

// attempt runs one job of a task from beginning to end.
func (m *Mover) attempt(t *task, source string) (outcome State, why string) {
	e, settings := m.o.Engine, m.o.Settings()
	i := &importer{m: m, name: newName(), source: source, slots: t.slots, safe: settings.Safe, flushes: e.Flushes(),
		redisReplicas: m.redisReplicas(t.ctx)}
	p := &puller{i: i, t: t, over: make(chan struct{}), inbox: newInbox(settings.InboxLimit, &m.stats)}
	i.pull = p
	if err := p.connect(); err != nil {
		m.mu.Lock()
		repeated := t.lastError == err.Error()
		m.mu.Unlock()
		if !repeated && t.ctx.Err() == nil {
			m.o.Log.Warn("Slot import cannot begin, and is tried again every second", "task", t.id, "slots", t.slots.String(), "err", err)
		}
		return Failed, err.Error()
	}
	defer p.hangUp()
	defer context.AfterFunc(m.ctx, p.hangUp)()
	i.s = e.OpenImport(i, p.main.RemoteAddr().String(), p.hangUp)
	j := Job{Name: i.name, Task: t.id, Slots: t.slots, Source: source, Target: m.o.Cluster.MyID(), Redis: !i.safe, Safe: i.safe}
	if errText := m.beginImport(i, j); errText != "" {
		i.s.Client.Link.Import = nil
		i.s.Close()
		return Failed, strings.TrimPrefix(errText, "ERR ")
	}
	m.mu.Lock()
	t.job, t.step = &i.i.Job, i.step
	m.mu.Unlock()
	if t.ctx.Err() != nil { // cancelTask came too early to see the job
		i.step(Event{Kind: EvCancel})
	}
	p.run()
	select {
	case <-p.over:
	case <-m.ctx.Done():
		return Failed, "Shutting down"
	}
	if i.i.State != Success && p.reached == endOfStream && p.redis { // the job is over, so nothing changes it
		p.releaseSource()
	}
	return i.i.State, i.i.Message
}

// puller connects an importer to a source that speaks Redis's protocol. It feeds the session, and
// translates the machine's messages.
type puller struct {
	i     *importer
	t     *task
	main  *peer
	inbox *inbox
	over  chan struct{} // closed when the job is over

	redis    bool  // the source is a Redis
	pauseMs  int64 // how long the source pauses writes at most
	lagBytes int64 // it pauses them when an ACK is no further behind than this

	received atomic.Int64 // bytes of both channels that were passed to apply

	msetexCalls string // at a Redis source, before it began to send

	// For the task's goroutine, which is also the session's.
	rest    []byte // the beginning of a command
	reached streamEnd

	mu       sync.Mutex // held while writing to main
	snapshot *peer
	closed   bool
	applied  int64 // bytes of the main channel
	asking   bool  // ACKs ask for the pause
	acks     []ack // those that may have caused the pause, after the last one that cannot have
}

type ack struct{ offset, at int64 } // at is Mono

// streamEnd is the last end marker that the session has run.
type streamEnd uint8

const (
	noEnd streamEnd = iota
	endOfSnapshot
	endOfStream
)

// ackEvery is the time between two ACKs that ask for the pause.
const ackEvery = 5 * time.Millisecond

// applyStep is by how many bytes the acknowledged offset advances, or by more if they are cheap. A whole block of costly writes can take so
// long that the target seems to have stalled.
const applyStep = 4 << 10

// connect opens the main channel and asks the source for the slots.
func (p *puller) connect() (err error) {
	i, m := p.i, p.i.m
	n, _ := m.o.Cluster.Node(i.source)
	if p.redis = n.Redis; p.redis && i.safe {
		return errors.New(errSafeWithRedis)
	}
	m.awaitCleaning(&i.slots)
	if errText := m.mayImport(&Msg{Source: i.source, Slots: i.slots, Safe: i.safe}, i.redisReplicas); errText != "" {
		return errors.New(strings.TrimPrefix(errText, "ERR "))
	}
	if p.main, err = m.logIn(p.t.ctx, i.source, connectTime); err == nil {
		defer context.AfterFunc(p.t.ctx, func() { p.main.Close() })()
		if err = p.requestSlots(); err != nil {
			p.main.Close()
		}
	}
	if err != nil {
		return fmt.Errorf("Main channel - Failed to sync with source node: %w", err)
	}
	return p.main.SetDeadline(time.Time{}) // from now on the machine notices silence
}

// "skein cluster" moves the slots key by key after an error that contains errNotAtomic.
const (
	errNotAtomic     = client.NotAtomic
	errSafeWithRedis = errNotAtomic + " between a node with cluster-safe-writes and a Redis node"
)

func (p *puller) requestSlots() (err error) {
	i := p.i
	if p.redis {
		if p.pauseMs, p.lagBytes, err = p.main.handOverLimits(); err != nil {
			return err
		}
		if p.msetexCalls, err = p.main.msetexCalls(); err != nil {
			return err
		}
	}
	capa := capability
	if i.safe {
		capa = safeCapability
	}
	if _, err := p.main.do("CLUSTER", "SYNCSLOTS", "CONF", "NODE-ID", i.m.o.Cluster.MyID(), "CAPA", capa+":"+i.name); err != nil {
		return err
	}
	args := []string{"CLUSTER", "SYNCSLOTS", "SYNC", p.t.id}
	i.slots.Ranges(func(first, last int) { args = append(args, strconv.Itoa(first), strconv.Itoa(last)) })
	reply, err := p.main.do(args...)
	if err != nil {
		return err
	}
	word, pause, _ := strings.Cut(reply.Text(), " ")
	if !p.redis {
		p.pauseMs, err = strconv.ParseInt(pause, 10, 64)
	}
	if word != replySync || err != nil {
		return errors.New("unexpected reply to SYNC: " + printable(reply.Str))
	}
	return nil
}

// run applies what the source sends until the job or the connection ends, and closes the session.
func (p *puller) run() {
	i := p.i
	var reader sync.WaitGroup
	reader.Go(func() { p.inbox.fill(p.main.Reader) })
	defer func() {
		p.hangUp()
		reader.Wait()
		i.s.Close()
	}()
	buffered := int64(-1) // bytes that came during the snapshot; -1: the machine knows that they are applied
	if !i.safe {
		if err := p.loadSnapshot(); err != nil {
			i.step(Event{Kind: EvFail, Text: "RDB channel - Failed to sync with the source node: " + err.Error()})
			return
		}
		buffered = p.inbox.len()
	}
	tick := time.NewTicker(ackEvery)
	defer tick.Stop()
	for !i.s.Closing() {
		if buffered == 0 {
			buffered = -1
			i.step(Event{Kind: EvMsg, Msg: &Msg{Kind: MsgEOF}})
		}
		data, ended := p.inbox.take()
		if ended {
			return
		}
		for rest := data; len(rest) > 0; {
			n := min(len(rest), max(applyStep, i.Backlog().CallBytes()))
			p.applyStream(rest[:n])
			p.ackIfDue()
			rest = rest[n:]
		}
		if buffered > 0 {
			buffered = max(buffered-int64(len(data)), 0)
		}
		if data == nil {
			p.ackIfDue()
			select {
			case <-p.inbox.arrived:
			case <-tick.C:
			case <-p.over:
				return
			}
		}
	}
}

// snapshotRead is the most that is read from the snapshot channel at once. It is enough work for all cores.
const snapshotRead = 1 << 20

// loadSnapshot opens the snapshot channel and applies everything up to SNAPSHOT-EOF.
func (p *puller) loadSnapshot() error {
	i := p.i
	ch, err := i.m.logIn(p.t.ctx, i.source, connectTime)
	if err != nil {
		return err
	}
	defer ch.Close()
	p.mu.Lock()
	p.snapshot = ch
	if p.closed {
		ch.Close()
	}
	p.mu.Unlock()
	if _, err := ch.Write(resp.AppendCommandStrings(nil, "CLUSTER", "SYNCSLOTS", "RDBCHANNEL", p.t.id)); err != nil {
		return err
	}
	ch.SetDeadline(time.Time{})
	var line []byte
	for len(line) == 0 { // the source sends empty lines while another snapshot is being made
		if line, err = ch.Line(); err != nil {
			return err
		}
		i.step(Event{Kind: EvHeard})
	}
	if !strings.HasPrefix(string(line), "+"+replySnapshot) {
		return errors.New(printable(line))
	}
	i.step(Event{Kind: EvMsg, Msg: &Msg{Kind: MsgAck, Mark: noMark}})
	buf, arrived := make([]byte, snapshotRead), progress.NewArrived(ch)
	for p.reached == noEnd {
		n, err := arrived.Read(ch, buf)
		if p.apply(buf[:n]); p.reached == noEnd && (err != nil || i.s.Closing()) {
			return errors.New("the connection is closed")
		}
	}
	if p.reached != endOfSnapshot || len(p.rest) > 0 {
		return errors.New("the snapshot does not end with SNAPSHOT-EOF")
	}
	i.s.Client.SelectDB(0)
	return nil
}

// apply runs the commands that data completes, and returns their size.
func (p *puller) apply(data []byte) int {
	p.received.Add(int64(len(data)))
	kept := len(p.rest) > 0
	if kept {
		p.rest = append(p.rest, data...)
		data = p.rest
	}
	n := p.i.s.Feed(data)
	if n == 0 && kept {
		return 0
	}
	if cap(p.rest) > keepBuffer {
		p.rest = nil
	}
	p.rest = append(p.rest[:0], data[n:]...)
	return n
}

// applyStream is apply for the main channel.
func (p *puller) applyStream(data []byte) {
	before := p.reached
	n := int64(p.apply(data))
	if p.reached != endOfStream || before == endOfStream {
		p.mu.Lock()
		p.applied += n
		p.mu.Unlock()
		return
	}
	p.mu.Lock()
	p.applied += n - int64(len(streamEOF))
	p.pruneAcks()
	asked, acks := p.asking, p.acks
	p.asking = false
	p.mu.Unlock()
	if !asked {
		p.i.step(Event{Kind: EvFail, Text: errOutOfTurn})
		return
	}
	if err := p.checkAllWritesSent(); err != nil {
		p.i.step(Event{Kind: EvFail, Text: err.Error()})
		return
	}
	// The source serves writes again pauseMs after the ACK that made it pause them. Half of that
	// time is left for the claim to reach it.
	m := p.i.m
	until := acks[0].at + min(p.pauseMs/2, m.limits().GrantTTL)
	p.i.step(Event{Kind: EvMsg, Msg: &Msg{Kind: MsgPaused, Left: until - m.now().Mono}})
}

// checkAllWritesSent returns an error if a Redis source, whose writes are paused now, may have left
// some writes out of the stream.
func (p *puller) checkAllWritesSent() error {
	if !p.redis {
		return nil
	}
	m := p.i.m
	source, err := m.logIn(m.ctx, p.i.source, connectTime)
	if err != nil {
		return fmt.Errorf("Failed to verify the source node: %w", err)
	}
	defer source.Close()
	calls, err := source.msetexCalls()
	if err != nil {
		return fmt.Errorf("Failed to verify the source node: %w", err)
	}
	if calls != p.msetexCalls {
		return errors.New(errNotAtomic + " from a Redis node that runs MSETEX meanwhile, because it does not send those writes")
	}
	return nil
}

// pruneAcks drops the ACKs that are too far behind to have caused a pause, except the last of them.
// The caller holds p.mu.
func (p *puller) pruneAcks() {
	for len(p.acks) > 1 && p.acks[1].offset+p.lagBytes < p.applied {
		p.acks = p.acks[1:]
	}
}

func (p *puller) ackIfDue() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.asking && p.i.m.now().Mono-p.acks[len(p.acks)-1].at >= ackEvery.Milliseconds() {
		p.ackLocked()
	}
}

func (p *puller) ackLocked() {
	p.acks = append(p.acks, ack{p.applied, p.i.m.now().Mono})
	p.pruneAcks()
	p.writeLocked(appendOffset(taskCaughtUp, p.applied))
}

func appendOffset(state string, offset int64) []byte {
	return resp.AppendCommandStrings(nil, "CLUSTER", "SYNCSLOTS", "ACK", state, strconv.FormatInt(offset, 10))
}

// send gives the source a message of the machine, or what stands for it in Redis's protocol. Any
// goroutine may call it.
func (p *puller) send(msg *Msg) {
	if !p.i.safe && msg.Kind == MsgFailover { // STREAM-EOF was the grant
		p.i.step(Event{Kind: EvMsg, Msg: &Msg{Kind: MsgGranted}})
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.i.safe || msg.Kind == MsgCapa:
		p.writeLocked(msg.Append(nil))
	case msg.Kind == MsgPause:
		p.asking = true
		p.ackLocked()
	case msg.Kind == MsgAck: // with this state it is only a sign of life
		p.writeLocked(appendOffset(taskReceiving, p.applied))
	}
}

// writeLocked sends a message. The messages are small, so a write waits only if the source has
// long stopped reading.
func (p *puller) writeLocked(b []byte) {
	p.main.SetWriteDeadline(time.Now().Add(askTime))
	if _, err := p.main.Write(b); err != nil {
		p.main.Close()
	}
}

// hangUp closes both channels. Any goroutine may call it.
func (p *puller) hangUp() {
	p.main.Close()
	p.inbox.discard()
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed = true; p.snapshot != nil {
		p.snapshot.Close()
	}
}

// releaseSource tells a Redis source that its slots will not be taken. It has paused all writes, and
// would otherwise wait for its timeout.
func (p *puller) releaseSource() {
	m := p.i.m
	if source, err := m.logIn(m.ctx, p.i.source, askTime); err == nil {
		defer source.Close()
		source.do("CLUSTER", "MIGRATION", "CANCEL", "ID", p.t.id) // if this fails, the timeout applies
	}
}
