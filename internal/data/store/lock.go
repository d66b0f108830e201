package store

import (
	"runtime"
	"sync"
	"sync/atomic"
	"time"
)

// lock is a mutex for which a wait can be given up. It also counts as taken while the flag is up (global.go).
type lock struct {
	*mutex
	flag *globalFlag
}

// mutex is the part of a lock that lies in its stripe.
type mutex struct {
	mu        sync.Mutex
	deferred  atomic.Pointer[Deferred] // what the next holder must pass to the log first, or nil
	abandoned atomic.Int32             // tickets that are still in the queue although nobody waits for them

	// The flags of a stripe are here, where they take no room (count.go).
	changed bool // stripe.first is not published yet
	more    bool // and neither is the stripe's entry in Store.more
}

func (l lock) Lock() {
	l.mu.Lock()
	if l.flag.up.Load() {
		l.flag.await()
	}
	l.flushDeferred()
}

func (l lock) TryLock() bool {
	if !l.tryWithoutFlush() {
		return false
	}
	l.flushDeferred()
	return true
}

// tryWithoutFlush is TryLock, but leaves deferred entries as they are.
func (l lock) tryWithoutFlush() bool {
	if !l.mu.TryLock() {
		return false
	}
	if l.flag.up.Load() {
		l.mu.Unlock()
		return false
	}
	return true
}

func (m *mutex) Unlock() { m.mu.Unlock() }

// seemsFree reports whether the lock was free just now. It never waits, so the caller may hold any lock.
func (l lock) seemsFree() bool {
	free := l.tryWithoutFlush()
	if free {
		l.Unlock()
	}
	return free
}

// outcome is how a wait for a lock ended.
type outcome uint8

const (
	gotLock outcome = iota
	gaveUp
	timedOut
	undeclaredWaits
)

// giveUpEvery is how often a waiter is asked whether it gives up.
const giveUpEvery = 20 * time.Millisecond

// lockUnless is Store.LockUnless.
func (l lock) lockUnless(giveUp func() bool) bool {
	if giveUp == nil {
		l.Lock()
		return true
	}
	// A ticket that hands the lock over keeps it idle until its owner is scheduled, which slows
	// a busy key down. So the first ones only wait until it is free.
	const plainTickets = 3
	for round := 0; ; round++ {
		for range 50 { // it is usually held for microseconds
			if l.TryLock() {
				return true
			}
			if l.abandoned.Load() > 0 && giveUp() {
				return false // the holder has outlasted another waiter already
			}
			runtime.Gosched()
		}
		keep := round == plainTickets
		if ok := l.enqueue(keep).await(giveUp); keep || !ok {
			return ok
		}
	}
}

// A ticket is a place in the queue of a lock. A wait for a sync.Mutex cannot be given up, and
// TryLock never finds a lock free that is always wanted, so a goroutine waits in the owner's stead.
type ticket struct {
	l       lock
	got     chan struct{} // closed when it is the ticket's turn
	decided atomic.Bool   // set by the goroutine or by cancel, whichever is first
}

// enqueue returns a new ticket. Without keep, the lock is released again before got is closed.
func (l lock) enqueue(keep bool) *ticket {
	t := &ticket{l: l, got: make(chan struct{})}
	go func() {
		l.Lock()
		if !t.decided.CompareAndSwap(false, true) {
			l.abandoned.Add(-1)
			l.Unlock()
			return
		}
		if !keep {
			l.Unlock()
		}
		close(t.got)
	}()
	return t
}

// await returns true when it is the ticket's turn, or false once giveUp returns true.
func (t *ticket) await(giveUp func() bool) bool {
	poll := time.NewTicker(giveUpEvery)
	defer poll.Stop()
	for {
		select {
		case <-t.got:
			return true
		case <-poll.C:
			if giveUp() {
				return t.cancel(gaveUp) == gotLock
			}
		}
	}
}

// cancel ends the wait and returns why, or gotLock if the lock came first.
func (t *ticket) cancel(why outcome) outcome {
	if t.decided.CompareAndSwap(false, true) {
		t.l.abandoned.Add(1)
		return why
	}
	<-t.got
	return gotLock
}
