package dashboard

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/skeindb/skein/internal/tools/explorer"
	"github.com/skeindb/skein/internal/tools/health"
)

// The empty slot bar is red, which means that no node owns the slots. It must not show before the
// first state has arrived.
func TestSlotBarStartsHidden(t *testing.T) {
	page, err := os.ReadFile("static/index.html")
	if err != nil || !strings.Contains(string(page), `id="band" hidden`) {
		t.Errorf("the slot bar is not hidden (error: %v)", err)
	}
}

// Who may read, from where and by which name, and who may press a button.
func TestWhoIsLetIn(t *testing.T) {
	login := Login{}
	pressed := 0
	p := New(Options{Watcher: health.New(health.Options{Dial: func(context.Context, string) (net.Conn, error) { return nil, errors.New("nobody is there") }}),
		Login:   func() Login { return login },
		Actions: map[string]Action{"kill": func(map[string]string) (string, error) { pressed++; return "done", nil }}, Token: "t0ken"})
	for _, tt := range []struct {
		name, method, path, from, host, token string
		login                                 Login
		as                                    [2]string
		bearer, cookie                        string
		code                                  int
	}{
		{name: "this machine", path: "/", from: "127.0.0.1:5", host: "127.0.0.1:80", code: 200},
		{name: "by name", path: "/page.css", from: "[::1]:5", host: "localhost:80", code: 200},
		{name: "another machine", path: "/", from: "10.0.0.9:5", host: "10.0.0.1:80", code: 403},
		{name: "a name that points here", path: "/", from: "127.0.0.1:5", host: "evil.example:80", code: 403},
		{name: "a password is set", path: "/", from: "127.0.0.1:5", host: "127.0.0.1:80", login: Login{Password: "pw"}, code: 401},
		{name: "with it", path: "/", from: "10.0.0.9:5", host: "node1:80", login: Login{Password: "pw"}, as: [2]string{"", "pw"}, code: 200},
		{name: "with another", path: "/", from: "10.0.0.9:5", host: "node1:80", login: Login{User: "ann", Password: "pw"}, as: [2]string{"ann", "p"}, code: 401},
		{name: "as another user", path: "/", from: "10.0.0.9:5", host: "node1:80", login: Login{User: "ann", Password: "pw"}, as: [2]string{"bob", "pw"}, code: 401},
		{name: "a token is set", path: "/", from: "127.0.0.1:5", host: "127.0.0.1:80", login: Login{Token: "t"}, code: 401},
		{name: "with it", path: "/", from: "10.0.0.9:5", host: "node1:80", login: Login{Token: "t"}, bearer: "t", code: 200},
		{name: "with another one", path: "/", from: "10.0.0.9:5", host: "node1:80", login: Login{Token: "t"}, bearer: "u", code: 401},
		{name: "with it in the address", path: "/?token=t", from: "10.0.0.9:5", host: "node1:80", login: Login{Token: "t"}, code: 303},
		{name: "with the cookie of that", path: "/page.js", from: "10.0.0.9:5", host: "node1:80", login: Login{Token: "t"}, cookie: hash("t"), code: 200},
		{name: "with the cookie of an older one", path: "/page.js", from: "10.0.0.9:5", host: "node1:80", login: Login{Token: "t"}, cookie: hash("s"), code: 401},
		{name: "password and token, with the password", path: "/", from: "10.0.0.9:5", host: "node1:80", login: Login{Password: "pw", Token: "t"}, as: [2]string{"", "pw"}, code: 200},
		{name: "password and token, with the token", path: "/", from: "10.0.0.9:5", host: "node1:80", login: Login{Password: "pw", Token: "t"}, bearer: "t", code: 200},
		{name: "an empty token where there is a password", path: "/?token=", from: "10.0.0.9:5", host: "node1:80", login: Login{Password: "pw"}, bearer: "", code: 401},
		{name: "button without token", method: "POST", path: "/do", from: "127.0.0.1:5", host: "127.0.0.1:80", code: 403},
		{name: "button with another", method: "POST", path: "/do", from: "127.0.0.1:5", host: "127.0.0.1:80", token: "token", code: 403},
		{name: "button", method: "POST", path: "/do", from: "127.0.0.1:5", host: "127.0.0.1:80", token: "t0ken", code: 200},
		{name: "no such page", path: "/other", from: "127.0.0.1:5", host: "127.0.0.1:80", code: 404},
		{name: "no such node", path: "/node?addr=10.0.0.7:1", from: "127.0.0.1:5", host: "127.0.0.1:80", code: 404},
	} {
		login = tt.login
		if tt.method == "" {
			tt.method = "GET"
		}
		r := httptest.NewRequest(tt.method, tt.path, strings.NewReader(`{"action":"kill"}`))
		r.RemoteAddr, r.Host = tt.from, tt.host
		r.Header.Set("X-Skein-Token", tt.token)
		if tt.as[1] != "" {
			r.SetBasicAuth(tt.as[0], tt.as[1])
		}
		if tt.bearer != "" {
			r.Header.Set("Authorization", "Bearer "+tt.bearer)
		}
		if tt.cookie != "" {
			r.AddCookie(&http.Cookie{Name: tokenCookie, Value: tt.cookie})
		}
		w := httptest.NewRecorder()
		if p.ServeHTTP(w, r); w.Code != tt.code {
			t.Errorf("%s: %d, want %d: %s", tt.name, w.Code, tt.code, w.Body)
		}
	}
	if pressed != 1 {
		t.Errorf("the button was pressed %d times, want once", pressed)
	}
	if code := get(p, "/metrics"); code != http.StatusNotFound {
		t.Errorf("/metrics is not the page's: %d", code)
	}
}

func get(p *Page, path string) int {
	r := httptest.NewRequest("GET", path, nil)
	r.RemoteAddr, r.Host = "127.0.0.1:5", "localhost"
	w := httptest.NewRecorder()
	p.ServeHTTP(w, r)
	return w.Code
}

func TestOtherOriginsAreRefused(t *testing.T) {
	p := New(Options{Watcher: health.New(health.Options{}), Data: &Data{}})
	for _, tt := range []struct {
		method, path, header, value string
		code                        int
	}{
		{"POST", "/data/logout", "Origin", "http://localhost:80", 200},
		{"POST", "/data/logout", "Origin", "http://localhost:81", 403},
		{"POST", "/data/logout", "Sec-Fetch-Site", "same-site", 403},
		{"GET", "/history", "Sec-Fetch-Site", "same-origin", 200},
		{"GET", "/history", "Sec-Fetch-Site", "cross-site", 403},
		{"GET", "/", "Sec-Fetch-Site", "cross-site", 200},
	} {
		r, w := httptest.NewRequest(tt.method, tt.path, nil), httptest.NewRecorder()
		r.RemoteAddr, r.Host = "127.0.0.1:5", "localhost:80"
		r.Header.Set(tt.header, tt.value)
		if p.ServeHTTP(w, r); w.Code != tt.code {
			t.Errorf("%+v: %d", tt, w.Code)
		}
	}
}

func TestSessionsEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s sessions
		user := new(explorer.User)
		idle, used := s.open(user), s.open(user)
		for range 2 {
			time.Sleep(sessionIdle - time.Second)
			if s.use(used) != user {
				t.Fatal("a session in use has ended")
			}
		}
		if s.use(idle) != nil || s.use("") != nil {
			t.Error("an idle or empty token is accepted")
		}
		for range maxSessions {
			s.open(user)
		}
		if s.use(used) != nil {
			t.Error("the number of sessions has no limit")
		}
	})
}

// Goal: a login that comes before the first look gets the result of that look, however long it takes.
func TestALoginWaitsForTheFirstLook(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dial := func(context.Context, string) (net.Conn, error) { return nil, errors.New("refused") }
		w := health.New(health.Options{Seeds: []string{"node:1"}, Dial: dial})
		p := New(Options{Watcher: w, Data: &Data{Dial: dial, Proxy: func(context.Context) (net.Conn, string, error) {
			return nil, "", errors.New("there is no proxy")
		}}})
		answered := make(chan struct{})
		go func() {
			r := httptest.NewRequest("POST", "/data/login", strings.NewReader("{}"))
			r.RemoteAddr, r.Host = "127.0.0.1:5", "localhost"
			p.ServeHTTP(httptest.NewRecorder(), r)
			close(answered)
		}()
		select {
		case <-answered:
			t.Fatal("the login was answered before any node was tried")
		case <-time.After(time.Minute):
		}
		w.Look(t.Context())
		<-answered
	})
}
