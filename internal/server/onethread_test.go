package server

import (
	"crypto/sha1"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"testing"
)

// Goal: small replies that client libraries and exporters depend on.
func TestSmallReplies(t *testing.T) {
	start(t, serverCommand).expect(t, `
		GEOADD g 2.1909389952632 41.433791470673 p ~> :1
		GEORADIUS g 2.191 41.433 1000 m STOREDIST d => :1
		ZSCORE d p => 88.05060698409301$
		XADD s 1-1 a 1
		XADD s 2-1 a 1
		XGROUP CREATE s g 0
		XCLAIM s g c 0 1-1 FORCE
		XCLAIM s g c 0 2-1 FORCE JUSTID
		XPENDING s g - + 9 => 1-1 \$1 c :\d+ :2 .* 2-1 \$1 c :\d+ :1$
		XGROUP SETID s g 1-1 ENTRIESREAD 10
		XINFO GROUPS s => lag :0$
		XGROUP SETID s g 0 ENTRIESREAD 100
		XINFO GROUPS s => lag :2$
		ACL SETUSER al
		ACL USERS => al \$7 default$
		EVAL 'return redis.error_reply("order:17 is closed")' 0
		INFO errorstats => errorstat_order_17:count=1`)
}

// Goal: long scripts run, and endless ones end in an error.
func TestScriptLimits(t *testing.T) {
	p := start(t, serverCommand, "--script-memory-limit", "4mb")
	p.expect(t, "SET k v ~> OK")
	for script, want := range map[string]string{
		"local a = 1 return a" + strings.Repeat(" + a", 4999):                             ":5000",
		"local a = 1 a = a" + strings.Repeat(" + a", 4999) + " return a":                  ":5000",
		"return 1" + strings.Repeat(" + 1", 39999):                                        ":40000",
		"local s = 'x' return #s" + strings.Repeat(":lower()", 3000):                      ":1",
		"local t = {n = 7} t.t = t return t" + strings.Repeat(".t['t']", 999) + ".n":      ":7",
		"local function f() return f end return type(f" + strings.Repeat("()", 999) + ")": "function",
		"local a = true return a" + strings.Repeat(" == a", 999):                          ":1",
		"local a = 1 return a" + strings.Repeat("+a", 60000):                              "too complex",
		"return string.find('', string.rep('a-', 3e5))":                                   "pattern too complex",
		"local t = {} t[1] = t return t":                                                  "*1\r\n-ERR reached lua stack limit",
		"local t = {} t[1] = t t[2] = t return t":                                         "-ERR reached lua stack limit",
		"local t = {'x'} for i = 1, 60 do t = {t, t} end return t":                        "-ERR the reply of the script is larger",
	} {
		if got := p.raw(t, "EVAL", script, "0"); !strings.Contains(got, want) {
			t.Errorf("%.60s: %.100q, want %q", script, got, want)
		}
	}
}

// Goal: a reply that shared tables make endless fails before it has filled script-memory-limit.
func TestEndlessReplyFailsEarly(t *testing.T) {
	c := start(t, serverCommand)
	goHeap := func() int {
		_, rest, _ := strings.Cut(c.raw(t, "INFO", "memory"), "mem_go_heap:")
		digits, _, _ := strings.Cut(rest, "\r")
		n, err := strconv.Atoi(digits)
		if err != nil {
			t.Fatal(err)
		}
		return n
	}
	before := goHeap() // large under the race detector
	c.expect(t, `EVAL 'local t = {1} for i = 1, 40 do t = {t, t} end return t' 0 ~> ^-ERR the reply of the script is larger`)
	if grown := goHeap() - before; grown > 100<<20 {
		t.Errorf("Go's heap has grown by %d bytes", grown)
	}
}

// Goal: a CONFIG SET that is refused, or taken back in its transaction, closes no client and
// drops nothing.
func TestRefusedConfigSetHasNoEffect(t *testing.T) {
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	_, port, _ := net.SplitHostPort(taken.Addr().String())
	start(t, serverCommand, "--bind", "127.0.0.1").expect(t, `
		SET a 1 ~> OK
		HELLO 3
		CLIENT TRACKING ON
		MGET a b c
		CONFIG SET tracking-table-max-keys 1 port `+port+` => ^-ERR
		MULTI
		CONFIG SET tracking-table-max-keys 1
		CONFIG SET tracking-table-max-keys 100
		EXEC => OK .OK$
		INFO stats => tracking_total_keys:3`)
}

// Goal: replies that a client does not read are shown as used memory, and cost no keys.
func TestUnreadRepliesEvictNothing(t *testing.T) {
	p := start(t, serverCommand, "--maxmemory", "16mb", "--maxmemory-policy", "allkeys-lru")
	p.expect(t, "SETRANGE big 1000000 x ~> :1000001")
	if _, err := p.again(t).c.Write([]byte(strings.Repeat("GET big\r\n", 60))); err != nil {
		t.Fatal(err)
	}
	p.expect(t, `
		INFO memory ~> mem_not_counted_for_evict:[3-6]\d{7}
		SET k v => OK
		DBSIZE => :2`)
}

// Goal: a paused write is checked when it runs, and is dropped if its client has gone.
func TestPausedWrites(t *testing.T) {
	admin := start(t, serverCommand)
	admin.expect(t, "SET n 0 ~> OK\nACL SETUSER u on nopass ~* +@all => OK")
	revoked, gone := admin.again(t), admin.again(t)
	revoked.expect(t, "AUTH u any => OK")
	admin.expect(t, "CLIENT PAUSE 600000 WRITE => OK")
	revoked.c.Write([]byte("INCR n\r\n"))
	gone.c.Write([]byte("INCR n\r\n"))
	admin.expect(t, "INFO clients ~> blocked_clients:2")
	gone.c.Close()
	admin.expect(t, `
		INFO clients ~> connected_clients:2
		ACL SETUSER u -incr => OK
		CLIENT UNPAUSE => OK`)
	if line, err := revoked.r.ReadString('\n'); !strings.HasPrefix(line, "-NOPERM") {
		t.Errorf("the write of a user who has lost the right: %q, %v", line, err)
	}
	admin.expect(t, `GET n => ^\$1 0$`)
}

// Goal: a script that does not end stops only those who want its keys. Its messages and its new
// keys are not seen before it has ended.
func TestRunawayScriptStopsNobodyElse(t *testing.T) {
	p := start(t, serverCommand, "--busy-reply-threshold", "50")
	p.expect(t, "DBSIZE ~> :0")
	listener, runner := p.again(t), p.again(t)
	listener.expect(t, "SUBSCRIBE done => :1")
	runner.c.Write([]byte(`EVAL "redis.call('publish', 'done', 'script') redis.call('set', KEYS[1], 1, 'px', 1) while redis.call('exists', KEYS[1]) do end" 1 {s}new` + "\r\n"))
	p.expect(t, `
		GET {s}other ~> ^-BUSY
		SET expires 1 PX 1 => OK
		INFO stats ~> expired_keys:1
		DBSIZE => :0
		INFO keyspace => Keyspace
		MEMORY STATS => keys.count
		PUBLISH done client => :1`)
	for line := ""; !strings.HasPrefix(line, "client"); {
		var err error
		if line, err = listener.r.ReadString('\n'); err != nil || strings.HasPrefix(line, "script") {
			t.Fatalf("heard %q, %v", line, err)
		}
	}
	p.c.Write([]byte("SHUTDOWN NOSAVE\r\n"))
	io.Copy(io.Discard, p.r)
}

// Goal: a script that is loaded in the transaction that calls it may use undeclared keys.
func TestScriptLoadedInItsTransaction(t *testing.T) {
	const script = `return redis.call("incr", KEYS[1] .. ":seen")`
	start(t, serverCommand).expect(t, fmt.Sprintf(`
		SET k v ~> OK
		MULTI
		SCRIPT LOAD '%s'
		EVALSHA %x 1 k
		EXEC => :1$`, script, sha1.Sum([]byte(script))))
}

// Goal: nobody who logs in sees the users as they are in the middle of a transaction.
func TestLoginWaitsForUserChanges(t *testing.T) {
	p := start(t, serverCommand)
	p.expect(t, "ACL SETUSER u on >secret +@all ~> OK")
	p.expect(t, "CONFIG SET busy-reply-threshold 600000 => OK") // after it, AUTH waits no longer, so that SCRIPT KILL can follow
	changer, done := p.again(t), make(chan error, 1)
	go func() {
		const pause = "EVAL 'for i = 1, 1e6 do end' 0\r\n"
		fmt.Fprint(changer.c, strings.Repeat("MULTI\r\nACL SETUSER u off\r\n"+pause+"ACL SETUSER u on\r\nEXEC\r\n", 10)+"QUIT\r\n")
		_, err := io.Copy(io.Discard, changer.r)
		done <- err
	}()
	for len(done) == 0 && !t.Failed() {
		p.expect(t, "AUTH u secret => OK")
	}
	if err := <-done; err != nil {
		t.Fatal(err)
	}
}

// Goal: a transaction's own changes of users count for its later commands.
func TestRightsChangeWithinTransaction(t *testing.T) {
	start(t, serverCommand).expect(t, `
		SET a 1 ~> OK
		MULTI
		ACL SETUSER default -set
		SET a 2
		ACL SETUSER default +set
		SET b 2
		EXEC => OK .NOPERM.*OK .OK$
		GET a => 1$`)
}

// Goal: nobody sees a setting that a transaction changes and takes back.
func TestConfigSetInTransactionIsHidden(t *testing.T) {
	p := start(t, serverCommand)
	p.expect(t, "CONFIG SET timeout 1000 ~> OK")
	const round = "MULTI\r\nCONFIG SET timeout 2000\r\nEVAL 'for i = 1, 1e5 do end' 0\r\nCONFIG SET timeout 1000\r\nEXEC\r\n"
	fmt.Fprint(p.again(t).c, strings.Repeat(round, 50)+"SET done 1\r\n")
	for done := false; !done; done = strings.Contains(p.raw(t, "EXISTS", "done"), ":1") {
		for range 20 {
			p.expect(t, "CONFIG GET timeout => 1000$")
		}
	}
}

// Goal: paused writes are dropped when their client closes, even if it has sent more than the
// socket takes. Those of a client that stays are all carried out.
func TestPausedPipelineOfClosedClient(t *testing.T) {
	p := start(t, serverCommand)
	p.expect(t, "CLIENT PAUSE 600000 WRITE ~> OK")
	value := strings.Repeat("x", 1000)
	stays := p.again(t)
	fmt.Fprint(stays.c, strings.Repeat("APPEND kept "+value+"\r\n", 1000))
	closes := p.again(t)
	fmt.Fprint(closes.c, strings.Repeat("APPEND dropped "+value+"\r\n", 1000))
	p.expect(t, "INFO clients ~> blocked_clients:2")
	closes.c.Close()
	p.expect(t, `
		INFO clients ~> connected_clients:2\s
		CLIENT UNPAUSE => OK
		STRLEN kept ~> :1000000
		EXISTS dropped => :0`)
}

// Goal: changes of slots answer BUSY behind a script that does not end.
func TestSlotChangesHearBusy(t *testing.T) {
	p := start(t, serverCommand, "--busy-reply-threshold", "1", "--cluster-enabled", "yes", "--cluster-port", freePort(t), "--bind", "127.0.0.1")
	p.expect(t, "CLUSTER ADDSLOTSRANGE 0 16383 ~> OK\nGET k ~> ^\\$-1")
	fmt.Fprint(p.again(t).c, "EVAL 'while true do end' 1 k\r\n")
	p.expect(t, `
		PING ~> ^-BUSY
		CLUSTER DELSLOTS 7629 => ^-BUSY
		CLUSTER FLUSHSLOTS => ^-BUSY
		CLUSTER SETSLOT 7629 STABLE => ^-BUSY
		SCRIPT KILL => OK
		CLUSTER DELSLOTS 7629 ~> OK`)
}
