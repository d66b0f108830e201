package connlimit

import (
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

type conn struct{ closed atomic.Bool }

func (c *conn) Close() error { c.closed.Store(true); return nil }

// budget has 100 descriptors for connections.
func budget(clients *int) *Budget {
	return New(Options{Limit: func() int { return 400 }, Pollers: 200, Nodes: func() int { return 2 }, Clients: func() int { return *clients },
		Timeout: func() time.Duration { return 10 * time.Second }})
}

func TestOnlyConnectionsWithoutARequestTimeOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := budget(new(int))
		var silent, served, admitted, member conn
		b.Enter(&silent)
		b.Enter(&served).Served()
		b.Enter(&admitted).Admit()
		b.Enter(&member).Leave()
		time.Sleep(9 * time.Second)
		if silent.closed.Load() {
			t.Error("closed before the timeout")
		}
		time.Sleep(2 * time.Second)
		if !silent.closed.Load() || served.closed.Load() || admitted.closed.Load() || member.closed.Load() {
			t.Errorf("closed: silent %v, served %v, admitted %v, member %v", &silent, &served, &admitted, &member)
		}
	})
}

func TestStrangersGiveWayToNewcomersAndClients(t *testing.T) {
	clients := 0
	b := budget(&clients)
	var scraper, first, last conn
	b.Enter(&scraper).Admit()
	b.Enter(&first)
	for range 500 {
		b.Enter(new(conn))
	}
	b.Enter(&last)
	if scraper.closed.Load() || !first.closed.Load() || last.closed.Load() {
		t.Errorf("closed: scraper %v, first %v, last %v", &scraper, &first, &last)
	}
	for clients = 1; b.AdmitClient(); clients++ {
	}
	if n, _ := b.Stats(); clients != 100 || n != fullStrangers {
		t.Errorf("client %d is refused, beside %d strangers; want client 100 and %d", clients, n, fullStrangers)
	}
}

// Whatever happens in whatever order, the open connections fit, and none is counted after it has left.
func TestBudgetHolds(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	clients := 0
	b := budget(&clients)
	open := map[*Ticket]*conn{}
	var tickets []*Ticket
	for range 20_000 {
		switch op := random.IntN(10); {
		case op < 4 || len(tickets) == 0:
			c := new(conn)
			tickets = append(tickets, b.Enter(c))
			open[tickets[len(tickets)-1]] = c
		case op < 5:
			if clients++; !b.AdmitClient() {
				clients = random.IntN(clients)
			}
		default:
			ticket := tickets[len(tickets)-1-random.IntN(min(len(tickets), 200))]
			[]func(){ticket.Served, ticket.Admit, func() { ticket.Leave(); delete(open, ticket) }}[op%3]()
		}
		for ticket, c := range open {
			if c.closed.Load() {
				delete(open, ticket)
			}
		}
		if clients+len(open) > 100+fullStrangers {
			t.Fatalf("%d clients and %d other connections are open", clients, len(open))
		}
	}
	for _, ticket := range tickets {
		ticket.Leave()
	}
	if n, _ := b.Stats(); n != 0 || b.admitted != 0 {
		t.Errorf("%d strangers and %d admitted connections remain", n, b.admitted)
	}
}

func TestReserveFollowsTheLimit(t *testing.T) {
	for _, tt := range []struct {
		limit, nodes int
		want         Reserve
	}{{64, 0, Reserve{32, 4, 2}}, {64, 5, Reserve{32, 4, 2}}, {128, 9, Reserve{48, 4, 2}}, {160, 0, Reserve{40, 8, 2}}, {256, 0, Reserve{64, 16, 4}},
		{1024, 0, Reserve{96, 16, 32}}, {10_000, 100, Reserve{496, 16, 32}}} {
		if got := ReserveFor(tt.limit, tt.nodes); got != tt.want {
			t.Errorf("ReserveFor(%d, %d) = %v, want %v", tt.limit, tt.nodes, got, tt.want)
		}
	}
}
