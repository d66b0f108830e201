package engine

import (
	"slices"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/admit"
	"github.com/skeindb/skein/internal/command/clients"
	"github.com/skeindb/skein/internal/command/effects"
	"github.com/skeindb/skein/internal/command/route"
)

// With safe writes, a replica applies its primary's writes before they are confirmed. A read runs at once, and its reply
// is held only if it may show such a write (effects.RecentWrites). Waiting first would never end for a key that keeps changing.
//
// If the confirmation does not come, the reply is replaced by a redirection, or by an error if the command has no keys.
// The connection and the other replies of the batch stay.

// heldReads are the replies of a batch that may show unconfirmed writes of the primary.
type heldReads struct {
	replies []heldRead
	running heldRead // what the running command has shown so far
}

// heldRead is the reply to one command, transaction or script.
type heldRead struct {
	from, to replyMark
	offset   int64  // it shows nothing of the stream after this
	slot     uint16 // of its keys

	showsData bool
	showsAll  bool // its offset is that of the last write before its end
	hasKeys   bool
	// final says that the client must not be told that the command has not run.
	final bool
}

// readsAtReplica reports whether the rules of this file apply to the running command. The replies of a
// Dispatcher are not the session's to replace, so they wait as on a primary.
func (s *Session) readsAtReplica() bool {
	v := s.terms.View
	return v.Replica && v.Safe && s.Client.Rule().Checked && s.dispatch.Load() == nil
}

// noteAtReplica is Pending.NoteCommand for such a command. The commands of a transaction and the calls of a script come here one by one.
func (s *Session) noteAtReplica(site callSite) {
	c := &s.ctx
	flags := effects.SafeFlags(c.Spec, true, len(c.Keys) > 0 || site == byScript)
	if site != byClient && mayHaveEffects(c.Spec, site) {
		s.runningRead().final = true
	}
	if flags&(command.ReadOnly|command.Write) != command.ReadOnly {
		s.effects.Pending.NoteFlags(flags)
		return
	}

	s.effects.Pending.NoteHeldRead(flags)
	if (len(c.Keys) > 0 && readsOnlyItsKeys(c.Spec)) || c.Spec.Program != nil {
		s.showKeys(c.Keys)
	} else {
		s.showAll(c.Keys)
	}
}

// readsOnlyItsKeys reports whether a command reads no key but those that it names. With GlobalIf, it may
// read others of their slot even where it needs no further lock.
func readsOnlyItsKeys(spec *command.Spec) bool {
	return spec.NamesKeys() && spec.Flags&(command.Global|command.OwnLocks|command.Linked) == 0 && spec.GlobalIf == nil
}

// mayHaveEffects reports whether a command of a transaction or a script may change the connection or the server.
func mayHaveEffects(spec *command.Spec, site callSite) bool {
	if site == byScript { // it cannot change its client's connection
		return spec.Flags&(command.Write|command.PubSubFlag) != 0
	}
	return spec.Flags&(command.ReadOnly|command.ShowsData|command.HealthCheck) == 0 && spec.Program == nil
}

// noteRevealed records that the reply tells something about the planned keys, or about any key if there are none, although
// no read has run.
func (s *Session) noteRevealed() {
	switch keys := s.ctx.Keys; {
	case !s.readsAtReplica():
		s.effects.Pending.NoteRead()
		return
	case len(keys) > 0:
		s.showKeys(keys)
	default:
		s.showAll(nil)
	}
	s.effects.Pending.NoteHeldRead(0)
}

// showKeys records that the running command shows some keys, and what belongs to no key, such as function libraries.
func (s *Session) showKeys(keys []command.Key) {
	offset := s.e.Effects.Recent.LastOf(keys)
	if !s.e.Effects.Recent.IsConfirmed(offset) {
		r := s.show(keys)
		r.offset = max(r.offset, offset)
	}
}

// showAll records that the running command may show any key, besides those that it names.
func (s *Session) showAll(named []command.Key) { s.show(named).showsAll = true }

func (s *Session) show(keys []command.Key) *heldRead {
	r := s.runningRead()
	r.showsData = true
	if len(keys) > 0 && !r.hasKeys {
		r.slot, r.hasKeys = keys[0].Slot, true
	}
	return r
}

// runningRead returns what the running command has shown so far.
func (s *Session) runningRead() *heldRead {
	if s.reads == nil {
		s.reads, _ = s.e.heldReads.Get().(*heldReads)
	}
	if s.reads == nil {
		s.reads = new(heldReads)
	}
	return &s.reads.running
}

// releaseReads follows the last wait for the held replies.
func (s *Session) releaseReads() {
	*s.reads = heldReads{replies: s.reads.replies[:0]}
	s.e.heldReads.Put(s.reads)
	s.reads = nil
}

// endRead follows a command whose reply begins at a mark, or after the replies that were sent while it waited.
func (s *Session) endRead(from replyMark) {
	held := s.reads
	r := held.running
	held.running = heldRead{}

	r.from, r.to = max(from, s.replies.sent), s.replies.mark()
	if s.Client.Special&clients.SpecialTracking != 0 {
		r.from += replyMark(s.replies.pushesFirst) // the invalidations stay
	}
	if r.showsAll {
		r.offset = s.e.Effects.Recent.Last()
	}
	if r.showsData && r.from < r.to {
		held.replies = append(held.replies, r)
	}
}

// awaitReads waits for the confirmation of the held replies, and replaces those that get none. It returns false if one of them is final.
func (s *Session) awaitReads() (ok bool) {
	held := s.reads.replies
	redirectable, all := int64(-1), int64(-1)
	for _, r := range held {
		if r.hasKeys {
			redirectable = max(redirectable, r.offset)
		} else {
			all = max(all, r.offset)
		}
	}
	confirmed := max(s.awaitStream(redirectable, true), s.awaitStream(all, false), s.e.Effects.Recent.Confirmed())
	if s.e.Admission.Generation() != s.effects.Pending.Generation() { // the offsets may be those of another history
		confirmed = -1
	}

	defer s.replies.keepEnd(s.replies.mark())
	for _, r := range slices.Backward(held) {
		switch {
		case r.offset <= confirmed:
		case r.final:
			return false
		case s.replies.holds(r.from) && s.replies.holds(r.to):
			text := s.refuseRead(r)
			s.replies.replaceByError(r.from, r.to, text)
			s.meter.Lane().CountError(text)
		}
	}
	return true
}

// awaitStream returns offset once the stream is confirmed up to there, or else -1.
func (s *Session) awaitStream(offset int64, canRedirect bool) (confirmed int64) {
	if offset < 0 || offset == effects.UnknownOffset || !s.e.Ack.AwaitPrimary(s.Waiter(), offset, canRedirect) {
		return -1
	}
	return offset
}

// refuseRead returns the error that takes the place of a held reply.
func (s *Session) refuseRead(r heldRead) string {
	router := s.e.View().Router
	if !r.hasKeys || router == nil {
		return admit.ErrUnconfirmed
	}
	return router.Route(&route.Query{Slot: r.slot, InDoubt: true, ClusterAware: true, TLS: s.Client.Conn().TLS(), LocalIP: s.Client.Conn().LocalIP()})
}
