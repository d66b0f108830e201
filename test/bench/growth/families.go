package growth

import (
	"fmt"
	"strings"
	"time"

	"github.com/skeindb/skein/internal/base/resp"
)

// family is a job of size n. Only run is measured; both get an empty server.
type family struct {
	name    string
	n       int // the smallest
	prepare func(c *client, n int)
	run     func(c *client, n int)
	after   func(c *client) // sets back what prepare has set
	cluster bool            // for the servers in cluster mode
}

// fixed is how often a job is repeated whose cost should not depend on n.
const fixed = 1000

func value(int) string { return "value" }

// score is a number below n that does not come in order.
func score(i, n int) int { return int(uint64(i) * 7919 % uint64(n)) }

// fill puts n members into keys of every type: set, hash, zset, list, stream.
func fill(c *client, n int, kinds string) {
	for _, kind := range strings.Fields(kinds) {
		c.each(n, func(i int) []any {
			switch kind {
			case "set":
				return []any{"SADD", kind, fmt.Sprint("member:", i)}
			case "hash":
				return []any{"HSET", kind, fmt.Sprint("field:", i), "value"}
			case "zset":
				return []any{"ZADD", kind, score(i, n), fmt.Sprint("member:", i)}
			case "list":
				return []any{"RPUSH", kind, fmt.Sprint("element:", i)}
			}
			return []any{"XADD", kind, fmt.Sprintf("%d-1", i+1), "field", "value"}
		})
	}
}

func filled(kinds string) func(*client, int) {
	return func(c *client, n int) { fill(c, n, kinds) }
}

// command is a run of one command as it stands, many one of fixed.
func command(args ...any) func(*client, int) { return func(c *client, _ int) { c.do(args...) } }
func many(args ...any) func(*client, int)    { return func(c *client, _ int) { c.repeat(fixed, args...) } }

// keys sets key:0 and so on.
func keys(c *client, n int) {
	c.each(n, func(i int) []any { return []any{"SET", fmt.Sprint("key:", i), "value"} })
}

// text makes a string of 100 n bytes.
func text(c *client, n int) { c.do("SETRANGE", "text", 100*n-1, "x") }

// scanned reads a collection whole, in the order of its SCAN command.
func scanned(c *client, args ...any) (all []string) {
	cursor, place := "0", 1
	if len(args) > 1 {
		place = 2
	}
	for {
		line := append(append(append([]any{}, args[:place]...), cursor), args[place:]...)
		v := c.do(line...)
		for _, e := range v.Elems[1].Elems {
			all = append(all, e.Text())
		}
		if cursor = v.Elems[0].Text(); cursor == "0" {
			return all
		}
	}
}

// chunks calls f for pieces of l.
func chunks(l []string, size int, f func([]string)) {
	for ; len(l) > 0; l = l[min(size, len(l)):] {
		f(l[:min(size, len(l))])
	}
}

// blocked starts n clients that run a blocking command, and waits until all do.
func blocked(c *client, n int, args func(i int) []any) {
	for i := range n {
		o := c.more()
		o.send(args(i)...)
		o.w.Flush()
	}
	until(func() bool {
		return strings.Contains(c.do("INFO", "clients").Text(), fmt.Sprintf("blocked_clients:%d\r", n))
	})
}

// served reads a reply of every other client.
func served(c *client) {
	for _, o := range c.others {
		o.reply()
	}
}

func until(f func() bool) {
	for end := time.Now().Add(time.Minute); !f(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(end) {
			panic(refused{fmt.Errorf("it does not happen")})
		}
	}
}

func empty(c *client) func() bool {
	return func() bool { return c.do("DBSIZE").Text() == "0" }
}

func config(name, v string) func(*client) {
	return func(c *client) { c.do("CONFIG", "SET", name, v) }
}

var families = []family{
	// Commands of many arguments.
	{name: "RPUSH of n elements", n: 2000, run: func(c *client, n int) { c.do("RPUSH", "k", list("e", n)) }},
	{name: "MSET of n keys", n: 2000, run: func(c *client, n int) { c.do("MSET", pairs("k", n, value)) }},
	{name: "MGET of n keys", n: 2000, prepare: keys, run: func(c *client, n int) { c.do("MGET", list("key:", n)) }},
	{name: "DEL of n keys", n: 2000, prepare: keys, run: func(c *client, n int) { c.do("DEL", list("key:", n)) }},
	{name: "HSET of n fields", n: 2000, run: func(c *client, n int) { c.do("HSET", "k", pairs("f", n, value)) }},
	{name: "SADD of n members", n: 2000, run: func(c *client, n int) { c.do("SADD", "k", list("m", n)) }},
	{name: "PFADD of n elements", n: 2000, run: func(c *client, n int) { c.do("PFADD", "k", list("m", n)) }},
	{name: "WATCH of n keys, MULTI of n commands", n: 1000, run: func(c *client, n int) {
		c.do("WATCH", list("w", n))
		c.do("MULTI")
		c.each(n, func(i int) []any { return []any{"INCR", fmt.Sprint("i", i)} })
		c.do("EXEC")
	}},

	// Strings.
	{name: "APPEND, string of 100 n bytes", n: 1000, prepare: text, run: many("APPEND", "text", "0123456789")},
	{name: "SETRANGE, string of 100 n bytes", n: 1000, prepare: text, run: many("SETRANGE", "text", 500, "0123456789")},
	{name: "SETRANGE that grows it step by step", n: 1000, prepare: text, run: func(c *client, n int) {
		c.each(fixed, func(i int) []any { return []any{"SETRANGE", "text", 100*n + 10*i, "0123456789"} })
	}},
	{name: "SETBIT, string of 100 n bytes", n: 1000, prepare: text, run: many("SETBIT", "text", 4321, 1)},
	{name: "GETRANGE, string of 100 n bytes", n: 1000, prepare: text, run: many("GETRANGE", "text", 100, 110)},
	{name: "PEXPIRE and PERSIST, string of 100 n bytes", n: 1000, prepare: text, run: func(c *client, _ int) {
		c.each(fixed, func(i int) []any {
			if i%2 == 0 {
				return []any{"PEXPIRE", "text", 10_000_000}
			}
			return []any{"PERSIST", "text"}
		})
	}},
	{name: "RENAME, string of 100 n bytes", n: 1000, prepare: text, run: func(c *client, _ int) {
		c.each(fixed, func(i int) []any {
			return []any{"RENAME", []string{"text", "text2"}[i%2], []string{"text2", "text"}[i%2]}
		})
	}},
	{name: "BITOP, BITCOUNT, string of 100 n bytes", n: 1000, prepare: text, run: func(c *client, _ int) {
		c.do("BITOP", "NOT", "not", "text")
		c.do("BITCOUNT", "not")
	}},

	// Sets and hashes.
	{name: "SUNIONSTORE of n and n members", n: 2000, prepare: twoSets, run: command("SUNIONSTORE", "d", "a", "b")},
	{name: "SINTERSTORE of n and n members", n: 2000, prepare: twoSets, run: command("SINTERSTORE", "d", "a", "b")},
	{name: "SDIFFSTORE of n and n members", n: 2000, prepare: twoSets, run: command("SDIFFSTORE", "d", "a", "b")},
	{name: "SDIFF, SUNION, SINTERCARD", n: 2000, prepare: twoSets, run: func(c *client, _ int) {
		c.do("SDIFF", "a", "b")
		c.do("SUNION", "a", "b")
		c.do("SINTERCARD", 2, "a", "b")
	}},
	{name: "SADD in the order of SSCAN", n: 2000, prepare: filled("set"), run: func(c *client, _ int) {
		chunks(scanned(c, "SSCAN", "set", "COUNT", 1000), 1000, func(l []string) { c.do("SADD", "copy", l) })
	}},
	{name: "HSET in the order of HSCAN", n: 2000, prepare: filled("hash"), run: func(c *client, _ int) {
		chunks(scanned(c, "HSCAN", "hash", "COUNT", 1000), 1000, func(l []string) { c.do("HSET", "copy", l) })
	}},
	{name: "SREM of all but 100 in the order of SSCAN", n: 2000, prepare: filled("set"), run: allBut100},
	{name: "SRANDMEMBER when all but 100 were removed", n: 2000, prepare: func(c *client, n int) {
		fill(c, n, "set")
		allBut100(c, n)
	}, run: many("SRANDMEMBER", "set")},
	{name: "SPOP of n members one by one", n: 1000, prepare: filled("set"), run: func(c *client, n int) { c.repeat(n, "SPOP", "set") }},
	{name: "SRANDMEMBER, HRANDFIELD of n / 10", n: 2000, prepare: filled("set hash"), run: func(c *client, n int) {
		c.do("SRANDMEMBER", "set", n/10)
		c.do("HRANDFIELD", "hash", n/10, "WITHVALUES")
	}},
	{name: "HSET, HGET, HINCRBY, HDEL one by one", n: 1000, run: func(c *client, n int) {
		c.each(n, func(i int) []any { return []any{"HSET", "h", fmt.Sprint("f", i), i} })
		c.each(n, func(i int) []any { return []any{"HINCRBY", "h", fmt.Sprint("f", i), 1} })
		c.each(n, func(i int) []any { return []any{"HGET", "h", fmt.Sprint("f", i)} })
		c.each(n, func(i int) []any { return []any{"HDEL", "h", fmt.Sprint("f", i)} })
	}},
	{name: "HGETALL, HKEYS, SMEMBERS", n: 2000, prepare: filled("hash set"), run: func(c *client, _ int) {
		c.do("HGETALL", "hash")
		c.do("HKEYS", "hash")
		c.do("SMEMBERS", "set")
	}},
	{name: "HEXPIRE of n fields, and they go", n: 1000, prepare: filled("hash"), run: func(c *client, n int) {
		c.do("HPEXPIRE", "hash", 1, "FIELDS", n, list("field:", n))
		until(empty(c))
	}},

	// Sorted sets.
	{name: "ZADD, ZINCRBY, ZRANK, ZREM one by one", n: 1000, run: func(c *client, n int) {
		for _, verb := range []string{"ZADD", "ZINCRBY"} {
			c.each(n, func(i int) []any { return []any{verb, "z", score(i, n), fmt.Sprint("m", i)} })
		}
		for _, verb := range []string{"ZRANK", "ZREM"} {
			c.each(n, func(i int) []any { return []any{verb, "z", fmt.Sprint("m", i)} })
		}
	}},
	{name: "ZRANGE of 10 in the middle", n: 1000, prepare: filled("zset"), run: func(c *client, n int) { c.repeat(fixed, "ZRANGE", "zset", n/2, n/2+10) }},
	{name: "ZRANGEBYSCORE, ZCOUNT in the middle", n: 1000, prepare: filled("zset"), run: func(c *client, n int) {
		c.repeat(fixed, "ZRANGEBYSCORE", "zset", n/2, n/2+10)
		c.repeat(fixed, "ZCOUNT", "zset", n/4, n/2)
	}},
	{name: "ZUNIONSTORE, ZINTERSTORE, ZDIFFSTORE", n: 1000, prepare: filled("zset set"), run: func(c *client, _ int) {
		for _, verb := range []string{"ZUNIONSTORE", "ZINTERSTORE", "ZDIFFSTORE"} {
			c.do(verb, "d", 2, "zset", "set")
		}
	}},
	{name: "ZRANGESTORE, ZREMRANGEBYRANK of half", n: 1000, prepare: filled("zset"), run: func(c *client, n int) {
		c.do("ZRANGESTORE", "d", "zset", 0, n/2)
		c.do("ZREMRANGEBYRANK", "zset", 0, n/2)
	}},
	{name: "ZPOPMIN one by one", n: 1000, prepare: filled("zset"), run: func(c *client, n int) { c.repeat(n, "ZPOPMIN", "zset") }},
	{name: "GEOADD, GEOSEARCH of 10 km", n: 1000, run: func(c *client, n int) {
		c.each(n, func(i int) []any {
			return []any{"GEOADD", "g", fmt.Sprintf("%.4f", float64(score(i, n))*360/float64(n)-180), fmt.Sprintf("%.4f", float64(i)*160/float64(n)-80), i}
		})
		c.repeat(100, "GEOSEARCH", "g", "FROMLONLAT", 10, 10, "BYRADIUS", 10, "km")
	}},

	// Lists.
	{name: "LPUSH, RPOP, LMOVE one by one", n: 1000, run: func(c *client, n int) {
		c.each(n, func(i int) []any { return []any{"LPUSH", "l", i} })
		c.repeat(n, "LMOVE", "l", "m", "LEFT", "RIGHT")
		c.repeat(n, "RPOP", "m")
	}},
	{name: "LINDEX, LSET, LRANGE of 10 near the end", n: 1000, prepare: filled("list"), run: func(c *client, _ int) {
		c.repeat(fixed, "LINDEX", "list", -10)
		c.repeat(fixed, "LSET", "list", -10, "x")
		c.repeat(fixed, "LRANGE", "list", -10, -1)
	}},
	{name: "LINDEX, LINSERT, LREM, LPOS in the middle", n: 1000, prepare: filled("list"), run: func(c *client, n int) {
		middle := fmt.Sprint("element:", n/2)
		c.repeat(10, "LINDEX", "list", n/2)
		c.repeat(10, "LINSERT", "list", "BEFORE", middle, "x")
		c.repeat(10, "LREM", "list", 1, "x")
		c.repeat(10, "LPOS", "list", middle)
	}},
	{name: "LTRIM, LRANGE of half", n: 1000, prepare: filled("list"), run: func(c *client, n int) {
		c.do("LRANGE", "list", 0, n/2)
		c.do("LTRIM", "list", n/2, -1)
	}},

	// Streams.
	{name: "XADD with MAXLEN ~ n / 10", n: 1000, run: func(c *client, n int) { c.repeat(n, "XADD", "s", "MAXLEN", "~", n/10, "*", "f", "v") }},
	{name: "XRANGE of 10 in the middle, XLEN", n: 1000, prepare: filled("stream"), run: func(c *client, n int) { c.repeat(fixed, "XRANGE", "stream", n/2, "+", "COUNT", 10) }},
	{name: "XREADGROUP, XPENDING, XACK of n in tens", n: 1000, prepare: grouped, run: func(c *client, n int) {
		c.repeat(n/10, "XREADGROUP", "GROUP", "g", "me", "COUNT", 10, "STREAMS", "stream", ">")
		c.repeat(n/10, "XPENDING", "stream", "g", "-", "+", 10)
		c.each(n, func(i int) []any { return []any{"XACK", "stream", "g", fmt.Sprintf("%d-1", i+1)} })
	}},
	{name: "XAUTOCLAIM of n", n: 1000, prepare: func(c *client, n int) {
		grouped(c, n)
		c.do("XREADGROUP", "GROUP", "g", "me", "STREAMS", "stream", ">")
	}, run: func(c *client, n int) {
		for next := "0-0"; ; {
			if next = c.do("XAUTOCLAIM", "stream", "g", "you", 0, next, "COUNT", 100, "JUSTID").Elems[0].Text(); next == "0-0" {
				return
			}
		}
	}},
	{name: "XDEL one by one, XTRIM", n: 1000, prepare: filled("stream"), run: func(c *client, n int) {
		c.each(n/2, func(i int) []any { return []any{"XDEL", "stream", fmt.Sprintf("%d-1", 2*i+1)} })
		c.do("XTRIM", "stream", "MAXLEN", 10)
	}},

	// The key space.
	{name: "SCAN, KEYS over n keys", n: 1000, prepare: keys, run: func(c *client, _ int) {
		scanned(c, "SCAN")
		c.do("KEYS", "key:1*")
	}},
	{name: "RANDOMKEY, DBSIZE with n keys", n: 1000, prepare: keys, run: func(c *client, _ int) {
		c.repeat(fixed, "RANDOMKEY")
		c.repeat(fixed, "DBSIZE")
	}},
	{name: "n keys expire by themselves", n: 1000, run: func(c *client, n int) {
		c.each(n, func(i int) []any { return []any{"SET", fmt.Sprint("key:", i), "value", "PX", 100} })
		until(empty(c))
	}},
	{name: "EXPIRE, TTL, PERSIST one by one", n: 1000, prepare: keys, run: func(c *client, n int) {
		for _, verb := range [][]string{{"EXPIRE", "1000"}, {"TTL"}, {"PERSIST"}} {
			c.each(n, func(i int) []any { return []any{verb[0], fmt.Sprint("key:", i), verb[1:]} })
		}
	}},
	{name: "allkeys-lru evicts 500 of n keys", n: 2000, prepare: evictable("allkeys-lru", 1), run: evict, after: config("maxmemory", "0")},
	{name: "volatile-lru evicts 500, 1000 of n expire", n: 2000, prepare: evictable("volatile-lru", 0), run: evict, after: config("maxmemory", "0")},
	{name: "volatile-ttl evicts 500 of n keys", n: 2000, prepare: evictable("volatile-ttl", 1), run: evict, after: config("maxmemory", "0")},
	{name: "FLUSHALL of n keys", n: 2000, prepare: keys, run: command("FLUSHALL")},
	{name: "FLUSHALL ASYNC of values of n elements", n: 2000, prepare: filled("set hash zset list stream"), run: command("FLUSHALL", "ASYNC")},
	{name: "FLUSHALL of a key in each of n databases", n: 10, prepare: databases, run: command("FLUSHALL")},
	{name: "FLUSHDB of one key beside n databases", n: 10, prepare: databases, run: func(c *client, _ int) {
		c.each(2*fixed, func(i int) []any {
			if i%2 == 0 {
				return []any{"SET", "k", "v"}
			}
			return []any{"FLUSHDB"}
		})
	}},
	{name: "DEL, UNLINK of values of n elements", n: 2000, prepare: filled("set hash zset list stream"), run: func(c *client, _ int) {
		c.do("DEL", "set", "hash")
		c.do("UNLINK", "zset", "list", "stream")
	}},
	{name: "COPY, RENAME of values of n elements", n: 2000, prepare: filled("set hash zset list stream"), run: func(c *client, _ int) {
		for _, k := range []string{"set", "hash", "zset", "list", "stream"} {
			c.do("COPY", k, "copy:"+k)
			c.do("RENAME", k, "new:"+k)
		}
	}},
	{name: "DUMP and RESTORE of values of n elements", n: 2000, prepare: filled("set hash zset list stream"), run: func(c *client, _ int) {
		for _, k := range []string{"set", "hash", "zset", "list", "stream"} {
			c.do("RESTORE", "copy:"+k, 0, c.do("DUMP", k).Text())
		}
	}},
	{name: "MEMORY USAGE, OBJECT of n elements", n: 2000, prepare: filled("set hash zset list stream"), run: func(c *client, _ int) {
		for _, k := range []string{"set", "hash", "zset", "list", "stream"} {
			c.repeat(100, "MEMORY", "USAGE", k)
			c.repeat(100, "OBJECT", "ENCODING", k)
		}
	}},
	{name: "SORT of n elements", n: 1000, prepare: filled("set"), run: command("SORT", "set", "ALPHA", "STORE", "d")},
	{name: "DEBUG RELOAD of n keys", n: 1000, prepare: keys, run: command("DEBUG", "RELOAD")},
	{name: "DEBUG RELOAD of values of n elements", n: 2000, prepare: filled("set hash zset list stream"), run: command("DEBUG", "RELOAD")},

	// Clients.
	{name: "BLPOP of n keys by one client", n: 100, run: func(c *client, n int) {
		blocked(c, 1, func(int) []any { return []any{"BLPOP", list("q", n), 0} })
		c.do("RPUSH", fmt.Sprint("q", n/2), "x")
		served(c)
	}},
	{name: "n clients in BLPOP of one key are served", n: 30, run: func(c *client, n int) {
		blocked(c, n, func(int) []any { return []any{"BLPOP", "q", 0} })
		c.repeat(n, "RPUSH", "q", "x")
		served(c)
	}},
	{name: "n new readers of a group are served", n: 30, prepare: func(c *client, _ int) { c.do("XGROUP", "CREATE", "s", "g", "$", "MKSTREAM") }, run: func(c *client, n int) {
		blocked(c, n, func(i int) []any {
			return []any{"XREADGROUP", "GROUP", "g", fmt.Sprint("m", i), "COUNT", 1, "BLOCK", 0, "STREAMS", "s", ">"}
		})
		c.repeat(n, "XADD", "s", "*", "f", "v")
		served(c)
	}},
	{name: "SET with n prefixes of tracking", n: 100, prepare: func(c *client, n int) {
		o := c.more()
		o.do("HELLO", 3)
		line := []any{"CLIENT", "TRACKING", "ON", "BCAST"}
		for i := range n {
			line = append(line, "PREFIX", fmt.Sprintf("prefix%07d:", i))
		}
		o.do(line...)
	}, run: func(c *client, n int) {
		c.each(fixed, func(i int) []any { return []any{"SET", fmt.Sprintf("prefix%07d:%d", i%n, i), "v"} })
	}},
	{name: "SUBSCRIBE to n channels, PUBLISH", n: 100, run: func(c *client, n int) {
		o := c.more()
		o.send("SUBSCRIBE", list("c", n))
		for range n {
			o.reply()
		}
		c.each(fixed, func(i int) []any { return []any{"PUBLISH", fmt.Sprint("c", i%n), "hello"} })
	}},
	{name: "CLIENT KILL ID, CLIENT UNBLOCK among n", n: 30, prepare: func(c *client, n int) {
		for range n {
			c.more().do("PING")
		}
	}, run: func(c *client, _ int) {
		c.each(fixed, func(int) []any { return []any{"CLIENT", "UNBLOCK", 1 << 40} })
		c.each(fixed, func(int) []any { return []any{"CLIENT", "KILL", "ID", 1 << 40} })
	}},
	{name: "SLOWLOG of n entries", n: 1000, prepare: func(c *client, n int) {
		c.do("SLOWLOG", "RESET")
		c.do("CONFIG", "SET", "slowlog-max-len", n)
		c.do("CONFIG", "SET", "slowlog-log-slower-than", 0)
		c.repeat(n, "ECHO", "x")
	}, run: func(c *client, _ int) {
		c.repeat(fixed, "ECHO", "x")
		c.repeat(100, "SLOWLOG", "GET", 10)
		c.repeat(fixed, "SLOWLOG", "LEN")
	}, after: func(c *client) {
		c.do("CONFIG", "SET", "slowlog-log-slower-than", -1)
		c.do("SLOWLOG", "RESET")
	}},
	{name: "SCRIPT LOAD, EXISTS of n scripts", n: 100, run: func(c *client, n int) {
		var last resp.Reply
		c.each(n, func(i int) []any { return []any{"SCRIPT", "LOAD", fmt.Sprint("return ", i)} })
		last = c.do("SCRIPT", "LOAD", "return 0")
		c.repeat(fixed, "SCRIPT", "EXISTS", last.Text())
	}, after: func(c *client) { c.do("SCRIPT", "FLUSH") }},
	{name: "ACL SETUSER and DELUSER of n users", n: 100, run: func(c *client, n int) {
		users := list("u", n)
		c.each(n, func(i int) []any { return []any{"ACL", "SETUSER", users[i], "on", "+get"} })
		c.do("ACL", "DELUSER", users)
	}},
	{name: "FUNCTION LOAD of n libraries", n: 30, run: func(c *client, n int) {
		c.each(n, func(i int) []any {
			return []any{"FUNCTION", "LOAD", fmt.Sprintf("#!lua name=l%d\nredis.register_function('f%d', function() return 1 end)", i, i)}
		})
	}, after: func(c *client) { c.do("FUNCTION", "FLUSH") }},

	// Slots.
	{name: "CLUSTER FLUSHSLOT of n keys", n: 1000, cluster: true, prepare: oneSlot, run: func(c *client, _ int) { c.do("CLUSTER", "FLUSHSLOT", slotOfTag, "SYNC") }},
	{name: "COUNTKEYSINSLOT, GETKEYSINSLOT of 10", n: 1000, cluster: true, prepare: oneSlot, run: func(c *client, _ int) {
		c.repeat(fixed, "CLUSTER", "COUNTKEYSINSLOT", slotOfTag)
		c.repeat(fixed, "CLUSTER", "GETKEYSINSLOT", slotOfTag, 10)
	}},
}

// slotOfTag is the slot of keys with the tag {t}.
const slotOfTag = 15891

func oneSlot(c *client, n int) {
	c.each(n, func(i int) []any { return []any{"SET", fmt.Sprint("{t}", i), "value"} })
}

// twoSets have half of their members in common.
func twoSets(c *client, n int) {
	c.each(n, func(i int) []any { return []any{"SADD", "a", fmt.Sprint("m", i)} })
	c.each(n, func(i int) []any { return []any{"SADD", "b", fmt.Sprint("m", i+n/2)} })
}

func allBut100(c *client, _ int) {
	all := scanned(c, "SSCAN", "set", "COUNT", 1000)
	chunks(all[:len(all)-100], 1000, func(l []string) { c.do("SREM", "set", l) })
}

func grouped(c *client, n int) {
	fill(c, n, "stream")
	c.do("XGROUP", "CREATE", "stream", "g", 0)
}

// databases sets a key in each of n.
func databases(c *client, n int) {
	for db := range n {
		c.send("SELECT", db+1)
		c.send("SET", "k", "v")
	}
	for range 2 * n {
		c.reply()
	}
	c.do("SELECT", 0)
}

// evictable sets n keys with a value of 400 bytes; all or a thousand of them expire.
func evictable(policy string, all int) func(*client, int) {
	return func(c *client, n int) {
		c.do("CONFIG", "SET", "maxmemory-policy", policy)
		step := max(n/1000, 1)
		if all > 0 {
			step = 1
		}
		v := strings.Repeat("v", 400)
		c.each(n, func(i int) []any {
			if i%step == 0 {
				return []any{"SET", fmt.Sprint("key:", i), v, "EX", 100_000 + i}
			}
			return []any{"SET", fmt.Sprint("key:", i), v}
		})
	}
}

// evict lowers maxmemory by 500 such keys, and waits until they are gone.
func evict(c *client, _ int) {
	used := 0
	for _, line := range strings.Split(c.do("INFO", "memory").Text(), "\r\n") {
		if n, err := fmt.Sscanf(line, "used_memory:%d", &used); n == 1 && err == nil {
			break
		}
	}
	c.do("CONFIG", "SET", "maxmemory", used-500*450)
	c.repeat(100, "SET", "key:0", "v")
}
