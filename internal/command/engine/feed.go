package engine

import (
	"errors"
	"unsafe"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/clients"
)

// Feed runs the complete commands at the start of in and returns how many bytes it has
// used. It writes the replies to the connection, usually with one write for a batch.
func (s *Session) Feed(in []byte) (used int) {
	if s.Client.Parked() {
		return 0
	}
	s.Client.NoteSignOfLife(in)
	s.answerUnblocked(in)
	if len(in) == 0 {
		s.letGo()
		return 0
	}

	s.borrowBuffers()
	if i, ok := s.Client.Link.Import.(Importer); ok {
		used = i.Backlog().runImport(in)
	} else {
		used = s.runInput(in)
	}
	s.returnBuffers()
	s.showUnfinished(len(in) - used)
	return used
}

// answerUnblocked ends the batch of a blocked command that another goroutine has served, if there is one.
// rest is the input that follows it.
func (s *Session) answerUnblocked(rest []byte) {
	b := &s.blocked
	if b.left && len(s.later) != 0 {
		s.runLater()
	}
	if b.thenClose {
		s.replies.closeAfterSending()
	}
	if s.reads != nil {
		s.endRead(s.replies.sent)
	}

	if s.replies.any() || s.effects.Pending.Logged() || b.thenClose || s.Client.HoldsPushes() {
		b.thenClose = false
		s.takePlans()
		s.plans.source, s.plans.running = rest, 0 // see offerRest
		s.finishBatch()
		s.givePlans()
	}
	b.left = false
}

// runInput runs one batch after another, until the input has no complete command left or the session must stop.
func (s *Session) runInput(in []byte) (used int) {
	for !s.replies.closing {
		var size, cmds int
		var err error
		if s.parser.Dropping() {
			size, err = s.parser.Drop(in[used:])
		} else {
			size, cmds, err = s.parse(in[used:])
		}

		goesOn := true
		if cmds > 0 {
			size, goesOn = s.runPlanned(in[used:], size, cmds, errors.Is(err, resp.ErrMore))
		} else if s.plans.joined.any() {
			s.finishBatch()
		}
		used += size
		if !goesOn {
			return used
		}

		if s.parser.Pending() && !s.parser.Dropping() && errors.Is(err, resp.ErrMore) {
			if text := s.requestRefusal(in[used:]); text != "" {
				size, err = s.dropRequest(in[used:], text)
				used += size
			}
		}
		if err != nil {
			if !errors.Is(err, resp.ErrMore) {
				s.replies.Error("ERR " + err.Error())
				s.replies.closeAfterSending()
				s.flush()
			}
			return used
		}
	}
	return used
}

// runPlanned runs and ends the batch that parse has cut from the first size bytes of in. last says that no complete command
// follows. It returns the bytes of the commands that have run, and whether Feed may go on.
func (s *Session) runPlanned(in []byte, size, cmds int, last bool) (used int, goesOn bool) {
	s.e.limitClients(s)
	s.plans.input = int64(size)
	s.meter.BeginBatch(s.plans.joined.commands + cmds)
	if s.Client.IsImport() {
		s.Client.Link.Import.BeforeBatch()
	}
	if s.debugger != nil {
		s.plans.divert(s.debugger, cmds)
	}

	ran, suspended := s.runDispatched(cmds)
	if ran < cmds { // blocked, or closing: the rest waits in the buffer
		size = s.batchBytes(in, ran)
	}
	if s.blocked.left {
		return size, false
	}
	if ran == maxBatch && size < len(in) && s.mayJoinNext() {
		s.plans.joined.add(in[:size], ran)
		return size, true
	}
	leftToFinish := last && size == len(in) && !suspended && s.endsLater()
	if leftToFinish {
		return size, false
	}

	s.finishBatch()
	s.arm()
	return size, !s.blocked.left && !suspended
}

// finishBatch is endBatch after the last command of a batch.
func (s *Session) finishBatch() {
	s.endBatch()
	s.meter.PublishWaits()
}

// bigArgument is the size from which CLIENT LIST shows an unfinished argument alone in the
// query buffer, as Redis does, which has dropped what came before it.
const bigArgument = 32 << 10

// showUnfinished lets CLIENT LIST and maxmemory-clients see a request of which so many bytes have arrived.
func (s *Session) showUnfinished(arrived int) {
	if n := int64(s.parser.Before(bigArgument)); n != s.Client.Shown.Header.Load() {
		s.Client.Shown.Header.Store(n)
	}
	if arrived >= bigArgument {
		s.e.limitClients(nil)
	}
}

// A command needs this much memory for each argument, however short that is, and for each key.
const (
	argumentBytes = int64(unsafe.Sizeof([]byte(nil)))
	keyBytes      = int64(unsafe.Sizeof(command.Key{}))
)

// requestRefusal returns an error reply if the unfinished request, of which a part has arrived, cannot be
// held in a limited address space, or if it has too many arguments for the container.
func (s *Session) requestRefusal(arrived []byte) string {
	list, most := s.parser.Args()*argumentBytes, s.e.Env.Limits().MaxString
	toCome := 2 * s.parser.Unbegun() // the input buffer grows by doubling
	switch {
	case s.Client.Rule().Node:
		return ""
	case most > 0 && int64(len(arrived)+s.parser.Need())+list > most:
		return command.ErrNoRoom
	case s.e.Env.FitsContainer(list + toCome + s.parser.Args()*keyBytes): // spares looking the command up
		return ""
	case !s.e.Env.FitsContainer(list + toCome + s.announcedKeys(arrived)*keyBytes):
		return command.ErrOverContainer
	}
	return ""
}

// announcedKeys returns how many keys the unfinished request may have, or 0 until its name has arrived.
func (s *Session) announcedKeys(arrived []byte) int64 {
	spec := s.called([][]byte{s.parser.Name(arrived)})
	if spec == nil || !spec.HasKeys() {
		return 0
	}
	if first, last, step, simple := spec.KeyRange(int(s.parser.Args())); simple {
		return int64((last-first)/max(step, 1) + 1)
	}
	return s.parser.Args()
}

// dropRequest refuses such a request without waiting for its end, and discards what has arrived of it.
func (s *Session) dropRequest(in []byte, refusal string) (used int, err error) {
	s.refuse(nil, refusal)
	if s.Client.Flags&clients.FlagReplyOff != 0 {
		s.replies.drop()
	}
	s.endBatch()
	return s.parser.Drop(in)
}

// Need returns how many bytes are still missing from the unfinished command, at the least.
func (s *Session) Need() int { return s.parser.Need() }
