// Package clients says who is at the other end of a connection, and what it has set up: its kind, login, database, modes
// and subscriptions. It is the part of a session that other goroutines may use, such as those that run CLIENT LIST or
// PUBLISH. It runs no commands and writes no replies.
//
// Read client.go, kind.go, login.go, roster.go (counting and killing), pushes.go and shown.go.
//
// Invariants:
//
//   - A Client has the same owner as its session: the connection's goroutine or, while it is parked, whoever serves it. Only the
//     owner may call a method, unless that says otherwise.
//   - Other goroutines see the owner's fields only as PublishState has last copied them.
//   - Only kind.go compares kinds. All other code asks the kind's Rule.
//   - A killed client stays killed, is not counted again, and Begin lets it run nothing more.
//   - Pushes keep their order, and never overtake the reply of a command that holds them back.
//
// All locks here are leaves, except that the connection is called under that of the pushes.
package clients

import (
	"net"
	"sync/atomic"

	"github.com/skeindb/skein/internal/command/pubsub"
	"github.com/skeindb/skein/internal/command/tracking"
	"github.com/skeindb/skein/internal/command/watch"
)

// Client is the state of one connection.
type Client struct {
	// These do not change once the session is open.

	roster *Roster
	conn   Conn
	ID     int64 // as in CLIENT ID

	// Only the session's owner touches these, except as their types say.

	// DB is the selected database.
	DB int
	// Flags has the flag constants: modes that the client has chosen.
	Flags uint32
	// Special has the special constants: states that need a check for each command. It is 0 for most clients.
	Special uint32
	// Login is the client's user and its rights.
	Login Login
	// Link has the callbacks of replication or of a slot move, if the peer is another node.
	Link Link

	// Any goroutine may read these. The owner writes them, except as a field says.

	// kind says what is at the other end. Read it through rule.
	kind atomic.Uint32
	// traits has the trait constants.
	traits atomic.Uint32
	// census is the group in which Engine.Census counts the session. Whoever kills the session changes it too.
	census atomic.Uint32
	// kill says that the connection has been closed from outside. Any goroutine sets it, and none clears it.
	kill atomic.Bool
	// busy says that commands are running. It is false while they wait for a pause.
	busy atomic.Bool
	// parked says that the session waits in a blocking command.
	parked atomic.Bool
	// proxy is set at the proxy port and on links, and otherwise nil.
	proxy atomic.Pointer[Proxy]
	// Shown has the rest of what CLIENT LIST reports.
	Shown Shown

	// The commands of other sessions reach the client through these. Each has its own lock.

	Watcher    watch.Watcher     // the keys of WATCH
	Subscriber pubsub.Subscriber // its channels and patterns
	Cache      tracking.Client   // its client-side cache
	pushes     pushState         // messages for it that wait for the running command's reply
}

// Flags of a connection. Commands set the exported ones with SetFlag.
const (
	FlagReadOnly     = 1 << iota // READONLY
	FlagNoEvict                  // CLIENT NO-EVICT
	FlagNoTouch                  // CLIENT NO-TOUCH
	FlagRedirect                 // CLIENT CAPA redirect
	FlagImportSource             // CLIENT IMPORT-SOURCE
	FlagAsking                   // ASKING: for the next command
	flagAskingNext               // the running command is ASKING, so FlagAsking begins when it ends
	FlagReplyOff
	flagReplySkip
	flagReplySkipNext
	FlagMonitor
	flagSnapshotOnly  // the second connection of a replica
	FlagShortOfMemory // its next write waits for memory, even if that adds no data
)

// The special bits take a command off the fast path.
const (
	SpecialAuth  = 1 << iota // not authenticated
	SpecialMulti             // inside MULTI
	SpecialSub               // has subscriptions
	SpecialReply             // CLIENT REPLY OFF or SKIP
	SpecialNode              // Rule.Node
	SpecialMonitor
	SpecialTracking
	SpecialWatched   // Hooks.Interceptor sees the commands
	SpecialInternal  // an internal connection of another node (engine/nodelogin.go)
	SpecialOverLimit // it has arrived when maxclients was reached (engine/overlimit.go)
)

// Init makes the client of a new connection. It is the default user's, and has all rights.
func (cl *Client) Init(r *Roster, conn Conn, id int64) {
	cl.roster, cl.conn, cl.ID = r, conn, id
	cl.Login.user = "default"
	cl.Shown.Queued.Store(-1)
}

// Conn returns the session's connection.
func (cl *Client) Conn() Conn { return cl.conn }

// Parked reports whether the session waits in a blocking command.
func (cl *Client) Parked() bool { return cl.parked.Load() }

// SetParked says whether the client waits in a blocking command.
func (cl *Client) SetParked(on bool) { cl.parked.Store(on) }

// SetFlag sets or clears one of the exported flags. Only a command of this session may call it.
func (cl *Client) SetFlag(flag uint32, on bool) {
	if on {
		cl.Flags |= flag
	} else {
		cl.Flags &^= flag
	}
	cl.PublishState()
}

// SetAsking runs ASKING: the next command may use a slot that is being imported.
func (cl *Client) SetAsking() {
	cl.Flags |= flagAskingNext
	if cl.proxy.Load() == nil {
		cl.KeepErrors()
	}
}

// EndAsking ends ASKING after the one command it is for. Inside MULTI it stays until the
// transaction ends.
func (cl *Client) EndAsking() {
	switch {
	case cl.Flags&flagAskingNext != 0:
		cl.Flags = cl.Flags&^flagAskingNext | FlagAsking
	case cl.Flags&FlagAsking != 0 && cl.Special&SpecialMulti == 0:
		cl.Flags &^= FlagAsking
	}
}

func (cl *Client) SelectDB(n int) {
	cl.DB = n
	cl.PublishState()
}

// InMulti reports whether a transaction is being queued. Only the session's goroutine calls
// it.
func (cl *Client) InMulti() bool { return cl.Special&SpecialMulti != 0 }

// Intercept makes Hooks.Interceptor see the session's commands. Call it before the first.
func (cl *Client) Intercept() {
	cl.Special |= SpecialWatched
	cl.PublishState()
}

// PublishState copies the parts of the session's own state that CLIENT LIST shows to where
// other goroutines may read them.
func (cl *Client) PublishState() {
	cl.Shown.db.Store(int32(cl.DB))
	cl.Shown.state.Store(cl.Flags | cl.Special<<16)
	cl.recount()
}

// ReplyMode is an argument of CLIENT REPLY.
type ReplyMode uint8

// The reply modes.
const (
	ReplyOn ReplyMode = iota
	ReplyOff
	ReplySkip // no reply to the next command
)

// SetReplyMode sets whether the client gets replies.
func (cl *Client) SetReplyMode(mode ReplyMode) {
	switch {
	case mode == ReplyOn:
		cl.Flags &^= FlagReplyOff | flagReplySkip | flagReplySkipNext
		cl.Special &^= SpecialReply
	case mode == ReplyOff:
		cl.Flags |= FlagReplyOff
		cl.Special |= SpecialReply
	case cl.Flags&FlagReplyOff == 0:
		cl.Flags |= flagReplySkipNext
		cl.Special |= SpecialReply
	}
}

// RepliesOff reports whether CLIENT REPLY has turned off the reply to the running command.
func (cl *Client) RepliesOff() bool { return cl.Flags&(FlagReplyOff|flagReplySkip) != 0 }

// AdvanceReplyMode follows a command. CLIENT REPLY SKIP holds for the next one only.
func (cl *Client) AdvanceReplyMode() {
	cl.Flags &^= flagReplySkip
	if cl.Flags&flagReplySkipNext != 0 {
		cl.Flags = cl.Flags&^flagReplySkipNext | flagReplySkip
	}
	if !cl.RepliesOff() {
		cl.Special &^= SpecialReply
	}
}

// Local reports whether the client is on this machine: on a unix socket or on
// the loopback interface.
func (cl *Client) Local() bool {
	if cl.Forwarded() {
		return false
	}
	if cl.conn.Unix() {
		return true
	}
	host, _, err := net.SplitHostPort(cl.conn.RemoteAddr())
	return err == nil && (host == "127.0.0.1" || host == "::1")
}
