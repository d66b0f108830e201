package server

import (
	"strings"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/testkit/testlimit"
)

// Goal: what a user with some keys may do that names no key, or names keys by what a list
// has in it, is as in redis-server.
func TestKeyRightsAgainstRedis(t *testing.T) {
	skein, redis := both(t)
	for _, line := range []string{"ACL SETUSER some on nopass ~app:* +@all", "ACL SETUSER reader on nopass ~app:* %R~* +@all", "ACL SETUSER writer on nopass %W~* +@all",
		"RPUSH app:l 2 1", "AUTH some x", "KEYS *", "SCAN 0", "DBSIZE", "SORT app:l", "SORT app:l BY nosort", "SORT app:l BY w_*", "SORT app:l GET #", "SORT_RO app:l GET w_*",
		"MULTI", "SORT app:l BY w_*", "EXEC", "AUTH reader x", "SORT app:l BY w_*", "SORT app:l GET w_*", "AUTH writer x", "BITFIELD_RO k GET u8 0"} {
		args := strings.Fields(line)
		got, want := skein.raw(t, args...), redis.raw(t, args...)
		if strings.HasPrefix(want, "-NOPERM ") { // Redis 7.2 has other words for it
			want = "-NOPERM No permissions to access a key\r\n"
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", line, got, want)
		}
	}
}

// Goal: a user with some databases gets into no other, by no way; the answers are those of
// Valkey 9.1.
func TestUserOfSomeDatabases(t *testing.T) {
	p := start(t, serverCommand, strings.Fields("--user u on nopass ~* +@all db=0,1")...)
	const no = "-NOPERM No permissions to access database\r\n"
	for _, tt := range [][2]string{{"AUTH u x", "+OK\r\n"}, {"SET k v", "+OK\r\n"}, {"SELECT 2", no}, {"SELECT 99", "-ERR DB index is out of range\r\n"},
		{"MOVE k 2", no}, {"COPY k l DB 1 DB 2", no}, {"COPY k l DB 1", ":1\r\n"}, {"SWAPDB 1 2", no}, {"SWAPDB 0 1", "+OK\r\n"}, {"FLUSHALL", no}, {"FLUSHDB", "+OK\r\n"},
		{"MULTI", "+OK\r\n"}, {"SELECT 1", "+QUEUED\r\n"}, {"GET k", "+QUEUED\r\n"}, {"EXEC", "*2\r\n+OK\r\n$1\r\nv\r\n"},
		{"ACL SETUSER u db=0", "+OK\r\n"}, {"GET k", no}, {"MULTI", "+OK\r\n"}, {"SELECT 0", "+QUEUED\r\n"}, {"DBSIZE", "+QUEUED\r\n"}, {"EXEC", "*2\r\n+OK\r\n:0\r\n"},
		{"EVAL return^redis.pcall('select',1) 0", "-ERR ACL failure in script: No permissions to access database\r\n"},
		{"ACL DRYRUN u SELECT 3", "$46\r\nUser u has no permissions to access database 3\r\n"}} {
		args := strings.Fields(tt[0])
		for i := range args {
			args[i] = strings.ReplaceAll(args[i], "^", " ")
		}
		if got := p.raw(t, args...); got != tt[1] {
			t.Errorf("%s: got %q, want %q", tt[0], got, tt[1])
		}
	}
	if info := p.raw(t, "INFO", "stats"); !strings.Contains(info, "acl_access_denied_db:7\r\n") {
		t.Errorf("INFO stats: %s", info)
	}
	if log := p.raw(t, "ACL", "LOG", "1"); !strings.Contains(log, "$8\r\ndatabase\r\n$7\r\ncontext\r\n$3\r\nlua\r\n$6\r\nobject\r\n$1\r\n1\r\n") || !strings.Contains(log, " cmd=eval ") {
		t.Errorf("ACL LOG: %q", log)
	}
}

// Goal: a right that goes is missed by a command that waits for its key, and by EXEC, whose
// refusal the log lists as one of a transaction.
func TestRightLostWhileWaiting(t *testing.T) {
	p := start(t, serverCommand, strings.Fields("--user u on nopass ~* +@all")...)
	boss := p.again(t)
	p.raw(t, "AUTH", "u", "x")
	reply := make(chan string, 1)
	go func() { reply <- p.raw(t, "BLPOP", "l", "0") }()
	for deadline := time.Now().Add(testlimit.Patience); !strings.Contains(boss.raw(t, "INFO", "clients"), "blocked_clients:1\r\n"); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("BLPOP does not wait")
		}
	}
	boss.raw(t, "ACL", "SETUSER", "u", "resetkeys", "~other")
	boss.raw(t, "RPUSH", "l", "a")
	if got := <-reply; got != "-NOPERM No permissions to access a key\r\n" {
		t.Errorf("BLPOP: %q", got)
	}
	if got := boss.raw(t, "LLEN", "l"); got != ":1\r\n" {
		t.Errorf("after the refusal the list has %q", got)
	}
	p.raw(t, "MULTI")
	p.raw(t, "GET", "other")
	boss.raw(t, "ACL", "SETUSER", "u", "resetkeys")
	if got := p.raw(t, "EXEC"); !strings.Contains(got, "-NOPERM ACLs rules changed") {
		t.Errorf("EXEC: %q", got)
	}
	if log := boss.raw(t, "ACL", "LOG", "1"); !strings.Contains(log, "\r\nmulti\r\n$6\r\nobject\r\n$5\r\nother\r\n") || !strings.Contains(log, " cmd=exec ") {
		t.Errorf("ACL LOG: %q", log)
	}
}

// Goal: whoever reads the reply to a command that disconnects others does not find them any
// more: not in CLIENT LIST, not among those who listen. Method: often, for each is a race.
func TestDisconnectedAreGoneAtOnce(t *testing.T) {
	p := start(t, serverCommand)
	for range 50 {
		for _, end := range []string{"ACL SETUSER u resetchannels", "ACL DELUSER u", "CLIENT KILL USER u"} {
			p.raw(t, strings.Fields("ACL SETUSER u on nopass allchannels +@all")...)
			c := p.again(t)
			c.raw(t, "AUTH", "u", "x")
			c.raw(t, "SUBSCRIBE", "news")
			p.raw(t, strings.Fields(end)...)
			if got := p.raw(t, "PUBSUB", "NUMSUB", "news"); got != "*2\r\n$4\r\nnews\r\n:0\r\n" {
				t.Fatalf("%s: PUBSUB NUMSUB says %q", end, got)
			}
			if got := p.raw(t, "CLIENT", "LIST"); strings.Contains(got, " user=u ") {
				t.Fatalf("%s: CLIENT LIST says %q", end, got)
			}
		}
	}
}

// Goal: +@category allows what it does in redis-server, of the commands that both have.
func TestCategoriesAgainstRedis(t *testing.T) {
	skein, redis := both(t)
	members := func(p *peer, category ...string) map[string]bool {
		names := map[string]bool{}
		for _, line := range strings.Split(p.raw(t, append([]string{"ACL", "CAT"}, category...)...), "\r\n") {
			if line != "" && line[0] != '*' && line[0] != '$' {
				names[line] = true
			}
		}
		return names
	}
	all := func(p *peer) map[string]bool {
		names := members(p, "fast")
		for name := range members(p, "slow") {
			names[name] = true
		}
		return names
	}
	ours, theirs := all(skein), all(redis)
	for category := range members(redis) {
		got, want := members(skein, category), members(redis, category)
		for name := range theirs {
			if category == "blocking" && name == "wait" { // since Redis 7.2
				continue
			}
			if ours[name] && got[name] != want[name] {
				t.Errorf("%s in @%s: %v, want %v", name, category, got[name], want[name])
			}
		}
	}
}
