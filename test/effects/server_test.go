package effects

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

func TestReports(t *testing.T) {
	effect(t, "redis-version", outcomes{"7.2.4": `redis_version:7\.2\.4`, "6.2.0": `redis_version:6\.2\.0`}, afterStart("INFO server"))
	effect(t, "latency-tracking", outcomes{"yes": "latency_percentiles_usec_ping", "no": `^# Latencystats\s*$`}, afterSet("PING", "INFO latencystats"))
	effect(t, "latency-tracking-info-percentiles", outcomes{`"50 99"`: `ping:p50=[\d.]+,p99=[\d.]+\r`, "75": `ping:p75=[\d.]+\r`},
		afterSet("PING", "INFO latencystats"))

	large := "ECHO " + strings.Repeat("x", 200)
	logged := func(kind string) probe {
		return afterSet("CONFIG SET commandlog-request-larger-than 150 commandlog-reply-larger-than 150", large, large, large, "COMMANDLOG LEN "+kind)
	}
	effect(t, "commandlog-large-request-max-len", outcomes{"128": "^3$", "2": "^2$"}, logged("large-request"))
	effect(t, "commandlog-large-reply-max-len", outcomes{"128": "^3$", "2": "^2$"}, logged("large-reply"))
}

func TestAccess(t *testing.T) {
	effect(t, "acl-pubsub-default", outcomes{"allchannels": "^0$", "resetchannels": "NOPERM"},
		afterSet("ACL SETUSER ann on nopass +@all", "AUTH ann any", "PUBLISH news hello"))
	effect(t, "enable-protected-configs", outcomes{"yes": "OK", "no": "protected config"}, afterStart("CONFIG SET dbfilename other.rdb"))
	effect(t, "enable-protected-configs", outcomes{"yes": "OK", "local": "protected config"}, afterStart("CONFIG SET dbfilename other.rdb"))
	effect(t, "protected-mode", outcomes{"no": "PONG", "yes": "DENIED"}, afterStart("PING"))
	effect(t, "lua-enable-deprecated-api", outcomes{"yes": "function", "no": "nonexistent global"}, afterSet(`EVAL "return type(getfenv)" 0`))

	effect(t, "acllog-max-len", outcomes{"128": "^3$", "2": "^2$"}, func(w *world, setting string) string {
		n := w.start(setting)
		for _, user := range []string{"ann", "bob", "cat"} {
			n.do("AUTH " + user + " wrong")
		}
		return fmt.Sprint(len(n.ask("ACL LOG").Elems))
	})
}

func TestClients(t *testing.T) {
	afterSilence := func(lines ...string) probe {
		return func(w *world, setting string) string {
			n := w.start(append(lines, setting)...)
			time.Sleep(10 * time.Second)
			return n.do("PING")
		}
	}
	effect(t, "timeout", outcomes{"20": "PONG", "5": "EOF|reset|pipe"}, afterSilence())
	effect(t, "login-timeout", outcomes{"20": "NOAUTH", "5": "EOF|reset|pipe"}, afterSilence("requirepass secret"))

	effect(t, "tracking-table-max-keys", outcomes{"0": "^5$", "2": "^2$"}, func(w *world, setting string) string {
		n := w.start(setting)
		w.dial(w.clients, n).must("CLIENT TRACKING ON", "MGET a b c d e")
		time.Sleep(time.Second)
		return n.info("tracking_total_keys")
	})
}

func TestExpiryAndEviction(t *testing.T) {
	effect(t, "import-mode", outcomes{"no": "^0$", "yes": "^1$"}, func(w *world, setting string) string {
		n := w.start()
		n.must("CONFIG SET "+setting, "SET k v EX 1")
		time.Sleep(5 * time.Second)
		return n.do("DBSIZE")
	})

	effect(t, "lfu-log-factor", outcomes{"0": "^105$", "1000": `^\d$`},
		afterSet("CONFIG SET maxmemory-policy allkeys-lfu lfu-decay-time 0", "SET k v", repeat(100, "redis.call('GET', 'k')"), "OBJECT FREQ k"))
	effect(t, "lfu-decay-time", outcomes{"0": "^5$", "1": "^3$", "2": "^4$"}, func(w *world, setting string) string {
		n := w.start("maxmemory-policy allkeys-lfu")
		n.must("CONFIG SET "+setting, "SET k v")
		time.Sleep(2 * time.Minute)
		return n.do("OBJECT FREQ k")
	})

	// Half of the keys expire sooner, and a quarter must go. With one sample, eviction takes any key.
	effect(t, "maxmemory-samples", outcomes{"1": "^many", "64": "^few"}, func(w *world, setting string) string {
		n := w.start("maxmemory-policy volatile-ttl")
		n.must("CONFIG SET "+setting, repeat(2000, "for _, ttl in ipairs{1000, 9000} do redis.call('SETEX', ttl .. ':' .. i, ttl, string.rep('x', 1000)) end"))
		n.must(fmt.Sprint("CONFIG SET maxmemory ", n.number("used_memory")-1_000_000), "SET k v")
		time.Sleep(time.Second)
		wrong := 2000 - len(n.ask("KEYS 9000:*").Elems)
		return manyOrFew(wrong, 100) + " of the later keys are evicted"
	})
}

func TestWhenTheDefragmenterRuns(t *testing.T) {
	// Three quarters of the keys are deleted, so the holes are up to three times as large as the data.
	defragments := func(w *world, setting string) string {
		n := w.start("active-defrag-ignore-bytes 1mb", setting)
		n.must(repeat(12000, "redis.call('SET', i, string.rep('x', 500))"), repeat(12000, "if i % 4 > 0 then redis.call('DEL', i) end"))
		time.Sleep(5 * time.Second)
		return n.info("active_defrag_hits")
	}
	effect(t, "active-defrag-threshold-lower", outcomes{"10": "^[1-9]", "1000": "^0$"}, defragments)
	effect(t, "active-defrag-ignore-bytes", outcomes{"1mb": "^[1-9]", "100mb": "^0$"}, defragments)
}
