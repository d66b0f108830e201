package engine

import (
	"maps"
	"math"
	"strconv"
	"strings"
	"sync"
	"time"
)

// pauseState holds the pauses of CLIENT PAUSE and of failovers.
type pauseState struct {
	mu    sync.Mutex
	until map[string]pauseEntry // by purpose: "client", "failover"
	dbs   map[int]int64         // until when the writes to a database wait, in nanos
	wake  chan struct{}         // closed and replaced whenever the state changes
}

const pauseGates = GatePauseAll | GatePauseWrite | GatePauseDB

type pauseEntry struct {
	until int64 // nanos
	all   bool  // all commands, not only writes
}

func (p *pauseState) init() {
	p.until, p.dbs = map[string]pauseEntry{}, map[int]int64{}
	p.wake = make(chan struct{})
}

// Pause holds back writes, or all commands, until the given time, for one purpose ("client"
// for CLIENT PAUSE, "failover"). It does not shorten a longer pause for the same purpose.
// It takes effect at once, and returns when no command that began earlier and is now paused
// still runs (barrier.go). Do not call it under slot locks.
func (e *Engine) Pause(purpose string, untilMs int64, all bool) {
	e.BeginPause(purpose, untilMs, all)
	<-e.Running()
}

// WhyPaused returns why commands are held back, which ones (none, write, all), and for how
// much longer.
func (e *Engine) WhyPaused() (reason, which string, left time.Duration) {
	p := &e.pause
	p.mu.Lock()
	defer p.mu.Unlock()
	reason, which = "none", "none"
	for purpose, entry := range p.until {
		rest := time.Duration(entry.until - e.nanos())
		if rest <= 0 || which == "all" && !entry.all || which != "none" && entry.all == (which == "all") && rest <= left {
			continue
		}
		left, which = rest, "write"
		if entry.all {
			which = "all"
		}
		switch {
		case strings.HasPrefix(purpose, "client"):
			reason = "client_pause"
		case purpose == "failover":
			reason = "failover_in_progress"
		default:
			reason = purpose + "_in_progress"
		}
	}
	return reason, which, left
}

// BeginPause is Pause without the wait for running commands. A command checks for a pause
// once it has its locks.
func (e *Engine) BeginPause(purpose string, untilMs int64, all bool) {
	p := &e.pause
	until := e.deadline(untilMs, e.Now())
	p.mu.Lock()
	if old, ok := p.until[purpose]; ok && old.until > e.nanos() {
		until = max(until, old.until)
		all = all || old.all
	}
	p.until[purpose] = pauseEntry{until, all}
	e.updatePauseLocked()
	p.mu.Unlock()
}

// Unpause ends the pause for one purpose. Blocked clients whose turn came during the pause
// are served by the next command, or by PauseTick.
func (e *Engine) Unpause(purpose string) {
	p := &e.pause
	p.mu.Lock()
	delete(p.until, purpose)
	e.updatePauseLocked()
	p.mu.Unlock()
	e.waiters.signalDB(nil, -1, false)
}

// CaughtUp opens GateCatchUp.
func (e *Engine) CaughtUp() {
	e.SetGate(GateCatchUp, false)
	e.Unpause("")
}

// PauseTick ends pauses whose time is over; the cron calls it.
func (e *Engine) PauseTick() {
	e.expireMet()
	if e.waiters.ready.Load() != 0 {
		e.serveReady()
	}
	if e.gates.Load()&pauseGates == 0 {
		return
	}
	p, now := &e.pause, e.nanos()
	p.mu.Lock()
	before := len(p.until) + len(p.dbs)
	maps.DeleteFunc(p.dbs, func(_ int, until int64) bool { return until <= now })
	for k, v := range p.until {
		if v.until <= now {
			delete(p.until, k)
		}
	}
	if len(p.until)+len(p.dbs) < before { // waiters call this, and must not wake each other for ever
		e.updatePauseLocked()
	}
	p.mu.Unlock()
	e.waiters.signalDB(nil, -1, false)
	e.serveReady()
}

func (e *Engine) updatePauseLocked() {
	var g uint32
	for _, v := range e.pause.until {
		if v.all {
			g |= GatePauseAll
		} else {
			g |= GatePauseWrite
		}
	}
	if len(e.pause.dbs) > 0 {
		g |= GatePauseDB
	}
	// A gate that stays closed must not open even for a moment.
	e.gates.Or(g)
	e.gates.And(^uint32(pauseGates &^ g))
	close(e.pause.wake)
	e.pause.wake = make(chan struct{})
}

// Paused reports whether writes are paused, and whether all commands are.
func (e *Engine) Paused() (writes, all bool) {
	g := e.gates.Load()
	return g&(GatePauseWrite|GatePauseAll) != 0, g&GatePauseAll != 0
}

// PausedFor reports whether commands are paused for one of the purposes.
func (e *Engine) PausedFor(purposes ...string) bool {
	if writes, _ := e.Paused(); !writes {
		return false
	}
	p := &e.pause
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, purpose := range purposes {
		if _, ok := p.until[purpose]; ok {
			return true
		}
	}
	return false
}

// hangupConn is a Conn that can tell that its client has gone while nobody reads from it.
type hangupConn interface {
	Hangup() <-chan struct{} // closed then; may be nil
	Gone() bool
}

// sitOutPause makes the planned command wait for a change of the pause, or for a thaw. It returns
// false if the session is to end. The command of a client that has closed during a pause is
// dropped: that client has given up on it, and may well send it again.
func (s *Session) sitOutPause() bool {
	forDB := s.waitsForDB()
	return s.pauseBatch(func() {
		s.BeforeWait()
		conn, ok := s.conn.(hangupConn)
		if !ok || !s.e.Gate(pauseGates) || s.special&specialPrimary != 0 {
			s.e.waitPause(s, nil, forDB)
			return
		}
		s.e.waitPause(s, conn.Hangup(), forDB)
		if conn.Gone() {
			s.closing, s.tally.idle = true, true
		}
	})
}

// waitPause waits, without locks, until the pause changes or ends, or hangup is closed. If only
// frozen slots hold commands back, it waits for the next thaw.
func (e *Engine) waitPause(s *Session, hangup <-chan struct{}, forDB bool) {
	if !forDB && e.gates.Load()&(GatePauseAll|GatePauseWrite|GateCatchUp|GateFrozen) == GateFrozen {
		e.freezes.waitThaw(s)
		return
	}
	e.pause.mu.Lock()
	wake := e.pause.wake
	e.pause.mu.Unlock()
	if e.gates.Load()&(pauseGates|GateCatchUp) == 0 || s.kill.Load() {
		return
	}
	e.Stats.blocked.Add(1)
	defer e.Stats.blocked.Add(-1)
	t := e.Clock.NewTimer(time.Second)
	defer t.Stop()
	select {
	case <-wake:
	case <-hangup:
	case <-t.C:
	}
	e.PauseTick()
}

// PauseClients starts a pause of ms milliseconds once the running writes have ended. New
// writes wait from the moment of the call. If a script takes too long, it pauses nothing and
// returns false.
func (s *Session) PauseClients(ms int64, all bool) bool {
	e := s.e
	if s.multi.running { // the transaction has every lock, so only commands without keys can be running
		e.BeginPause("client", s.ctx.Now+ms, all)
		s.terms.gates |= GatePauseWrite // for the blocked clients that the transaction wakes
		if all {
			s.terms.gates |= GatePauseAll
		}
		s.Later(func() { e.awaitRunning() })
		return true
	}
	pending := "client " + strconv.FormatInt(s.ID, 10)
	e.BeginPause(pending, math.MaxInt64, false)
	defer e.Unpause(pending)
	if !e.awaitRunning() {
		return false
	}
	now := e.Now()
	e.BeginPause("client", now+min(ms, math.MaxInt64-now), all)
	return true
}
