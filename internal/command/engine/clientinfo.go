package engine

import (
	"strconv"
	"time"
	"unsafe"
)

// CLIENT LIST reads what it shows of other sessions from where they publish it: atomics,
// fields under their mutex, the connection, and the subscriptions, which change only under
// the lock of pubsub.

// typeName returns the client's type as CLIENT LIST TYPE and KILL TYPE name it. Any
// goroutine.
func (s *Session) typeName() string {
	st := s.state.Load()
	switch {
	case st>>16&specialPrimary != 0:
		return "master"
	case st>>16&specialReplica != 0:
		return "replica"
	case st>>16&specialSub != 0:
		return "pubsub"
	case s.isExport():
		return "export"
	}
	return "normal"
}

// userName returns what User does, on any goroutine.
func (s *Session) userName() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.user
}

// Interests reports whether the client has subscriptions, and whether it watches keys. Any
// goroutine.
func (s *Session) Interests() (subscribed, watches bool) {
	return s.state.Load()>>16&specialSub != 0, s.watching.Load() > 0
}

// appendFlags appends the letters of the flags field.
func (s *Session) appendFlags(dst []byte) []byte {
	n := len(dst)
	st := s.state.Load()
	special := st >> 16
	track := s.track.options.Load()
	for _, f := range []struct {
		on     bool
		letter byte
	}{
		{special&specialReplica != 0, 'S'},
		{st&flagSnapshotOnly != 0 && !s.e.Env.Valkey, 'C'},
		{st&flagMonitor != 0, 'O'},
		{special&specialPrimary != 0, 'M'},
		{special&specialSub != 0, 'P'},
		{s.queued.Load() >= 0, 'x'},
		{s.Parked(), 'b'},
		{track != nil, 't'},
		{track != nil && s.track.broken.Load(), 'R'},
		{track != nil && track.bcast, 'B'},
		{s.multi.casDirty.Load(), 'd'},
		{s.kill.Load(), 'A'},
		{s.conn.Unix(), 'U'},
		{st&flagReadOnly != 0, 'r'},
		{st&flagNoEvict != 0, 'e'},
		{st&flagNoTouch != 0, 'T'},
		{st&flagImportSource != 0, 'I'},
		{s.IsImport(), 'i'},
		{s.isExport(), 'E'},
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

// FollowsRedirects reports whether the client has sent CLIENT CAPA redirect.
func (s *Session) FollowsRedirects() bool { return s.state.Load()&flagRedirect != 0 }

// appendCapabilities appends the letters of the capa field.
func (s *Session) appendCapabilities(dst []byte) []byte {
	if s.FollowsRedirects() {
		dst = append(dst, 'r')
	}
	return dst
}

// appendInfo appends the line of CLIENT LIST about s, without the line end. me is the
// session that asks; this runs on its goroutine.
func (s *Session) appendInfo(dst []byte, me *Session) []byte {
	num := func(name string, n int64) {
		dst = append(dst, ' ')
		dst = append(dst, name...)
		dst = append(dst, '=')
		dst = strconv.AppendInt(dst, n, 10)
	}
	text := func(name, v string) {
		dst = append(dst, ' ')
		dst = append(dst, name...)
		dst = append(dst, '=')
		dst = append(dst, v...)
	}
	valkey := s.e.Env.Valkey // it has capa and watch amid the fields of Redis 7.2
	used, capacity := s.conn.QueryBuffer()
	used = max(used-int(s.header.Load()), 0)
	out := int64(s.conn.OutputPending())
	queuedSize := s.queuedSize.Load()
	idle := max(0, s.e.nanos()-s.active.Load()) / 1e6
	cmd, argv := "NULL", int64(0)
	if spec := s.lastCmd.Load(); spec != nil {
		cmd = spec.Full
	}
	if s == me {
		cmd, idle = s.ctx.Spec.Full, 0
		for _, a := range s.ctx.Argv {
			argv += int64(len(a))
		}
		if !valkey { // which counts only what has yet to run
			used += wireSize(s.ctx.Argv)
		}
	}
	s.e.pubsub.mu.RLock()
	sub, psub, ssub := len(s.sub.channels), len(s.sub.patterns), len(s.sub.shard)
	s.e.pubsub.mu.RUnlock()
	s.mu.Lock()
	name, libName, libVer, user := s.name, s.libName, s.libVer, s.user
	s.mu.Unlock()
	if s.IsPrimary() {
		user = "(superuser)"
	}
	redir := int64(-1)
	if t := s.track.options.Load(); t != nil {
		redir = t.redirect
	}
	resp := int64(2)
	if s.proto3.Load() {
		resp = 3
	}
	events := "r"
	if out > 0 {
		events = "rw"
	}
	chunks := int64(0)
	if out > 0 {
		chunks = 1
	}

	dst = append(dst, "id="...)
	dst = strconv.AppendInt(dst, s.ID, 10)
	text("addr", s.conn.RemoteAddr())
	text("laddr", s.conn.LocalAddr())
	num("fd", int64(s.conn.FD()))
	text("name", name)
	num("age", max(0, int64(s.e.Clock.Since(s.conn.Created())/time.Second)))
	num("idle", idle/1000)
	dst = append(dst, " flags="...)
	dst = s.appendFlags(dst)
	if valkey {
		dst = s.appendCapabilities(append(dst, " capa="...))
	}
	num("db", int64(s.sdb.Load()))
	num("sub", int64(sub))
	num("psub", int64(psub))
	num("ssub", int64(ssub))
	num("multi", int64(s.queued.Load()))
	if valkey {
		num("watch", int64(s.watching.Load()))
	}
	num("qbuf", int64(used))
	num("qbuf-free", max(0, int64(capacity-used)))
	num("argv-mem", argv)
	num("multi-mem", queuedSize)
	num("rbs", s.replyBuffer.Load())
	num("rbp", s.replyBuffer.Load())
	num("obl", 0)
	num("oll", chunks)
	num("omem", out)
	total := s.MemUsed() + argv
	if t := s.track.options.Load(); t != nil && valkey {
		// As in Valkey, the table of prefixes is the server's, though maxmemory-clients counts it.
		for _, p := range t.prefixes {
			total -= int64(len(p)+subCost) - int64(unsafe.Sizeof(p))
		}
	}
	num("tot-mem", max(total, 0))
	text("events", events)
	text("cmd", cmd)
	text("user", user)
	num("redir", redir)
	num("resp", resp)
	text("lib-name", libName)
	text("lib-ver", libVer)
	if !valkey {
		num("watch", int64(s.watching.Load()))
		dst = s.appendCapabilities(append(dst, " capa="...))
	}
	if t, ok := s.conn.(interface{ Traffic() (in, out int64) }); ok {
		in, out := t.Traffic()
		num("tot-net-in", in)
		num("tot-net-out", out)
	}
	num("tot-cmds", s.ran.Load())
	return dst
}
