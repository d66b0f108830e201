package server

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"
)

// heldScript starts a script that declares no keys and holds no slot lock. It runs body once
// the test calls release.
func heldScript(k talker, body string) (script talker, release func()) {
	script, listener := k.another(), k.another()
	listener.is("SUBSCRIBE go", "subscribe")
	script.send(`EVAL "redis.pcall('ECHO') while redis.call('PUBSUB', 'NUMSUB', 'go')[2] == 1 do end ` + body + `" 0`)
	k.becomes("INFO commandstats", "cmdstat_echo:.*rejected_calls=1") // which is counted at once
	return script, func() { listener.is("UNSUBSCRIBE go", "unsubscribe") }
}

// waits checks that the last command gets no reply for a while.
func (k talker) waits() {
	k.t.Helper()
	k.c.SetDeadline(time.Now().Add(200 * time.Millisecond))
	var got strings.Builder
	if err := k.value(&got); !errors.Is(err, os.ErrDeadlineExceeded) {
		k.t.Fatalf("got %q, %v; want the command to wait", &got, err)
	}
}

// CLIENT PAUSE is answered only when no earlier command can append to the log any more.
func TestClientPauseWaitsForScripts(t *testing.T) {
	for name, body := range map[string]string{
		"an undeclared key": "return redis.call('INCR', 'n')",
		"no key at all":     "return 1 + redis.call('PUBLISH', 'news', '')",
	} {
		for _, multi := range []bool{false, true} {
			t.Run(fmt.Sprint(name, " multi=", multi), func(t *testing.T) {
				t.Parallel()
				k := talkTo(t, "--busy-reply-threshold", "60000")
				script, release := heldScript(k, body)
				if multi {
					k.ok("MULTI")
					k.is("CLIENT PAUSE 60000 WRITE", "QUEUED")
					k.send("EXEC")
				} else {
					k.send("CLIENT PAUSE 60000 WRITE")
				}
				k.waits()
				release()
				k.hears(`\+OK`)
				script.hears("^:1")
				script.send("SET later 1")
				script.waits()
				k.ok("CLIENT UNPAUSE")
				script.hears(`^\+OK`)
			})
		}
	}
}

func TestClientPauseIsRefusedBesideABusyScript(t *testing.T) {
	k := talkTo(t, "--busy-reply-threshold", "50")
	script, release := heldScript(k, "return redis.call('INCR', 'n')")
	k.is("CLIENT PAUSE 60000 WRITE", "^-BUSY")
	release()
	script.hears("^:1")
	k.becomes("SET n 2", `^\+OK`)
}

// A write that was admitted before a pause deletes an expired key like any other write.
func TestWriteAfterThePauseBeganReplacesAnExpiredKey(t *testing.T) {
	k := talkTo(t)
	k.ok("DEBUG SET-ACTIVE-EXPIRE 0", "SET k old PX 1", "DEBUG SLEEP 0.01", "MULTI")
	k.is("CLIENT PAUSE 60000 WRITE", "QUEUED")
	k.is("RPUSH k new", "QUEUED")
	k.is("EXEC", ":1")
	k.ok("CLIENT UNPAUSE")
	k.is("DBSIZE", "^:1\r")
	k.is("LRANGE k 0 -1", "new")
}

func TestMigrateAndScriptsOnUndeclaredKeys(t *testing.T) {
	const incr = "return redis.call('INCR', 'n')"
	setUp := func(t *testing.T) (source, target talker, migrate string) {
		t.Parallel()
		source, target = talkTo(t, "--busy-reply-threshold", "60000"), talkTo(t)
		source.ok("SET n 10")
		return source, target, "MIGRATE 127.0.0.1 " + target.port + " n 0 20000"
	}
	t.Run("the script comes first", func(t *testing.T) {
		source, target, migrate := setUp(t)
		script, release := heldScript(source, incr)
		source.send(migrate)
		source.waits()
		release()
		script.hears("^:11")
		source.hears(`^\+OK`)
		target.is("GET n", "11")
	})
	for name, write := range map[string]string{
		"a script":                 `EVAL "` + incr + `" 0`,
		"a script with other keys": `EVAL "` + incr + `" 1 other`,
	} {
		t.Run(name+" comes second", func(t *testing.T) {
			source, target, migrate := setUp(t)
			target.ok("CLIENT PAUSE 60000 WRITE")
			source.send(migrate)
			target.becomes("INFO clients", "blocked_clients:1")
			script := source.another()
			script.send(write)
			script.waits()
			target.ok("CLIENT UNPAUSE")
			source.hears(`^\+OK`)
			script.hears("^:1\r")
			target.is("GET n", "10")
		})
	}
}

// The hand-over of a slot waits for a script that is running and has yet to write to the slot.
func TestSlotHandOverWaitsForScripts(t *testing.T) {
	a, b := valkeyPair(t)
	a.ok("CONFIG SET busy-reply-threshold 60000", "SET n 10", "DEBUG SLOTMIGRATION PREVENT-PAUSE 1")
	a.ok("CLUSTER MIGRATESLOTS SLOTSRANGE 0 16000 NODE " + b.id())
	a.becomes("CLUSTER GETSLOTMIGRATIONS", "waiting-to-pause")
	script, release := heldScript(a, "return redis.call('INCR', 'n')")
	a.ok("DEBUG SLOTMIGRATION PREVENT-PAUSE 0")
	script.waits()
	release()
	script.hears("^:11")
	a.becomes("CLUSTER GETSLOTMIGRATIONS", "success")
	b.becomes("GET n", `^\$2\r\n11`)
}
