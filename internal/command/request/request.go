// Package request describes a command once, as a value, for the packages that lock and admit it. EXEC is one such request,
// with the flags, keys and commands of its queue. So those packages ask a Request what it may do, and do not know EXEC.
//
// Request.Set describes a single command, and txn.Queue.Describe a transaction.
//
// Invariant: a Request is valid while its Ctx has the same command and keys. It changes nothing but Ctx.Program, and never waits.
// Only the goroutine that runs the command may use it.
package request

import (
	"slices"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/gate"
	"github.com/skeindb/skein/internal/data/store"
)

// Request is a command whose keys are planned.
type Request struct {
	Spec *command.Spec
	// Ctx has the arguments and the keys. Those of a transaction are the ones of all its commands.
	Ctx *command.Ctx
	// Own has the flags of this call, which a script may have changed by its declarations. All adds those of a
	// transaction's commands, but has Stale and Loading only if each of them has.
	Own, All command.Flags
	// Queue is nil for a single command.
	Queue *Queue
	// DB is the database in which it begins.
	DB     int32
	Traits Traits
}

// Traits are what the flags of a request do not tell.
type Traits uint8

const (
	Global       Traits = 1 << iota // it needs all slot locks
	HasScript                       // it is a transaction with a script
	Alone                           // it must not begin while a script on undeclared keys is halfway
	ChangesRules                    // it is a transaction that changes users or settings
	Aborts                          // it is a transaction that will run none of its commands
)

// Queue is the commands of a transaction.
type Queue struct {
	Parts []Part
	Sent  [][]byte        // EXEC with its own arguments
	Locks store.StripeSet // of their keys, and of the watched ones
}

// Logs are the flags of a command that may append to the change log.
const Logs = command.Write | command.MayReplicate

// Set makes r, which is empty, describe a single command. Resolve completes that, unless the command has OnlyKeys.
func (r *Request) Set(spec *command.Spec, c *command.Ctx, db int) {
	r.Spec, r.Ctx, r.Own, r.All, r.DB = spec, c, spec.Flags, spec.Flags, int32(db)
}

// OnlyKeys reports whether the locks of its keys are all that a command needs.
func OnlyKeys(spec *command.Spec) bool {
	return spec.Flags&(command.Global|command.Freezes|command.Subscribes) == 0 && spec.GlobalIf == nil && spec.Program == nil
}

// Resolve looks up the script that a single command runs, and finds what depends on that and on the arguments.
func (r *Request) Resolve() {
	spec, c := r.Spec, r.Ctx
	if r.Queue != nil {
		return
	}

	alone := spec.Flags&(command.Freezes|command.Subscribes|command.SetsRole) != 0
	if spec.Program != nil {
		c.Program = spec.Program(c.Argv)
		r.Own = spec.CallFlags(c.Program)
		r.All = r.Own
		alone = c.Program != nil && (c.Program.Undeclared || c.Program.Stateful)
	}

	r.Traits &^= Global | Alone
	if alone {
		r.Traits |= Alone
	}
	if spec.NeedsGlobal(c.Argv) {
		r.Traits |= Global
	}
}

// CallFlags returns Own, with command.Global if the arguments demand that.
func (r *Request) CallFlags() command.Flags {
	if r.Is(Global) {
		return r.Own | command.Global
	}
	return r.Own
}

// Is reports whether the request has one of some traits.
func (r *Request) Is(t Traits) bool { return r.Traits&t != 0 }

// Atomic reports whether the request runs other commands: it is a script or a transaction.
func (r *Request) Atomic() bool { return r.Spec.Program != nil || r.Queue != nil }

// RunsScript reports whether the request is a script, or a transaction with one.
func (r *Request) RunsScript() bool { return r.Spec.Program != nil || r.Is(HasScript) }

// Program returns the script that a single command runs, or nil if it runs none or an unknown one. It follows Resolve.
func (r *Request) Program() *command.Program {
	if r.Spec.Program == nil {
		return nil
	}
	return r.Ctx.Program
}

// Outdated reports whether a stateful script was replaced or deleted since Resolve. Its state is then gone. A library
// cannot change once the request has a slot lock.
func (r *Request) Outdated() bool {
	p := r.Program()
	return p != nil && p.Stateful && p != r.Spec.Program(r.Ctx.Argv)
}

// MayWrite reports whether the request may change keys or publish.
func (r *Request) MayWrite() bool { return r.All&Logs != 0 }

// MayWake reports whether the request may serve blocked commands, whatever its scripts declare.
func (r *Request) MayWake() bool { return r.Spec.Flags&Logs != 0 || r.Queue != nil }

// MayGrow reports whether the request may use more memory.
func (r *Request) MayGrow() bool { return r.All&command.DenyOOM != 0 || r.RunsScript() }

// WritesAllKeys reports whether one of its commands may write any key, as FLUSHALL does.
func (r *Request) WritesAllKeys() bool {
	return r.Any(func(p Part) bool { return WritesAllKeys(p.Spec) })
}

// Access returns what the request may do, for the pauses.
func (r *Request) Access() (a gate.Access) {
	var usesData bool
	if r.Queue == nil {
		a = gate.AccessOf(r.Own)
		usesData = r.Program() != nil || r.Own&(Logs|command.ReadOnly) != 0
	} else {
		if r.MayWrite() {
			a |= gate.Writes
		}
		if (r.RunsScript() && r.Is(Global)) || r.WritesAllKeys() {
			a |= gate.AnyKey
		}
		usesData = r.RunsScript() || r.All&command.Write != 0
	}

	if usesData && r.All&command.Loading == 0 {
		a |= gate.UsesData
	}
	return a
}

// Sent returns the arguments as the client has sent them.
func (r *Request) Sent() [][]byte {
	if r.Queue != nil {
		return r.Queue.Sent
	}
	return r.Ctx.Argv
}

// Any reports whether one of the request's commands matches.
func (r *Request) Any(matches func(Part) bool) bool {
	if r.Queue == nil {
		return matches(Part{Spec: r.Spec, Argv: r.Ctx.Argv})
	}
	return slices.ContainsFunc(r.Queue.Parts, matches)
}

// Each visits the request's commands, each with the database that it will run in. It leaves out a transaction's SELECTs.
func (r *Request) Each(st *store.Store, visit func(p Part, db *store.DB)) {
	db := st.DB(int(r.DB))
	if r.Queue == nil {
		visit(Part{Spec: r.Spec, Argv: r.Ctx.Argv}, db)
		return
	}

	for _, p := range r.Queue.Parts {
		if p.Spec.Flags&command.SelectsDB == 0 {
			visit(p, db)
		} else if n, ok := command.ParseInt(p.Argv[1]); ok && n >= 0 && n < int64(st.DBs()) {
			db = st.DB(int(n))
		}
	}
}
