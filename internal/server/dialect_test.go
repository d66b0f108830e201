package server

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/testkit/testlimit"
)

// expect runs lines "request => pattern". The pattern is a regular expression for the reply, whose line
// ends are spaces. With "~>" the request is repeated until the reply fits.
func (p *peer) expect(t *testing.T, dialogue string) {
	t.Helper()
	for line := range strings.SplitSeq(strings.TrimSpace(dialogue), "\n") {
		request, pattern, patient := strings.Cut(strings.TrimSpace(line), " ~> ")
		if !patient {
			request, pattern, _ = strings.Cut(request, " => ")
		}
		for end := time.Now().Add(testlimit.Patience); ; time.Sleep(time.Millisecond) {
			got := strings.TrimSpace(strings.ReplaceAll(p.raw(t, words(request)...), "\r\n", " "))
			if regexp.MustCompile(pattern).MatchString(got) {
				break
			}
			if !patient || time.Now().After(end) {
				t.Errorf("%.200s: %s, want %s", request, got, pattern)
				break
			}
		}
	}
}

// Goal: what is not about data types follows the dialect too.
func TestValkeyDialect(t *testing.T) {
	p := start(t, serverCommand, "--dialect", "valkey", "--requirepass", "pw", "--latency-monitor-threshold", "1")
	p.expect(t, `
		NOSUCH => ^-NOAUTH
		GET => ^-NOAUTH
		AUTH => wrong number
		AUTH pw => OK
		SET k v ~> OK
		INFO keyspace => avg_ttl=0,keys_with_volatile_items=0
		MULTI
		MULTI => Command 'multi' not allowed
		WATCH k => Command 'watch' not allowed
		CLIENT REPLY OFF => Command 'client.reply' not allowed
		SAVE => Command 'save' not allowed
		EXEC => ^-EXECABORT
		CLIENT INFO => flags=N capa= db=0 .* watch=0 qbuf=0 .* lib-ver= tot-net-in
		CLIENT LIST ID x => syntax error
		CLIENT LIST ID 0 => greater than 0
		ACL SETUSER u
		ACL LIST => user u off resetchannels
		ACL GETUSER u => databases
		DEBUG SLEEP 0.002
		LATENCY LATEST => \*6 \$7 command
		EVAL 'redis.call("nosuch")' 0 => ^-ERR Unknown command called
		EVAL 'redis.call("get",{})' 0 => ^-ERR Command arguments
		EVAL 'redis.log()' 0 => ^-ERR server.log
		EVAL 'error("redis.log")' 0 => redis.log
		EVAL '#!js\n' 0 => scripting engine 'js'
		XGROUP CREATE s g $ MKSTREAM
		DUMP s => ^\$\d+ \x15
		CLIENT TRACKING ON BCAST PREFIX `+strings.Repeat("p", 1<<19)+`
		CLIENT INFO => tot-mem=\d{4,5}\b
		HELLO 3
		COMMAND INFO get => \*0$`)
}

// Goal: figures that Redis 8 and Valkey have are there in either dialect, and move.
func TestLaterFigures(t *testing.T) {
	p := start(t, serverCommand, "--availability-zone", "north")
	for i := range 501 {
		p.raw(t, "EVAL", fmt.Sprintf("return {err='E%d x'}", i), "0")
	}
	p.expect(t, `
		HELLO 2 => ^\*16 .* availability_zone \$5 north$
		INFO tls => tls_ca_cert_serial:none
		EVAL 'error({})' 0 => ^-ERR unknown error
		INFO errorstats => errorstat_ERR:count=1 errorstat_ERRORSTATS_OVERFLOW:count=37\d
		SCRIPT LOAD 'return 1'
		INFO => used_memory_vm_eval:[1-9].* evicted_scripts:2
		SCRIPT FLUSH
		CONFIG RESETSTAT
		INFO => used_memory_vm_eval:0 .* evicted_scripts:0
		EXISTS `+strings.Repeat("k", 1<<19)+`
		CLIENT INFO => tot-mem=\d{4,5}\b
		CONFIG SET replica-read-only no
		DEBUG SET-ACTIVE-EXPIRE 0
		REPLICAOF 127.0.0.1 `+freePort(t)+`
		SET k v EX 1000
		INFO stats => slave_expires_tracked_keys:1
		REPLICAOF NO ONE
		DEBUG SET-ACTIVE-EXPIRE 1
		INFO stats ~> slave_expires_tracked_keys:0`)
}

// Goal: a small hash whose fields expire takes no more than a copy of it.
func TestTimedHashHasNoSpareRoom(t *testing.T) {
	p := start(t, serverCommand)
	p.expect(t, "HSET h a 1 b 2 c 3 d 4 e 5 f 6 ~> :6\nHEXPIRE h 1000 FIELDS 3 a b c\nHEXPIRE h 0 FIELDS 1 d\nCOPY h g => :1")
	if h, g := p.raw(t, "MEMORY", "USAGE", "h"), p.raw(t, "MEMORY", "USAGE", "g"); h != g {
		t.Errorf("the hash takes %q, its copy %q", h, g)
	}
}

func TestLowerLimitEvictsAtOnce(t *testing.T) {
	p := start(t, serverCommand, "--maxmemory-policy", "allkeys-random", "--maxmemory-eviction-tenacity", "100")
	p.expect(t, "SET k v ~> OK\nCONFIG SET maxmemory 1\nDBSIZE => :0")
}
