package engine

import (
	"maps"
	"slices"

	"github.com/skeindb/skein/internal/command"
)

// PauseDB holds back the writes of the clients that have selected a database, so that it can be copied into
// another one. Keys still expire. It never shortens a pause. It returns when the running writes have ended,
// or false if a script takes too long.
func (s *Session) PauseDB(db int, ms int64) bool {
	e := s.e
	e.pause.mu.Lock()
	e.pause.dbs[db] = max(e.pause.dbs[db], e.deadline(s.ctx.Now+ms, s.ctx.Now))
	e.updatePauseLocked()
	e.pause.mu.Unlock()
	return s.multi.running || e.awaitRunning() // a transaction has every lock
}

// UnpauseClients ends what PauseClients and PauseDB have begun.
func (e *Engine) UnpauseClients() {
	e.pause.mu.Lock()
	clear(e.pause.dbs)
	e.pause.mu.Unlock()
	e.Unpause("client")
}

// inPausedDB reports whether the planned command, or one of its transaction, runs in a paused database.
func (s *Session) inPausedDB(spec *command.Spec) (paused bool) {
	p := &s.e.pause
	p.mu.Lock()
	defer p.mu.Unlock()
	if spec != s.e.exec {
		return p.dbs[s.dbIndex] != 0
	}
	s.eachQueued(func(_ queued, db int) { paused = paused || p.dbs[db] != 0 })
	return paused
}

// waitsForDB reports whether the pause of a database stops the planned command.
func (s *Session) waitsForDB() bool { return s.mayLog(s.ctx.Spec) && s.inPausedDB(s.ctx.Spec) }

// mayLog reports whether the planned command may append to the change log.
func (s *Session) mayLog(spec *command.Spec) bool {
	if spec == s.e.exec {
		return s.multi.writes
	}
	return spec.CallFlags(s.ctx.Program)&(command.Write|command.MayReplicate|command.WritesCache) != 0
}

// PausedDBs returns the databases whose writes are paused, in ascending order.
func (e *Engine) PausedDBs() []int {
	e.pause.mu.Lock()
	defer e.pause.mu.Unlock()
	return slices.Sorted(maps.Keys(e.pause.dbs))
}
