package server

import (
	"crypto/sha1"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// compute is Lua that takes some seconds without a call.
func compute(seconds float64) string {
	return fmt.Sprintf(" local t = os.clock() while os.clock() - t < %g do end ", seconds)
}

// beginScript sends a script without declared keys, and returns when it has reached the word BEGUN.
// before are commands for the same pipeline.
func (k talker) beginScript(before, script string) {
	k.t.Helper()
	mark := fmt.Sprint("begun-", time.Now().UnixNano())
	k.send(before + `EVAL "` + strings.Replace(script, "BEGUN", "redis.log(redis.LOG_WARNING, '"+mark+"')", 1) + `" 0`)
	waitFor(k.t, k.log, mark)
}

// A client that subscribes and then reads must not miss both a script's message and its write.
func TestSubscriberMissesNothingOfAScript(t *testing.T) {
	worker := talkTo(t)
	reader := worker.another()
	for i, subscribe := range []string{"SUBSCRIBE done", "PSUBSCRIBE d*", "MULTI\r\nSUBSCRIBE done\r\nEXEC"} {
		listener := worker.another()
		worker.beginScript("", fmt.Sprintf("redis.call('publish', 'done', 1) BEGUN %s return redis.call('set', 'job' .. 1, %d)", compute(0.3), i))
		listener.send(subscribe)
		for range strings.Count(subscribe, "\n") {
			listener.hears("OK|QUEUED")
		}
		listener.hears("subscribe")
		reader.is("GET job1", fmt.Sprint("\n", i, "\r"))
		worker.hears("OK")
	}
}

// No key expires during a script that builds key names, neither by the cron nor by another client's command.
func TestNothingExpiresDuringAScript(t *testing.T) {
	for _, meanwhile := range []string{"PING", "GET k1", "HGET h1 f", "SCAN 0", "RANDOMKEY", "SORT other BY k*", `EVAL "return redis.call('get', KEYS[1])" 1 k1`} {
		t.Run(meanwhile, func(t *testing.T) {
			t.Parallel()
			k := talkTo(t)
			other := k.another()
			k.is("RPUSH other 1", ":1")
			// The TTLs are set in the batch of the script, so that a slow machine cannot let them run out before it.
			k.is("HSET h1 f v", ":1")
			k.beginScript("SET k1 v PX 400\r\nHPEXPIRE h1 400 FIELDS 1 f\r\n",
				"redis.call('time') BEGUN"+compute(1.2)+"return {redis.call('get', 'k' .. 1), redis.call('hget', 'h' .. 1, 'f')}")
			time.Sleep(500 * time.Millisecond)
			other.is(meanwhile, "")
			k.hears("OK")
			k.hears(":1")
			k.hears(`^\*2\r\n\$1\r\nv\r\n\$1\r\nv`)
			other.becomes("DBSIZE", ":1")
		})
	}
}

// Neither does a key expire that another client's command reaches without naming it.
func TestNoDestinationExpiresDuringAScript(t *testing.T) {
	for _, meanwhile := range []string{"RPUSH list 1", "TS.ADD series 5000 1"} {
		t.Run(meanwhile, func(t *testing.T) {
			t.Parallel()
			k := talkTo(t)
			other := k.another()
			k.is("RPUSH to1 1", ":1")
			k.ok("TS.CREATE series")
			k.ok("TS.CREATE to2")
			k.ok("TS.CREATERULE series to2 AGGREGATION sum 10")
			k.is("TS.ADD series 1 1", ":1")
			k.another().send("BLMOVE list to1 LEFT LEFT 0")
			k.becomes("INFO clients", "blocked_clients:1")
			k.beginScript("PEXPIRE to1 400\r\nPEXPIRE to2 400\r\n",
				"redis.call('time') BEGUN"+compute(1.2)+"return math.min(redis.call('pttl', 'to' .. 1), redis.call('pttl', 'to' .. 2))")
			time.Sleep(500 * time.Millisecond)
			other.is(meanwhile, ":")
			k.hears(":1")
			k.hears(":1")
			k.hears(`^:\d`)
		})
	}
}

// The reply to a script's call is limited while it is built, and not only when it has become a Lua value.
func TestReplyToAScriptIsLimited(t *testing.T) {
	k := talkTo(t, "--script-memory-limit", "1mb")
	k.is("SADD s "+strings.Repeat("x", 100), ":1")
	k.is(`EVAL "return #redis.call('srandmember', 's', -100000)" 0`, "not enough memory for the reply")
	k.is(`EVAL "redis.pcall('srandmember', 's', -100000) return #redis.call('srandmember', 's', -1000)" 0`, ":1000")
}

// A script in a snapshot of Redis 6 can be called by its digest, and other scripts still run.
func TestScriptFromAFileOfRedis6(t *testing.T) {
	const script = "return 6"
	dir := t.TempDir()
	file := fmt.Sprintf("REDIS0009\xfa\x03lua%c%s\xff%s", len(script), script, make([]byte, 8))
	if err := os.WriteFile(filepath.Join(dir, "dump.rdb"), []byte(file), 0o600); err != nil {
		t.Fatal(err)
	}
	k := talkTo(t, "--dir", dir)
	k.is(`EVAL "return 7" 0`, ":7")
	k.is(`EVAL "`+script+`" 0`, ":6")
	for i := range 600 { // more than are kept of EVAL
		k.is(fmt.Sprintf(`EVAL "return %d.0" 0`, i), ":")
	}
	k.is(fmt.Sprintf("EVALSHA %x 0", sha1.Sum([]byte(script))), ":6")
}
