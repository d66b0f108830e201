package e2e

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/testkit/testport"
	"github.com/skeindb/skein/test/proc"
)

type object = map[string]any

// dashboardUser sends the requests of the dashboard's data views.
type dashboardUser struct {
	t       *testing.T
	port    int
	session string
}

func (u *dashboardUser) post(path string, body object) string {
	u.t.Helper()
	text, _ := json.Marshal(body)
	r, _ := http.NewRequestWithContext(u.t.Context(), "POST", fmt.Sprintf("http://127.0.0.1:%d/%s", u.port, path), bytes.NewReader(text))
	r.Header.Set("X-Skein-Session", u.session)
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		u.t.Fatal(err)
	}
	defer answer.Body.Close()
	text, _ = io.ReadAll(answer.Body)
	return strings.TrimSpace(string(text))
}

func (u *dashboardUser) want(part, path string, body object) {
	u.t.Helper()
	if got := u.post(path, body); !strings.Contains(got, part) {
		u.t.Errorf("%s %v: %.500s, want %s", path, body, got, part)
	}
}

func (u *dashboardUser) await(part, path string, body object) (got string) {
	u.t.Helper()
	awaitText(u.t, part, func() string { got = u.post(path, body); return got })
	return got
}

func (u *dashboardUser) logIn(user, password string) {
	u.t.Helper()
	u.session = strings.Trim(u.await(`"`, "data/login", object{"user": user, "password": password}), `"`)
}

// On every node the user's present rights apply, and not those with which the dashboard watches it.
func TestDashboardActsAsItsUser(t *testing.T) {
	t.Parallel()
	c := proc.FormShards(t, []int{0, 0}, withPassword...)
	u := &dashboardUser{t: t, port: testport.Free(t)}
	for i, tag := range []string{"{bar}", "{foo}"} {
		c.Nodes[i].Must("ACL", "SETUSER", "ann", "on", ">pw", "~open:*", "+@read")
		c.Nodes[i].WaitSet("open:"+tag, "visible")
		c.Nodes[i].WaitSet("closed:"+tag, "secret")
	}
	c.Nodes[0].Must("CONFIG", "SET", "metrics-port", u.port)
	u.want("dashboard-data yes", "data/login", object{"user": "ann", "password": "pw"})
	c.Nodes[0].Must("CONFIG", "SET", "dashboard-data", "yes")
	for _, path := range strings.Fields("user keys slots value analyze indexes search run complete") {
		u.want("Log in", "data/"+path, nil)
	}
	u.await("WRONGPASS", "data/login", nil)
	u.logIn("ann", "pw")
	for _, tag := range []string{"{bar}", "{foo}"} {
		u.await("visible", "data/value", object{"id": []byte("open:" + tag)})
		u.want("NOPERM", "data/value", object{"id": []byte("closed:" + tag)})
		u.want("visible", "data/run", object{"line": "GET open:" + tag})
		u.want("NOPERM", "data/run", object{"line": "DEL open:" + tag, "confirmed": true})
	}
	u.await(`"sampled":4,"denied":2,"done":true`, "data/analyze", object{"sample": 100, "depth": 1})
	u.await("HGETALL", "data/complete", object{"line": "HGETA"})
	u.want("has no node", "data/run", object{"line": "PING", "node": "127.0.0.1:" + newRecorder(t, 0).port})
	c.Nodes[1].Must("ACL", "SETUSER", "ann", "off")
	u.await("NOAUTH", "data/value", object{"id": []byte("open:{foo}")})
	u.post("data/logout", nil)
	u.want("Log in", "data/keys", nil)
}

// No node has a proxy port.
func TestDashboardSeesOneServer(t *testing.T) {
	t.Parallel()
	c := proc.FormShards(t, []int{0, 0}, "--dashboard-data", "yes", "--cluster-node-timeout", "60000", "--cluster-databases", "4", "--search-timeout", "0")
	a, b := c.Nodes[0], c.Nodes[1]
	skeinCluster(t, false, "", "unshard", "--to", b.Addr(), a.Addr(), "1")
	u := &dashboardUser{t: t, port: testport.Free(t)}
	a.Must("CONFIG", "SET", "metrics-port", u.port)
	u.logIn("default", "")
	u.await(`"cluster":true`, "data/run", object{"line": "PING", "cluster": true})
	u.await(`"node":"`+b.Addr(), "data/run", object{"line": "GET foo"})
	u.await("cluster_state", "data/run", object{"line": "CLUSTER INFO"})
	run := func(db int, dialogue ...string) {
		t.Helper()
		for pair := range slices.Chunk(dialogue, 2) {
			u.want(pair[1], "data/run", object{"db": db, "line": pair[0], "cluster": true, "confirmed": true})
		}
	}
	run(0, "MSET bar 1 foo 2", "OK", "DBSIZE", "(integer) 2")
	u.await("This covers only "+a.Addr(), "data/run", object{"line": "CONFIG REWRITE", "cluster": true})
	// A request as 0.4.0 knew it reaches only the first primary, whichever database is selected.
	u.await("This covers only "+a.Addr(), "data/run", object{"db": 1, "line": "FLUSHALL"})
	u.await("(integer) 1", "data/run", object{"line": "DBSIZE"})
	u.want("(integer) 1", "data/run", object{"line": "DBSIZE", "node": b.Addr()})
	run(1, "FT.CREATE docs SCHEMA v VECTOR FLAT 6 TYPE FLOAT16 DIM 5 DISTANCE_METRIC L2", "OK", `HSET doc v "\x00\x3c\x00\xc0\x00\x38\x00\x00\x00\x00"`, "1",
		"XGROUP CREATE jobs workers 0 MKSTREAM", "OK", "XADD jobs 1 a b", "1-0", "DBSIZE", "(integer) 2")
	const vector = "[1, -2, 0.5, 0, … (5 dimensions)]"
	u.want(`"docs"`, "data/indexes", object{"db": 1})
	u.want(vector, "data/search", object{"db": 1, "index": []byte("docs"), "brief": true})
	u.want(vector, "data/value", object{"db": 1, "id": []byte("doc"), "brief": true})
	u.want(`\\xc0`, "data/search", object{"db": 1, "index": []byte("docs")})
	u.want(`\\xc0`, "data/value", object{"db": 1, "id": []byte("doc")})
	u.await("(integer) 2", "data/run", object{"db": 1, "line": "DBSIZE"})
	u.want(`"groups":[["workers","0","0","1","0-0"]]`, "data/value", object{"db": 1, "id": []byte("jobs")})
	u.await(`"name":"jobs"`, "data/slots", object{"first": 0, "last": 16383})
	run(1, "FLUSHDB", "OK", "EXISTS doc jobs", "(integer) 0")

	b.Must("EVAL", "for i = 1, 5000 do redis.call('set', 'small:{foo}' .. i, 1) end return redis.call('setrange', 'large:{foo}', 2000000, 'x')", 1, "foo")
	b.Must("CONFIG", "SET", "slowlog-log-slower-than", 0)
	b.Must("SLOWLOG", "RESET") // on a busy machine, it has commands of the script
	u.want(`"done":true,"prefixes":[{"name":"large:","keys":1,`, "data/analyze", object{"sample": 250, "depth": 1})
	u.await("may be missing", "data/analyze", object{"sample": 10, "depth": 1})
	u.want(`{"measured":5002,"denied":0,"largest":[{"id":"bGFyZ2U6e2Zvb30=","name":"large:{foo}"`, "data/slots", object{"first": 12182, "last": 12182})
	u.want("small:", "data/keys", nil)
	run(0, "STRLEN foo", "1")
	if seen := fmt.Sprint(b.Must("LATENCY", "HOTKEYS"), b.Must("SLOWLOG", "GET", 128)); regexp.MustCompile(`small:\{foo\}\d|skein-dashboard`).MatchString(seen) || !strings.Contains(seen, "STRLEN") {
		t.Errorf("want the typed command in the slow log, and none of the dashboard's own there or in the hot keys: %.2000s", seen)
	}

	// A shard that lacks the user does not hide the other.
	a.Must("ACL", "SETUSER", "bob", "on", ">pw", "~*", "+@all")
	u.logIn("bob", "pw")
	u.await(`"name":"bar"`, "data/keys", nil)
	u.await("Keys of "+b.Addr()+" are missing", "data/keys", nil)

	// With this login, the node can neither watch the others nor forward to them.
	for _, n := range c.Nodes {
		n.Must("ACL", "SETUSER", "ann", "on", ">pw", "~*", "+@all")
		n.Must("ACL", "SETUSER", "repl", "on", ">pw", "+psync", "+replconf", "+ping")
		n.Must("CONFIG", "SET", "masteruser", "repl", "masterauth", "pw")
	}
	u.port = testport.Free(t)
	a.Must("CONFIG", "SET", "metrics-port", u.port)
	for _, n := range c.Nodes {
		n.Must("ACL", "SETUSER", "default", "off")
	}
	u.logIn("ann", "pw")
	u.await(`"keys":5003,`, "data/analyze", object{"sample": 250, "depth": 1})
	u.await("This covers only "+a.Addr(), "data/run", object{"line": "DBSIZE", "cluster": true})
	u.await("OK", "data/run", object{"db": 1, "line": "SET job 1", "confirmed": true})
	u.await("(integer) 1", "data/run", object{"db": 1, "line": "DBSIZE", "cluster": true})
	b.Kill()
	u.await("cannot connect to "+b.Addr(), "data/run", object{"db": 1, "line": "FLUSHDB", "cluster": true, "confirmed": true})
}

func TestDashboardEndsPagesOfAReplacedToken(t *testing.T) {
	t.Parallel()
	n, u := standaloneDashboard(t)
	u.want(`"text":"OK"`, "data/run", object{"line": "CONFIG SET metrics-token old", "confirmed": true})
	r, _ := http.NewRequest("GET", fmt.Sprintf("http://127.0.0.1:%d/live", u.port), nil)
	r.Header.Set("Authorization", "Bearer old")
	live, err := (&http.Client{Timeout: proc.Patience}).Do(r)
	if err != nil || live.StatusCode != http.StatusOK {
		t.Fatal(live, err)
	}
	defer live.Body.Close()
	n.Must("CONFIG", "SET", "metrics-token", "new", "slowlog-log-slower-than", 0)
	n.Must("SET", "salary", 1)
	if sent, err := io.ReadAll(live.Body); err != nil || bytes.Contains(sent, []byte("salary")) {
		t.Errorf("the page was not closed in time: %v", err)
	}
}

func standaloneDashboard(t *testing.T) (*proc.Node, *dashboardUser) {
	u := &dashboardUser{t: t, port: testport.Free(t)}
	n := proc.StartNode(t, proc.Skein(t), "--dashboard-data", "yes")
	logged(t, n, "Ready to accept connections") // PING is answered before the other ports are served
	n.Must("CONFIG", "SET", "metrics-port", u.port)
	u.logIn("default", "")
	return n, u
}

func TestDashboardConsoleAsksFirst(t *testing.T) {
	t.Parallel()
	n, u := standaloneDashboard(t)
	n.Must("SET", "k", "kept")
	for want, lines := range map[string]string{
		`"confirm"`: `flushall, "FLUSH\x44B", DEL k, SET k v, EXPIRE k 0, RENAME k j, COPY j k REPLACE, SORT j STORE k, JSON.DEL k, JSON.SET k $ 1, ` +
			`XADD k MAXLEN 0 * a b, SWAPDB 0 1, EVAL return 0, FUNCTION FLUSH, SHUTDOWN, CONFIG SET maxmemory 1, ACL DELUSER ann`,
		"use skein cli":   "MULTI, SUBSCRIBE c, MONITOR, AUTH a b, RESET, HELLO 3, SYNC, CLIENT REPLY OFF, HIMPORT PREPARE fields a",
		"(integer)":       "RPUSH list a, RPUSH list b, HSET new a b, PUBLISH c m",
		"maxmemory":       "INFO, CONFIG GET maxmemory",
		"unknown command": "nosuch",
		"unbalanced":      `GET "k`,
		`"db":3`:          "SELECT 3",
	} {
		for line := range strings.SplitSeq(lines, ", ") {
			u.want(want, "data/run", object{"line": line})
		}
	}
	u.want("(nil)", "data/run", object{"line": "GET k", "db": 3})
	u.want("kept", "data/run", object{"line": "GETDEL k", "confirmed": true})
}

// After REPLICAOF NO ONE, each server's dashboard works on its own data, although it still shows the other.
func TestDashboardOfADetachedReplica(t *testing.T) {
	t.Parallel()
	a, userA := standaloneDashboard(t)
	b, userB := standaloneDashboard(t)
	if a.Port > b.Port { // the primary comes first in the picture
		a, b, userB = b, a, userA
	}
	b.Must("REPLICAOF", "127.0.0.1", a.Port)
	live, err := http.Get(fmt.Sprintf("http://127.0.0.1:%d/live", userB.port)) // keeps the picture fresh
	if err != nil {
		t.Fatal(err)
	}
	defer live.Body.Close()
	userB.await(`"node":"`+a.Addr(), "data/run", object{"line": "PING"})
	b.Must("REPLICAOF", "NO", "ONE")
	userB.await(`"node":"`+b.Addr(), "data/run", object{"line": "PING"})
}

// The pages of a value, and of the list of keys, together have each element once.
func TestDashboardPages(t *testing.T) {
	t.Parallel()
	n, u := standaloneDashboard(t)
	const size = 600
	n.Must("EVAL", `for i = 1, ARGV[1] do
		redis.call('RPUSH', 'list', i); redis.call('HSET', 'hash', i, i); redis.call('SADD', 'set', 'm' .. i); redis.call('ZADD', 'zset', i, i)
		redis.call('XADD', 'stream', i, 'a', i); redis.call('ARSET', 'array', 7 * i, i); redis.call('TS.ADD', 'series', i, i)
		redis.call('VADD', 'vectors', 'VALUES', 2, 1, i, i); redis.call('SET', 'key:' .. i, i)
	end return 1`, 0, size)
	text := strings.Repeat("€", 30_000)
	n.Must("SET", "text", text)
	read := func(path string, query object) (elements int, text string) {
		for {
			var page struct {
				Rows, Keys []any
				Next, Text string
			}
			if got := u.post(path, query); json.Unmarshal([]byte(got), &page) != nil || len(page.Rows)+len(page.Keys) >= size {
				t.Fatalf("%s: not a page: %.300s", query, got)
			}
			elements, text = elements+len(page.Rows)+len(page.Keys), text+page.Text
			if query["cursor"] = page.Next; page.Next == "" {
				return elements, text
			}
		}
	}
	for _, key := range strings.Fields("list hash set zset stream array series vectors") {
		if got, _ := read("data/value", object{"id": []byte(key)}); got != size {
			t.Errorf("%s has %d elements, want %d", key, got, size)
		}
	}
	if _, got := read("data/value", object{"id": []byte("text")}); got != text {
		t.Errorf("the string has %d bytes of text, want %d", len(got), len(text))
	}
	if got, _ := read("data/keys", object{"pattern": "*e*", "type": "string"}); got != size+1 {
		t.Errorf("found %d keys, want %d", got, size+1)
	}
	n.Must("DEL", "list", "hash", "set", "zset", "stream", "array", "series", "vectors", "text")
	u.want(`"sampled":300,"denied":0,"done":true,"prefixes":[{"name":"key:","keys":600,`, "data/analyze", object{"sample": size / 2, "depth": 1})
}

func TestDashboardMeasuresAQueueWhoseJobsHaveGrown(t *testing.T) {
	t.Parallel()
	n, u := standaloneDashboard(t)
	n.Must("SETRANGE", "other", 1_000_000, "x")
	n.Must("EVAL", "for i = 1, 120 do redis.call('RPUSH', 'queue', string.rep('x', i > 100 and 100000 or 1000)) end return 1", 0)
	u.await(`"types":[{"name":"list"`, "data/analyze", object{"sample": 100, "depth": 1})
}

func TestDashboardFindsNamesThatLookLikePatterns(t *testing.T) {
	t.Parallel()
	n, u := standaloneDashboard(t)
	n.Must("MSET", `App\User`, 1, "item[1]", 1, "item1", 1)
	u.want(`"App\\`, "data/keys", object{"pattern": `App\User`})
	u.want(`"item[1]"`, "data/keys", object{"pattern": "item[1]"})
	u.want(`"item1"`, "data/keys", object{"pattern": "item[1]"})
}

// A large key among many small ones counts exactly once. A sample would miss or multiply it.
func TestRebalanceMeasuresEveryKey(t *testing.T) {
	t.Parallel()
	a := proc.FormShards(t, []int{0, 0}).Nodes[0]
	a.WaitSet("b", "")
	a.Must("SETRANGE", "b", 10<<20, "x")
	a.Must("EVAL", `for i = 1, 40000 do redis.call('SET', '{b}' .. i, 1) end return 1`, 1, "b")
	out := skeinCluster(t, false, "No move was found", "rebalance", "--by", "memory", a.Addr())
	if !regexp.MustCompile(`about 1[0-3]\.\d MiB`).MatchString(out) {
		t.Errorf("want about 11 MiB:\n%s", out)
	}
}

// Two large keys on one of two shards end up one on each, unless the target lacks the room.
func TestRebalanceByMemory(t *testing.T) {
	t.Parallel()
	c := proc.FormShards(t, []int{0, 0})
	a, b := c.Nodes[0], c.Nodes[1]
	for _, key := range []string{"b", "bar"} {
		a.WaitSet(key, strings.Repeat("x", 2<<20))
	}
	skeinCluster(t, true, "want slots, memory or load", "rebalance", "--by", "size", a.Addr())
	b.Must("CONFIG", "SET", "maxmemory", "1mb")
	skeinCluster(t, true, "exceeds its maxmemory", "rebalance", "--by", "memory", a.Addr())
	u := &dashboardUser{t: t, port: testport.Free(t)}
	a.Must("CONFIG", "SET", "metrics-port", u.port)
	u.await("exceeds its maxmemory", "heat?by=memory", nil)
	b.Must("CONFIG", "SET", "maxmemory", 0)
	skeinCluster(t, false, "1 of 1 slots were moved", "rebalance", "--by", "memory", a.Addr())
	awaitText(t, "1 <nil>", replyOf(b, "DBSIZE"))
	skeinCluster(t, false, "No move was found", "rebalance", "--by", "memory", a.Addr())
}
