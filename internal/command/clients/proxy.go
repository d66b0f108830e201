package clients

import (
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/clientinfo"
	"github.com/skeindb/skein/internal/command/tracking"
)

// Port is what the proxy port knows about a client, or about the clients of a link.
type Port interface {
	// OneShard reports whether the cluster can act as one server now. It must not block.
	OneShard() bool
	// KeepAlive is called for an empty line, which a replica sends while it loads a snapshot.
	KeepAlive()
	// OnDatabase reports whether a command without keys must run where an unsharded database is.
	OnDatabase(spec *command.Spec) bool
	// Origin returns the client of a Forwarded command. The ID is 0 if that is unknown.
	Origin() (id int64, addr, name string)
	// Describe adds the state that the proxy port keeps. Any goroutine may call it.
	Describe(i *clientinfo.Info, atProxyPort bool)
	// Dismiss is Client.Dismiss.
	Dismiss()
}

// Proxy is the state of a client of the proxy port, or of a link. Only the client's owner touches Trying, Retried and Caching.
type Proxy struct {
	Port Port
	DispatchOptions

	Trying  bool // the running command may be declined; otherwise the proxy port has chosen this node for it
	Retried bool // the other node sends a declined command again
}

// DispatchOptions describe a session that has a Dispatcher.
type DispatchOptions struct {
	Forwarded bool // the commands are those of another connection
	Link      bool // the commands are those of many clients of another node
	NoBlock   bool // blocking commands return at once
	Diverts   bool // the link is shared, and the other node knows outage.CodeSlow
	NoTouch   bool // as CLIENT NO-TOUCH
	RESP3     bool
	Caching   tracking.Remote
	Fence     Fence    // may be nil
	Receipts  Receipts // may be nil
	// IsNamed compares the name that Port.Origin would return, without allocating. It is nil unless Forwarded.
	IsNamed func(name string) bool
}

// Fence keeps a session from acting for another node that no longer expects it to. Its methods do not block.
type Fence interface {
	// Late reports whether that node may have given up the command that is about to run.
	Late() bool
	// GivenUp reports whether that node has said that the command's client has given up.
	GivenUp() bool
	// Absent reports whether that node is silent, so that its blocked command must take nothing. Any goroutine may call it.
	Absent() bool
	// ReportProgress keeps that node from giving up the running command. Any goroutine may call it.
	ReportProgress()
}

// Receipts takes over the wait for the delivery of messages from a link, where it would hold up other clients.
type Receipts interface {
	// Mark returns what precedes the reply of a command that has caused messages.
	Mark() []byte
	// Queued says that the messages of all marked commands are on their way. It does not block.
	Queued()
}

// Proxy returns nil at the ordinary port. Any goroutine may call it.
func (cl *Client) Proxy() *Proxy { return cl.proxy.Load() }

// SetProxy must be called at most once.
func (cl *Client) SetProxy(p *Proxy) { cl.proxy.Store(p) }

func (cl *Client) Forwarded() bool {
	d := cl.proxy.Load()
	return d != nil && d.Forwarded
}

func (cl *Client) Fence() Fence {
	if d := cl.proxy.Load(); d != nil {
		return d.Fence
	}
	return nil
}

// ReportProgress tells the other end of a link that the running command is getting on, although it has no reply yet. It
// does nothing for other sessions. Any goroutine may call it until the command begins its reply, and it does not block.
func (cl *Client) ReportProgress() {
	if f := cl.Fence(); f != nil {
		f.ReportProgress()
	}
}

// ClientID returns the ID by which the application of the running command knows its connection.
func (cl *Client) ClientID() int64 {
	if cl.Forwarded() {
		if id, _, _ := cl.proxy.Load().Port.Origin(); id != 0 {
			return id
		}
	}
	return cl.ID
}

// Dismiss closes the connection without running further commands. One that has a Dispatcher first gets the
// replies to those that have run. Any goroutine may call it, and it does not block.
func (cl *Client) Dismiss() {
	if d := cl.proxy.Load(); d != nil {
		d.Port.Dismiss()
	} else {
		cl.Kill()
	}
}
