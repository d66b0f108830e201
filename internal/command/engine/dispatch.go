package engine

import (
	"bytes"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/admit"
	"github.com/skeindb/skein/internal/command/clients"
	"github.com/skeindb/skein/internal/command/outage"
	"github.com/skeindb/skein/internal/command/rights"
)

// Dispatcher decides where a session's commands run. Package proxy has one for the clients of the proxy
// port, and one for the connections on which other nodes forward commands.
type Dispatcher interface {
	clients.Port
	// Dispatch runs or answers the commands of a batch in order, and returns how many: all, unless
	// the batch is Stopped or Full. It may wait.
	Dispatch(b Batch) (done int)
	// RefuseSwap returns the error reply to SWAPDB, or "" if it may run on this node. It must not block.
	RefuseSwap() string
	// Interrupt runs CLIENT UNBLOCK for a command that waits outside the engine. Any goroutine may call it.
	Interrupt(errText string) bool
	// Lists is Session.Lists, for a session with that Dispatcher. other may be nil.
	Lists(other Dispatcher) bool
}

// Declined takes the place of the dash in the error reply to a command that has had no effect, and may
// succeed later or on another node. A script can return any error text, but not this. Clients never see it.
const Declined = '?'

// dispatch is the state of a session that has a Dispatcher.
type dispatch struct {
	Dispatcher
	clients.Proxy
	declined  int // the length of the Declined reply that ends the buffer, or 0
	suspended bool
	replyDue  bool            // see RunQueued
	marked    bool            // the batch has used Receipts.Mark
	lasting   <-chan struct{} // ends the last pause that has outlasted briefWait
	worked    int64           // nanoseconds of commands whose replies a link has not sent yet
}

// SetDispatcher makes d dispatch the session's commands, from the next batch on. Call it at most once.
func (s *Session) SetDispatcher(d Dispatcher, o clients.DispatchOptions) {
	state := &dispatch{Dispatcher: d, Proxy: clients.Proxy{Port: d, DispatchOptions: o}}
	s.Client.SetProxy(&state.Proxy)
	s.dispatch.Store(state)
	s.ctx.NoTouch, s.noBlock = o.NoTouch, s.noBlock || o.NoBlock
	if o.RESP3 {
		s.setProtocol(3)
	}
	if o.Link {
		s.become(clients.KindLink)
	}
	s.Client.PublishState()
}

// Dispatcher returns the session's Dispatcher, or nil. Any goroutine may call it.
func (s *Session) Dispatcher() Dispatcher {
	if d := s.dispatch.Load(); d != nil {
		return d.Dispatcher
	}
	return nil
}

// Permits reports whether the session's user may run a command now. A refusal is not recorded.
func (s *Session) Permits(spec *command.Spec, argv [][]byte) bool {
	if !s.e.rules.Limited() {
		return true
	}
	s.Client.FixRights()
	lack, _ := s.missing(spec, argv)
	return lack == rights.LackNothing
}

// Decline says that the command has had no effect, and may succeed later or on another node. It has just got text
// as its error reply.
func (s *Session) Decline(text string) {
	d := s.dispatch.Load()
	if d == nil || !d.Trying || s.effects.InUnit() {
		return
	}
	n := len("-\r\n") + len(text)
	s.replies.markDeclined(n)
	if !s.Client.Parked() {
		d.declined = n
	}
}

// runDispatched is runBatch for a session that may have a Dispatcher.
func (s *Session) runDispatched(cmds int) (ran int, suspended bool) {
	if cmds > 1 {
		s.plans.touch(s.db(), cmds)
	}
	d := s.dispatch.Load()
	if d == nil {
		return s.runBatch(0, cmds), false
	}
	d.suspended = false
	ran = d.Dispatch(Batch{s, d, cmds})
	return ran, d.suspended
}

// Batch is the pipelined commands that a session has parsed. It and their arguments are valid during Dispatch.
type Batch struct {
	s *Session
	d *dispatch
	n int
}

// Len returns the number of commands.
func (b Batch) Len() int { return b.n }

// Command returns command i. spec is nil if the name is unknown.
func (b Batch) Command(i int) (spec *command.Spec, argv [][]byte) {
	return b.s.plans.batch[i].spec, b.s.plans.batch[i].argv
}

// OnlyKey returns the slot of the key's name in command i, if it is known to have exactly one.
func (b Batch) OnlyKey(i int) (slot int, ok bool) {
	p := &b.s.plans.batch[i]
	if !p.has {
		return 0, false
	}
	first, last, step := p.keyRange()
	return int(p.key.Slot), last < first+step
}

// NoTouch reports whether the client has sent CLIENT NO-TOUCH ON.
func (b Batch) NoTouch() bool { return b.s.ctx.NoTouch }

// Quiet reports whether CLIENT REPLY has turned the next reply off.
func (b Batch) Quiet() bool { return b.s.Client.Special&clients.SpecialReply != 0 }

// Stopped reports whether Dispatch must return without using the session again.
func (b Batch) Stopped() bool {
	s := b.s
	if s.blocked.left {
		return true
	}
	if s.Client.Killed() {
		s.replies.closeAfterSending()
	}
	return s.replies.closing || s.blocked.arming || b.d.suspended
}

// Parked reports whether the last command has been parked. It may have ended since.
func (b Batch) Parked() bool { return b.s.blocked.left }

// Suspend makes Feed return after this batch, even if more commands have arrived.
func (b Batch) Suspend() { b.d.suspended = true }

// Run runs command i on this node, wherever its keys belong. It must not read or change their values.
func (b Batch) Run(i int) {
	b.d.Trying = false
	b.s.runBatch(i, i+1)
}

// RunSilently is Run for a command with a short reply, which is dropped.
func (b Batch) RunSilently(i int) {
	mark := b.s.replies.mark()
	b.Run(i)
	b.s.replies.takeBack(mark)
}

// Try runs the commands from one index up to another on this node, and returns the index of the first that
// has not run. If that one was Declined, it has no reply yet, and why is the error. Try may also stop early
// when the replies are long. A blocked command that is declined later replies with the mark.
func (b Batch) Try(from, to int, asking bool) (next int, why outage.Refusal) {
	s, d := b.s, b.d
	d.Trying = true
	if asking {
		s.Client.Flags |= clients.FlagAsking
		to = from + 1
	}
	if next = s.runBatch(from, to); d.declined == 0 {
		return next, outage.Refusal{}
	}
	line := s.replies.cut(s.replies.mark() - replyMark(d.declined))
	d.declined = 0
	return next, outage.Parse(string(line[1 : len(line)-2]))
}

// Replied returns the size of all replies of the session so far.
func (b Batch) Replied() int64 { return int64(b.s.replies.mark()) }

// HasUnsent reports whether some replies have yet to be sent.
func (b Batch) HasUnsent() bool { return b.s.replies.any() }

// Discard ends the session's transaction and its watches.
func (b Batch) Discard() {
	b.s.discardMulti()
	b.s.Client.EndAsking()
}

// Valid reports whether Admit would accept command i, unless Hooks.Interceptor refuses it.
func (b Batch) Valid(i int) bool {
	p := &b.s.plans.batch[i]
	return b.s.invalid(p) == "" && b.s.Permits(p.spec, p.argv)
}

// Admit checks what does not depend on where command i runs: its form, the state of the connection and
// the user's rights. If it returns false, the command has its error reply.
func (b Batch) Admit(i int) bool {
	s, p := b.s, &b.s.plans.batch[i]
	mark := s.replies.mark()
	if text := s.invalid(p); text != "" {
		s.refuse(p.spec, text)
	} else if s.checkRights(p.spec, p.argv) {
		return true
	}
	s.meter.EndCommand()
	s.Answer(p.spec, bytes.Clone(s.replies.cut(mark)))
	return false
}

func (s *Session) invalid(p *planned) (errText string) {
	switch spec := p.spec; {
	case spec == nil:
		return command.UnknownCommand(p.argv)
	case spec.Run == nil || !spec.ArityOK(len(p.argv)) || len(spec.Subs) > 0 && len(p.argv) > 1:
		return s.badCall(spec, p.argv)
	case s.Client.Special == 0:
		return ""
	case admit.OnlyListens(&s.Client, spec):
		return admit.ErrOnlyListens(spec)
	}
	return s.gateSession(p)
}

// Flush sends the replies so far, once the writes of their commands are durable and confirmed.
func (b Batch) Flush() { b.s.endBatch() }

// LogWrites puts the batch's writes into the change log.
func (b Batch) LogWrites() { b.s.effects.FlushDeferred() }

// KeptReply is the size from which Answer takes over a reply instead of copying it.
const KeptReply = 1 << 20

// Answer gives the reply to a command that the session has not run itself. Call it during Dispatch, or
// before Feed.
func (s *Session) Answer(spec *command.Spec, reply []byte) {
	d := s.dispatch.Load()
	due := d.replyDue
	d.replyDue = false

	switch {
	case s.Client.RepliesOff() && !due:
	case len(reply) < KeptReply || s.replies.closing:
		s.replies.Raw(reply)
	default:
		s.sendReplies()
		if !s.replies.closing {
			s.replies.adopt(reply)
		}
	}
	if s.Client.Special&clients.SpecialReply != 0 {
		s.afterSpecial(&planned{spec: spec}, false)
	}
	if s.Client.Special&clients.SpecialTracking != 0 && s.Client.Shown.Queued.Load() < 0 && (spec == nil || spec.Flags&command.KeepsCaching == 0) {
		s.Client.Cache.EndCaching()
	}
	if spec != nil && spec != s.Client.Shown.LastCmd.Load() {
		s.Client.Shown.LastCmd.Store(spec)
	}
	s.meter.Begin(s.e.nanos())
	if s.replies.full() {
		s.endBatch()
	}
}

// RunQueued runs a command about the connection, whose transaction has run on another node, and returns its reply.
// Even if it turns replies off, the next Answer, which is that to EXEC, is sent.
func (s *Session) RunQueued(spec *command.Spec, argv [][]byte) []byte {
	d := s.dispatch.Load()
	d.replyDue = d.replyDue || !s.Client.RepliesOff()

	mark := s.replies.mark()
	s.ctx.Reset(spec, argv)
	spec.Run(&s.ctx)
	s.countCall(s.meter.Calls(), spec, argv, 0)
	return append([]byte(nil), s.replies.cut(mark)...)
}
