package engine

import (
	"github.com/skeindb/skein/internal/command/clients"
	"github.com/skeindb/skein/internal/command/gate"
)

// This file is a session's part in keeping memory under its limit. Hooks.Evictor does the work.

// evict makes room, except while writes are paused. The caller holds no locks.
func (s *Session) evict() {
	e := s.e
	s.plans.heapCeiling = 0
	if e.Evictor != nil && !e.Gates.Load().LogPaused() {
		// Only a part of the free memory counts, because buffers and fragmentation grow too.
		before, room := e.Store.Heap.Booked(), e.Evictor.Run(s.Waiter())
		if s.Client.Flags&clients.FlagShortOfMemory != 0 && e.Gates.Closed(gate.OOM) && s.mayGrow() {
			room = e.Evictor.Run(s.Waiter()) // the first wait was that of the last batch (trimMemory), and this is the write's own
		}
		if room > 0 {
			s.plans.heapCeiling = min(before, e.Store.Heap.Booked()) + min(room, max(room/64, 64<<10))
		}
	}
	s.Client.Flags &^= clients.FlagShortOfMemory
}

// evictFor is evict before writes of some size. While it waits, the copies that large ones are about to make count as LogCopies.
func (s *Session) evictFor(requestBytes int) {
	const large, copies = 1 << 20, 3 // the value beside its request, and two on the way into the log
	if requestBytes > large && s.keepsCopies() {
		s.e.logCopies.Add(copies * int64(requestBytes))
		defer s.e.logCopies.Add(-copies * int64(requestBytes))
	}
	s.evict()
}

// keepsCopies reports whether the session's writes go into a log. Those of a file that is being loaded do not.
func (s *Session) keepsCopies() bool {
	return (s.e.Effects.LogOn() || s.Client.IsPrimary()) && !s.e.Gates.Closed(gate.Loading)
}

// LogCopies returns the bytes that the large writes which now wait for room will take beyond their requests.
func (e *Engine) LogCopies() int64 { return e.logCopies.Load() }

func sizeOf(argv [][]byte) (n int) {
	for _, arg := range argv {
		n += len(arg)
	}
	return n
}

// spendInput follows the check for room before a write. That check has counted a large request in place of the value that it
// brings. From here on the value counts, or a large key would need room for two.
func (s *Session) spendInput() {
	if conn, ok := s.Client.Conn().(countedConn); ok && !s.e.Gates.Closed(gate.OOM) {
		conn.SpendInput()
	}
}

// countedConn is a Conn whose input counts towards maxmemory.
type countedConn interface{ SpendInput() }

// timedOut tells a client that has waited and left from one that has closed its side after sending, and still reads.
func (s *Session) timedOut() bool {
	conn, ok := s.Client.Conn().(patientConn)
	return ok && conn.GaveUp()
}

// trimMemory frees what a batch has used beyond maxmemory. It does not wait for memory, because the client's next write
// would then be unread, and could not keep its place. That write waits instead.
func (s *Session) trimMemory() {
	if s.e.Evictor == nil || s.e.Gates.Load().LogPaused() {
		return
	}
	if short := s.e.Evictor.Trim(s.Waiter()); short {
		s.Client.Flags |= clients.FlagShortOfMemory
	}
}

// mayGrow reports whether the planned command may use more memory.
func (s *Session) mayGrow() bool {
	c := s.check(s.ctx.Spec)
	return c.Request.MayGrow()
}

// EvictLater evicts keys, if necessary, before the running command's reply is sent. It is for commands
// that may have changed maxmemory or the eviction policy.
func (s *Session) EvictLater() {
	if !s.e.Gates.Closed(gate.Loading | gate.Replica) {
		s.later = append(s.later, s.evict)
	}
}
