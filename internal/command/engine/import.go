package engine

import (
	"bytes"

	"github.com/skeindb/skein/internal/command/clients"
	"github.com/skeindb/skein/internal/command/gate"
)

// An import session brings the keys of slots that this node does not own yet (package
// byslot). Its commands are effects of another primary, so they run like those from the
// link to a primary: without redirects, ACL and replies, and no key expires under them. But
// this node is a primary and the keys will be its own, so the effects enter the log, and
// memory has its limit. The slots are hidden, so nobody else can write to them. A command
// on any other slot, or an error reply, means that source and target have diverged.

// BecomeImport makes the session that runs the present command an import session. Replies
// made so far are sent, then reply, and nothing after it. Only a
// command of this session may call it, without locks.
func (s *Session) BecomeImport(i clients.Importer, reply []byte) {
	s.Client.Link.Import = i
	s.sendReplies()
	if !s.replies.closing { // otherwise reply would be dropped like the replies after it
		s.Client.Conn().Write(reply)
	}
	s.parser.MaxBulk = -1
	s.become(clients.KindImporter)
}

// OpenImport makes an import session for a connection that this node has opened to the source at
// addr. The caller reads from the connection, passes the bytes to Feed, and ends the session with
// Close. Closing it in the list of clients calls hangUp. The source may also send its function
// libraries.
func (e *Engine) OpenImport(i clients.Importer, addr string, hangUp func()) *Session {
	s := e.openForNode(clients.KindPuller, addr, hangUp)
	s.Client.Link.Import = i
	return s
}

// OpenExport lists among the clients a connection on which this node sends slots to addr.
// Closing it there calls hangUp. The session runs nothing; the caller ends it with Close.
func (e *Engine) OpenExport(addr string, hangUp func()) *Session {
	return e.openForNode(clients.KindExporter, addr, hangUp)
}

// afterImport drops the reply of a command of an import session and ends the
// session if it was an error.
func (s *Session) afterImport() {
	reply := s.replies.drop()
	if s.ctx.Failed && !s.replies.closing {
		s.replies.closeAfterSending()
		text, _, _ := bytes.Cut(bytes.TrimPrefix(reply, []byte("-")), []byte("\r\n"))
		s.Client.Link.Import.ImportFailed(string(text))
	}
}

// Flushes returns how often a database was emptied. If two readings are equal, no key was
// deleted that way between them. It changes under the global lock.
func (e *Engine) Flushes() int64 { return e.flushes.Load() }

// SlotSet is a bit for each slot.
type SlotSet = gate.Slots

// HideSlots hides slots (store.Store.HideSlot) or shows them again.
func (e *Engine) HideSlots(slots *SlotSet, hide bool) {
	eachSlot(slots, func(slot uint16) {
		e.Store.Lock(slot)
		e.Store.HideSlot(slot, hide)
		e.Store.Unlock(slot)
	})
}

func eachSlot(slots *SlotSet, f func(slot uint16)) {
	for i, word := range slots {
		for b := 0; word != 0; b, word = b+1, word>>1 {
			if word&1 != 0 {
				f(uint16(i<<6 + b))
			}
		}
	}
}
