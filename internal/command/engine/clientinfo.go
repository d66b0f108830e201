package engine

import (
	"sync"
	"sync/atomic"
	"time"
	"unsafe"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/clientinfo"
)

// shown is the part of a session's state that other goroutines read, mostly for CLIENT LIST.
type shown struct {
	mu                    sync.Mutex // guards the texts, and writes of login.user and login.account
	name, libName, libVer string

	lastCmd     atomic.Pointer[command.Spec]
	active      atomic.Int64  // nanos of the last command
	ran         atomic.Int64  // commands
	queuedSize  atomic.Int64  // bytes of the commands in the transaction
	replyBuffer atomic.Int64  // capacity of the buffer for replies
	blockedSize atomic.Int64  // bytes of a blocked command
	header      atomic.Int64  // bytes of the query buffer before an unfinished big argument
	state       atomic.Uint32 // flags | special<<16
	db          atomic.Int32
	queued      atomic.Int32 // commands in the transaction, -1 outside of one
	proto3      atomic.Bool
}

// typeName returns the client's type as CLIENT LIST TYPE and KILL TYPE name it. Any
// goroutine.
func (cl *Client) typeName() string {
	switch name := cl.rule().listType; {
	case name != "":
		return name
	case cl.Subscribed():
		return "pubsub"
	}
	return "normal"
}

// Subscribed reports whether the client has subscriptions. Any goroutine may call it.
func (cl *Client) Subscribed() bool { return cl.shown.state.Load()>>16&specialSub != 0 }

// RESP3 reports whether the client uses that protocol. Any goroutine may call it.
func (cl *Client) RESP3() bool { return cl.shown.proto3.Load() }

// appendFlags appends the letters of the flags field.
func (cl *Client) appendFlags(dst []byte) []byte {
	n := len(dst)
	st := cl.shown.state.Load()
	special, rule := st>>16, cl.rule()
	track := cl.cache.Status()
	for _, f := range []struct {
		on     bool
		letter byte
	}{
		{rule.lists('S'), 'S'},
		{st&flagSnapshotOnly != 0 && !cl.e.Env.Valkey, 'C'},
		{st&flagMonitor != 0, 'O'},
		{rule.lists('M'), 'M'},
		{special&specialSub != 0, 'P'},
		{cl.shown.queued.Load() >= 0, 'x'},
		{cl.Parked(), 'b'},
		{track.On, 't'},
		{track.Broken, 'R'},
		{track.Broadcast, 'B'},
		{cl.watcher.Changed(), 'd'},
		{cl.kill.Load(), 'A'},
		{cl.conn.Unix(), 'U'},
		{st&FlagReadOnly != 0, 'r'},
		{st&FlagNoEvict != 0, 'e'},
		{st&FlagNoTouch != 0, 'T'},
		{st&FlagImportSource != 0, 'I'},
		{rule.lists('i'), 'i'},
		{rule.lists('E'), 'E'},
	} {
		if f.on {
			dst = append(dst, f.letter)
		}
	}
	if len(dst) == n {
		dst = append(dst, 'N')
	}
	return dst
}

// Idle returns the time since the client's last command. Any goroutine may call it.
func (cl *Client) Idle() time.Duration {
	return time.Duration(max(0, cl.e.nanos()-cl.shown.active.Load()))
}

// FollowsRedirects reports whether the client has sent CLIENT CAPA redirect.
func (cl *Client) FollowsRedirects() bool { return cl.shown.state.Load()&FlagRedirect != 0 }

// Access returns the client's user and database. Any goroutine may call it.
func (cl *Client) Access() (user string, db int) {
	cl.shown.mu.Lock()
	defer cl.shown.mu.Unlock()
	return cl.login.user, int(cl.shown.db.Load())
}

// Info describes the connection. me is the session that asks, on whose goroutine this runs, or nil.
func (s *Session) Info(me *Session) clientinfo.Info {
	if s == me {
		return s.describeSelf()
	}
	return s.describe(nil, me != nil && me.Dispatcher() != nil)
}

// describeSelf is Info for the session's own command.
func (x *executor) describeSelf() clientinfo.Info {
	x.showQueue()
	return x.describe(&x.ctx, x.Dispatcher() != nil)
}

// describe does the work of Info. own is the command that asks, if that is the client's own, and otherwise nil.
func (cl *Client) describe(own *command.Ctx, atProxyPort bool) clientinfo.Info {
	e, track := cl.e, cl.cache.Status()
	i := clientinfo.Info{
		Valkey: e.Env.Valkey, ID: cl.ID, Type: cl.typeName(),
		Addr: cl.conn.RemoteAddr(), LocalAddr: cl.conn.LocalAddr(), UnixSocket: cl.conn.Unix(), FD: cl.conn.FD(),
		Age: max(0, e.Clock.Since(cl.conn.Created())), Idle: cl.Idle(),
		Flags: string(cl.appendFlags(nil)), DB: int(cl.shown.db.Load()), Protocol: 2, Command: "NULL", Commands: cl.shown.ran.Load(),
		Queued: int(cl.shown.queued.Load()), Watched: cl.watcher.Len(), Redirect: track.Redirect,
		QueuedBytes: cl.shown.queuedSize.Load(), ReplyBuffer: cl.shown.replyBuffer.Load(), Unsent: int64(cl.conn.OutputPending()),
	}
	i.Channels, i.Patterns, i.ShardChannels = cl.subscriber.Counts()
	cl.shown.mu.Lock()
	i.Name, i.Library, i.LibraryVersion, i.User = cl.shown.name, cl.shown.libName, cl.shown.libVer, cl.login.user
	cl.shown.mu.Unlock()
	if !cl.rule().checked {
		i.User = "(superuser)"
	}
	if cl.RESP3() {
		i.Protocol = 3
	}
	if cl.FollowsRedirects() {
		i.Capabilities = "r"
	}
	if spec := cl.shown.lastCmd.Load(); spec != nil {
		i.Command = spec.Full
	}
	used, capacity := cl.conn.QueryBuffer()
	used = max(used-int(cl.shown.header.Load()), 0)
	if own != nil {
		i.Command, i.Idle = own.Spec.Full, 0
		for _, a := range own.Argv {
			i.Arguments += int64(len(a))
		}
		if !i.Valkey { // which counts only what has yet to run
			used += wireSize(own.Argv)
		}
	}
	i.Query, i.QueryFree = int64(used), int64(max(0, capacity-used))
	i.Total = cl.MemUsed() + i.Arguments
	if i.Valkey { // Valkey leaves the table of prefixes out of a client's total, though maxmemory-clients counts it
		i.Total = max(0, i.Total-track.Bytes+int64(track.Prefixes)*int64(unsafe.Sizeof("")))
	}
	if t, ok := cl.conn.(interface{ Traffic() (in, out int64) }); ok {
		i.HasTraffic = true
		i.NetIn, i.NetOut = t.Traffic()
	}
	if d := cl.Dispatcher(); d != nil {
		d.Describe(&i, atProxyPort)
	}
	return i
}

// SetLibrary records the name of the client's library (CLIENT SETINFO).
func (cl *Client) SetLibrary(name string) { cl.shown.setText(&cl.shown.libName, name) }

// SetLibraryVersion records the version of the client's library.
func (cl *Client) SetLibraryVersion(version string) { cl.shown.setText(&cl.shown.libVer, version) }

// SetName names the connection. The name must pass ValidName.
func (cl *Client) SetName(name []byte) { cl.shown.setText(&cl.shown.name, string(name)) }

func (v *shown) setText(field *string, text string) {
	v.mu.Lock()
	defer v.mu.Unlock()
	*field = text
}
