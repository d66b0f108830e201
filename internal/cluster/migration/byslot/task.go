package byslot

import (
	"context"
	"strconv"
	"time"

	"github.com/skeindb/skein/internal/command"
)

// Redis's atomic slot migration (CLUSTER MIGRATION, Redis 8.4). The operator asks the target, which
// creates a task and repeats the migration every second until it succeeds or is cancelled. Each
// attempt is a job like any other, run by the same two state machines; only the connections and the
// messages differ. The target opens two connections to the source and logs in with the cluster's
// internal secret (pull.go, serve.go):
//
//	source                                        target
//	  |  <------------ CONF NODE-ID id, SYNC task   | main channel
//	  |  <--------------------- RDBCHANNEL task     | snapshot channel
//	  | functions, keys, SNAPSHOT-EOF       ------> | snapshot channel: runs them, logs them
//	  | effects                             ------> | main channel: keeps them until the snapshot is in
//	  |  <-------------- ACK wait-stream-eof n      | as REQUEST-PAUSE, once its replicas have caught up
//	  | (writes wait) rest, STREAM-EOF      ------> | as PAUSED and FAILOVER-GRANTED together
//	  |                                             | waits for its replicas, then takes the slots
//
// Redis itself takes the slots without waiting for its replicas, and ignores commands that fail. So
// a source checks both at a Redis target before it sends STREAM-EOF (redis.go).
//
// With safe writes, both nodes must be Skein nodes, and the main channel carries the messages
// of safe.go instead. There is no snapshot channel then.

// task is one CLUSTER MIGRATION IMPORT, at the target or at the source. As in Redis, a node has one
// active task at most. A task that has failed stays active.
type task struct {
	id      string
	imports bool
	slots   Slots
	ctx     context.Context // ends when the task is cancelled
	stop    context.CancelFunc
	done    chan struct{} // closed when the task is archived

	// Guarded by Mover.mu.
	source, target          string
	job                     *Job        // of the running attempt; nil between attempts
	step                    func(Event) // gives an event to that job
	state                   string      // while there is no job
	lastError, cancelledBy  string
	retries, pauseMs        int64
	created, started, ended int64 // Unix ms; -1: not yet
}

// States of a task that are not those of a running job.
const (
	taskNone       = "none"
	taskConnecting = "connecting"
	taskFailed     = "failed"
	taskCanceled   = "canceled"
	taskCompleted  = "completed"
)

// States that a target also reports in its ACK.
const (
	taskReceiving = "accumulate-buffer"
	taskCaughtUp  = "wait-stream-eof"
)

// taskState returns Redis's name for the state of an attempt.
func (j *Job) taskState() string {
	switch s := j.State; {
	case s == Success:
		return taskCompleted
	case s.Final() || s == CleaningUp:
		return taskFailed
	case s == WaitingForAck:
		return "init-rdbchannel"
	case s == ReceivingSnapshot || s == OnPrimary:
		return taskReceiving
	case s == WaitingForPaused:
		return taskCaughtUp
	case j.Import:
		return "takeover"
	case s == FailoverGranted:
		return "stream-eof"
	case s == FailoverPaused:
		return "handoff"
	case s == Replicating || s == WaitingToPause:
		return "send-stream"
	case s == Snapshotting:
		return "send-bulk-and-stream"
	case s == WaitingToSnapshot:
		return "wait-bgsave-start"
	}
	return "wait-rdbchannel"
}

func taskOperation(imports bool) string {
	if imports {
		return "import"
	}
	return "migrate"
}

// shownState returns the state for CLUSTER MIGRATION STATUS. The caller holds Mover.mu.
func (t *task) shownState() string {
	if t.job == nil || t.job.State.Final() || t.job.State == CleaningUp { // the outcome shows together with its reason
		return t.state
	}
	t.state = t.job.taskState()
	return t.state
}

// waits reports whether the task is between two attempts. The caller holds Mover.mu.
func (t *task) waits() bool { return t.job == nil && t.state == taskFailed }

// newTaskLocked makes a task the active one. The caller holds m.mu, and there is no active task.
func (m *Mover) newTaskLocked(id string, imports bool, slots *Slots, source, target string) *task {
	t := &task{id: id, imports: imports, slots: *slots, source: source, target: target, state: taskNone,
		created: m.now().Wall, started: -1, ended: -1, done: make(chan struct{})}
	t.ctx, t.stop = context.WithCancel(m.ctx)
	m.task = t
	return t
}

// endAttemptLocked records the outcome of an attempt, and archives the task unless it may be tried
// again. The caller holds m.mu.
func (m *Mover) endAttemptLocked(t *task, outcome State, why string) {
	t.job, t.step = nil, nil
	switch {
	case outcome == Success:
		t.state, t.lastError = taskCompleted, ""
	case t.cancelledBy != "":
		t.state, t.lastError = taskCanceled, "Cancelled due to "+t.cancelledBy
	case outcome == Cancelled:
		t.state, t.lastError = taskCanceled, "Cancelled due to "+byUser
	default:
		t.state, t.lastError = taskFailed, why
		return
	}
	t.ended = m.now().Wall
	t.stop()
	close(t.done)
	m.task = nil
	m.archive = append([]*task{t}, m.archive...)
	m.archive = m.archive[:min(len(m.archive), m.o.Settings().ArchivedTasks)]
}

const byUser = "user request"

// cancelTask ends a task. An attempt whose slots are already changing hands may still complete it.
func (m *Mover) cancelTask(t *task, reason string) {
	m.mu.Lock()
	if m.task != t || t.cancelledBy != "" {
		m.mu.Unlock()
		return
	}
	t.cancelledBy = reason
	step := t.step
	if !t.imports && t.job == nil { // an import has a goroutine that does this
		m.endAttemptLocked(t, Cancelled, "")
	}
	m.mu.Unlock()
	t.stop()
	if step != nil {
		step(Event{Kind: EvCancel})
	}
}

// awaitArchived waits a moment for a cancelled task to end, and reports whether it has.
func (m *Mover) awaitArchived(t *task) bool {
	limit := time.NewTimer(cleaningPatience)
	defer limit.Stop()
	select {
	case <-t.done:
		return true
	case <-limit.C:
	case <-m.ctx.Done():
	}
	return false
}

func (m *Mover) activeTask() *task {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.task
}

// replaceFailedTask cancels the active task if it has failed, to make room for a new one.
func (m *Mover) replaceFailedTask(reason string) {
	m.mu.Lock()
	t := m.task
	failed := t != nil && t.waits()
	m.mu.Unlock()
	if failed {
		m.cancelTask(t, reason)
		m.awaitArchived(t)
	}
}

// tickTask cancels a failed task at the source that its target cannot try again.
func (m *Mover) tickTask(replica bool) {
	m.mu.Lock()
	t := m.task
	if t == nil || t.imports || !t.waits() {
		m.mu.Unlock()
		return
	}
	target := t.target
	m.mu.Unlock()
	switch _, known := m.o.Cluster.Node(target); {
	case replica:
		m.cancelTask(t, byDemotion)
	case !known:
		m.cancelTask(t, "node deleted")
	case !m.owns(&t.slots):
		m.cancelTask(t, "slots configuration updated")
	}
}

const byDemotion = "switching to replica"

// ActiveTasks returns the number of tasks for CLUSTER INFO. As in Redis, a failed one counts only at
// the target, which tries it again.
func (m *Mover) ActiveTasks() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	if t := m.task; t == nil || !t.imports && t.waits() {
		return 0
	}
	return 1
}

// InTask returns the error reply for CLUSTER SETSLOT if the slot belongs to the active task, else "".
func (m *Mover) InTask(slot int) (errText string) {
	if t := m.activeTask(); t == nil || !t.slots.Has(slot) {
		return ""
	}
	return "ERR Slot " + strconv.Itoa(slot) + " is currently in an active atomic slot migration. CLUSTER SETSLOT cannot be used at this time. " +
		"To perform a legacy slot migration instead, first cancel the ongoing task with CLUSTER MIGRATION CANCEL"
}

// Imports reports whether a task is bringing a slot to this node or to its primary.
func (m *Mover) Imports(slot int) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, t := range m.tracked {
		if t.Task != "" && t.Slots.Has(slot) {
			return true
		}
	}
	return m.task != nil && m.task.imports && m.task.slots.Has(slot)
}

// sourceOf returns the node that owns the slots of a task, or why there can be no such task.
func (m *Mover) sourceOf(slots *Slots) (source, problem string) {
	cl := m.o.Cluster
	if m.o.Engine.View().Replica {
		return "", "slot migration not allowed on replica."
	}
	if importing, migrating := cl.Marked(); importing || migrating {
		return "", "all slot states must be STABLE to start a slot migration task."
	}
	slots.Each(func(slot int) {
		switch o := cl.Owner(slot); {
		case problem != "":
		case o == "":
			problem = "slot has no owner: " + strconv.Itoa(slot)
		case source != "" && o != source:
			problem = "slots belong to different source nodes"
		default:
			source = o
		}
	})
	return source, problem
}

// parseTaskRanges reads pairs of slots, with Redis's error replies. len(args) is even.
func parseTaskRanges(args [][]byte) (slots Slots, errText string) {
	for ; len(args) > 0; args = args[2:] {
		first, ok1 := command.ParseSlot(args[0])
		last, ok2 := command.ParseSlot(args[1])
		switch {
		case !ok1 || !ok2:
			return slots, command.ErrBadSlot
		case first > last:
			return slots, "ERR start slot number " + strconv.Itoa(first) + " is greater than end slot number " + strconv.Itoa(last)
		}
		for slot := first; slot <= last; slot++ {
			if slots.Has(slot) {
				return slots, "ERR Slot " + strconv.Itoa(slot) + " specified multiple times"
			}
			slots.Add(slot)
		}
	}
	return slots, ""
}
