// Package txn keeps a client's transaction between MULTI and EXEC, and makes one request of it. The session admits each
// command before it calls Add. At EXEC it calls Plan, admits the request of Describe like any other, asks Watches.Hold and
// ConditionsHold, and runs Commands one by one. Package effects collects what they do.
//
// Read queue.go, plan.go, watches.go, conditions.go and memory.go.
//
// Invariants:
//
//   - A queued command has its own copy of its arguments, which is valid until the next transaction begins.
//   - After Fail, the transaction runs nothing, and needs no locks for its keys.
//   - The request's locks cover all keys that its commands name, and the watched ones. If a command may use others, it
//     needs the global lock. So EXEC never waits halfway.
//   - Transactions of ordinary size allocate nothing, and a session without a transaction holds no memory for one.
//
// Only the session's owner may use a Queue, except as Each says. Nothing here waits or takes a slot lock.
package txn

import (
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/request"
)

// Queue is the transaction of one client. The zero value is empty.
type Queue struct {
	parts   []request.Part // complete after Plan; until then only the last commands
	flags   command.Flags  // of all queued commands
	lacking command.Flags  // flags that at least one of them lacks
	mem     *Memory        // see Borrow; usually nil
	db      int32          // where the next command to be queued will run
	slot    int16          // of the queued commands' keys, -1 if none has one
	traits  request.Traits // Aborts, and what Plan has found
}

// Begin runs MULTI in a database.
func (q *Queue) Begin(db int) { q.slot, q.db = -1, int32(db) }

// DB returns the database in which the next queued command will run.
func (q *Queue) DB() int { return int(q.db) }

// Select follows a queued SELECT that will succeed.
func (q *Queue) Select(db int) { q.db = int32(db) }

// Slot returns the slot of the last command with keys, or -1. It outlasts Discard.
func (q *Queue) Slot() int { return int(q.slot) }

// Fail says that a command was refused instead of queued.
func (q *Queue) Fail() { q.traits |= request.Aborts }

// Failed reports whether Fail was called since the last Discard.
func (q *Queue) Failed() bool { return q.traits&request.Aborts != 0 }

// Add queues a copy of a command, with its request.Request.CallFlags and its keys. It follows Borrow.
func (q *Queue) Add(p *request.Part, flags command.Flags, keys []command.Key) {
	m := q.mem
	var size int
	p.Argv, size = m.copy(p.Argv)
	m.unshown++
	m.unshownSize += int64(partBytes + size)
	m.queuedBytes += size
	if len(q.parts) == pieceLength {
		m.earlier, q.parts = append(m.earlier, q.parts), make([]request.Part, 0, pieceLength)
	}
	q.parts = append(q.parts, *p)

	q.noteFlags(flags)
	if len(keys) > 0 {
		q.slot = int16(keys[0].Slot)
	}
}

func (q *Queue) noteFlags(f command.Flags) {
	q.flags |= f
	q.lacking |= ^f
}

// Commands returns the commands after Plan.
func (q *Queue) Commands() []request.Part {
	if q.HasConditions() {
		return q.parts[1:]
	}
	return q.parts
}

// Each visits the commands in any order. Another goroutine may call it while the owner waits.
func (q *Queue) Each(visit func(spec *command.Spec, argv [][]byte)) {
	pieces := [][]request.Part{q.parts}
	if q.mem != nil {
		pieces = append(pieces, q.mem.earlier...)
	}

	for _, piece := range pieces {
		for _, p := range piece {
			visit(p.Spec, p.Argv)
		}
	}
}

// TakeGrowth returns the commands and the bytes that were added since its last call.
func (q *Queue) TakeGrowth() (commands int32, bytes int64) {
	if m := q.mem; m != nil && m.unshown != 0 {
		commands, bytes = m.unshown, m.unshownSize
		m.unshown, m.unshownSize = 0, 0
	}
	return commands, bytes
}

// Discard ends the transaction. The bytes of its arguments stay as they are until the next command is queued. argsInUse says
// that their slices must stay too, for work that the commands have postponed.
func (q *Queue) Discard(argsInUse bool) {
	q.flags, q.lacking = 0, 0
	q.traits &^= request.Aborts
	m := q.mem
	if m == nil {
		q.parts = nil
		return
	}

	if m.earlier != nil || q.keptBytes() > 4*blockBytes || m.queuedBytes > 2*blockBytes {
		q.parts, m.buffers = nil, buffers{}
	}
	clear(q.parts)
	clear(m.allArgs[min(1, len(m.allArgs)):]) // EXEC still uses its name
	m.allArgs = m.allArgs[:0]
	if !argsInUse {
		clear(m.args) // long arguments are not in text
	}
	q.parts, m.text, m.args, m.planned.Parts = q.parts[:0], m.text[:0], m.args[:0], nil
	m.planned.Sent = nil
	m.unshown, m.unshownSize, m.queuedBytes = 0, 0, 0
}
