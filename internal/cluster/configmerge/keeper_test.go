package configmerge

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// world are nodes that reach each other by calls, in virtual time.
type world struct {
	t     *testing.T
	nodes []*node
}

type node struct {
	*Keeper
	w    *world
	id   string
	stop context.CancelFunc

	mu      sync.Mutex
	me      Me
	away    bool
	off     bool
	frozen  bool // it takes calls and does not answer
	failing int  // so many more changes cannot be taken
	noDisk  bool
	file    string
	users   map[string]string
	replica bool // has no say in functions
	libs    map[string]string
	chosen  map[string]string
}

func (w *world) add(id string, cluster uint64, users map[string]string) *node {
	n := &node{id: id, me: Me{id, cluster, true}, w: w, users: users, libs: map[string]string{}, chosen: map[string]string{"policy": "none"}}
	w.nodes = append(w.nodes, n)
	n.start()
	return n
}

func (n *node) start() {
	part := func(name string, things func() map[string]string, ok func() bool) *Part {
		return &Part{Name: name,
			Now: func() (all map[string]string, has bool) {
				n.do(func() { all, has = maps.Clone(things()), ok() })
				return all, has
			},
			Take: func(name string, e Entry) (string, error) {
				n.mu.Lock()
				defer n.mu.Unlock()
				if e.Text == "bad" {
					return "", errors.New("no such rule")
				}
				if n.failing > 0 {
					n.failing--
					return "", errors.New("timeout")
				}
				for other, text := range things() { // a text like "f()" stands for a function's name
					if other != name && text == e.Text && strings.HasSuffix(text, "()") {
						return "", &ConflictError{other, errors.New("exists")}
					}
				}
				if things()[name] = e.Text; e.Gone {
					delete(things(), name)
				}
				return e.Text, nil
			}}
	}
	always := func() bool { return true }
	settings := part("setting", func() map[string]string { return n.chosen }, always)
	settings.Chosen = true
	n.Keeper = New(Options{Peers: n.peers, Log: slog.New(slog.DiscardHandler),
		On:   func() (on bool) { n.do(func() { on = !n.off }); return on },
		Me:   n.self,
		Load: func() (string, error) { return n.file, nil },
		Save: func(text string) error {
			n.mu.Lock()
			defer n.mu.Unlock()
			if n.noDisk {
				return errors.New("disk full")
			}
			n.file = text
			return nil
		},
		Parts: []*Part{part("user", func() map[string]string { return n.users }, always), part("function", func() map[string]string { return n.libs }, func() bool { return !n.replica }), settings}})
	n.Start()
	ctx, stop := context.WithCancel(context.Background())
	n.stop = stop
	n.do(func() { n.away = false })
	go n.Run(ctx)
}

// do changes or reads the node's state.
func (n *node) do(f func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	f()
}

func (n *node) self() (me Me) {
	n.do(func() { me = n.me })
	return me
}

// reached reports whether the node answers to one of that cluster.
func (n *node) reached(cluster uint64) (yes bool) {
	n.do(func() { yes = !n.away && n.me.Cluster == cluster })
	return yes
}

func (n *node) end() {
	n.stop()
	n.do(func() { n.away = true })
	synctest.Wait()
}

func (n *node) peers() (peers []Peer) {
	for _, o := range n.w.nodes {
		cluster := n.self().Cluster
		if o == n || !o.reached(cluster) {
			continue
		}
		peers = append(peers, Peer{o.id, func(ctx context.Context, args ...string) (string, error) {
			frozen := false
			if o.do(func() { frozen = o.frozen }); frozen {
				ctx, cancel := context.WithTimeout(ctx, time.Minute)
				defer cancel()
				<-ctx.Done()
				return "", ctx.Err()
			}
			if !o.opt.On() || !o.reached(cluster) {
				return "", errors.New("refused")
			}
			var table [][]byte
			for _, a := range args[3:] {
				table = append(table, []byte(a))
			}
			return o.answer(args[2], table)
		}})
	}
	return peers
}

func (n *node) set(things *map[string]string, name, text string) {
	n.do(func() {
		if (*things)[name] = text; text == "" {
			delete(*things, name)
		}
		part := slices.Index([]*map[string]string{&n.users, &n.libs, &n.chosen}, things)
		n.Changed(n.opt.Parts[part], name, Entry{Text: text, Gone: text == ""})
	})
}

// same lets time pass until everybody has asked everybody, and compares all that nodes
// have with want.
func (w *world) same(what, want string) {
	w.t.Helper()
	time.Sleep(time.Duration(len(w.nodes)+1) * askEvery)
	synctest.Wait()
	for _, n := range w.nodes {
		if got := fmt.Sprint(n.users, n.libs, n.chosen); !n.away && got != want {
			w.t.Errorf("%s: node %s has %s, want %s", what, n.id, got, want)
		}
	}
}

func TestKeeper(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{t: t}
		defer func() {
			for _, n := range w.nodes {
				n.stop()
			}
		}()
		for _, id := range []string{"a", "b", "c"} {
			w.add(id, 1, map[string]string{"default": "nopass"})
		}
		a, b, c := w.nodes[0], w.nodes[1], w.nodes[2]
		time.Sleep(2 * lookEvery)
		a.set(&a.users, "alice", "on")
		synctest.Wait()
		if b.users["alice"] != "on" || c.users["alice"] != "on" {
			t.Errorf("a change waits: %v, %v", b.users, c.users)
		}
		b.set(&b.libs, "lib", "code")
		c.set(&c.chosen, "policy", "lru")
		w.same("one change each", "map[alice:on default:nopass] map[lib:code] map[policy:lru]")

		a.set(&a.users, "alice", "a")
		c.set(&c.users, "alice", "c")
		w.same("two changes at once: the higher node wins", "map[alice:c default:nopass] map[lib:code] map[policy:lru]")

		// A node is away while a user changes, one goes, and comes back with its old files.
		c.end()
		a.set(&a.users, "bob", "on")
		b.set(&b.users, "alice", "")
		w.same("while one is away", "map[bob:on default:nopass] map[lib:code] map[policy:lru]")
		c.start()
		w.same("it is back", "map[bob:on default:nopass] map[lib:code] map[policy:lru]")

		// All stop, and their configuration files know nothing of what was changed.
		for _, n := range w.nodes {
			n.end()
			n.users = map[string]string{"default": "nopass", "alice": "old"}
			n.start()
		}
		w.same("after a restart of all", "map[bob:on default:nopass] map[lib:code] map[policy:lru]")

		// A node joins. What it has changed before stays with it; what the others have
		// changed it gets, and with ACL SYNC all they have.
		d := w.add("z", 0, map[string]string{"default": "nopass"})
		d.do(func() { d.me.Member = false })
		d.set(&d.users, "default", "stranger")
		d.set(&d.users, "bob", "stranger")
		synctest.Wait()
		d.do(func() { d.me.Cluster = 1 })
		time.Sleep(2 * lookEvery)
		d.do(func() { d.me.Member = true })
		time.Sleep(5 * askEvery)
		synctest.Wait()
		if a.users["default"] != "nopass" || d.users["bob"] != "on" || d.libs["lib"] != "code" {
			t.Errorf("a node has joined: %v, and others have %v", d.users, a.users)
		}
		a.giveAll()
		w.same("after ACL SYNC", "map[bob:on default:nopass] map[lib:code] map[policy:lru]")

		// It leaves for another cluster and takes nothing there.
		d.do(func() { d.me.Cluster = 0 })
		time.Sleep(2 * lookEvery)
		e := w.add("e", 2, map[string]string{"default": "other"})
		d.do(func() { d.me.Cluster, d.me.Member = 2, false })
		time.Sleep(5 * askEvery)
		synctest.Wait()
		if got := fmt.Sprint(e.users, e.libs); got != "map[default:other] map[]" {
			t.Errorf("a node from another cluster has brought %s", got)
		}
		d.end()
		e.end()

		// A replica has the functions of its primary, whatever it is told, and as a primary
		// those of the cluster.
		b.do(func() { b.replica = true })
		a.set(&a.libs, "lib", "new")
		time.Sleep(5 * askEvery)
		b.do(func() {
			if b.libs["lib"] != "code" {
				t.Errorf("a replica has taken %v", b.libs)
			}
			b.libs["other"], b.replica = "of the primary", false
		})
		time.Sleep(5 * askEvery)
		synctest.Wait()
		if b.libs["lib"] != "new" || a.libs["other"] != "" {
			t.Errorf("after the promotion: %v, elsewhere %v", b.libs, a.libs)
		}

		// What one cannot take it leaves, and does not undo elsewhere.
		a.set(&a.users, "bob", "bad")
		time.Sleep(5 * askEvery)
		synctest.Wait()
		if a.users["bob"] != "bad" || b.users["bob"] != "on" || !strings.Contains(b.file, `"bad"`) {
			t.Errorf("a rule that is unknown elsewhere: %v, %v", a.users, b.users)
		}

		// Switched off it is left alone.
		c.do(func() { c.off = true })
		a.set(&a.users, "carol", "on")
		time.Sleep(5 * askEvery)
		synctest.Wait()
		if c.users["carol"] != "" || b.users["carol"] != "on" {
			t.Errorf("with one switched off: %v, others %v", c.users, b.users)
		}
	})
}

// inWorld runs f with nodes of one cluster, which have no users.
func inWorld(t *testing.T, nodes int, f func(w *world)) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{t: t}
		for i := range nodes {
			n := &node{id: fmt.Sprintf("n%02d", i), w: w, users: map[string]string{}, libs: map[string]string{}, chosen: map[string]string{}}
			n.me = Me{n.id, 1, true}
			w.nodes = append(w.nodes, n)
		}
		for _, n := range w.nodes {
			n.start()
			defer func() { n.stop() }()
		}
		time.Sleep(2 * lookEvery)
		f(w)
	})
}

// Peers that do not answer, even more than tellAtOnce of them, do not hold up the others.
func TestFrozenPeers(t *testing.T) {
	inWorld(t, tellAtOnce+4, func(w *world) {
		a, b := w.nodes[0], w.nodes[len(w.nodes)-1]
		for _, n := range w.nodes[1 : len(w.nodes)-1] {
			n.do(func() { n.frozen = true })
		}
		for _, text := range []string{"on", "off"} {
			a.set(&a.users, "alice", text)
			time.Sleep(3 * slowCall)
			b.do(func() {
				if b.users["alice"] != text {
					t.Errorf("the live peer has %v, want alice %s", b.users, text)
				}
			})
		}
	})
}

// A change counts from when it was made, however late its node gets to record it.
func TestTimeOfAChange(t *testing.T) {
	inWorld(t, 2, func(w *world) {
		a, b := w.nodes[0], w.nodes[1]
		b.set(&b.users, "alice", "on")
		w.same("at first", "map[alice:on] map[] map[]")
		b.stop() // b no longer looks
		b.do(func() { b.away = true })
		synctest.Wait()
		b.set(&b.users, "alice", "changed")
		time.Sleep(10 * time.Millisecond)
		a.set(&a.users, "alice", "")
		time.Sleep(askEvery)
		b.do(func() { b.away = false })
		w.same("the deletion was later", "map[] map[] map[]")
	})
}

// Libraries converge however their functions have moved while a node was away.
func TestConflicts(t *testing.T) {
	type step struct {
		node       int
		name, text string
	}
	for name, tt := range map[string]struct {
		edits []step
		want  string
	}{
		"a function moves to a new library":     {[]step{{0, "x", ""}, {0, "z", "f()"}}, "map[y:g() z:f()]"},
		"two libraries swap their functions":    {[]step{{0, "x", "h()"}, {0, "y", "f()"}, {0, "x", "g()"}}, "map[x:g() y:f()]"},
		"two nodes use one name for a function": {[]step{{1, "p", "h()"}, {0, "q", "h()"}}, "map[q:h() x:f() y:g()]"},
		"the older version of the loser goes":   {[]step{{0, "x", "h()"}, {1, "q", "h()"}}, "map[q:h() y:g()]"},
	} {
		inWorld(t, 3, func(w *world) {
			a := w.nodes[0]
			a.set(&a.libs, "x", "f()")
			a.set(&a.libs, "y", "g()")
			w.same(name, "map[] map[x:f() y:g()] map[]")
			for _, away := range []bool{true, false} {
				for _, n := range w.nodes {
					n.do(func() { n.away = away })
				}
				for _, e := range tt.edits {
					if n := w.nodes[e.node]; away {
						n.set(&n.libs, e.name, e.text)
						time.Sleep(10 * time.Millisecond)
					}
				}
			}
			w.same(name, "map[] "+tt.want+" map[]")
		})
	}
}

// What could not be taken or saved is tried again, and a library that was never shared is
// not deleted to make room.
func TestRetries(t *testing.T) {
	inWorld(t, 2, func(w *world) {
		a, b := w.nodes[0], w.nodes[1]
		b.do(func() { b.failing, b.noDisk = 2, true })
		a.set(&a.libs, "x", "f()")
		time.Sleep(longestPause)
		b.do(func() { b.noDisk, b.libs["own"] = false, "g()" })
		time.Sleep(2 * askEvery)
		b.do(func() {
			if b.libs["x"] != "f()" || !strings.Contains(b.file, "f()") {
				t.Errorf("after two failures: %v, and saved %q", b.libs, b.file)
			}
		})
		a.set(&a.libs, "y", "g()")
		time.Sleep(time.Minute)
		b.do(func() {
			if b.libs["own"] != "g()" {
				t.Errorf("the node's own library is gone: %v", b.libs)
			}
		})
		b.set(&b.libs, "own", "")
		w.same("once there is room", "map[] map[x:f() y:g()] map[]")
	})
}

// A replica shares a library whose primary has told nobody, but never overrides a real change.
func TestAdopt(t *testing.T) {
	inWorld(t, 2, func(w *world) {
		a, b := w.nodes[0], w.nodes[1]
		a.do(func() { a.away = true })
		b.do(func() { b.away = true })
		a.set(&a.libs, "x", "new")
		time.Sleep(askEvery)
		b.do(func() { b.libs["x"], b.libs["y"] = "old", "untold" })
		b.Adopt(b.opt.Parts[1], "x", "old")
		b.Adopt(b.opt.Parts[1], "y", "untold")
		a.do(func() { a.away = false })
		b.do(func() { b.away = false })
		w.same("adopted", "map[] map[x:new y:untold] map[]")
	})
}

// A node starts from the table that release 0.2.0 has saved.
func TestTableOfAnOlderRelease(t *testing.T) {
	text, err := os.ReadFile("testdata/59d6a08/nodes.conf.shared")
	if err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		n := &node{w: &world{t: t}, file: string(text), users: map[string]string{"bob": "on"}, libs: map[string]string{}}
		n.start()
		defer n.stop()
		if _, bob := n.users["bob"]; bob || !strings.Contains(n.users["alice"], "~*") || !strings.Contains(n.libs["lib"], "seven") {
			t.Errorf("users %v, libraries %v", n.users, n.libs)
		}
		if got, _ := n.now(); got != string(text) {
			t.Errorf("the table reads %q, want %q", got, text)
		}
	})
}

// After Flush a change outlives its node, here without any help from Run.
func TestFlush(t *testing.T) {
	inWorld(t, 2, func(w *world) {
		a, b := w.nodes[0], w.nodes[1]
		a.set(&a.libs, "x", "old")
		w.same("before", "map[] map[x:old] map[]")
		a.stop()
		synctest.Wait()
		a.opt.Parts[1].Awaited = true
		a.set(&a.libs, "x", "new")
		if !a.Unflushed() {
			t.Fatal("nothing waits for the change")
		}
		a.Flush(t.Context(), func(id string) bool { return id == b.id })
		if a.Unflushed() || !strings.Contains(a.file, "new") || !strings.Contains(b.file, "new") {
			t.Errorf("after Flush the files have %q and %q", a.file, b.file)
		}
	})
}

// Many changes at one node do not make its last one beat a later change at another node.
func TestBurstDoesNotOutrankLaterChange(t *testing.T) {
	inWorld(t, 2, func(w *world) {
		a, b := w.nodes[0], w.nodes[1]
		a.do(func() { a.away = true })
		b.do(func() { b.away = true })
		for i := range 100 {
			a.set(&a.users, fmt.Sprint("u", i), "")
			synctest.Wait()
		}
		a.set(&a.users, "alice", "on")
		time.Sleep(3 * time.Millisecond)
		b.set(&b.users, "alice", "")
		synctest.Wait()
		a.do(func() { a.away = false })
		b.do(func() { b.away = false })
		w.same("deleted", "map[] map[] map[]")
	})
}
