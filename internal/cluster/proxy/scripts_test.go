package proxy_test

import (
	"testing"

	"github.com/skeindb/skein/skeintest"
)

// inScript returns an EVAL of one call, followed by the number of keys and the keys.
func inScript(call, keys string) string {
	return `EVAL "return redis.call(` + call + `)" ` + keys
}

const oneShardOnly = "CROSSSLOT The script would reach the keys of only one shard...skein cluster unshard..."

func TestScriptReachesAllKeysOrFails(t *testing.T) {
	t.Parallel()
	cluster := skeintest.Cluster(t, 3, 0)
	cluster.Unshard(1)
	for _, n := range cluster.Nodes() {
		c := dial(t, n.ProxyAddr())
		c.want("FLUSHALL; MSET a 1 b 2 c 3 {a}x 4; SELECT 1; SET {a}y 5; SELECT 0", "OK; OK; OK; OK; OK")

		for _, call := range []string{"'KEYS', '*'", "'KEYS', '[abc]'", "'SCAN', 0", "'SCAN', 0, 'MATCH', '*{a}*'", "'DBSIZE'", "'RANDOMKEY'", "'FLUSHDB'", "'FLUSHALL'"} {
			c.want(inScript(call, "0"), oneShardOnly)
			c.want(inScript(call, "1 a"), oneShardOnly)
			c.want("MULTI; "+inScript(call, "1 a")+"; EXEC", "OK; QUEUED; ["+oneShardOnly)
		}
		c.want(inScript("'KEYS', '{a}*'", "1 b"), oneShardOnly)
		c.want(inScript("'KEYS', '{a}*'", "1 a"), "[{a}x]")
		c.want(inScript("'SCAN', 0, 'MATCH', '{a}*'", "1 a"), "[0 [{a}x]]")
		c.want(`EVAL "redis.call('SELECT', 1) return redis.call('DBSIZE')" 1 a`, oneShardOnly) // the first shard has that database

		c.want("SELECT 1", "OK")
		c.want(`EVAL "redis.call('SELECT', 0) return redis.call('DBSIZE')" 0`, oneShardOnly)
		c.want(inScript("'FLUSHALL'", "0"), oneShardOnly)
		for _, row := range [][2]string{{"'KEYS', '*'", "[{a}y]"}, {"'SCAN', 0", "[0 [{a}y]]"}, {"'RANDOMKEY'", "{a}y"}, {"'FLUSHDB'", "OK"}, {"'DBSIZE'", "0"}} {
			c.want(inScript(row[0], "0"), row[1])
		}
		c.want("SELECT 0; DBSIZE", "OK; 4")
	}

	// A cluster client knows that it talks to one shard.
	dial(t, cluster.Nodes()[0].Addr()).want(inScript("'KEYS', '*'", "0"), "[b]")
}

func TestScriptReachesAllKeysOfOneShardAndIsCounted(t *testing.T) {
	t.Parallel()
	for _, n := range skeintest.Cluster(t, 1, 1).Nodes() {
		c := dial(t, n.ProxyAddr())
		c.want("SET a 1; "+inScript("'KEYS', '*'", "0")+"; "+inScript("'FLUSHALL'", "1 a"), "OK; [a]; OK")
		c.want("INFO stats", "...cross_slot_commands_db0:count=...")
	}
}

func TestRefusedExecEndsTheTransaction(t *testing.T) {
	t.Parallel()
	c := dial(t, skeintest.Cluster(t, 3, 0).Nodes()[0].ProxyAddr())
	c.want("MULTI; SET a 1; EXEC x; GET a; EXEC", "OK; QUEUED; EXECABORT ...condition syntax; nil; ERR EXEC without MULTI")
	c.want("WATCH a; MULTI; EXEC x; SET a 2; MULTI; GET a; EXEC", "OK; OK; EXECABORT ...; OK; OK; QUEUED; [2]")
	c.want("ACL SETUSER u on nopass ~* +@all -exec; AUTH u x", "OK; OK")
	c.want("MULTI; SET a 3; EXEC; GET a", "OK; QUEUED; EXECABORT ...NOPERM...; 2")
}

// A library runs one call at a time if it changes its variables, but that gives it no other rules on slots.
func TestStatefulFunctionKeepsItsRulesOnSlots(t *testing.T) {
	t.Parallel()
	c := dial(t, skeintest.Cluster(t, 2, 0).Owner("b").Addr())
	c.want(`FUNCTION LOAD "#!lua name=l\nlocal n = 0 redis.register_function('f', function(k, a) n = n + 1 return n + redis.call(a[1], a[2]) end)"`, "l")
	c.want("FCALL f 1 b strlen {b}x; FCALL f 1 b strlen c", "1; ...same slot...")
	c.want("FCALL f 1 b keys *", "...arithmetic...")
	c.want("CONFIG SET cluster-scripts-one-slot yes; FCALL f 1 b keys *; FCALL f 1 c strlen c", "OK; ...same slot...; 5")
}
