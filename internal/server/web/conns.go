package web

import (
	"context"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/base/connlimit"
)

// ticketKey is the key of a connection's ticket in the context of its requests.
type ticketKey struct{}

// newHTTPServer returns a server whose connections count in the budget. loggedIn reports whether a
// request shows a credential.
func newHTTPServer(cfg *config.Config, budget *connlimit.Budget, handler http.Handler, loggedIn func(*http.Request) bool) *http.Server {
	var tickets sync.Map // by net.Conn
	return &http.Server{
		// The ticket has the deadline of the first request. This one is for later requests.
		ReadHeaderTimeout: cfg.RequestTime(),
		IdleTimeout:       time.Minute,
		MaxHeaderBytes:    16 << 10,
		ConnContext: func(ctx context.Context, conn net.Conn) context.Context {
			ticket := budget.Enter(conn)
			tickets.Store(conn, ticket)
			return context.WithValue(ctx, ticketKey{}, ticket)
		},
		ConnState: func(conn net.Conn, state http.ConnState) {
			if state != http.StateClosed && state != http.StateHijacked {
				return
			}
			if ticket, ok := tickets.LoadAndDelete(conn); ok {
				ticket.(*connlimit.Ticket).Leave()
			}
		},
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if limit := cfg.RequestTime(); r.ContentLength != 0 && limit > 0 { // the server reads a body even if no handler does
				http.NewResponseController(w).SetReadDeadline(time.Now().Add(limit))
			}
			if ticket := r.Context().Value(ticketKey{}).(*connlimit.Ticket); loggedIn(r) {
				ticket.Admit()
			} else {
				ticket.Served()
			}
			handler.ServeHTTP(w, r)
		}),
	}
}
