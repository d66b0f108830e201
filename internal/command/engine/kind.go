package engine

import (
	"slices"
	"strings"
)

// kind says what is at the other end of a session. Each has a row in kindRules. Only this file compares kinds. Other code asks the
// row how to behave, and IsReplica or IsImport only to reach or to count such a peer.
type kind uint32

const (
	kindClient   kind = iota // an application or a tool, or another node that sends commands as they do
	kindLink                 // another node's proxy port, which sends the commands of its clients (forwarded.go)
	kindReplica              // it has sent PSYNC, or asked for slots; a feed writes to the connection (replica.go)
	kindPrimary              // this node's primary, or an append-only file; its commands come through Replay
	kindImporter             // a primary that has connected to send slots to this node (import.go)
	kindPuller               // the same, but this node has connected, and the source may also send function libraries
	kindExporter             // the target of slots that this node sends; the session is only listed, and runs nothing
	endOfKinds
)

// gateOrder says which function judges a command by the gates (refusals.go).
type gateOrder uint8

const (
	clientGates gateOrder = iota
	importGates
	pullGates // importGates, but FUNCTION RESTORE passes too
	noGates
)

// replyAction says what becomes of the reply to a command.
type replyAction uint8

const (
	sendReply       replyAction = iota
	dropReply                   // its sender reads none
	errorEndsImport             // it is dropped, and an error ends the import
	replyEndsLink               // it is dropped, and ends the link unless the command has command.FromReplica
)

// kindRule is the behaviour of one kind.
type kindRule struct {
	// original says that its commands run here first. So keys expire under them, their messages go to other nodes, and renames
	// and limits on replies apply. Otherwise they repeat what another primary has done.
	original bool
	// checked says that routes, rights, safe writes and the lease apply to its commands.
	checked bool
	// waitsInTurn says that its commands wait among those of other clients: they keep a place and obey claims (place.go), may
	// block, get BUSY, and end if their client leaves during a pause. Otherwise they have their order already, and must run.
	waitsInTurn bool
	// logs says that its effects enter the change log. Otherwise they come from there, and must be applied whole.
	logs bool
	// visible says that WATCH, blocked clients, subscribers and client-side caches hear of its changes. Imported keys are still hidden.
	visible bool
	// shared says that it carries the commands of many clients, so none of them may close it or hold it up.
	shared bool
	// node says that it belongs to replication or to a slot move. It is spared when clients are disconnected or evicted,
	// its requests may have any size, and it has specialNode.
	node bool

	gates   gateOrder
	replies replyAction

	listType  string // in CLIENT LIST; "" for normal or pubsub
	listFlags string // its letters in CLIENT LIST
	next      []kind // what it may become
}

// The rows have no field names, so that the compiler demands every column.
var kindRules = [endOfKinds]kindRule{
	// original, checked, waitsInTurn, logs, visible, shared, node
	kindClient:   {true, true, true, true, true, false, false, clientGates, sendReply, "", "", []kind{kindLink, kindReplica, kindPrimary, kindImporter, kindPuller, kindExporter}},
	kindLink:     {true, true, true, true, true, true, false, clientGates, sendReply, "", "", []kind{kindReplica, kindImporter}},
	kindReplica:  {true, true, true, true, true, false, true, clientGates, replyEndsLink, "replica", "S", []kind{kindReplica}},
	kindPrimary:  {false, false, false, false, true, false, true, noGates, dropReply, "master", "M", nil},
	kindImporter: {false, false, false, true, false, false, true, importGates, errorEndsImport, "master", "Mi", nil},
	kindPuller:   {false, false, false, true, false, false, true, pullGates, errorEndsImport, "master", "Mi", nil},
	kindExporter: {true, true, true, true, true, false, true, clientGates, sendReply, "export", "E", nil},
}

// rule returns the row of the session's kind. Any goroutine may call it.
func (cl *Client) rule() *kindRule { return &kindRules[cl.kind.Load()] }

func (r *kindRule) lists(flag byte) bool { return strings.IndexByte(r.listFlags, flag) >= 0 }

// become changes the session's kind. The peer chooses the commands that lead here, so a change that the table lacks
// closes the connection.
func (x *executor) become(k kind) {
	if !slices.Contains(x.rule().next, k) {
		x.e.Log.Warn("A connection is closed, because it already serves replication, a slot move or a proxy port, and has asked for another use", "client", x.conn.RemoteAddr())
		x.Kill()
		return
	}

	x.kind.Store(uint32(k))
	rule := x.rule()
	x.ctx.NoReplyLimit, x.noBlock = !rule.original, x.noBlock || !rule.waitsInTurn
	if rule.node {
		x.special |= specialNode
	}
	x.publishState()
}

// IsReplica reports whether the peer is a replica. Any goroutine may call it.
func (cl *Client) IsReplica() bool { return kind(cl.kind.Load()) == kindReplica }

// IsPrimary reports whether the session repeats the commands of a primary: its own, that of a slot import, or those of
// an append-only file. Any goroutine may call it.
func (cl *Client) IsPrimary() bool { return !cl.rule().original }

// IsImport reports whether the session brings slots from another node. Any goroutine may call it.
func (cl *Client) IsImport() bool {
	k := kind(cl.kind.Load())
	return k == kindImporter || k == kindPuller
}
