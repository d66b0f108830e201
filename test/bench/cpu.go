package main

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/skeindb/skein/test/bench/rig"
)

// operation is a row of the cpu benchmark.
type operation struct {
	name            string
	pipeline, conns int
	share           int // its number of requests, in thousandths of --requests
	// In command, R is a random number below --members, K one below --keys, and V, V1k and V100k are
	// values. @name calls one of the scripts.
	command string
}

var operations = []operation{
	{"PING", 1, 50, 150, "PING"},
	{"PING", 16, 50, 1000, "PING"},
	{"GET", 1, 50, 150, "GET key:K"},
	{"SET", 1, 50, 150, "SET key:K V"},
	{"GET", 16, 50, 2000, "GET key:K"},
	{"SET", 16, 50, 2000, "SET key:K V"},
	{"GET", 64, 50, 2000, "GET key:K"},
	{"SET", 64, 50, 2000, "SET key:K V"},
	{"GET, 1000 connections", 1, 1000, 500, "GET key:K"},
	{"GET, 1000 connections", 16, 1000, 4000, "GET key:K"},
	{"GET of 1 kB", 16, 50, 1000, "GET 1k:R"},
	{"SET of 1 kB", 16, 50, 1000, "SET 1k:R V1k"},
	{"GET of 100 kB", 1, 50, 20, "GET 100k"},
	{"SET of 100 kB", 1, 50, 20, "SET 100k V100k"},
	{"GET of 1 MB", 1, 50, 4, "GET 1M"},
	{"MGET of 10", 16, 50, 250, "MGET key:K key:K key:K key:K key:K key:K key:K key:K key:K key:K"},
	{"INCR", 16, 50, 1000, "INCR counter:R"},
	{"SETRANGE", 16, 50, 1000, "SETRANGE range:R 20 V"},
	{"EXPIRE", 16, 50, 1000, "EXPIRE small:R 100000"},
	{"DEL", 16, 50, 500, "DEL gone:R"},
	{"HSET", 16, 50, 1000, "HSET hash field:R V"},
	{"HGETALL of 10", 16, 50, 500, "HGETALL hash10"},
	{"LPUSH", 16, 50, 1000, "LPUSH list V"},
	{"LRANGE of 100", 16, 50, 250, "LRANGE list100 0 99"},
	{"SADD, existing member", 16, 50, 1000, "SADD set member:R"},
	{"SADD, new member", 16, 50, 1000, "SADD growing __rand_int__:R"},
	{"SINTER, 2 of 100", 16, 50, 100, "SINTER ints1 ints2"},
	{"ZADD", 16, 50, 1000, "ZADD zset R member:R"},
	{"ZRANGE of 10", 16, 50, 1000, "ZRANGE zset 1000 1009"},
	{"ZRANGEBYSCORE of 10", 16, 50, 500, "ZRANGEBYSCORE zset R +inf LIMIT 0 10"},
	{"GEOSEARCH of 10", 16, 50, 100, "GEOSEARCH geo FROMLONLAT 13.4 52.5 BYRADIUS 150 km"},
	{"HGET, 1 of 100", 16, 50, 1000, "HGET hash100 field80"},
	{"BITCOUNT of 100 kB", 16, 50, 50, "BITCOUNT 100k"},
	{"BITOP of 100 kB", 16, 50, 25, "BITOP AND bits 100k 100k"},
	{"PFADD", 16, 50, 1000, "PFADD hll R"},
	{"XADD", 16, 50, 1000, "XADD stream * field V"},
	{"XREADGROUP", 16, 50, 500, "XREADGROUP GROUP g c COUNT 1 NOACK STREAMS stream >"},
	{"PUBLISH to 10", 16, 50, 250, "PUBLISH channel V"},
	{"script: return 1", 16, 50, 250, "@return"},
	{"script: a limiter", 16, 50, 250, "@limiter"},
	{"script: ten HSET", 16, 50, 250, "@hashes"},
	{"script: 100 strings joined", 16, 50, 250, "@join"},
	{"script: 1000 remainders", 16, 50, 250, "@sum"},
	{"SCRIPT LOAD, new script", 16, 50, 50, "SCRIPT LOAD return{__rand_int__,__rand_int__}"},
}

var scripts = map[string]string{
	"return": "return 1",
	"limiter": `local n = redis.call('INCR', KEYS[1])
		if n == 1 then redis.call('PEXPIRE', KEYS[1], ARGV[1]) end
		if n > tonumber(ARGV[2]) then return 0 end
		return 1`,
	"hashes": "for i = 1, 10 do redis.call('HSET', KEYS[1], 'field' .. i, ARGV[1]) end",
	"join":   "local t = {} for i = 1, 100 do t[i] = 'item' .. i end return table.concat(t, ',')",
	"sum":    "local s = 0 for i = 1, 1000 do s = s + i % 7 end return s",
}

// filled is a server with the data that the operations read.
type filled struct {
	*rig.Server
	keys, size, members int
}

var itoa = strconv.Itoa

func text(n int) string { return strings.Repeat("x", n) }

// setKeys sets n keys whose names end as redis-benchmark writes random numbers.
func setKeys(s *rig.Server, prefix string, n int, value string) {
	s.Fill(func(send func(...string)) {
		for i := range n {
			send("SET", fmt.Sprintf("%s:%012d", prefix, i), value)
		}
	})
}

func (s filled) fill(r *rig.Rig) {
	value := text(s.size)
	setKeys(s.Server, "key", s.keys, value)
	setKeys(s.Server, "small", s.members, value)
	setKeys(s.Server, "1k", s.members, text(1000))
	s.Fill(func(send func(...string)) {
		send("SET", "1M", text(1_000_000))
		send("SET", "100k", text(100_000))
		for i := 1; i <= 100; i++ {
			if i <= 10 {
				send("HSET", "hash10", "field"+itoa(i), value)
			}
			send("HSET", "hash100", "field"+itoa(i), "value"+itoa(i))
			send("RPUSH", "list100", value)
			send("SADD", "ints1", itoa(2*i))
			send("SADD", "ints2", itoa(3*i))
			send("GEOADD", "geo", itoa(i%10+5)+".5", itoa(i/10+45)+".5", "place"+itoa(i))
		}
		for i := range s.members {
			member := fmt.Sprintf("member:%012d", i)
			send("ZADD", "zset", itoa(i), member)
			send("SADD", "set", member)
		}
		send("XGROUP", "CREATE", "stream", "g", "0", "MKSTREAM")
	})
	for range 10 {
		r.Spawn("", "taskset", "-c", r.ClientCores, "redis-cli", "-p", s.Port, "subscribe", "channel")
	}
}

// run sends an operation n times, and returns the microseconds of CPU time that the server took for each.
func (s filled) run(op operation, n int) float64 {
	command, span := op.command, s.members
	switch name, isScript := strings.CutPrefix(command, "@"); {
	case strings.Contains(command, "key:K"):
		span = s.keys
	case strings.HasPrefix(command, "DEL"):
		setKeys(s.Server, "gone", s.members, text(s.size))
	case strings.Contains(command, " pending "):
		s.fillPending()
	case isScript:
		command, span = fmt.Sprintf("EVALSHA %s 1 %s:R 60000 100", s.Do("SCRIPT", "LOAD", scripts[name]).Text(), name), 10000
	}
	args := []string{"-c", itoa(op.conns), "-n", itoa(n), "-P", itoa(op.pipeline), "-r", itoa(span), "-q"}
	for w := range strings.FieldsSeq(command) {
		if size, isValue := map[string]int{"V": s.size, "V1k": 1000, "V100k": 100_000}[w]; isValue {
			w = text(size)
		} else if w == "R" || strings.HasSuffix(w, ":R") || strings.HasSuffix(w, ":K") {
			w = w[:len(w)-1] + "__rand_int__"
		}
		args = append(args, w)
	}
	before := s.CPUNanos()
	s.Benchmark(args...)
	return (s.CPUNanos() - before) / float64(n) / 1000
}

func (op operation) label() string {
	switch op.pipeline {
	case 1:
		return op.name + ", unpipelined"
	case 16:
		return op.name
	}
	return op.name + ", pipeline of " + itoa(op.pipeline)
}

// publishedOperations selects the rows for the page of results.
const publishedOperations = `^PING$|^[GS]ET(| of 100 kB)(|, unpipelined)$|^(MGET|INCR|HSET|LPUSH|LRANGE|SADD|ZADD|PFADD|XADD|PUBLISH|SCRIPT)|limiter|remainders`

// cpu measures the time that each server's process runs, so the speed of the client does not matter.
func cpu(r *rig.Rig) {
	keys := r.Flags.Int("keys", 1_000_000, "strings in each server, for GET and SET")
	size := r.Flags.Int("size", 64, "bytes of their values")
	members := r.Flags.Int("members", 100_000, "members of big collections, and keys of the other rows")
	rounds := r.Flags.Int("rounds", 9, "rounds, of which the one with the median ratio is shown")
	requests := r.Flags.Int("requests", 96_000, "requests of a pipelined measurement; the others are in proportion")
	rows := r.Flags.String("rows", "", "a regular expression for the rows; . selects all (default: those of the page of results)")
	newer := r.Flags.Bool("newer", false, "measure the commands of Redis 8.2 to 8.8 instead, without Valkey")
	r.ProfileFlag("also show where Skein's time goes")
	r.Parse("--keys=20000", "--members=2000", "--rounds=1", "--requests=8000")
	ops, pattern := operations, cmp.Or(*rows, publishedOperations)
	if *newer {
		ops, pattern = newOperations, *rows
		r.Peers = slices.DeleteFunc(r.Peers, func(p rig.Program) bool { return p.Is("Valkey") })
	}
	wanted := rig.Must(regexp.Compile(pattern))
	ops = slices.DeleteFunc(slices.Clone(ops), func(op operation) bool { return !wanted.MatchString(op.label()) })
	if len(ops) == 0 {
		rig.Check(fmt.Errorf("no row matches %s", *rows))
	}
	servers := make([]filled, len(r.Programs()))
	rig.Together(r.Programs(), func(i int, p rig.Program) {
		servers[i] = filled{r.Start(p), *keys, *size, *members}
		servers[i].fill(r)
	})
	run := func(s filled, op operation) float64 { return s.run(op, max(*requests*op.share/1000, 1)) }
	rig.Caption("50 connections and pipelines of 16. Each row shows the round with the median ratio, of %v. `GET`, `SET` and `MGET` choose among %v keys with values of %v bytes, "+
		"and most other commands among %v keys or members.", *rounds, *keys, *size, *members)
	r.Comparison("µs per command", "Kernel's share of Skein's time")
	skein := servers[0]
	for _, op := range ops {
		kernel, user := skein.Info("used_cpu_sys"), skein.Info("used_cpu_user")
		var micros [][]float64
		for range *rounds {
			micros = append(micros, rig.Each(servers, func(s filled) float64 { return run(s, op) }))
		}
		kernel, user = skein.Info("used_cpu_sys")-kernel, skein.Info("used_cpu_user")-user
		rig.Lower(op.label(), rig.MedianRound(micros), fmt.Sprintf("%.0f %%", 100*kernel/(kernel+user)))
	}
	if r.Profile {
		rig.Header(ownColumns(rig.SharesHeader)...)
		for _, op := range ops {
			rig.Row(ownColumns(rig.Shares(op.label(), skein.PID, r.Record(func() { run(skein, op) }, "-p", itoa(skein.PID))))...)
		}
	}
	skein.Shutdown() // so that it writes its profile, if SKEIN_CPU_PROFILE asks for one
}

// ownColumns leaves the shares of other programs and of idle time out of a row of rig.Shares.
func ownColumns(cells []string) []string { return slices.Concat(cells[:3], cells[5:]) }
