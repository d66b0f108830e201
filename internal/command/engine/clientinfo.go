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
	header      atomic.Int64  // see showHeader
	state       atomic.Uint32 // flags | special<<16
	db          atomic.Int32
	queued      atomic.Int32 // commands in the transaction, -1 outside of one
	proto3      atomic.Bool
}

// typeName returns the client's type as CLIENT LIST TYPE and KILL TYPE name it. Any
// goroutine.
func (s *Session) typeName() string {
	switch name := s.rule().listType; {
	case name != "":
		return name
	case s.Subscribed():
		return "pubsub"
	}
	return "normal"
}

// Subscribed reports whether the client has subscriptions. Any goroutine may call it.
func (s *Session) Subscribed() bool { return s.shown.state.Load()>>16&specialSub != 0 }

// RESP3 reports whether the client uses that protocol. Any goroutine may call it.
func (s *Session) RESP3() bool { return s.shown.proto3.Load() }

// appendFlags appends the letters of the flags field.
func (s *Session) appendFlags(dst []byte) []byte {
	n := len(dst)
	st := s.shown.state.Load()
	special, rule := st>>16, s.rule()
	track := s.cache.Status()
	for _, f := range []struct {
		on     bool
		letter byte
	}{
		{rule.lists('S'), 'S'},
		{st&flagSnapshotOnly != 0 && !s.e.Env.Valkey, 'C'},
		{st&flagMonitor != 0, 'O'},
		{rule.lists('M'), 'M'},
		{special&specialSub != 0, 'P'},
		{s.shown.queued.Load() >= 0, 'x'},
		{s.Parked(), 'b'},
		{track.On, 't'},
		{track.Broken, 'R'},
		{track.Broadcast, 'B'},
		{s.watcher.Changed(), 'd'},
		{s.kill.Load(), 'A'},
		{s.conn.Unix(), 'U'},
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
func (s *Session) Idle() time.Duration {
	return time.Duration(max(0, s.e.nanos()-s.shown.active.Load()))
}

// FollowsRedirects reports whether the client has sent CLIENT CAPA redirect.
func (s *Session) FollowsRedirects() bool { return s.shown.state.Load()&FlagRedirect != 0 }

// Access returns the client's user and database. Any goroutine may call it.
func (s *Session) Access() (user string, db int) {
	s.shown.mu.Lock()
	defer s.shown.mu.Unlock()
	return s.login.user, int(s.shown.db.Load())
}

// Info describes the connection. me is the session that asks, on whose goroutine this runs, or nil.
func (s *Session) Info(me *Session) clientinfo.Info {
	if s == me {
		s.showQueue()
	}
	e, track := s.e, s.cache.Status()
	i := clientinfo.Info{
		Valkey: e.Env.Valkey, ID: s.ID, Type: s.typeName(),
		Addr: s.conn.RemoteAddr(), LocalAddr: s.conn.LocalAddr(), UnixSocket: s.conn.Unix(), FD: s.conn.FD(),
		Age: max(0, e.Clock.Since(s.conn.Created())), Idle: s.Idle(),
		Flags: string(s.appendFlags(nil)), DB: int(s.shown.db.Load()), Protocol: 2, Command: "NULL", Commands: s.shown.ran.Load(),
		Queued: int(s.shown.queued.Load()), Watched: s.watcher.Len(), Redirect: track.Redirect,
		QueuedBytes: s.shown.queuedSize.Load(), ReplyBuffer: s.shown.replyBuffer.Load(), Unsent: int64(s.conn.OutputPending()),
	}
	i.Channels, i.Patterns, i.ShardChannels = s.subscriber.Counts()
	s.shown.mu.Lock()
	i.Name, i.Library, i.LibraryVersion, i.User = s.shown.name, s.shown.libName, s.shown.libVer, s.login.user
	s.shown.mu.Unlock()
	if !s.rule().checked {
		i.User = "(superuser)"
	}
	if s.RESP3() {
		i.Protocol = 3
	}
	if s.FollowsRedirects() {
		i.Capabilities = "r"
	}
	if spec := s.shown.lastCmd.Load(); spec != nil {
		i.Command = spec.Full
	}
	used, capacity := s.conn.QueryBuffer()
	used = max(used-int(s.shown.header.Load()), 0)
	if s == me {
		i.Command, i.Idle = s.ctx.Spec.Full, 0
		for _, a := range s.ctx.Argv {
			i.Arguments += int64(len(a))
		}
		if !i.Valkey { // which counts only what has yet to run
			used += wireSize(s.ctx.Argv)
		}
	}
	i.Query, i.QueryFree = int64(used), int64(max(0, capacity-used))
	i.Total = s.MemUsed() + i.Arguments
	if i.Valkey { // Valkey leaves the table of prefixes out of a client's total, though maxmemory-clients counts it
		i.Total = max(0, i.Total-track.Bytes+int64(track.Prefixes)*int64(unsafe.Sizeof("")))
	}
	if t, ok := s.conn.(interface{ Traffic() (in, out int64) }); ok {
		i.HasTraffic = true
		i.NetIn, i.NetOut = t.Traffic()
	}
	if d := s.Dispatcher(); d != nil {
		d.Describe(&i, me != nil && me.Dispatcher() != nil)
	}
	return i
}

// SetLibrary records the name of the client's library (CLIENT SETINFO).
func (s *Session) SetLibrary(name string) { s.shown.setText(&s.shown.libName, name) }

// SetLibraryVersion records the version of the client's library.
func (s *Session) SetLibraryVersion(version string) { s.shown.setText(&s.shown.libVer, version) }

// SetName names the connection. The name must pass ValidName.
func (s *Session) SetName(name []byte) { s.shown.setText(&s.shown.name, string(name)) }

func (v *shown) setText(field *string, text string) {
	v.mu.Lock()
	defer v.mu.Unlock()
	*field = text
}
