// Package dashboard serves a live web page: an overview of the cluster, its history, and details
// of each node, all from a health.Watcher. heat.go adds the weights of the slots, and data.go the
// keys and a console for ACL users. The page is static files, which need no build step and load
// nothing from other servers.
//
// A server shows it on metrics-port; "skein up" adds buttons (Action).
package dashboard

import (
	"cmp"
	"embed"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/skeindb/skein/internal/tools/health"
)

// Options say what to show, and to whom.
type Options struct {
	Watcher *health.Watcher
	Login   func() Login // what readers need; nil: the zero Login
	// Private reports whether the data is protected by a password; nil: it is not.
	Private func() bool
	// Actions are the buttons, by name; nil: there are none. They need Token.
	Actions map[string]Action
	Token   string
	// Data lets ACL users browse keys and run commands; nil: nobody can.
	Data *Data
}

// Action does what a button is for. args come from the page. It returns a message about the
// result.
type Action func(args map[string]string) (string, error)

// Page is an http.Handler.
type Page struct {
	o        Options
	mux      http.ServeMux
	viewers  atomic.Int64
	sessions sessions
	heats    heatCache
}

//go:embed static
var static embed.FS

// New returns the page.
func New(o Options) *Page {
	p := &Page{o: o}
	files, _ := static.ReadDir("static") // they are built in
	kinds := map[string]string{".html": "text/html", ".css": "text/css", ".js": "text/javascript", ".txt": "text/plain"}
	for _, f := range files {
		p.mux.HandleFunc("GET /"+strings.Replace(f.Name(), "index.html", "{$}", 1), func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Type", kinds[path.Ext(f.Name())]+"; charset=utf-8")
			http.ServeFileFS(w, r, static, "static/"+f.Name())
		})
	}
	p.routeData()
	p.mux.HandleFunc("GET /history", p.history)
	p.mux.HandleFunc("POST /heat", p.heat)
	p.mux.HandleFunc("GET /live", p.live)
	p.mux.HandleFunc("GET /node", p.node)
	p.mux.HandleFunc("GET /differences", p.differences)
	p.mux.HandleFunc("POST /do", p.do)
	return p
}

// Viewers returns the number of live connections. While there are none, the watcher can be
// idle.
func (p *Page) Viewers() int { return int(p.viewers.Load()) }

// ServeHTTP serves a request if the reader is admitted.
func (p *Page) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	h := w.Header()
	h.Set("Content-Security-Policy", "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src data:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Referrer-Policy", "no-referrer")
	h.Set("Cache-Control", "no-store")
	login := p.login()
	switch {
	case r.URL.Path != "/" && crossOrigin(r): // other sites may link to the page
		http.Error(w, "The dashboard refuses requests from other origins.", http.StatusForbidden)
		return
	case !login.Needed():
		if why := whyRefused(r); why != "" {
			http.Error(w, why, http.StatusForbidden)
			return
		}
	case login.keepToken(w, r):
		return
	case !login.Admits(r):
		login.Refuse(w)
		return
	}
	p.mux.ServeHTTP(w, r)
}

func (p *Page) login() Login {
	if p.o.Login == nil {
		return Login{}
	}
	return p.o.Login()
}

// stillAdmits checks a request again that has been open for a while, because the login may have been replaced.
func (p *Page) stillAdmits(r *http.Request) bool {
	if login := p.login(); login.Needed() {
		return login.Admits(r)
	}
	return whyRefused(r) == ""
}

// crossOrigin reports whether a browser sends a request on behalf of another site.
func crossOrigin(r *http.Request) bool {
	post := *r
	post.Method = http.MethodPost // Check lets every GET pass
	return new(http.CrossOriginProtection).Check(&post) != nil
}

// whyRefused returns why a reader is refused while no login is needed, "" otherwise.
func whyRefused(r *http.Request) string {
	if !Loopback(r.RemoteAddr) {
		return "The dashboard only accepts connections from this machine. Set metrics-password or metrics-token to allow others."
	}
	// Refuse other host names: another site may have pointed its own name to this address.
	if host := hostOf(r.Host); host != "localhost" && !loopbackIP(host) {
		return "Open the dashboard as 127.0.0.1 or localhost, or set metrics-password or metrics-token."
	}
	return ""
}

func hostOf(hostport string) string {
	if host, _, err := net.SplitHostPort(hostport); err == nil {
		return host
	}
	return strings.Trim(hostport, "[]")
}

func loopbackIP(host string) bool {
	ip := net.ParseIP(host)
	return ip != nil && ip.IsLoopback()
}

// Loopback reports whether a peer's address is on this machine.
func Loopback(addr string) bool { return loopbackIP(hostOf(addr)) }

func reply(w http.ResponseWriter, v any) {
	w.Header().Set("Content-Type", "application/json")
	json.NewEncoder(w).Encode(v) // an error means that the reader has gone
}

// live sends the picture whenever it changes, and events as they arrive.
func (p *Page) live(w http.ResponseWriter, r *http.Request) {
	flush, ok := w.(http.Flusher)
	if !ok {
		http.Error(w, "The connection does not support streaming.", http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "text/event-stream")
	p.viewers.Add(1)
	defer p.viewers.Add(-1)
	var names []string
	for name := range p.o.Actions {
		names = append(names, name)
	}
	slices.Sort(names)
	send := func(kind string, v any) (text string) {
		b, err := json.Marshal(v)
		if err != nil {
			panic(err) // the type is ours, so this cannot fail
		}
		return fmt.Sprintf("event: %s\ndata: %s\n\n", kind, b)
	}
	io.WriteString(w, send("actions", names))
	p.o.Watcher.Refresh(r.Context())
	last, seen := "", int64(0)
	beat := time.NewTicker(2 * time.Second) // so that both ends notice a dead connection
	defer beat.Stop()
	for {
		changed := p.o.Watcher.Changed()
		picture, events := p.o.Watcher.Picture(), p.o.Watcher.Events(seen)
		if !p.stillAdmits(r) {
			return
		}
		if text := send("picture", picture); text != last && len(picture.Nodes) > 0 {
			last = text
			io.WriteString(w, text)
		}
		if len(events) > 0 {
			for _, e := range events {
				seen = max(seen, e.Number)
			}
			if p.hidesData(r) {
				redactEvents(events)
			}
			io.WriteString(w, send("events", events))
		}
		flush.Flush()
		select {
		case <-r.Context().Done():
			return
		case <-beat.C:
			if _, err := io.WriteString(w, send("beat", nil)); err != nil {
				return
			}
		case <-changed:
		}
	}
}

// history serves the last hour of the shard with the given number, or else of the cluster.
func (p *Page) history(w http.ResponseWriter, r *http.Request) {
	shard, err := strconv.Atoi(cmp.Or(r.FormValue("shard"), "0"))
	if err != nil {
		http.Error(w, "The shard must be a number.", http.StatusBadRequest)
		return
	}
	reply(w, p.o.Watcher.History(shard))
}

// node serves the details of one node.
func (p *Page) node(w http.ResponseWriter, r *http.Request) {
	addr := r.FormValue("addr")
	if !slices.ContainsFunc(p.o.Watcher.Picture().Nodes, func(n *health.Node) bool { return n.Addr == addr }) {
		http.Error(w, "The cluster has no such node.", http.StatusNotFound)
		return
	}
	d, err := p.o.Watcher.Inspect(r.Context(), addr)
	if err != nil {
		http.Error(w, addr+" does not answer: "+err.Error(), http.StatusBadGateway)
		return
	}
	if p.hidesData(r) {
		redactDetails(d)
	}
	reply(w, d)
}

// differences serves the settings that differ between nodes.
func (p *Page) differences(w http.ResponseWriter, r *http.Request) {
	all := p.o.Watcher.Differences(r.Context())
	if p.hidesData(r) {
		redactSettings(all)
	}
	reply(w, all)
}

// hasToken reports whether a request carries the token of the buttons.
func (p *Page) hasToken(r *http.Request) bool {
	return p.o.Token != "" && same(r.Header.Get("X-Skein-Token"), p.o.Token) == 1
}

// do runs a button's action. Other sites cannot trigger it: they do not know the token, and
// may not send this header.
func (p *Page) do(w http.ResponseWriter, r *http.Request) {
	if !p.hasToken(r) {
		http.Error(w, "The buttons need a token. Open the URL that skein up printed.", http.StatusForbidden)
		return
	}
	var args map[string]string
	if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, 64<<10)).Decode(&args); err != nil {
		http.Error(w, "Invalid request: "+err.Error(), http.StatusBadRequest)
		return
	}
	action := p.o.Actions[args["action"]]
	if action == nil {
		http.Error(w, "Unknown action.", http.StatusNotFound)
		return
	}
	text, err := action(args)
	if err != nil {
		http.Error(w, err.Error(), http.StatusConflict)
		return
	}
	reply(w, text)
}
