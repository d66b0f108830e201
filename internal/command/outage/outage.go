// Package outage decides what a client sees when the state of the cluster keeps its command from running: an
// error, a wait or a closed connection. It also records the errors that hide-cluster-errors has withheld.
//
// Decide says whether the node that has the command declines it. The table in refusal.go says what the proxy port
// then does. The engine (engine/outage.go) and the proxy port act on the decision. Nothing here waits.
package outage

import (
	"strings"
)

// Kind says why a command cannot run.
type Kind uint8

const (
	None           Kind = iota // the cluster's state is not the cause
	Starting                   // a new primary is about to be confirmed, or its replicas are about to connect
	Down                       // it cannot serve now
	KeysMoving                 // some of the keys may be on another node
	NotPrimary                 // another node is the primary, or may be
	Left                       // this node has handed over, and is about to stop
	WriteAtReplica             // this node is a replica, and the command writes
	NoReplica                  // safe writes lack a replica, which may soon be back (ReplicaLoss)
	ReadOnlyShard              // that wait is over
)

// LacksReplica reports whether only writes are refused, for lack of a replica.
func (k Kind) LacksReplica() bool { return k == NoReplica || k == ReadOnlyShard }

// Request describes a refused command and its client.
type Request struct {
	Hides      bool // hide-cluster-errors covers the client
	Proxied    bool // it is a client of a proxy port, which can look for another node
	Resent     bool // the proxy port can send the command again without losing state, such as a WATCH
	Repeatable bool // the command has had no effect
	MayWait    bool // it can wait on this node, and has time left
	OthersRun  bool // it is at a proxy port, does not block, and other commands of its connection can run
}

// Action is what happens to a refused command.
type Action uint8

const (
	Reply         Action = iota // with the error
	ReplyReadOnly               // as a standalone replica does
	ReplyLoading                // with the reason; libraries take that for a passing failure
	Wait                        // and try again on this node
	Decline                     // leave it to the proxy port
	Close                       // the connection, without a reply
)

// Decide returns what happens to a refused command.
func Decide(k Kind, r Request) Action {
	endsHere := k == Starting || k == NoReplica // no other node would serve the command sooner
	waits := k == Starting || (k == NoReplica && r.Proxied) || (r.Hides && (k == NoReplica || k == Down || k == KeysMoving))

	switch {
	case k == None:
		return Reply
	case r.Repeatable && r.Proxied && k != ReadOnlyShard && (r.Resent || !endsHere):
		return Decline
	case r.Repeatable && r.MayWait && waits:
		return Wait
	case k == Left: // as if it had stopped
		return Close
	case !r.Hides:
		return Reply
	case k == WriteAtReplica:
		return ReplyReadOnly
	case r.OthersRun: // after a close, some clients would send those again and again
		return ReplyLoading
	}
	return Close
}

// Loading returns the error for ReplyLoading, which has the reason of the hidden one.
func Loading(errText string) string {
	_, reason, _ := strings.Cut(errText, " ")
	return "LOADING " + reason
}
