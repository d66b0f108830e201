package server

import (
	"bufio"
	"fmt"
	"net"
	"os"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/testkit/testlimit"
)

// words splits a line of a dialogue at spaces; 'a b' is one word, \n in it a line's end.
func words(line string) (out []string) {
	for _, m := range wordOrQuoted.FindAllStringSubmatch(line, -1) {
		if strings.HasPrefix(m[0], "'") {
			m[0] = strings.ReplaceAll(m[0][1:len(m[0])-1], `\n`, "\n")
		}
		out = append(out, m[0])
	}
	return out
}

var wordOrQuoted = regexp.MustCompile(`'[^']*'|[^ ]+`)

// compare sends the lines of a dialogue to both servers and compares the replies.
func compare(t *testing.T, skein, redis *peer, dialogue string) {
	t.Helper()
	for _, proto := range []string{"2", "3"} {
		for _, p := range []*peer{skein, redis} {
			p.raw(t, "HELLO", proto)
		}
		for _, line := range strings.Split(strings.TrimSpace(dialogue), "\n") {
			if line == "" || line[0] == '#' {
				continue
			}
			args := words(line)
			if got, want := skein.raw(t, args...), redis.raw(t, args...); got != want {
				t.Errorf("RESP%s %s:\n  got %.900q\n want %.900q", proto, line, got, want)
			}
		}
	}
}

// Goal: a program cannot tell by its scripts which server it has. Method: the same calls
// to both, in both protocols; replies and what is counted are compared byte by byte.
func TestScriptsAgainstRedis(t *testing.T) {
	skein, redis := both(t)
	dialogue, err := os.ReadFile("testdata/scripts.txt")
	if err != nil {
		t.Fatal(err)
	}
	compare(t, skein, redis, string(dialogue))
}

// Goal: what scripts may do since Redis 7.2 and 8, which redis-server 7.0 refuses. Commands
// that wait for a key find it empty and end.
func TestScriptsNewerThanRedis70(t *testing.T) {
	p := start(t, serverCommand)
	p.raw(t, "XGROUP", "CREATE", "s", "g", "$", "MKSTREAM")
	for _, tt := range []struct{ script, want string }{
		{`return redis.call('blpop', 'none', 0)`, "$-1\r\n"},
		{`return redis.call('brpop', 'none', 10)`, "$-1\r\n"},
		{`return redis.call('brpoplpush', 'none', 'b', 0)`, "$-1\r\n"},
		{`return redis.call('blmove', 'none', 'b', 'left', 'left', 0)`, "$-1\r\n"},
		{`return redis.call('bzpopmin', 'none', 0)`, "$-1\r\n"},
		{`return redis.call('bzpopmax', 'none', 0)`, "$-1\r\n"},
		{`return redis.call('xread', 'block', 0, 'streams', 's', '$')`, "$-1\r\n"},
		{`return redis.call('xreadgroup', 'group', 'g', 'c', 'block', 0, 'streams', 's', '>')`, "$-1\r\n"},
		{`redis.call('rpush', 'l', 'a') return redis.call('blpop', 'l', 0)`, "*2\r\n$1\r\nl\r\n$1\r\na\r\n"},
		{`local a = redis.call('time') local from = os.clock() while os.clock() - from < 0.002 do end local b = redis.call('time') return a[1] == b[1] and a[2] == b[2]`, ":1\r\n"},
		{`local names = {} for name in pairs(os) do names[#names+1] = name end return names`, "*1\r\n$5\r\nclock\r\n"},
		{`local from = os.clock() while os.clock() == from do end return os.clock() > from`, ":1\r\n"},
	} {
		if got := p.raw(t, "EVAL", tt.script, "0"); got != tt.want {
			t.Errorf("%s: %q, want %q", tt.script, got, tt.want)
		}
	}
}

// Goal: a client that caches hears of the keys that its script has read, and not of others
// that the call only names.
func TestScriptsAreTrackedByWhatTheyRead(t *testing.T) {
	p := start(t, serverCommand)
	other := p.again(t)
	p.raw(t, "HELLO", "3")
	p.raw(t, "CLIENT", "TRACKING", "ON")
	p.raw(t, "EVAL", "redis.call('set', KEYS[1], 'x') return redis.call('get', KEYS[2])", "2", "written", "read")
	other.raw(t, "MSET", "written", "1", "read", "2")
	if got, want := p.raw(t, "PING"), ">2\r\n$10\r\ninvalidate\r\n*1\r\n$4\r\nread\r\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	var next strings.Builder
	if err := p.value(&next); err != nil || next.String() != "+PONG\r\n" {
		t.Errorf("then %q, %v", next.String(), err)
	}
}

// Goal: INFO keysizes counts the values of each type by size, and only who names the section
// makes the server look at all keys.
func TestInfoKeySizes(t *testing.T) {
	p := start(t, serverCommand)
	for _, line := range []string{"SET empty ''", "SET a x", "SET b 123", "SETRANGE big 1500 x", "RPUSH l 1 2 3 4", "SADD s 1 2", "ZADD z 1 a",
		"HSET h a 1 b 2 c 3", "HSET h2 a 1 b 2", "XADD x * a 1", "SELECT 3", "SADD s2 a b c d e f g h i"} {
		p.raw(t, words(line)...)
	}
	want := "# Keysizes\r\n" +
		"db0_distrib_strings_sizes:0=1,1=1,2=1,1K=1\r\n" +
		"db0_distrib_lists_items:4=1\r\n" +
		"db0_distrib_sets_items:2=1\r\n" +
		"db0_distrib_zsets_items:1=1\r\n" +
		"db0_distrib_hashes_items:2=2\r\n" +
		"db3_distrib_sets_items:8=1\r\n"
	if got := p.raw(t, "INFO", "keysizes"); !strings.Contains(got, want) || strings.Count(got, "\n") != strings.Count(want, "\n")+2 {
		t.Errorf("got %q, want %q", got, want)
	}
	if got := p.raw(t, "INFO", "everything"); strings.Contains(got, "Keysizes") {
		t.Errorf("INFO everything has it: %q", got)
	}
}

// again opens another connection to the server of p.
func (p *peer) again(t *testing.T) *peer {
	c, err := net.Dial("tcp", p.c.RemoteAddr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return &peer{c, bufio.NewReader(c)}
}

// Goal: what an operator sees of scripts is the same: counts of commands, also those within
// scripts, MONITOR, SLOWLOG, INFO, the list of refusals. Method: the same calls to both, and
// what times and addresses leave of the texts is compared.
func TestScriptsAreSeenAsInRedis(t *testing.T) {
	skein, redis := both(t)
	varies := regexp.MustCompile(`usec=\d+,usec_per_call=[\d.]+,|\d+\.\d{6} |127\.0\.0\.1:\d+|:\d{10}\r\n`)
	see := func(p *peer) (out []string) {
		note := func(args ...string) {
			out = append(out, strings.Join(args, " ")+": "+varies.ReplaceAllString(p.raw(t, args...), "*"))
		}
		p.raw(t, "FUNCTION", "LOAD", "#!lua name=l\nredis.register_function('f', function(k) return redis.call('incr', k[1]) end)")
		p.raw(t, "CONFIG", "SET", "slowlog-log-slower-than", "0")
		m := p.again(t)
		m.raw(t, "MONITOR")
		p.raw(t, "CONFIG", "RESETSTAT")
		for _, line := range []string{`EVAL 'redis.call("set",KEYS[1],"a") redis.pcall("incr",KEYS[1]) return redis.call("get",KEYS[1])' 1 k`,
			`EVAL 'redis.call("incr",KEYS[1])' 1 k`, `EVAL 'redis.call("nosuch")' 0`, `EVAL 'redis.call("get")' 0`, `EVAL 'redis.call("eval","",0)' 0`,
			`EVAL 'error("x")' 0`, `EVAL 'return redis.pcall("incr",KEYS[1])' 1 k`, `EVAL x 0`, `EVAL_RO 'redis.call("del",KEYS[1])' 1 k`,
			`EVALSHA ffffffffffffffffffffffffffffffffffffffff 0`, `FCALL f 1 n`, `FCALL f 1 k`, `FCALL_RO f 1 n`} {
			p.raw(t, words(line)...)
		}
		p.raw(t, "PING", "last")
		for {
			m.c.SetDeadline(time.Now().Add(testlimit.Patience))
			var line strings.Builder
			if err := m.value(&line); err != nil {
				t.Fatal(err)
			}
			out = append(out, "MONITOR: "+varies.ReplaceAllString(line.String(), "*"))
			if strings.Contains(line.String(), `"last"`) {
				break
			}
		}
		p.raw(t, "CONFIG", "SET", "slowlog-log-slower-than", "-1")
		stats := strings.Split(p.raw(t, "INFO", "commandstats"), "\r\n")
		slices.Sort(stats)
		for _, line := range stats {
			if strings.HasPrefix(line, "cmdstat_") {
				out = append(out, varies.ReplaceAllString(line, "*"))
			}
		}
		note("INFO", "errorstats")
		info := p.raw(t, "INFO", "memory") + p.raw(t, "INFO", "stats")
		for _, field := range []string{"number_of_cached_scripts", "number_of_functions", "number_of_libraries", "total_error_replies"} {
			_, value, _ := strings.Cut(info, field+":")
			out = append(out, field+":"+strings.SplitN(value, "\r", 2)[0])
		}
		// Memory is used up while a transaction is put together.
		p.raw(t, "MULTI")
		p.raw(t, "SET", "x", "1")
		p.again(t).raw(t, "CONFIG", "SET", "maxmemory", "1")
		note("EXEC")
		p.raw(t, "CONFIG", "SET", "maxmemory", "0")
		p.raw(t, "ACL", "SETUSER", "u", "on", "nopass", "~*", "+@all", "-incr")
		p.raw(t, "AUTH", "u", "x")
		p.raw(t, "EVAL", "return redis.call('incr', 'a')", "0")
		p.raw(t, "AUTH", "default", "x")
		_, list, _ := strings.Cut(p.raw(t, "ACL", "LOG"), "reason")
		list, _, _ = strings.Cut(list, "age-seconds")
		return append(out, "ACL LOG: "+list)
	}
	got, want := see(skein), see(redis)
	for len(got) > 0 || len(want) > 0 {
		var g, w string
		if len(got) > 0 {
			g, got = got[0], got[1:]
		}
		if len(want) > 0 {
			w, want = want[0], want[1:]
		}
		if g != w {
			t.Errorf("got  %q\nwant %q", g, w)
		}
	}
}

// Goal: replies of every kind reach a client as from redis-server, whatever the script asked
// for; a payload of FUNCTION DUMP is understood by the other server. Method: DEBUG PROTOCOL
// makes the replies.
func TestReplyKindsInScripts(t *testing.T) {
	skein, redis := both(t)
	for _, p := range []*peer{skein, redis} {
		p.raw(t, "DEBUG", "SET-DISABLE-DENY-SCRIPTS", "1")
		p.raw(t, "FUNCTION", "LOAD", "#!lua name=l\nredis.register_function('f', function() return 7 end)")
	}
	var lines strings.Builder
	for _, kind := range strings.Fields("string integer double null array set map attrib verbatim true false bignum") {
		for _, resp := range []string{"2", "3"} {
			lines.WriteString("EVAL 'redis.setresp(" + resp + ") return redis.call(\"debug\",\"protocol\",\"" + kind + "\")' 0\n")
		}
	}
	compare(t, skein, redis, lines.String())
	bulk := func(s string) string {
		_, s, _ = strings.Cut(s, "\r\n")
		return strings.TrimSuffix(s, "\r\n")
	}
	a, b := bulk(skein.raw(t, "FUNCTION", "DUMP")), bulk(redis.raw(t, "FUNCTION", "DUMP"))
	for p, payload := range map[*peer]string{skein: b, redis: a} {
		exists := p.raw(t, "FUNCTION", "RESTORE", payload)
		if got := p.raw(t, "FUNCTION", "RESTORE", payload, "FLUSH"); got != "+OK\r\n" || exists != "-ERR Library l already exists\r\n" {
			t.Errorf("FUNCTION RESTORE: %q, with FLUSH %q", exists, got)
		}
		if got := p.raw(t, "FCALL", "f", "0"); got != ":7\r\n" {
			t.Errorf("FCALL after RESTORE: %q", got)
		}
	}
}

// Goal: a script that never ends keeps nobody from stopping the node: SIGTERM ends one that
// only reads, SHUTDOWN NOSAVE any.
func TestEndlessScriptAndShutdown(t *testing.T) {
	for _, tt := range []struct{ name, script string }{
		{"SIGTERM", `while true do redis.call("get", KEYS[1]) end`},
		{"SHUTDOWN NOSAVE", `redis.call("set", KEYS[1], 1) while true do end`},
	} {
		port := freePort(t)
		cmd := serverCommand("--port", port, "--dir", t.TempDir(), "--save", "", "--busy-reply-threshold", "50")
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		ended := make(chan error, 1)
		go func() { ended <- cmd.Wait() }()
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
		fmt.Fprintf(c, "*4\r\n$4\r\nEVAL\r\n$%d\r\n%s\r\n$1\r\n1\r\n$1\r\nk\r\n", len(tt.script), tt.script)
		other := (&peer{c: c}).again(t)
		for deadline := time.Now().Add(testlimit.Patience); !strings.HasPrefix(other.raw(t, "GET", "k"), "-BUSY"); time.Sleep(10 * time.Millisecond) {
			if time.Now().After(deadline) {
				t.Fatal("the script does not run")
			}
		}
		if tt.name == "SIGTERM" {
			cmd.Process.Signal(syscall.SIGTERM)
		} else {
			fmt.Fprintf(other.c, "SHUTDOWN NOSAVE\r\n")
		}
		select {
		case err := <-ended:
			if err != nil {
				t.Errorf("%s: %v", tt.name, err)
			}
		case <-time.After(testlimit.Patience):
			cmd.Process.Kill()
			t.Errorf("%s does not end the node", tt.name)
		}
	}
}

// TIME stands still in a script only until the script counts as busy.
func TestScriptThatWaitsForTimeEnds(t *testing.T) {
	k := talkTo(t, "--busy-reply-threshold", "10")
	k.is(`EVAL "local from = redis.call('time')[2] while redis.call('time')[2] == from do end return 1" 0`, `^:1`)
}
