package server

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/base/config"
)

// Goal: the classes o, c and T publish what Redis 8.8 does, in its order. Method: each line is a
// command and the events that Redis 8.8.0 published for it.
func TestOverwriteAndFieldEvents(t *testing.T) {
	k := talkTo(t, "--notify-keyspace-events", "EocTh", "--enable-debug-command", "yes")
	listener := k.another()
	listener.is("PSUBSCRIBE __*", "psubscribe")
	for line := range strings.Lines(`SET k v =>
		SET k w EX 100 => overwritten k
		APPEND k x =>
		RPUSH l a =>
		RENAME k l => overwritten l, type_changed l
		SADD s 1 =>
		COPY s l REPLACE => overwritten l, type_changed l
		SUNIONSTORE l s => overwritten l
		ZUNIONSTORE l 1 s => overwritten l, type_changed l
		SORT s STORE l => overwritten l, type_changed l
		MSET l 1 new 2 => overwritten l, type_changed l
		BITOP NOT l new => overwritten l
		HSET h a 1 bb 2 a 3 => hset h, hset 1:h|1:a,2:bb,1:a
		HINCRBY h c 1 => hincrby h, hincrby 1:h|1:c
		HDEL h a no a => hdel h, hdel 1:h|1:a
		HEXPIRE h 100 FIELDS 2 bb no => hexpire h, hexpire 1:h|2:bb
		HPERSIST h FIELDS 2 bb c => hpersist h, hpersist 1:h|2:bb
		HGETDEL h FIELDS 2 c no => hdel h, hdel 1:h|1:c
		HSETEX h PXAT 1 FIELDS 1 e 1 => hset h, hset 1:h|1:e, hdel h, hdel 1:h|1:e
		HSETEX h PX 1 FIELDS 1 e 1 => hset h, hset 1:h|1:e, hexpire h, hexpire 1:h|1:e, hexpired h, hexpired 1:h|1:e`) {
		request, events, _ := strings.Cut(strings.TrimSpace(line), " =>")
		k.is(request, "^[^-]")
		for event := range strings.SplitSeq(strings.TrimSpace(events), ", ") {
			if name, text, ok := strings.Cut(event, " "); ok {
				hearsMessage(listener, "event@0__:"+name, text)
			}
		}
	}
	k.ok("CONFIG SET notify-keyspace-events hSIV")
	k.is("HSET g f1 1 f22 2", ":2")
	hearsMessage(listener, "__subkeyspace@0__:g", "hset|2:f1,3:f22")
	hearsMessage(listener, "__subkeyspaceitem@0__:g\nf1", "hset")
	hearsMessage(listener, "__subkeyspaceitem@0__:g\nf22", "hset")
	hearsMessage(listener, "__subkeyspaceevent@0__:hset|g", "2:f1,3:f22")
}

// hearsMessage checks the end of the next message's channel, and its text.
func hearsMessage(k talker, channel, text string) {
	k.t.Helper()
	var got strings.Builder
	err := k.value(&got)
	parts := strings.Split(got.String(), "\r\n")
	if err != nil || len(parts) < 9 || !strings.HasSuffix(parts[6], channel) || parts[8] != text {
		k.t.Fatalf("heard %q, %v; want %q on %q", got.String(), err, text, channel)
	}
}

// Goal: under the LRM policies only writes make a key recent.
func TestLeastRecentlyModified(t *testing.T) {
	p := start(t, serverCommand, "--maxmemory-policy", "allkeys-lrm")
	p.expect(t, `
		MSET read v set v getset v ~> OK
		OBJECT IDLETIME read ~> ^:([2-9]|\d\d)
		GET read
		TOUCH read
		OBJECT IDLETIME read => ^:([2-9]|\d\d)
		MULTI
		SET set w
		GETSET getset w
		OBJECT IDLETIME set
		OBJECT IDLETIME getset
		EXEC => :0 :0$
		CONFIG SET maxmemory-policy volatile-lrm maxmemory 1 => OK
		SET more v => ^-OOM
		DBSIZE => :3
		CONFIG SET maxmemory-policy allkeys-lrm => OK
		DBSIZE ~> :0`)
}

// Goal: the directives of Redis 8.2 to 8.8 have their effect.
func TestDirectivesOfRedis88(t *testing.T) {
	start(t, serverCommand, "--cluster-enabled", "yes", "--cluster-port", freePort(t), "--cluster-slot-stats-enabled", "net", "mem",
		"--repl-diskless-load", "flushdb", "--key-memory-histograms", "yes").expect(t, `
		CLUSTER ADDSLOTSRANGE 0 16383 ~> OK
		RPUSH l a ~> :1
		INFO keysizes => db0_distrib_lists_items:1=1 db0_distrib_lists_sizes:\d+=1
		CONFIG GET cluster-slot-stats-enabled => net mem$
		CLUSTER SLOT-STATS SLOTSRANGE 0 0 => key-count :0 \$16 network-bytes-in :0
		CLUSTER SLOT-STATS ORDERBY cpu-usec => Unrecognized sort metric
		CONFIG SET cluster-slot-stats-enabled cpu => OK
		CLUSTER SLOT-STATS SLOTSRANGE 0 0 => cpu-usec :0$
		CONFIG SET slowlog-entry-max-argc 3 slowlog-entry-max-string-len 5 slowlog-log-slower-than 0 => OK
		RPUSH abcdefg 1 2 3
		SLOWLOG GET 1 => RPUSH \$\d+ abcde\.\.\. \(2 more bytes\) \$\d+ \.\.\. \(3 more arguments\)
		INFO stats => slowlog_commands_count:[1-9]
		SET brief v PX 1
		INFO stats ~> expired_keys_active:1
		REPLCONF rdb-no-compress 1 rdb-no-checksum 1 => OK
		REPLCONF rdb-no-checksum 2 => out of range`)
}

// Goal: damage at the end of the append-only file is cut off only within the limit.
func TestCorruptTail(t *testing.T) {
	const good, damage = "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$1\r\nv\r\n", "*3\r\nnonsense\r\n"
	dir := t.TempDir()
	path := filepath.Join(dir, "appendonly.aof")
	if err := os.WriteFile(path, []byte(good+damage), 0o600); err != nil {
		t.Fatal(err)
	}
	args := []string{"--dir", dir, "--appendonly", "yes", "--aof-load-corrupt-tail-max-size"}
	out, err := serverCommand(append(args, "13", "--bind", "127.0.0.1", "--port", freePort(t))...).CombinedOutput()
	if err == nil || !strings.Contains(string(out), "Bad file format") {
		t.Fatalf("with a limit below the damage: %v\n%s", err, out)
	}
	start(t, serverCommand, append(args, "14")...).expect(t, `
		GET k ~> v$
		SET after v => OK
		CONFIG SET aof-load-corrupt-tail-max-size 0 => OK
		DBSIZE => :2`)
}

// Goal: INFO, HELLO, scripts and files all report the same version, which the dialect or
// redis-version chooses.
func TestReportedVersion(t *testing.T) {
	for _, tt := range []struct{ args, version, number, subscribe string }{
		{"", "8.8.0", "526336", "^-OOM"},
		{"--dialect valkey", "7.2.4", "459268", "subscribe"},
		{"--redis-version 7.4.1", "7.4.1", "459777", "subscribe"},
		{"--redis-version 8.0.0 --dialect valkey", "8.0.0", "524288", "subscribe"},
	} {
		dir := t.TempDir()
		start(t, serverCommand, append(strings.Fields(tt.args), "--dir", dir)...).expect(t, `
			SAVE ~> OK
			INFO server => redis_version:`+tt.version+`
			HELLO 2 => version \$5 `+tt.version+`
			EVAL 'return {redis.REDIS_VERSION, redis.REDIS_VERSION_NUM}' 0 => `+tt.version+` :`+tt.number+`
			CONFIG SET maxmemory 1 => OK
			SET k v => ^-OOM
			SUBSCRIBE news => `+tt.subscribe)
		if file, err := os.ReadFile(filepath.Join(dir, "dump.rdb")); !strings.Contains(string(file), "redis-ver\x05"+tt.version) {
			t.Errorf("%q: dump.rdb is %q, %v", tt.args, file, err)
		}
	}
	for _, bad := range []string{"7.2", "9.0.0", "x.y.z"} {
		if err := config.New().Assign("redis-version", bad); err == nil {
			t.Errorf("redis-version %s is accepted", bad)
		}
	}
}
