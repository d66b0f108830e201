package dashboard

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/tools/explorer"
)

// Data says how ACL users reach the keys.
type Data struct {
	// Dial connects to a node that may be sent a user's password.
	Dial  client.DialFunc
	Proxy explorer.ProxyFunc
	// Refusal returns why a reader may not use keys and the console, or "". nil refuses nobody.
	Refusal func(*http.Request) string
}

// SocketVariable is the environment variable in which "skein up" tells a node the descriptor of a listening socket.
// The node serves Data.Proxy there.
const SocketVariable = "SKEIN_DASHBOARD_FD"

const (
	maxRequestBytes = 1 << 20
	// loginHeader marks a refusal that a login can cure. Status 401 would make browsers forget metrics-password.
	loginHeader = "X-Skein-Login"
)

func (p *Page) routeData() {
	for name, handler := range map[string]http.HandlerFunc{
		"login":    p.logIn,
		"logout":   p.logOut,
		"user":     p.whoAmI,
		"analyze":  p.analyze,
		"keys":     asUser(p, (*explorer.User).Keys),
		"slots":    asUser(p, (*explorer.User).LargestInSlots),
		"value":    asUser(p, (*explorer.User).Value),
		"indexes":  asUser(p, (*explorer.User).Indexes),
		"search":   asUser(p, (*explorer.User).Search),
		"run":      asUser(p, (*explorer.User).Run),
		"complete": asUser(p, (*explorer.User).Complete),
	} {
		p.mux.HandleFunc("POST /data/"+name, func(w http.ResponseWriter, r *http.Request) {
			why := ""
			if p.o.Data == nil {
				why = "Keys and the console are off."
			} else if p.o.Data.Refusal != nil {
				why = p.o.Data.Refusal(r)
			}
			if why != "" {
				http.Error(w, why, http.StatusForbidden)
				return
			}
			handler(w, r)
		})
	}
}

func (p *Page) logIn(w http.ResponseWriter, r *http.Request) {
	var login struct{ User, Password string }
	if !decode(w, r, &login) {
		return
	}
	user, err := explorer.LogIn(r.Context(), p.o.Watcher, p.o.Data.Dial, p.o.Data.Proxy, login.User, login.Password)
	if err != nil {
		fail(w, err)
		return
	}
	reply(w, p.sessions.open(user))
}

func (p *Page) logOut(w http.ResponseWriter, r *http.Request) {
	p.sessions.close(r.Header.Get(sessionHeader))
	reply(w, true)
}

func (p *Page) whoAmI(w http.ResponseWriter, r *http.Request) {
	if user := p.user(w, r); user != nil {
		reply(w, user.Name())
	}
}

// analyze sends a line of JSON for each step of a memory analysis. The reader stops it by hanging up.
func (p *Page) analyze(w http.ResponseWriter, r *http.Request) {
	var q explorer.AnalysisQuery
	user := p.user(w, r)
	if user == nil || !decode(w, r, &q) {
		return
	}
	ctx, stop := context.WithCancel(r.Context())
	defer stop()
	if err := user.Analyze(ctx, q, func(a explorer.Analysis) {
		if !p.stillAdmits(r) {
			stop()
			return
		}
		reply(w, a)
		http.NewResponseController(w).Flush()
	}); err != nil {
		fail(w, err)
	}
}

// asUser returns a handler that passes the request's JSON to a method of its user.
func asUser[Query, Result any](p *Page, method func(*explorer.User, context.Context, Query) (Result, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var q Query
		user := p.user(w, r)
		if user == nil || !decode(w, r, &q) {
			return
		}
		result, err := method(user, r.Context(), q)
		out, _ := any(result).(explorer.Output)
		if !p.stillAdmits(r) && out.Text != "OK" { // OK reveals nothing, and may answer the command that replaced the login
			// After status 401, a browser would send the command again.
			http.Error(w, "The dashboard's login was replaced while this request ran, so its result is not shown.", http.StatusForbidden)
		} else if err != nil {
			fail(w, err)
		} else {
			reply(w, result)
		}
	}
}

// user returns the user of a request's session, or refuses the request and returns nil.
func (p *Page) user(w http.ResponseWriter, r *http.Request) *explorer.User {
	user := p.sessions.use(r.Header.Get(sessionHeader))
	if user == nil {
		w.Header().Set(loginHeader, "required")
		http.Error(w, "Log in as an ACL user.", http.StatusForbidden)
	}
	return user
}

// decode reads the whole body, because only then does the server notice a reader who hangs up.
func decode(w http.ResponseWriter, r *http.Request, v any) bool {
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxRequestBytes))
	if err == nil {
		err = json.Unmarshal(body, v)
	}
	if err != nil {
		http.Error(w, "Invalid request: "+err.Error(), http.StatusBadRequest)
	}
	return err == nil
}

func fail(w http.ResponseWriter, err error) {
	status := http.StatusUnprocessableEntity
	if errors.Is(err, explorer.ErrLogin) || client.HasCode(err, "NOPERM", "NOAUTH") {
		status = http.StatusForbidden
	}
	http.Error(w, err.Error(), status)
}
