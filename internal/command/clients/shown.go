package clients

import (
	"sync"
	"sync/atomic"
	"time"
	"unsafe"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/clientinfo"
)

// Shown is the part of a session's state that other goroutines read, mostly for CLIENT LIST.
type Shown struct {
	mu                    sync.Mutex // guards the texts, and writes of Login.user and Login.account
	name, libName, libVer string

	LastCmd     atomic.Pointer[command.Spec]
	Active      atomic.Int64  // nanos of the last command
	Ran         atomic.Int64  // commands
	RunTime     atomic.Int64  // their nanoseconds
	QueuedSize  atomic.Int64  // bytes of the commands in the transaction
	ReplyBuffer atomic.Int64  // capacity of the buffer for replies
	BlockedSize atomic.Int64  // bytes of a blocked command
	Header      atomic.Int64  // bytes of the query buffer before an unfinished big argument
	state       atomic.Uint32 // flags | special<<16
	db          atomic.Int32
	Queued      atomic.Int32 // commands in the transaction, -1 outside of one
	proto3      atomic.Bool
}

func (v *Shown) setText(field *string, text string) {
	v.mu.Lock()
	defer v.mu.Unlock()
	*field = text
}

// typeName returns the client's type as CLIENT LIST TYPE and KILL TYPE name it. Any
// goroutine.
func (cl *Client) typeName() string {
	switch name := cl.Rule().listType; {
	case name != "":
		return name
	case cl.Subscribed():
		return "pubsub"
	}
	return "normal"
}

// Subscribed reports whether the client has subscriptions. Any goroutine may call it.
func (cl *Client) Subscribed() bool { return cl.Shown.state.Load()>>16&SpecialSub != 0 }

// RESP3 reports whether the client uses that protocol. Any goroutine may call it.
func (cl *Client) RESP3() bool { return cl.Shown.proto3.Load() }

// appendFlags appends the letters of the flags field.
func (cl *Client) appendFlags(dst []byte) []byte {
	n := len(dst)
	st := cl.Shown.state.Load()
	special, rule := st>>16, cl.Rule()
	track := cl.Cache.Status()
	for _, f := range []struct {
		on     bool
		letter byte
	}{
		{rule.lists('S'), 'S'},
		{st&flagSnapshotOnly != 0 && !cl.roster.Env.Valkey, 'C'},
		{st&FlagMonitor != 0, 'O'},
		{rule.lists('M'), 'M'},
		{special&SpecialSub != 0, 'P'},
		{cl.Shown.Queued.Load() >= 0, 'x'},
		{cl.Parked(), 'b'},
		{track.On, 't'},
		{track.Broken, 'R'},
		{track.Broadcast, 'B'},
		{cl.Watcher.Changed(), 'd'},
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
	return time.Duration(max(0, cl.roster.Nanos()-cl.Shown.Active.Load()))
}

// FollowsRedirects reports whether the client has sent CLIENT CAPA redirect.
func (cl *Client) FollowsRedirects() bool { return cl.ShowsFlag(FlagRedirect) }

// Access returns the client's user and database. Any goroutine may call it.
func (cl *Client) Access() (user string, db int) {
	cl.Shown.mu.Lock()
	defer cl.Shown.mu.Unlock()
	return cl.Login.user, int(cl.Shown.db.Load())
}

// Describe does the work of Info. own is the command that asks, if that is the client's own, and otherwise nil.
func (cl *Client) Describe(own *command.Ctx, atProxyPort bool) clientinfo.Info {
	e, track := cl.roster, cl.Cache.Status()
	i := clientinfo.Info{
		Valkey: e.Env.Valkey, ID: cl.ID, Type: cl.typeName(),
		Addr: cl.conn.RemoteAddr(), LocalAddr: cl.conn.LocalAddr(), UnixSocket: cl.conn.Unix(), FD: cl.conn.FD(),
		Age: max(0, e.Clock.Since(cl.conn.Created())), Idle: cl.Idle(),
		Flags: string(cl.appendFlags(nil)), DB: int(cl.Shown.db.Load()), Protocol: 2, Command: "NULL", Commands: cl.Shown.Ran.Load(),
		Queued: int(cl.Shown.Queued.Load()), Watched: cl.Watcher.Len(), Redirect: track.Redirect,
		QueuedBytes: cl.Shown.QueuedSize.Load(), ReplyBuffer: cl.Shown.ReplyBuffer.Load(), Unsent: int64(cl.conn.OutputPending()),
	}
	i.Channels, i.Patterns, i.ShardChannels = cl.Subscriber.Counts()
	cl.Shown.mu.Lock()
	i.Name, i.Library, i.LibraryVersion, i.User = cl.Shown.name, cl.Shown.libName, cl.Shown.libVer, cl.Login.user
	cl.Shown.mu.Unlock()
	if !cl.Rule().Checked {
		i.User = "(superuser)"
	}
	if cl.RESP3() {
		i.Protocol = 3
	}
	if cl.FollowsRedirects() {
		i.Capabilities = "r"
	}
	if spec := cl.Shown.LastCmd.Load(); spec != nil {
		i.Command = spec.Full
	}
	used, capacity := cl.conn.QueryBuffer()
	used = max(used-int(cl.Shown.Header.Load()), 0)
	if own != nil {
		i.Command, i.Idle = own.Spec.Full, 0
		for _, a := range own.Argv {
			i.Arguments += int64(len(a))
		}
		if !i.Valkey { // which counts only what has yet to run
			used += resp.CommandSize(own.Argv)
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
	if d := cl.proxy.Load(); d != nil {
		d.Port.Describe(&i, atProxyPort)
	}
	return i
}

// SetLibrary records the name of the client's library (CLIENT SETINFO).
func (cl *Client) SetLibrary(name string) { cl.Shown.setText(&cl.Shown.libName, name) }

// SetLibraryVersion records the version of the client's library.
func (cl *Client) SetLibraryVersion(version string) { cl.Shown.setText(&cl.Shown.libVer, version) }

// SetName names the connection. The name must pass ValidName.
func (cl *Client) SetName(name []byte) { cl.Shown.setText(&cl.Shown.name, string(name)) }

// ShowsFlag reports whether the client had all of some flags at its last PublishState. Any goroutine may call it.
func (cl *Client) ShowsFlag(flags uint32) bool { return cl.Shown.state.Load()&flags == flags }

// SetRESP3 records the client's protocol.
func (cl *Client) SetRESP3(on bool) { cl.Shown.proto3.Store(on) }

// Name returns the name set with CLIENT SETNAME. Any goroutine may call it.
func (cl *Client) Name() string {
	cl.Shown.mu.Lock()
	defer cl.Shown.mu.Unlock()
	return cl.Shown.name
}

// Library returns the client library's name as set with CLIENT SETINFO. Any goroutine may call it.
func (cl *Client) Library() string {
	cl.Shown.mu.Lock()
	defer cl.Shown.mu.Unlock()
	return cl.Shown.libName
}

// MemUsed returns the bytes that a connection takes: its session, buffers, queued
// transaction, blocked command and subscriptions. Any goroutine may call it.
func (cl *Client) MemUsed() int64 {
	_, in := cl.conn.QueryBuffer()
	return cl.roster.FixedBytes + int64(in) + int64(cl.conn.OutputPending()) + cl.Shown.QueuedSize.Load() + cl.Shown.ReplyBuffer.Load() + cl.FeatureBytes()
}

// FeatureBytes returns the bytes of a blocked command, watched keys, subscriptions and prefixes.
func (cl *Client) FeatureBytes() int64 {
	return cl.Shown.BlockedSize.Load() + cl.Watcher.MemUsed() + cl.Subscriber.MemUsed() + cl.Cache.MemUsed()
}

// RanAt returns the engine's clock as it was when the session last ran commands. It is for
// comparing two readings. Any goroutine may call it.
func (cl *Client) RanAt() int64 { return cl.Shown.Active.Load() }

// Listens reports whether the client is a monitor or a proxy, which the idle timeout spares. Any goroutine may call it.
func (cl *Client) Listens() bool { return cl.Shown.state.Load()&FlagMonitor != 0 || cl.Forwarded() }
