package engine

import (
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/writeorder"
)

// Some commands at the proxy port run over a link to the client's own node. The link's session claims only what it has
// read itself. So the client's session keeps a place too, for all of its input, in case that the client gives up.

// Transaction is the commands that a Dispatcher has queued for a client.
type Transaction interface {
	EachQueued(visit func(spec *command.Spec, argv [][]byte))
}

// linkWait is the writeorder.Batch of a session that waits for such a link.
type linkWait struct {
	place writeorder.Place
	batch *waitingBatch
	from  int // the first command without a reply
	tx    Transaction
}

// KeepPlace precedes a wait of command i for a link to this node. Until LeavePlace, neither the input nor tx may change.
func (b Batch) KeepPlace(i int, tx Transaction) {
	s, w := b.s, &b.s.linkWait
	conn, ok := s.conn.(patientConn)
	if !ok {
		return
	}

	rank := s.e.nanos()
	if s.e.order.Any() {
		rank = s.e.order.Rank(conn, rank)
	}
	w.batch, w.from, w.tx = (*waitingBatch)(&s.executor), i, tx
	w.place.WaitForLink(&s.e.order, w, rank)
}

// LeavePlace follows that wait.
func (b Batch) LeavePlace() {
	w := &b.s.linkWait
	w.place.Leave(&b.s.e.order)
	w.batch, w.tx = nil, nil
}

// Writes implements writeorder.Batch.
func (*linkWait) Writes() (keys []uint64, all bool) { return nil, false }

// Socket implements writeorder.Batch.
func (w *linkWait) Socket() int { return w.batch.Socket() }

// Unread implements writeorder.Batch.
func (w *linkWait) Unread() writeorder.Client {
	conn := w.batch.conn.(patientConn)
	if _, silent := conn.Silent(); silent {
		return conn
	}
	return nil
}

// AllWrites implements writeorder.Batch.
func (w *linkWait) AllWrites() (keys []uint64, all bool) {
	var written writtenKeys
	w.tx.EachQueued(written.add)
	w.batch.addRest(&written, w.from)
	return written.keys, written.all
}
