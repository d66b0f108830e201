package link

import (
	"bufio"
	"bytes"
	"fmt"
	"slices"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/cluster/proxy/lease"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/command/outage"
)

// Request is a command of a client.
type Request struct {
	Spec *command.Spec
	Argv [][]byte
}

// Repeatable reports whether a command changes nothing.
func (r Request) Repeatable() bool {
	return r.Spec.Flags&(command.Write|command.MayReplicate|command.Admin) == 0 && r.Spec.Group != command.Scripting && r.Spec.Proxy != command.UsesCursor
}

func (r Request) mayWrite() bool { return r.Spec.Flags&(command.Write|command.MayReplicate) != 0 }

// Call is a command, or a transaction, for the owner of one slot. Only a link can make it Refused, and only a
// refusal whose rule has a target lets it be sent again.
type Call struct {
	Request             // EXEC, for a transaction
	Before    []Request // MULTI and the queued commands
	Slot      int
	Private   bool // it needs a link to itself, which the caller releases after an answer
	ManySlots bool // it has keys in several, which the only shard may use together

	repeatable bool
	from       Signature
	treatment  Treatment

	state   State
	refusal outage.Refusal // of the last attempt
	reply   Reply
	queued  Reply // the replies to Before
	link    *Link // the last that it was given to
	sentAt  lease.Reading
}

// State is what has become of a call.
type State uint8

const (
	Fresh    State = iota
	underWay       // the link owns the call
	Refused        // see Call.Refusal
	Answered       // from here on, the call is settled
	Failed         // it is not sent again, and its result says why
	Unknown        // it may have run
)

// NewCall returns a call for one command.
func NewCall(r Request, slot int) *Call {
	return &Call{Request: r, Slot: slot, repeatable: r.Repeatable()}
}

// NewRead is NewCall for a command that changes nothing, whatever its flags say.
func NewRead(r Request, slot int) *Call { return &Call{Request: r, Slot: slot, repeatable: true} }

// Reuse makes a settled call a new one, and keeps its buffers.
func (c *Call) Reuse(r Request, slot int) {
	c.Request, c.Before, c.Slot, c.repeatable = r, c.Before[:0], slot, r.Repeatable()
	c.state, c.refusal.Code, c.from, c.treatment = Fresh, outage.CodeNone, nil, 0
}

// Queue adds a command to a transaction.
func (c *Call) Queue(r Request) {
	c.Before = append(c.Before, r)
	c.repeatable = c.repeatable && r.Repeatable()
}

// Release lets go of the arguments, and of buffers above a size.
func (c *Call) Release(keepBytes int) {
	clear(c.Before)
	c.Argv = nil
	if cap(c.reply)+cap(c.queued) > keepBytes {
		c.reply, c.queued = nil, nil
	}
}

// Sign names the call's client.
func (c *Call) Sign(from Signature) { c.from = from }

// Signed reports whether the call has a client.
func (c *Call) Signed() bool { return c.from != nil }

// Treat adds to the call's treatment, and Waive takes from it.
func (c *Call) Treat(t Treatment) { c.treatment |= t }
func (c *Call) Waive(t Treatment) { c.treatment &^= t }

// depart hands the call to a link. Every attempt passes here.
func (c *Call) depart(now lease.Reading) {
	if !c.Sendable() {
		panic(fmt.Sprintf("link: %s is sent in state %d, after %q", c.Spec, c.state, c.refusal.Text))
	}
	c.state, c.refusal.Code, c.sentAt = underWay, outage.CodeNone, now
}

// read takes the call's replies from a link. The owner repeats a refusal for the rest of a transaction,
// so the last one tells the outcome.
func (c *Call) read(l *Link, r *bufio.Reader) (err error) {
	c.queued, c.reply = c.queued[:0], c.reply[:0]
	if buffered, _ := r.Peek(r.Buffered()); len(c.Before) == 0 {
		if n := shortString(buffered); n > 0 {
			c.state, c.reply = Answered, append(c.reply, buffered[:n]...)
			_, err = r.Discard(n)
			return err
		}
	}
	for range len(c.Before) + 1 {
		if err = l.readPushes(r); err != nil {
			return err
		}
		c.queued = append(c.queued, c.reply...)
		if c.reply, err = AppendReply(c.reply[:0], r); err != nil {
			return err
		} else if string(c.reply) == engine.NothingWritten {
			return errNothingWritten
		}
	}

	c.state = Answered
	if c.reply.Missing() {
		c.refuse(outage.Parse(string(c.reply.Text())))
	}
	if c.refusal.Code == outage.CodeEnded {
		l.retired.Store(true)
		l.p.o.Events.LinkEnded()
	}
	return nil
}

func (c *Call) refuse(why outage.Refusal) {
	c.state, c.refusal = Refused, why
	if why.Rule().End == outage.EndClosed {
		c.state = Unknown
	}
}

// Sendable reports whether the call has yet to be sent, or may be sent again.
func (c *Call) Sendable() bool {
	return c.state == Fresh || (c.state == Refused && c.refusal.Rule().To != outage.Nowhere)
}

// NoRoute stands for an attempt at a Sendable call whose slot has no reachable owner.
func (c *Call) NoRoute() {
	c.depart(c.sentAt)
	c.link = nil
	c.refuse(outage.CodeUnreachable.With("no reachable node serves it"))
}

// Fail settles a call with a reply of the proxy's own, and Abandon with none.
func (c *Call) Fail(r Reply) { c.state, c.reply = Failed, r }
func (c *Call) Abandon()     { c.state = Unknown }

// State returns the state of a call that no link owns, and Settled whether that is final.
func (c *Call) State() State  { return c.state }
func (c *Call) Settled() bool { return c.state >= Answered }

// Succeeded reports whether the owner has replied, and not with an error.
func (c *Call) Succeeded() bool { return c.state == Answered && !c.reply.Failed() }

// Refusal returns why the last attempt has had no reply. If there is none, only its Code is valid.
func (c *Call) Refusal() outage.Refusal { return c.refusal }

// Unsent reports whether this node, and not an owner, has refused the last attempt.
func (c *Call) Unsent() bool {
	code := c.refusal.Code
	return code == outage.CodeUnreachable || code == outage.CodeBusy || code == outage.CodeLinkRefused
}

// Link returns the link of the last attempt, or nil.
func (c *Call) Link() *Link { return c.link }

// Replies returns what the owner has answered: to Before, and to the last command.
func (c *Call) Replies() (queued, last Reply) { return c.queued, c.reply }

// Result returns the reply of a settled call. That is an error unless the call was answered, and never nil.
func (c *Call) Result() Reply {
	if !c.Settled() {
		panic(fmt.Sprintf("link: %s has no result in state %d", c.Spec, c.state))
	}
	if c.state == Unknown {
		return NoReply()
	}
	if len(c.Before) > 0 && c.state == Answered && c.reply.Failed() && !c.queued.Failed() { // the client was told that all commands were queued
		for line := range bytes.Lines(c.queued) {
			if Reply(line).Failed() {
				return resp.AppendError(nil, command.ErrDiscarded+string(Reply(line).Text()))
			}
		}
	}
	return c.reply
}

// TimedOut reports whether the last attempt has waited for all of proxy-timeout at a node that is up. Another one
// would only add load.
func (c *Call) TimedOut() bool {
	late := c.refusal.Code == outage.CodeLate && !c.Private && !c.link.renewable()
	return (late || c.refusal.Code == outage.CodeBusy) && c.link.p.Now()-c.sentAt >= c.link.p.timeout()
}

// Repeatable reports whether the call changes nothing.
func (c *Call) Repeatable() bool { return c.repeatable }

// MayWrite reports whether it may change keys or publish.
func (c *Call) MayWrite() bool { return c.Any(Request.mayWrite) }

// Any reports whether something holds for one of its commands.
func (c *Call) Any(holds func(Request) bool) bool {
	return holds(c.Request) || slices.ContainsFunc(c.Before, holds)
}

// onlyOnKeys reports whether a call has no effects other than messages and writes to the owner's keys.
func (c *Call) onlyOnKeys() bool {
	return !c.Any(func(r Request) bool { return r.Spec.Flags&(command.Admin|command.OwnLocks|command.Freezes) != 0 })
}
