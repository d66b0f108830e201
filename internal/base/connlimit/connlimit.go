// Package connlimit shares a process's file descriptors among the connections of all its ports, so
// that no port can leave the node without files for snapshots or without links to other nodes.
//
// The limit on open files is divided like this:
//
//	| files | nodes | clients and logged-in connections ...      ... strangers |
//
// A stranger is a connection to a port other than the client port that has not shown a credential. Strangers
// get at most half of what is free. The oldest one is closed when a new one or a client needs its place,
// so a node or a scraper can still log in while others hold connections open.
//
// The ports also share the processors: clients' TLS handshakes get about half (handshake.go, turns.go).
//
// Any goroutine may call a Budget. A nil Budget has no limit, and so has its nil Ticket.
package connlimit

import (
	"container/list"
	"io"
	"math"
	"sync"
	"time"

	"github.com/skeindb/skein/internal/base/gostats"
	"github.com/skeindb/skein/internal/base/procs"
)

// maxStrangers bounds their memory where the limit on open files is very high.
const maxStrangers = 10_000

// Options say what there is to share. The functions are called for each new connection.
type Options struct {
	Limit   func() int           // the limit on open files
	Pollers int                  // descriptors of the network loops, which are kept besides the Reserve
	Nodes   func() int           // the other nodes of the cluster
	Clients func() int           // connections to the client ports
	Timeout func() time.Duration // for Enter; 0: none
}

// Budget counts the connections of one node.
type Budget struct {
	o     Options
	turns turns

	mu       sync.Mutex // a leaf
	waiting  list.List  // of *Ticket: strangers without a complete request, the oldest first
	served   list.List  // other strangers, by the time of their last request
	admitted int
	closed   int64
}

// New returns a budget without connections.
func New(o Options) *Budget {
	processors := procs.Count()
	return &Budget{o: o, turns: turns{free: max(processors/2, 1), maxExtra: max(4*processors, 16), runnable: gostats.Runnable}}
}

// Ticket is a connection's place in the budget.
type Ticket struct {
	b    *Budget
	conn io.Closer

	handshake Handshake
	due       time.Time // the end of its timeout, if the server does not delay the handshake

	// Guarded by b.mu.
	in       *list.List // nil unless it is a stranger
	element  *list.Element
	admitted bool
	deadline *time.Timer
}

// room returns how many descriptors there are for all connections but those of known nodes, and how
// many strangers fit besides.
func (b *Budget) room() (connections, strangers int) {
	limit := b.o.Limit()
	r := ReserveFor(limit, b.o.Nodes())
	return limit - b.o.Pollers - r.Total, r.Strangers
}

// Free returns for how many more clients there are descriptors. It is negative if connections use the reserve.
func (b *Budget) Free() int {
	if b == nil {
		return math.MaxInt32
	}
	free, _ := b.room()
	free -= b.o.Clients()
	b.mu.Lock()
	defer b.mu.Unlock()
	return free - b.admitted
}

// AdmitClient reports whether there is room for a new client, which Options.Clients counts already.
func (b *Budget) AdmitClient() bool {
	if b == nil {
		return true
	}
	return b.makeRoom(nil, 0) >= 0
}

// AdmitExtra is AdmitClient for a connection to a full client port, such as a health check. Those may use Reserve.Extra.
func (b *Budget) AdmitExtra() bool {
	if b == nil {
		return true
	}
	return b.makeRoom(nil, 0)+b.Extra() >= 0
}

// Extra returns for how many such connections the reserve has descriptors.
func (b *Budget) Extra() int {
	if b == nil {
		return math.MaxInt32
	}
	return ReserveFor(b.o.Limit(), b.o.Nodes()).Extra
}

// Enter counts a new connection as a stranger. The budget closes conn if it needs the place, or if
// the timeout passes before a call of Served, Admit or Leave.
func (b *Budget) Enter(conn io.Closer) *Ticket {
	if b == nil {
		return nil
	}
	return b.EnterWithin(conn, b.o.Timeout())
}

// EnterWithin is Enter with another timeout; 0 is none.
func (b *Budget) EnterWithin(conn io.Closer, timeout time.Duration) *Ticket {
	if b == nil {
		return nil
	}
	t := &Ticket{b: b, conn: conn, due: time.Now().Add(timeout)}
	b.makeRoom(t, timeout)
	return t
}

// makeRoom closes the strangers that no longer fit, adds a new one unless that is nil, and returns
// how many descriptors neither clients nor admitted connections use.
func (b *Budget) makeRoom(newcomer *Ticket, timeout time.Duration) (free int) {
	free, reserved := b.room()
	free -= b.o.Clients()
	var evicted []*Ticket
	b.mu.Lock()
	free -= b.admitted
	most := min(reserved+max(free, 0)/2, maxStrangers)
	if newcomer != nil {
		most--
	}
	for b.waiting.Len()+b.served.Len() > most {
		// Each kind may have half, so neither can keep the other out.
		from := &b.waiting
		if b.served.Len() > b.waiting.Len() {
			from = &b.served
		}
		t := from.Front().Value.(*Ticket)
		t.remove()
		evicted = append(evicted, t)
		b.closed++
	}
	if newcomer != nil {
		newcomer.put(&b.waiting)
		if timeout > 0 {
			newcomer.deadline = time.AfterFunc(timeout, newcomer.expire)
		}
	}
	b.mu.Unlock()
	for _, t := range evicted {
		t.conn.Close()
	}
	return free
}

// Stats returns the number of strangers, and how many have been closed for lack of room or time.
func (b *Budget) Stats() (strangers int, closed int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.waiting.Len() + b.served.Len(), b.closed
}

// Served notes a complete request without a credential. The connection has no deadline any more, but
// remains a stranger.
func (t *Ticket) Served() {
	if t == nil {
		return
	}
	t.b.mu.Lock()
	defer t.b.mu.Unlock()
	if t.in != nil {
		t.remove()
		t.put(&t.b.served)
	}
}

// Admit notes that the connection has shown a credential. It then counts as a client does, and is never
// closed by the budget. If there is no room for another client, Admit is the same as Served.
func (t *Ticket) Admit() {
	if t == nil {
		return
	}
	free, _ := t.b.room()
	free -= t.b.o.Clients()
	t.b.mu.Lock()
	defer t.b.mu.Unlock()
	if t.in == nil {
		return
	}
	t.remove()
	if t.admitted = free > t.b.admitted; t.admitted {
		t.b.admitted++
	} else {
		t.put(&t.b.served)
	}
}

// Leave takes the connection out of the budget: it is closed, or has turned out to be the link of a
// known node, for which descriptors are kept. Later calls on the ticket do nothing.
func (t *Ticket) Leave() {
	if t == nil {
		return
	}
	t.b.mu.Lock()
	defer t.b.mu.Unlock()
	t.remove()
}

// Handshake returns the connection's TLS handshake. The time that it waits for the server extends the timeout.
func (t *Ticket) Handshake() *Handshake {
	if t == nil {
		return new(Handshake)
	}
	return &t.handshake
}

func (t *Ticket) expire() {
	delay, ongoing := t.handshake.Delay()
	left := time.Until(t.due.Add(delay))
	if ongoing {
		left = time.Second // until the next check
	}

	t.b.mu.Lock()
	late := t.in == &t.b.waiting
	if late && left > 0 {
		t.deadline.Reset(left)
		late = false
	}
	if late {
		t.remove()
		t.b.closed++
	}
	t.b.mu.Unlock()
	if late {
		t.conn.Close()
	}
}

func (t *Ticket) put(in *list.List) { t.in, t.element = in, in.PushBack(t) }

func (t *Ticket) remove() {
	if t.in != nil {
		t.in.Remove(t.element)
	}
	if t.admitted {
		t.b.admitted--
	}
	if t.deadline != nil {
		t.deadline.Stop()
	}
	t.in, t.element, t.admitted, t.deadline = nil, nil, false, nil
}
