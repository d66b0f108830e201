package clients

import (
	"slices"
	"strings"
)

// Kind says what is at the other end of a session. Each has a row in kindRules. Only this file compares kinds. Other code asks the
// row how to behave, and IsReplica or IsImport only to reach or to count such a peer.
type Kind uint32

const (
	KindClient   Kind = iota // an application or a tool, or another node that sends commands as they do
	KindLink                 // another node's proxy port, which sends the commands of its clients (engine/forwarded.go)
	KindReplica              // it has sent PSYNC, or asked for slots; a feed writes to the connection (engine/replica.go)
	KindPrimary              // this node's primary, or an append-only file; its commands come through Replay
	KindImporter             // a primary that has connected to send slots to this node (engine/import.go)
	KindPuller               // the same, but this node has connected, and the source may also send function libraries
	KindExporter             // the target of slots that this node sends; the session is only listed, and runs nothing
	KindLane                 // nobody: it runs a part of what a KindPrimary has received, which announces the changes (engine/lanes.go)
	endOfKinds
)

// GateOrder says which function judges a command by the gates (admit/gates.go).
type GateOrder uint8

const (
	ClientGates GateOrder = iota
	ImportGates
	PullGates // ImportGates, but FUNCTION RESTORE passes too
	NoGates
)

// ReplyAction says what becomes of the reply to a command.
type ReplyAction uint8

const (
	SendReply       ReplyAction = iota
	DropReply                   // its sender reads none
	ErrorEndsImport             // it is dropped, and an error ends the import
	ReplyEndsLink               // it is dropped, and ends the link unless the command has command.FromReplica
)

// Rule is the behaviour of one kind.
type Rule struct {
	// Original says that its commands run here first. So keys expire under them, their messages go to other nodes, and renames
	// and limits on replies apply. Otherwise they repeat what another primary has done.
	Original bool
	// Checked says that routes, rights, safe writes and the lease apply to its commands.
	Checked bool
	// WaitsInTurn says that its commands wait among those of other clients: they keep a place and obey claims (engine/place.go), may
	// block, get BUSY, and end if their client leaves during a pause. Otherwise they have their order already, and must run.
	WaitsInTurn bool
	// Logs says that its effects enter the change log. Otherwise they come from there, and must be applied whole.
	Logs bool
	// Visible says that WATCH, blocked clients, subscribers and client-side caches hear of its changes. Imported keys are still hidden.
	Visible bool
	// Shared says that it carries the commands of many clients, so none of them may close it or hold it up.
	Shared bool
	// Node says that it belongs to replication or to a slot move. It is spared when clients are disconnected or evicted,
	// its requests may have any size, and it has SpecialNode.
	Node bool

	Gates   GateOrder
	Replies ReplyAction

	listType  string // in CLIENT LIST; "" for normal or pubsub
	listFlags string // its letters in CLIENT LIST
	next      []Kind // what it may become
}

func (r *Rule) lists(flag byte) bool { return strings.IndexByte(r.listFlags, flag) >= 0 }

// The rows have no field names, so that the compiler demands every column.
var kindRules = [endOfKinds]Rule{
	// Original, Checked, WaitsInTurn, Logs, Visible, Shared, Node
	KindClient:   {true, true, true, true, true, false, false, ClientGates, SendReply, "", "", []Kind{KindLink, KindReplica, KindPrimary, KindImporter, KindPuller, KindExporter}},
	KindLink:     {true, true, true, true, true, true, false, ClientGates, SendReply, "", "", []Kind{KindReplica, KindImporter}},
	KindReplica:  {true, true, true, true, true, false, true, ClientGates, ReplyEndsLink, "replica", "S", []Kind{KindReplica}},
	KindPrimary:  {false, false, false, false, true, false, true, NoGates, DropReply, "master", "M", nil},
	KindImporter: {false, false, false, true, false, false, true, ImportGates, ErrorEndsImport, "master", "Mi", nil},
	KindPuller:   {false, false, false, true, false, false, true, PullGates, ErrorEndsImport, "master", "Mi", nil},
	KindExporter: {true, true, true, true, true, false, true, ClientGates, SendReply, "export", "E", nil},
	KindLane:     {false, false, false, false, false, false, true, NoGates, DropReply, "master", "M", nil},
}

// Rule returns the row of the session's kind. Any goroutine may call it.
func (cl *Client) Rule() *Rule { return &kindRules[cl.kind.Load()] }

// Become changes the client's kind, and reports whether the table allows that.
func (cl *Client) Become(k Kind) bool {
	if !slices.Contains(cl.Rule().next, k) {
		return false
	}

	cl.kind.Store(uint32(k))
	if cl.Rule().Node {
		cl.Special |= SpecialNode
	}
	cl.PublishState()
	return true
}

// InitLane makes a client that is listed and counted nowhere, and runs a part of the commands of owner, which are not Original.
func (cl *Client) InitLane(owner *Client, conn Conn) {
	cl.Init(owner.roster, conn, owner.ID)
	cl.Special = SpecialNode
	if owner.IsImport() {
		cl.kind.Store(owner.kind.Load())
	} else {
		cl.kind.Store(uint32(KindLane))
	}
}

// IsReplica reports whether the peer is a replica. Any goroutine may call it.
func (cl *Client) IsReplica() bool { return Kind(cl.kind.Load()) == KindReplica }

// IsPrimary reports whether the session repeats the commands of a primary: its own, that of a slot import, or those of
// an append-only file. Any goroutine may call it.
func (cl *Client) IsPrimary() bool { return !cl.Rule().Original }

// IsImport reports whether the session brings slots from another node. Any goroutine may call it.
func (cl *Client) IsImport() bool {
	k := Kind(cl.kind.Load())
	return k == KindImporter || k == KindPuller
}

// BelongsToNode reports whether the peer is another node, by its kind or by its login. Any goroutine may call it.
func (cl *Client) BelongsToNode() bool {
	return cl.Rule().Node || cl.ShowsInternal()
}
