package cli

import "errors"

// transaction is the state of MULTI and WATCH. The server keeps that state with the
// connection, so the session must not carry on elsewhere as if it were still there.
type transaction struct {
	open     bool // MULTI has succeeded
	begun    bool // a command was sent after MULTI
	watching bool // WATCH has succeeded
	lost     bool // the connection that was in MULTI, or that watched keys, is closed

	queued [][]string // the commands that EXEC will run
}

var errTransactionLost = errors.New("the transaction was not run: the connection that had its MULTI or WATCH was closed or redirected; end it with EXEC or DISCARD, then start it again")

// movable reports whether a redirect may be followed: outside a transaction, or for its first
// command, in which case MULTI is repeated on the other node.
func (t *transaction) movable() bool { return !t.open || !t.begun && !t.watching }

// refuse returns an error for a command that belongs to a lost transaction and must not be sent.
func (t *transaction) refuse(name string) error {
	if !t.lost {
		return nil
	}
	switch {
	case name == "multi":
		t.open = true
	case !t.open || name == "reset":
		return nil
	case name == "exec" || name == "discard":
		*t = transaction{}
	}
	return errTransactionLost
}

// record notes the server's reply to a command.
func (t *transaction) record(name string, ok bool) {
	switch {
	case name == "exec" && t.open, ok && (name == "discard" || name == "reset"):
		*t = transaction{}
	case t.open:
		t.begun = true
	case ok && name == "multi":
		t.open = true
	case ok && name == "watch":
		t.watching = true
	case ok && name == "unwatch":
		*t = transaction{}
	}
}
