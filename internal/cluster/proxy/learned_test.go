package proxy_test

import (
	"crypto/sha1"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/skeindb/skein/skeintest"
)

// lessons is what one Redis keeps for as long as a connection or the process lasts. A client at the proxy port can
// outlive the owner of its keys, so after each event the state must still hold, or the client must be told.
//
// Each function sets up its state on a connection of its own, and returns the check. other is another client.
var lessons = map[string]func(c, other *conn) (check func()){
	"ID, name, database, protocol and user": func(c, _ *conn) func() {
		const ask = "CLIENT ID; CLIENT GETNAME; ACL WHOAMI; ZRANGE z 0 0 WITHSCORES"
		c.want("ACL SETUSER app on nopass ~* +@all; HELLO 3 AUTH app x SETNAME mine; ZADD z 1 m", "OK; ...; 1")
		before := c.do(ask)
		return func() { c.want(ask, before) }
	},
	"reply mode": func(c, _ *conn) func() {
		c.send("CLIENT REPLY OFF")
		return func() {
			c.send("INCR quiet")
			c.want("CLIENT REPLY ON; GET quiet", "OK; 1")
		}
	},
	"script":                         script("EVAL $text 1 s", "EVALSHA $hash 1 s", 1),
	"loaded script":                  script("SCRIPT LOAD $text", "EVALSHA $hash 1 s", 2),
	"script in a transaction":        script("MULTI; EVAL $text 1 s; EXEC", "MULTI; EVALSHA $hash 1 s; EXEC", 3),
	"script in a watch":              script("WATCH s; MULTI; EVAL $text 1 s; EXEC", "WATCH s; MULTI; EVALSHA $hash 1 s; EXEC", 4),
	"script loaded by a transaction": script("MULTI; SCRIPT LOAD $text; EXEC", "EVALSHA $hash 1 s", 5),
	"function": func(c, _ *conn) func() {
		c.want(`FUNCTION LOAD "#!lua name=l\nredis.register_function('f', function() return 7 end)"`, "l")
		return func() { c.want("FCALL f 1 s", "7") }
	},
	"open transaction": func(c, _ *conn) func() {
		c.want("MULTI; INCR queued", "OK; QUEUED")
		return func() { c.want("EXEC", "[1]") }
	},
	"watch": func(c, other *conn) func() {
		c.want("WATCH w", "OK")
		return func() {
			other.want("INCR w", "1")
			c.want("MULTI; INCR w; EXEC", "OK; QUEUED; nil")
		}
	},
	"blocked command": func(c, other *conn) func() {
		c.send("BLPOP jobs 0")
		return func() {
			other.want("RPUSH jobs x", "1")
			c.hearsOneOf("[jobs x]", "closed")
		}
	},
	"offset for WAIT": func(c, _ *conn) func() {
		c.want("SET waited 1", "OK")
		return func() { c.wantOneOf("WAIT 1 100; GET waited", "1; 1", "0; ...") }
	},
	"tracked key": func(c, other *conn) func() {
		c.want("HELLO 3; CLIENT TRACKING ON; GET cached", "...; OK; nil")
		return func() {
			other.want("INCR cached", "1")
			c.hears("[invalidate ...]")
		}
	},
	"subscription":       listener("SUBSCRIBE news", "PUBLISH news hello"),
	"shard subscription": listener("SSUBSCRIBE room", "SPUBLISH room hello"),
	"MONITOR":            listener("MONITOR", "GET hello"),
	"fieldset": func(c, _ *conn) func() {
		c.wantOneOf("HIMPORT PREPARE fields f", "OK", "ERR The proxy port does not support...")
		return func() {
			c.wantOneOf("HIMPORT SET imported fields v; HGET imported f", "OK; v", "closed; closed", "ERR The proxy port does not support...")
		}
	},
	"search cursor": func(c, _ *conn) func() {
		c.want("FT.CREATE docs PREFIX 1 doc: SCHEMA n NUMERIC SORTABLE; HSET doc:1 n 1; HSET doc:2 n 2", "OK; 1; 1")
		c.await("FT.SEARCH docs * LIMIT 0 0", "[2]")
		first := wordsOf(c.do("FT.AGGREGATE docs * SORTBY 1 @n WITHCURSOR COUNT 1"))
		return func() {
			c.wantOneOf("FT.CURSOR READ docs "+first[len(first)-1], "...[n 2]...", "...Cursor not found...")
		}
	},
	"SCAN cursor":  cursor("'SET', 'e' .. i, 1", "SCAN"),
	"HSCAN cursor": cursor("'HSET', 'hash', 'e' .. i, 1", "HSCAN hash"),
	"SSCAN cursor": cursor("'SADD', 'set', 'e' .. i", "SSCAN set"),
	"ZSCAN cursor": cursor("'ZADD', 'zset', 1, 'e' .. i", "ZSCAN zset"),
}

func TestWhatAConnectionHasLearnedHoldsOrItIsTold(t *testing.T) {
	t.Parallel()
	failover := func(_ *testing.T, owner, _ *skeintest.Node) { owner.Replicas()[0].Failover() }
	restart := func(_ *testing.T, owner, _ *skeintest.Node) { owner.Restart() }
	for _, tt := range []struct {
		name             string
		shards, replicas int
		event            func(t *testing.T, owner, spare *skeintest.Node)
	}{
		{"failover", 3, 1, failover},
		{"restart", 3, 1, restart},
		{"failover of the only shard", 1, 2, failover},
		{"restart of the only shard", 1, 2, restart},
		{"move", 3, 1, func(t *testing.T, owner, spare *skeintest.Node) {
			manage(t, "...<nil>", "move", "--yes", owner.Addr(), "--database", "1", "--to", spare.Addr())
		}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			cluster := skeintest.Cluster(t, tt.shards, tt.replicas, skeintest.Settings{"appendonly": "yes", "appendfsync": "always", "proxy-timeout": "50000"})
			cluster.Unshard(1)
			owner := cluster.DB(1).Owner("a")
			others := slices.DeleteFunc(cluster.Nodes(), func(n *skeintest.Node) bool { return n == owner || n == owner.Replicas()[0] })
			entry := others[len(others)-1]

			other, conns, checks := inDB1(t, entry), map[string]*conn{}, map[string]func(){}
			for _, name := range slices.Sorted(maps.Keys(lessons)) {
				conns[name] = inDB1(t, entry)
				checks[name] = lessons[name](conns[name], other)
			}
			other.want("SET ready 1; WAIT "+strconv.Itoa(tt.replicas)+" 0", "OK; ...")
			tt.event(t, owner, others[0])
			other.await("GET ready", "1")
			for name, check := range checks {
				t.Run(name, func(t *testing.T) {
					conns[name].t, other.t = t, t
					check()
				})
			}
		})
	}
}

func script(first, later string, number int) func(c, _ *conn) func() {
	text := fmt.Sprintf("return 'script %d'", number)
	fill := strings.NewReplacer("$text", strconv.Quote(text), "$hash", fmt.Sprintf("%x", sha1.Sum([]byte(text)))).Replace
	return func(c, _ *conn) func() {
		c.do(fill(first))
		return func() { c.want(fill(later), fmt.Sprintf("...script %d...", number)) }
	}
}

func listener(listen, cause string) func(c, other *conn) func() {
	return func(c, other *conn) func() {
		c.do(listen)
		return func() {
			other.do(cause)
			for got := ""; got != "closed" && !strings.Contains(got, "hello"); got = c.next() {
				if got == "timeout" {
					c.t.Fatal("the client hears nothing, and stays connected")
				}
			}
		}
	}
}

func cursor(add, scan string) func(c, _ *conn) func() {
	return func(c, _ *conn) func() {
		c.want(`EVAL "for i = 1, 600 do redis.call(`+add+`) end" 0`, "nil")
		seen, at := map[string]bool{"1": true}, "0"
		step := func() {
			got := wordsOf(c.do(scan + " " + at + " COUNT 300 MATCH e*"))
			if _, err := strconv.Atoi(got[0]); err != nil {
				c.t.Fatal(got)
			}
			at = got[0]
			for _, word := range got[1:] {
				seen[word] = true
			}
		}
		step()
		return func() {
			for at != "0" {
				step()
			}
			if len(seen)-1 != 600 {
				c.t.Errorf("the scan has returned %d of 600", len(seen)-1)
			}
		}
	}
}

func wordsOf(reply string) []string {
	return strings.Fields(strings.NewReplacer("[", "", "]", "").Replace(reply))
}

func (c *conn) wantOneOf(commands string, wants ...string) {
	c.t.Helper()
	c.checkOneOf(c.do(commands), wants)
}

func (c *conn) hearsOneOf(wants ...string) {
	c.t.Helper()
	c.checkOneOf(c.next(), wants)
}

func (c *conn) checkOneOf(got string, wants []string) {
	c.t.Helper()
	if !slices.ContainsFunc(wants, func(want string) bool { return matches(got, want) }) {
		c.t.Errorf("got %.300q, want one of %q", got, wants)
	}
}

func TestKeptScriptEndsWithAFlush(t *testing.T) {
	t.Parallel()
	c := dial(t, skeintest.Cluster(t, 1, 1).Nodes()[1].ProxyAddr())
	for _, flush := range []string{"SCRIPT FLUSH", "MULTI; SCRIPT FLUSH; EXEC"} {
		c.want(`EVAL "return 1" 1 a; `+flush+"; EVALSHA "+returnOne+" 1 a", "1; ...; NOSCRIPT ...")
	}
}

func TestShardChannelsAreCheckedTogether(t *testing.T) {
	entry, owner := forwarding(t, "0")
	dial(t, entry.ProxyAddr()).want("ACL SETUSER app on nopass +@all &*", "OK")
	admin, c := dial(t, owner.Addr()), dial(t, entry.ProxyAddr())
	admin.want("ACL SETUSER app resetchannels &a", "OK")
	c.want("AUTH app x; SSUBSCRIBE a; SSUBSCRIBE {a}secret; SSUBSCRIBE a", "OK; [ssubscribe a 1]; NOPERM ...; [ssubscribe a 1]")

	before := len(owner.Calls("cluster"))
	c.want(strings.Repeat("SSUBSCRIBE a;", 100)+"PING", "...[ssubscribe a 1]; [pong ]")
	trials := slices.DeleteFunc(owner.Calls("cluster")[before:], func(args []string) bool { return !slices.Contains(args, "slots") })
	if len(trials) == 0 || len(trials) > 10 {
		t.Errorf("100 channels have taken %d requests", len(trials))
	}
}
