// Package outage decides what a client sees when the state of the cluster keeps its command from running: an
// error, a wait or a closed connection. It also records the errors that hide-cluster-errors has withheld.
//
// The engine (engine/outage.go) and the proxy port act on the decision. Nothing here waits.
package outage

import "github.com/skeindb/skein/internal/base/resp"

// Kind says why a command cannot run.
type Kind uint8

const (
	None           Kind = iota // the cluster's state is not the cause
	Starting                   // a new primary is about to be confirmed, or its replicas are about to connect
	Down                       // it cannot serve now
	KeysMoving                 // some of the keys may be on another node
	NotPrimary                 // another node is the primary, or may be
	WriteAtReplica             // this node is a replica, and the command writes
	NoReplica                  // safe writes have lacked a replica for less than proxy-timeout
	ReadOnlyShard              // they have lacked one for longer
)

// KindOf returns the kind of an error with which the handler of a command has replied. Do not use it for a
// script, which can return any error.
func KindOf(err resp.ReplyError) Kind {
	switch err.Code() {
	case "CLUSTERDOWN", "TRYAGAIN":
		return Down
	}
	return None
}

// Request describes a refused command and its client.
type Request struct {
	Hides      bool // hide-cluster-errors covers the client
	Proxied    bool // it is a client of a proxy port, which can look for another node
	Resent     bool // the proxy port can send the command again without losing state, such as a WATCH
	Repeatable bool // the command has had no effect
	MayWait    bool // it can wait on this node, and has time left
}

// Action is what happens to a refused command.
type Action uint8

const (
	Reply         Action = iota // with the error
	ReplyReadOnly               // as a standalone replica does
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
	case !r.Hides:
		return Reply
	case k == WriteAtReplica:
		return ReplyReadOnly
	}
	return Close
}
