package lease

import (
	"sync"
	"sync/atomic"
	"time"
)

// Session is the owner's end of a link. Its methods do not block.
type Session interface {
	Withdraw() // its blocked command, if the other node can send that again
	Dismiss()  // closes it, and tells the other node which commands have run
	Kill()
	Closed() bool
}

// Grants are the leases that an owner has given.
type Grants struct {
	mu       sync.Mutex // held during Session.Closed only
	byHolder map[string]*grant
}

// grant is the lease of one process.
type grant struct {
	renewed, term atomic.Int64 // a Reading and a duration
	links         map[int64]*Link
	gaveUp        Clients
}

// Link is a connection under a lease.
type Link struct {
	grant   *grant
	session Session
	heard   atomic.Int64  // the Reading at which its last request was sent
	overdue time.Duration // for how long Sweep has found it ended
}

// grace is how long an owner that has itself been stalled waits for renewals before it closes links.
const grace = 2 * RenewEvery

// Add puts a connection with a client ID under a holder's lease. term applies until the first renewal.
func (t *Grants) Add(holder string, id int64, s Session, now Reading, term time.Duration) *Link {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.byHolder == nil {
		t.byHolder = map[string]*grant{}
	}
	g := t.byHolder[holder]
	if g == nil {
		g = &grant{links: map[int64]*Link{}}
		g.term.Store(int64(term))
		t.byHolder[holder] = g
	}
	l := &Link{grant: g, session: s}
	l.Heard(now)
	g.links[id] = l
	return l
}

// Renew kills the links that the holder has given up, and then extends its lease from the reading that it has
// returned. It reports whether the lease had lapsed.
func (t *Grants) Renew(on *Link, now, returned Reading, term time.Duration, givenUp []int64) (lapsed bool) {
	g := on.grant
	for _, id := range givenUp {
		t.mu.Lock()
		l := g.links[id]
		t.mu.Unlock()
		if l != nil {
			l.session.Kill()
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	was := Reading(g.renewed.Load())
	g.renewed.Store(int64(max(was, min(returned, now))))
	g.term.Store(int64(term))
	return now-was > Lapse-RenewEvery // with a margin, because time has passed since now
}

// Sweep acts on the links of silent nodes. One goroutine calls it, once in each period.
func (t *Grants) Sweep(now Reading, period time.Duration) {
	for _, l := range t.all() {
		if l.Lapsed(now) {
			l.session.Withdraw()
		}
		if l.Ended(now) {
			l.overdue += period
		} else {
			l.overdue = 0
		}
		if l.overdue > grace {
			l.overdue = 0
			l.session.Dismiss()
		}
	}
}

// all returns the open links, and forgets the others.
func (t *Grants) all() (links []*Link) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for holder, g := range t.byHolder {
		for id, l := range g.links {
			if l.session.Closed() {
				delete(g.links, id)
			} else {
				links = append(links, l)
			}
		}
		if len(g.links) == 0 {
			delete(t.byHolder, holder)
		}
	}
	return links
}

// GaveUp returns the holder's clients that have given up their writes. The set ends with the holder's last link.
func (l *Link) GaveUp() *Clients { return &l.grant.gaveUp }

// Heard notes when the link's present request was sent. That stands in for a renewal, on this link only.
func (l *Link) Heard(sent Reading) { l.heard.Store(int64(sent)) }

// Silence returns the time since the last renewal, or since the present request was sent if that is shorter.
func (l *Link) Silence(now Reading) time.Duration {
	return now - Reading(max(l.heard.Load(), l.grant.renewed.Load()))
}

// Lapsed reports whether the link's blocked command must take nothing.
func (l *Link) Lapsed(now Reading) bool { return l.Silence(now) > Lapse }

// Ended reports whether the holder may have given up the link without being able to say so.
func (l *Link) Ended(now Reading) bool { return l.Silence(now) > time.Duration(l.grant.term.Load()) }
