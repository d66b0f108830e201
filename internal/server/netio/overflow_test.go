package netio

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/base/connlimit"
)

// startWithoutFiles returns a server that has file descriptors for four connections over the limit, and for no others.
func startWithoutFiles(t *testing.T) *world {
	const limit = 256
	var server atomic.Pointer[Server]
	w := start(t, Options{Budget: connlimit.New(connlimit.Options{
		Limit:   func() int { return limit },
		Pollers: limit - connlimit.ReserveFor(limit, 0).Total,
		Nodes:   func() int { return 0 },
		Clients: func() int { return server.Load().Connections() },
	})})
	server.Store(w.s)
	return w
}

func TestBurstDoesNotDisplaceANewTrial(t *testing.T) {
	w := startWithoutFiles(t)
	began := time.Now()
	first := w.dial()
	for range 4 {
		w.dial()
	}
	<-first.h.closed
	if lived := time.Since(began); lived < trialGrace {
		t.Errorf("the first trial was closed after %v", lived)
	}
}

func TestAdministratorGivesWayWhenLinksHaveTheOtherFiles(t *testing.T) {
	w := startWithoutFiles(t)
	older, newer := w.dial(), w.dial()
	older.want("+OK", "RESERVE")
	newer.want("+OK", "RESERVE")
	for range 2 {
		w.dial().want("+OK", "EXEMPT")
	}
	w.dial().want("+PONG", "PING")
	older.wantEnd()
	newer.want("+PONG", "PING")
}
