package server

import (
	"fmt"
	"net"
	"strings"
	"testing"
)

// Goal: health checks learn of a slow script, and one that names no keys holds up all.
func TestWhoHearsBusy(t *testing.T) {
	p := start(t, serverCommand, "--busy-reply-threshold", "1")
	for keys, other := range map[string]string{"0": "^-BUSY", "1 k": `^\$-1`} {
		script := p.again(t)
		fmt.Fprintf(script.c, "EVAL 'while true do end' %s\r\n", keys)
		p.expect(t, `
			PING ~> ^-BUSY
			GET k ~> ^-BUSY
			GET other ~> `+other+`
			INFO server => redis_version
			FUNCTION KILL ~> ^-BUSY .* SCRIPT KILL
			SCRIPT KILL => OK`)
		var end strings.Builder
		if err := script.value(&end); err != nil || !strings.HasPrefix(end.String(), "-ERR Script killed by user") {
			t.Fatalf("the script ends with %q, %v", end.String(), err)
		}
		p.expect(t, "PING => PONG")
	}
}

// Goal: commands that walk over all slots answer BUSY behind a script that does not end.
func TestWalksHearBusy(t *testing.T) {
	p := start(t, serverCommand, "--busy-reply-threshold", "300", "--enable-debug-command", "yes")
	p.expect(t, "SET k v ~> OK")
	commands := []string{"SCAN 0", "SCAN 0 MATCH k", "KEYS *", "KEYS k", "RANDOMKEY", "SAVE", "BGSAVE", "FLUSHALL",
		"SWAPDB 0 1", "DEBUG DIGEST", "DEBUG OBJECT k", "DEBUG RELOAD", "PSYNC ? -1", "SYNC", "REPLICAOF NO ONE", "RPUSH source x"}
	fmt.Fprint(p.again(t).c, "BLMOVE source k LEFT LEFT 0\r\n")
	p.expect(t, "INFO clients ~> blocked_clients:1")
	fmt.Fprint(p.again(t).c, "EVAL \"redis.call('get', KEYS[1]) while true do end\" 1 k\r\n")
	p.expect(t, "PING ~> ^-BUSY")
	for _, line := range commands {
		p.expect(t, line+" => ^-BUSY")
	}
	p.expect(t, `
		MULTI
		BGSAVE
		EXEC => ^-EXECABORT .*BUSY
		INFO everything keysizes => redis_version
		SCRIPT KILL => OK
		SCAN 0 ~> k$`)
}

// Goal: redis.set_repl chooses who hears of a write, until the script ends.
func TestSetRepl(t *testing.T) {
	p := start(t, serverCommand, "--appendonly", "yes")
	host, port, _ := net.SplitHostPort(p.c.RemoteAddr().String())
	replica := start(t, serverCommand, "--replicaof", host, port)
	replica.expect(t, "INFO replication ~> master_link_status:up")
	p.expect(t, `
		MULTI
		APPEND k a
		EVAL 'for i = 3, 0, -1 do redis.set_repl(i) redis.call("append", "k", i) end' 0
		APPEND k b
		EXEC
		EVAL 'redis.set_repl(redis.REPL_AOF) redis.call("append", "k", "c")' 0
		EVAL 'redis.call("append", "k", "d")' 0
		GET k => a3210bcd`)
	replica.expect(t, "GET k ~> a32bd")
	p.expect(t, "DEBUG LOADAOF => OK\nGET k => a31bcd")
}

func TestDebugger(t *testing.T) {
	other := start(t, serverCommand)
	const script = `EVAL 'local t = {1, x = true}\nlocal function f(n)\n return n + t[1]\nend\nredis.call("set", KEYS[1], f(1))\n` +
		`redis.debug(t, nil) redis.breakpoint()\nt.t = t\nreturn 7' 1 k`
	p := other.again(t)
	p.expect(t, `
		SCRIPT DEBUG SYNC
		`+script+` => ^\*2 \+\* Stopped at 1, stop reason = step over \+-> 1   local t
		print KEYS => <value> {"k"}
		b 3 99 => #3 .*Wrong line
		c => Stopped at 3, stop reason = break point \+->#3
		p => t = {1; \["x"\]=true} .* f = function .* n = 1$
		t => In the function of line 2.*From top level: \+   5
		s => <redis> set k 2 \+<reply> "\+OK" \+\* Stopped at 6
		r mget k none => \["2",NULL\]
		e 1 + 1 => <retval> 2
		e error("x") => <error> .*x
		e ( => <error>
		GET k => Unknown Redis Lua debugger command`)
	other.expect(t, "GET k => 2")
	p.expect(t, `
		c => <debug> line 6: {1; .*}, nil .* Stopped at 7, stop reason = redis.breakpoint
		n
		m 20
		p t => <value> .{20} \.\.\.$
		c => <endsession>$`)
	var last strings.Builder
	if p.value(&last); last.String() != ":7\r\n" || p.value(&last) == nil {
		t.Errorf("the session ends with %q, want the reply and no more", last.String())
	}

	p = other.again(t)
	p.expect(t, "SCRIPT DEBUG YES\n"+script+" => cannot write\nr del k => not allowed")
	p.c.Close() // with the script stopped
	other.expect(t, `
		INFO clients ~> connected_clients:1\b
		GET k => 2
		ACL SETUSER default -del
		SCRIPT DEBUG SYNC
		`+script+`
		r del k => can't run
		a => <endsession>`)
}
