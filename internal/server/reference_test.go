package server

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/testkit/testlimit"
	"github.com/skeindb/skein/internal/testkit/testredis"
)

// peer is a connection to a server of either make.
type peer struct {
	c net.Conn
	r *bufio.Reader
}

// start runs a server with a port of its own until the test ends, and connects.
func start(t *testing.T, make func(args ...string) *exec.Cmd, args ...string) *peer {
	t.Helper()
	port := freePort(t)
	cmd := make(append([]string{"--port", port, "--save", "", "--dir", t.TempDir(), "--enable-debug-command", "yes"}, args...)...)
	var log bytes.Buffer
	cmd.Stdout, cmd.Stderr = &log, &log
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		cmd.Process.Signal(syscall.SIGTERM)
		cmd.Wait()
		if t.Failed() {
			t.Logf("log of %s:\n%s", cmd.Path, log.Bytes())
		}
	})
	for deadline := time.Now().Add(testlimit.Patience); ; time.Sleep(10 * time.Millisecond) {
		if err := ping(port); err == nil || strings.Contains(err.Error(), `"-NOAUTH`) {
			break
		}
		if time.Now().After(deadline) {
			t.Fatalf("%s does not answer:\n%s", cmd.Path, log.Bytes())
		}
	}
	c, err := net.Dial("tcp", "127.0.0.1:"+port)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return &peer{c, bufio.NewReader(c)}
}

// both starts a Skein and a redis-server; without the latter the test is
// skipped.
func both(t *testing.T) (skein, redis *peer) {
	path := testredis.Need(t, "redis-server")
	return start(t, serverCommand), start(t, func(args ...string) *exec.Cmd { return exec.Command(path, args...) })
}

// raw sends a command and returns the bytes of one reply, attributes included.
func (p *peer) raw(t *testing.T, args ...string) string {
	t.Helper()
	p.c.SetDeadline(time.Now().Add(testlimit.Patience))
	var b bytes.Buffer
	fmt.Fprintf(&b, "*%d\r\n", len(args))
	for _, a := range args {
		fmt.Fprintf(&b, "$%d\r\n%s\r\n", len(a), a)
	}
	if _, err := p.c.Write(b.Bytes()); err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	if err := p.value(&out); err != nil {
		t.Fatalf("%q: %v", args, err)
	}
	return out.String()
}

func (p *peer) value(out *strings.Builder) error {
	line, err := p.r.ReadString('\n')
	if err != nil {
		return err
	}
	out.WriteString(line)
	n, _ := strconv.Atoi(strings.TrimSpace(line[1:]))
	switch line[0] {
	case '$', '=':
		if n < 0 {
			return nil
		}
		b := make([]byte, n+2)
		_, err := io.ReadFull(p.r, b)
		out.Write(b)
		return err
	case '%', '|':
		n *= 2
	case '*', '~', '>':
	default:
		return nil
	}
	for range n {
		if err := p.value(out); err != nil {
			return err
		}
	}
	if line[0] == '|' { // belongs to the value that follows
		return p.value(out)
	}
	return nil
}

// Goal: an operator's tools cannot tell the node from redis-server. Method: the
// same commands to both, in both protocols; replies are compared byte by byte.
func TestOperatorRepliesAgainstRedis(t *testing.T) {
	skein, redis := both(t)
	for _, proto := range []string{"2", "3"} {
		skein.raw(t, "HELLO", proto)
		redis.raw(t, "HELLO", proto)
		for _, line := range strings.Split(strings.TrimSpace(operatorDialogue), "\n") {
			args := strings.Fields(line)
			for i, a := range args {
				if a == `""` {
					args[i] = ""
				}
			}
			if got, want := skein.raw(t, args...), redis.raw(t, args...); got != want {
				t.Errorf("RESP%s %s:\n  got %.600q\n want %.600q", proto, line, got, want)
			}
		}
	}
}

const operatorDialogue = `
CONFIG
CONFIG FOO
CONFIG GET
CONFIG GET save
CONFIG GET nosuch
CONFIG GET maxmemory maxmemory
CONFIG GET MAXMEMORY
CONFIG GET max[c]lients
CONFIG SET port
CONFIG SET hz 20 hz 30
CONFIG SET nosuch 1
CONFIG SET maxmemory 1x
CONFIG SET daemonize yes
CONFIG SET dir /tmp
CONFIG SET appendfsync bad
CONFIG SET maxmemory 100mb slowlog-max-len 50
CONFIG GET maxmemory
CONFIG SET maxmemory 0 slowlog-max-len -1
CONFIG GET maxmemory
CONFIG SET maxmemory 0
CONFIG REWRITE
CONFIG RESETSTAT
CONFIG RESETSTAT x
SLOWLOG
SLOWLOG FOO
SLOWLOG GET -2
SLOWLOG GET x
SLOWLOG GET 1 2
CONFIG SET slowlog-log-slower-than 60000000
SLOWLOG RESET
SLOWLOG LEN
SLOWLOG GET
LATENCY
LATENCY LATEST
LATENCY HISTORY nosuch
LATENCY GRAPH nosuch
LATENCY RESET
LATENCY RESET a b
LATENCY HISTOGRAM nosuch
MEMORY
MEMORY FOO
MEMORY USAGE
MEMORY USAGE nosuch
MEMORY USAGE nosuch FOO
MEMORY USAGE nosuch SAMPLES
MEMORY USAGE nosuch SAMPLES x
MEMORY USAGE nosuch SAMPLES -1
MEMORY PURGE
COMMAND FOO
COMMAND INFO nosuch
COMMAND INFO module|list module|load module|loadex module|unload module|help
COMMAND INFO acl|cat acl|whoami acl|users acl|list acl|getuser acl|genpass acl|log acl|dryrun acl|help
COMMAND DOCS nosuch
COMMAND COUNT x
COMMAND LIST FILTERBY foo bar
COMMAND LIST FILTERBY
COMMAND LIST FILTERBY MODULE x
COMMAND LIST FILTERBY ACLCAT nosuch
COMMAND LIST FILTERBY PATTERN conf?g
COMMAND GETKEYS
COMMAND GETKEYS nosuch a b
COMMAND GETKEYS ping x
COMMAND GETKEYS config get x
COMMAND GETKEYS set a
COMMAND GETKEYS mset a 1 b 2
COMMAND GETKEYSANDFLAGS mset a 1 b 2
COMMAND GETKEYSANDFLAGS set a b
COMMAND GETKEYSANDFLAGS set a b GET
DEBUG
DEBUG FOO
DEBUG SLEEP 0
DEBUG POPULATE 100 pop 20
DEBUG POPULATE 3 long 100
DEBUG POPULATE 5
GET pop:99
GET key:4
DBSIZE
DEBUG DIGEST
DEBUG RELOAD
DEBUG DIGEST
DEBUG RELOAD NOSAVE
DBSIZE
DEBUG RELOAD FOO
DEBUG DIGEST-VALUE pop:1 long:2 nosuch
DEBUG SDSLEN nosuch
DEBUG OBJECT nosuch
DEBUG ERROR hello
DEBUG SET-ACTIVE-EXPIRE 1
DEBUG PROTOCOL attrib
DEBUG PROTOCOL push
DEBUG PROTOCOL map
DEBUG PROTOCOL foo
DEBUG CHANGE-REPL-ID
FLUSHALL
SHUTDOWN foo
SHUTDOWN SAVE NOSAVE
SHUTDOWN ABORT
TIME x
MODULE LOAD x
MODULE FOO
ACL WHOAMI
ACL LIST
ACL USERS
ACL GETUSER default
ACL GETUSER nosuch
ACL CAT nosuch
ACL CAT a b
ACL GENPASS x
ACL GENPASS 0
ACL LOG
ACL LOG x
ACL LOG RESET
ACL DRYRUN default get x
ACL DRYRUN nosuch get x
ACL DRYRUN default nosuch x
ACL DRYRUN default get
INFO nosuch
INFO errorstats
`

// Goal: requirepass guards the node from the first connection on, follows CONFIG
// SET, and is shown by ACL as redis-server shows it.
func TestPasswordAgainstRedis(t *testing.T) {
	skein, redis := both(t)
	for _, line := range []string{
		"AUTH x", "AUTH default x", "CONFIG SET requirepass secret", "PING", "ACL LIST", "ACL GETUSER default", "RESET", "PING", "CONFIG GET save",
		"AUTH wrong", "AUTH default wrong", "AUTH nosuch secret", "AUTH default secret", "ACL WHOAMI", "RESET", "AUTH secret", "PING",
		"CONFIG SET requirepass new", "PING", "RESET", "AUTH secret", "HELLO 2 AUTH default new SETNAME x", "ACL WHOAMI",
	} {
		args := strings.Fields(line)
		got, want := skein.raw(t, args...), redis.raw(t, args...)
		if args[0] == "HELLO" { // ids and versions differ
			got, want = got[:1], want[:1]
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", line, got, want)
		}
	}
}

// A file that is loaded beside what is there replaces keys and libraries of the same names.
func TestReloadMerges(t *testing.T) {
	skein, redis := both(t)
	compare(t, skein, redis, `FLUSHALL
FUNCTION FLUSH
SET a 1
RPUSH b 1 2 3
FUNCTION LOAD '#!lua name=l\nredis.register_function("f",function() return 1 end)'
DEBUG RELOAD
SET a 2
DEL b
SET b x
SET c 3
FUNCTION LOAD REPLACE '#!lua name=l\nredis.register_function("f",function() return 2 end)'
FUNCTION LOAD '#!lua name=m\nredis.register_function("g",function() return 3 end)'
DEBUG RELOAD NOSAVE NOFLUSH MERGE
GET a
LRANGE b 0 -1
GET c
DBSIZE
FCALL f 0
FCALL g 0`)
}

// Goal: settings take effect when they are changed, not at the next start.
func TestSettingsTakeEffect(t *testing.T) {
	p := start(t, serverCommand)
	for _, step := range []struct{ args, want string }{
		{"CONFIG SET hash-max-listpack-entries 2", "+OK\r\n"},
		{"HSET h a 1 b 2 c 3", ":3\r\n"},
		{"OBJECT ENCODING h", "$9\r\nhashtable\r\n"},
		{"DEBUG SET-ACTIVE-EXPIRE 0", "+OK\r\n"},
		{"CONFIG SET hash-max-listpack-entries 3", "+OK\r\n"},
		{"HSET i a 1 b 2 c 3", ":3\r\n"},
		{"OBJECT ENCODING i", "$8\r\nlistpack\r\n"},
		{"PSETEX gone 1 x", "+OK\r\n"},
		{"DEBUG SLEEP 0.3", "+OK\r\n"}, // a cycle would have deleted the key
		{"DBSIZE", ":3\r\n"},           // still: CONFIG SET kept what DEBUG has set
		{"CONFIG SET slowlog-log-slower-than 0 slowlog-max-len 2", "+OK\r\n"},
		{"PING", "+PONG\r\n"}, {"PING", "+PONG\r\n"}, {"PING", "+PONG\r\n"},
		{"SLOWLOG LEN", ":2\r\n"},
		{"CONFIG SET slowlog-max-len 1 slowlog-log-slower-than -1", "+OK\r\n"},
		{"SLOWLOG LEN", ":1\r\n"},
		{"CONFIG SET commandlog-request-larger-than 50 commandlog-reply-larger-than 20", "+OK\r\n"},
		{"COMMANDLOG RESET large-request", "+OK\r\n"},
		{"MULTI", "+OK\r\n"},
		{"SET k 0123456789012345678901234567890", "+QUEUED\r\n"},
		{"GET k", "+QUEUED\r\n"},
		{"EXEC", "*2\r\n+OK\r\n$31\r\n0123456789012345678901234567890\r\n"},
		{"COMMANDLOG LEN large-request", ":2\r\n"}, // RESET itself, and SET
		{"COMMANDLOG LEN large-reply", ":1\r\n"},   // GET, not EXEC
	} {
		if got := p.raw(t, strings.Fields(step.args)...); got != step.want {
			t.Errorf("%s: %q, want %q", step.args, got, step.want)
		}
	}
	p.raw(t, "CONFIG", "SET", "stream-node-max-entries", "2")
	for i := range 5 {
		p.raw(t, "XADD", "s", fmt.Sprintf("1-%d", i+1), "a", "b")
	}
	if got := p.raw(t, "XINFO", "STREAM", "s"); !strings.Contains(got, "radix-tree-keys\r\n:3\r\n") {
		t.Errorf("five entries, two a node: %q", got)
	}
	// Keyspace events, to a subscriber of its own.
	p.raw(t, "CONFIG", "SET", "notify-keyspace-events", "KEA")
	c, err := net.Dial("tcp", p.c.RemoteAddr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	sub := &peer{c, bufio.NewReader(c)}
	sub.raw(t, "SUBSCRIBE", "__keyevent@0__:set")
	p.raw(t, "SET", "noticed", "1")
	var event strings.Builder
	if err := sub.value(&event); err != nil || !strings.Contains(event.String(), "noticed") {
		t.Errorf("event %q, %v", event.String(), err)
	}
}

// Goal: metrics-port answers with the node's own figures and the live page, also where
// CONFIG SET puts it; readers need the password that is set.
func TestMetricsPort(t *testing.T) {
	port := freePort(t)
	p := start(t, serverCommand, "--metrics-port", port, "--bind", "127.0.0.1", "-::1")
	p.raw(t, "SET", "k", "v")
	get := func(path, user, password string) (code int, text string) {
		t.Helper()
		r, err := http.NewRequest("GET", "http://127.0.0.1:"+port+path, nil)
		if err != nil {
			t.Fatal(err)
		}
		if password != "" {
			r.SetBasicAuth(user, password)
		}
		a, err := http.DefaultClient.Do(r)
		if err != nil {
			return 0, err.Error()
		}
		defer a.Body.Close()
		body, err := io.ReadAll(a.Body)
		if err != nil {
			t.Fatal(err)
		}
		return a.StatusCode, string(body)
	}
	both := func() {
		t.Helper()
		for path, want := range map[string]string{"/metrics": "redis_db_keys{db=\"db0\"} 1\n", "/": "<title>Skein</title>", "/page.js": "EventSource"} {
			if code, text := get(path, "", ""); code != http.StatusOK || !strings.Contains(text, want) {
				t.Errorf("GET %s: %d, no %q in\n%s", path, code, want, text)
			}
		}
	}
	for deadline := time.Now().Add(testlimit.Patience); time.Now().Before(deadline); time.Sleep(10 * time.Millisecond) {
		if code, _ := get("/", "", ""); code != 0 { // it opens a moment after the node answers clients
			break
		}
	}
	both()
	old := port
	port = freePort(t)
	if got := p.raw(t, "CONFIG", "SET", "metrics-port", port); got != "+OK\r\n" {
		t.Fatalf("CONFIG SET metrics-port: %q", got)
	}
	both()
	port, old = old, port
	if code, _ := get("/metrics", "", ""); code != 0 {
		t.Errorf("the old port still answers: %d", code)
	}
	port = old
	p.raw(t, "CONFIG", "SET", "metrics-user", "ann", "metrics-password", "secret")
	for _, tt := range []struct {
		user, password string
		code           int
	}{{"", "", 401}, {"ann", "other", 401}, {"bob", "secret", 401}, {"ann", "secret", 200}} {
		for _, path := range []string{"/", "/metrics"} {
			if code, _ := get(path, tt.user, tt.password); code != tt.code {
				t.Errorf("%s as %q with %q: %d, want %d", path, tt.user, tt.password, code, tt.code)
			}
		}
	}
	p.raw(t, "CONFIG", "SET", "metrics-token", "letters")
	if code, _ := get("/metrics?token=letters", "", ""); code != http.StatusOK {
		t.Errorf("/metrics with the token: %d", code)
	}
	if got := p.raw(t, "CONFIG", "SET", "metrics-port", "0"); got != "+OK\r\n" {
		t.Fatalf("CONFIG SET metrics-port 0: %q", got)
	}
	if code, _ := get("/metrics", "", ""); code != 0 {
		t.Errorf("port 0 answers: %d", code)
	}
}

// Goal: CONFIG SET port moves the listener; connections stay, a port that is in
// use leaves all as it was.
func TestPortMoves(t *testing.T) {
	p := start(t, serverCommand)
	_, old, _ := net.SplitHostPort(p.c.RemoteAddr().String())
	next := freePort(t)
	if got := p.raw(t, "CONFIG", "SET", "port", next); got != "+OK\r\n" {
		t.Fatalf("CONFIG SET port: %q", got)
	}
	if err := ping(next); err != nil {
		t.Errorf("new port: %v", err)
	}
	if ping(old) == nil {
		t.Error("the old port still answers")
	}
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	_, busy, _ := net.SplitHostPort(taken.Addr().String())
	want := "-ERR CONFIG SET failed (possibly related to argument 'port') - Unable to listen on this port. Check server logs.\r\n"
	if got := p.raw(t, "CONFIG", "SET", "bind", "127.0.0.1", "port", busy); got != strings.Replace(want, "'port'", "'bind'", 1) && got != want {
		t.Errorf("CONFIG SET to a port in use: %q", got)
	}
	if got := p.raw(t, "CONFIG", "GET", "port"); !strings.Contains(got, next) {
		t.Errorf("port is %q, want %s again", got, next)
	}
	if err := ping(next); err != nil {
		t.Errorf("after the failure: %v", err)
	}
}

// Goal: SHUTDOWN NOSAVE ends the process with code 0 and the connection without
// a reply; the file of the data set is not written, with SAVE it is.
func TestShutdownCommand(t *testing.T) {
	for _, how := range []string{"NOSAVE", "SAVE"} {
		dir, port := t.TempDir(), freePort(t)
		cmd := serverCommand("--port", port, "--dir", dir, "--save", "3600 1")
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		defer cmd.Process.Kill()
		for deadline := time.Now().Add(testlimit.Patience); ping(port) != nil; time.Sleep(10 * time.Millisecond) {
			if time.Now().After(deadline) {
				t.Fatal("the server does not answer")
			}
		}
		c, err := net.Dial("tcp", "127.0.0.1:"+port)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		p := &peer{c, bufio.NewReader(c)}
		p.raw(t, "SET", "k", "v")
		c.SetDeadline(time.Now().Add(testlimit.Patience))
		fmt.Fprintf(c, "SHUTDOWN %s\r\n", how)
		if rest, err := io.ReadAll(c); len(rest) != 0 || err != nil && !strings.Contains(err.Error(), "reset") {
			t.Errorf("SHUTDOWN %s replied %q, %v", how, rest, err)
		}
		if err := cmd.Wait(); err != nil {
			t.Errorf("SHUTDOWN %s: %v", how, err)
		}
		files, err := os.ReadDir(dir)
		if err != nil {
			t.Fatal(err)
		}
		saved := slices.ContainsFunc(files, func(f os.DirEntry) bool { return f.Name() == "dump.rdb" })
		if saved != (how == "SAVE") {
			t.Errorf("SHUTDOWN %s: saved is %v", how, saved)
		}
	}
}

// Goal: what a user line says of the default user holds, as in redis-server: its
// passwords, channels or none, and what CONFIG REWRITE and ACL show of it.
func TestUserLineAgainstRedis(t *testing.T) {
	path := testredis.Need(t, "redis-server")
	line := strings.Fields("--user default on >one >two ~* +@all")
	skein := start(t, serverCommand, line...)
	redis := start(t, func(args ...string) *exec.Cmd { return exec.Command(path, args...) }, line...)
	for _, line := range []string{"PING", "GET k", "AUTH wrong", "AUTH default wrong", "AUTH bob one", "AUTH one", "ACL LIST", "ACL GETUSER default", "ACL WHOAMI",
		"CONFIG GET requirepass", "ACL SAVE", "ACL LOAD", "ACL SETUSER default <one <none", "ACL SETUSER default x", "ACL SETUSER default <one &*", "ACL LIST",
		"ACL DELUSER default", "ACL DELUSER bob", "PUBLISH a b", "CONFIG SET requirepass new", "ACL LIST", "RESET", "AUTH two", "AUTH new", "PING",
		"ACL SETUSER default off", "PING", "RESET", "AUTH new", "AUTH default new"} {
		args := strings.Fields(line)
		if got, want := skein.raw(t, args...), redis.raw(t, args...); got != want {
			t.Errorf("%s: got %q, want %q", line, got, want)
		}
	}
}

// Wrong passwords and denied channels are counted and listed.
func TestDenialsAreListed(t *testing.T) {
	p := start(t, serverCommand, strings.Fields("--user default on >pw ~* +@all --acllog-max-len 3")...)
	for _, line := range []string{"AUTH a", "AUTH default b", "HELLO 3 AUTH x y"} {
		if got := p.raw(t, strings.Fields(line)...); !strings.HasPrefix(got, "-WRONGPASS ") {
			t.Errorf("%s: %q", line, got)
		}
	}
	p.raw(t, "AUTH", "pw")
	for _, line := range []string{"PUBLISH news x", "SUBSCRIBE news", "PSUBSCRIBE n*", "SPUBLISH news x", "SSUBSCRIBE other"} {
		if got := p.raw(t, strings.Fields(line)...); got != "-NOPERM No permissions to access a channel\r\n" {
			t.Errorf("%s: %q", line, got)
		}
	}
	if got := p.raw(t, "UNSUBSCRIBE", "news"); got[0] != '*' {
		t.Errorf("UNSUBSCRIBE: %q", got)
	}
	p.raw(t, "MULTI")
	p.raw(t, "PUBLISH", "news", "x")
	if got := p.raw(t, "EXEC"); !strings.HasPrefix(got, "-EXECABORT") {
		t.Errorf("a transaction with a denied command: %q", got)
	}
	info := p.raw(t, "INFO", "stats")
	for _, want := range []string{"acl_access_denied_auth:3\r\n", "acl_access_denied_cmd:0\r\n", "acl_access_denied_key:0\r\n", "acl_access_denied_channel:6\r\n"} {
		if !strings.Contains(info, want) {
			t.Errorf("INFO stats lacks %q", want)
		}
	}
	log := p.raw(t, "ACL", "LOG")
	if !strings.HasPrefix(log, "*3\r\n") || !strings.Contains(log, "$5\r\nmulti\r\n$6\r\nobject\r\n$4\r\nnews\r\n$8\r\nusername\r\n$7\r\ndefault\r\n") {
		t.Errorf("ACL LOG: %q, want the last three, the transaction's first", log)
	}
	if p.raw(t, "ACL", "LOG", "RESET"); p.raw(t, "ACL", "LOG") != "*0\r\n" {
		t.Error("ACL LOG RESET leaves entries")
	}
}

// Goal: a watched key that had expired before is no change when it goes, is swapped for
// another expired one, or stays; what comes alive in its place is one.
func TestWatchOfExpiredKeysAgainstRedis(t *testing.T) {
	skein, redis := both(t)
	const stale = "FLUSHALL\nSELECT 0\nSET x a PX 1\nDEBUG SLEEP 0.01\n"
	dialogue := "DEBUG SET-ACTIVE-EXPIRE 0\n"
	for _, change := range []string{"PING", "FLUSHDB", "FLUSHALL", "SWAPDB 0 1", "GET x", "SET x b", "DEL x"} {
		dialogue += stale + "WATCH x\n" + change + "\nMULTI\nPING\nEXEC\n"
	}
	for _, other := range []string{"SET x b", "SET x b PX 1"} {
		both := "SELECT 1\n" + other + "\nDEBUG SLEEP 0.01\nSELECT 0\n"
		dialogue += stale + both + "WATCH x\nSWAPDB 0 1\nMULTI\nPING\nEXEC\n"
		dialogue += "FLUSHALL\n" + both + "WATCH x\nSWAPDB 0 1\nMULTI\nPING\nEXEC\n"
	}
	compare(t, skein, redis, dialogue)
}

// INFO keyspace counts the hashes with fields that expire, by Redis's name and by Valkey's.
func TestKeyspaceCountsExpiringFields(t *testing.T) {
	p := start(t, serverCommand)
	p.raw(t, "HSET", "h", "a", "1")
	if got := p.raw(t, "INFO", "keyspace"); strings.Contains(got, "subexpiry") {
		t.Errorf("without such a hash: %q", got)
	}
	p.raw(t, "HEXPIRE", "h", "100", "FIELDS", "1", "a")
	if got := p.raw(t, "INFO", "keyspace"); !strings.Contains(got, ",subexpiry=1\r\n") {
		t.Errorf("with one: %q", got)
	}
}
