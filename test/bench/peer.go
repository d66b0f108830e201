package main

import (
	"fmt"
	"math"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/skeindb/skein/test/bench/rig"
)

// operation is a row of the peer benchmark.
type operation struct {
	name            string
	pipeline, conns int
	share           int     // its number of requests, in thousandths of --requests
	aim             float64 // for the ratio to the best peer
	// In command, R is a random number below --members, K one below --keys, and V, V1k and V100k are
	// values. @name calls one of the scripts.
	command string
}

var operations = []operation{
	{"PING", 1, 50, 150, 1, "PING"},
	{"PING", 16, 50, 1000, 1, "PING"},
	{"GET", 1, 50, 150, 0.85, "GET key:K"},
	{"SET", 1, 50, 150, 0.85, "SET key:K V"},
	{"GET", 16, 50, 2000, 0.50, "GET key:K"},
	{"SET", 16, 50, 2000, 0.50, "SET key:K V"},
	{"GET", 64, 50, 2000, 0.50, "GET key:K"},
	{"SET", 64, 50, 2000, 0.50, "SET key:K V"},
	{"GET, 1000 connections", 1, 1000, 500, 1, "GET key:K"},
	{"GET, 1000 connections", 16, 1000, 4000, 1, "GET key:K"},
	{"GET of 1 kB", 16, 50, 1000, 1, "GET 1k:R"},
	{"SET of 1 kB", 16, 50, 1000, 1, "SET 1k:R V1k"},
	{"GET of 100 kB", 1, 50, 20, 1, "GET 100k"},
	{"SET of 100 kB", 1, 50, 20, 1, "SET 100k V100k"},
	{"GET of 1 MB", 1, 50, 4, 1, "GET 1M"},
	{"MGET of 10", 16, 50, 250, 0.60, "MGET key:K key:K key:K key:K key:K key:K key:K key:K key:K key:K"},
	{"INCR", 16, 50, 1000, 0.55, "INCR counter:R"},
	{"SETRANGE", 16, 50, 1000, 1, "SETRANGE range:R 20 V"},
	{"EXPIRE", 16, 50, 1000, 1, "EXPIRE small:R 100000"},
	{"DEL", 16, 50, 500, 1, "DEL gone:R"},
	{"HSET", 16, 50, 1000, 0.60, "HSET hash field:R V"},
	{"HGETALL of 10", 16, 50, 500, 1, "HGETALL hash10"},
	{"LPUSH", 16, 50, 1000, 0.65, "LPUSH list V"},
	{"LRANGE of 100", 16, 50, 250, 0.60, "LRANGE list100 0 99"},
	{"SADD", 16, 50, 1000, 0.60, "SADD set member:R"},
	{"SINTER, 2 of 100", 16, 50, 100, 1, "SINTER ints1 ints2"},
	{"ZADD", 16, 50, 1000, 0.60, "ZADD zset R member:R"},
	{"ZRANGE of 10", 16, 50, 1000, 0.60, "ZRANGE zset 1000 1009"},
	{"ZRANGEBYSCORE of 10", 16, 50, 500, 1, "ZRANGEBYSCORE zset R +inf LIMIT 0 10"},
	{"GEOSEARCH of 10", 16, 50, 100, 1, "GEOSEARCH geo FROMLONLAT 13.4 52.5 BYRADIUS 150 km"},
	{"HGET, 1 of 100", 16, 50, 1000, 1, "HGET hash100 field80"},
	{"BITCOUNT of 100 kB", 16, 50, 50, 1, "BITCOUNT 100k"},
	{"BITOP of 100 kB", 16, 50, 25, 1, "BITOP AND bits 100k 100k"},
	{"PFADD", 16, 50, 1000, 1, "PFADD hll R"},
	{"XADD", 16, 50, 1000, 1, "XADD stream * field V"},
	{"XREADGROUP", 16, 50, 500, 1, "XREADGROUP GROUP g c COUNT 1 NOACK STREAMS stream >"},
	{"PUBLISH to 10", 16, 50, 250, 1, "PUBLISH channel V"},
	{"script: return 1", 16, 50, 250, 0.60, "@return"},
	{"script: a limiter", 16, 50, 250, 0.60, "@limiter"},
	{"script: ten HSET", 16, 50, 250, 0.60, "@hashes"},
	{"script: 100 strings joined", 16, 50, 250, 1, "@join"},
	{"script: 1000 remainders", 16, 50, 250, 1, "@sum"},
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

// run sends an operation n times, and returns the CPU time that the server took.
func (s filled) run(op operation, n int) rig.CPU {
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
	before := s.CPU()
	s.Benchmark(args...)
	after := s.CPU()
	return rig.CPU{Nanos: after.Nanos - before.Nanos, UserTicks: after.UserTicks - before.UserTicks, KernelTicks: after.KernelTicks - before.KernelTicks}
}

// costs are the results for one operation.
type costs struct {
	micros   []float64 // median per request: for each scale, Skein's and then the peers'
	inKernel float64   // the share of Skein's time at the first scale
}

// comparison describes a table of CPU times.
type comparison struct {
	mark          string
	operations    []operation // nil: those of the peer benchmark
	scales        []int       // by which the data is multiplied
	keys, members int         // defaults of the flags
	rows          string
	header        func(names []string) []string
	row           func(op operation, c costs) []string
}

// compare measures the time that each server's process runs, so the speed of the client does not matter.
func compare(r *rig.Rig, c comparison) {
	keys := r.Flags.Int("keys", c.keys, "strings in each server, for GET and SET")
	size := r.Flags.Int("size", 64, "bytes of their values")
	members := r.Flags.Int("members", c.members, "members of big collections, and keys of the other rows")
	rounds := r.Flags.Int("rounds", 5, "rounds, of which the median is taken")
	requests := r.Flags.Int("requests", 400_000, "requests of a pipelined measurement; the others are in proportion")
	rows := r.Flags.String("rows", c.rows, "a regular expression for the rows, such as '^(GET|SET) 16'")
	r.TableFlags("also show where Skein's time goes in the rows that are marked")
	r.Parse("--keys=200000", "--rounds=3", "--requests=100000")
	wanted := rig.Must(regexp.Compile(*rows))
	if c.operations == nil {
		c.operations = operations
	}
	ops := slices.DeleteFunc(slices.Clone(c.operations), func(op operation) bool { return !wanted.MatchString(op.name + " " + itoa(op.pipeline)) })
	if len(ops) == 0 {
		rig.Check(fmt.Errorf("no row matches %s", *rows))
	}
	fmt.Printf("%d keys, %d-byte values, median of %d rounds, servers on core %s, client on core %s\n", *keys, *size, *rounds, r.ServerCores, r.ClientCores)

	var servers []filled
	for _, scale := range c.scales {
		for _, p := range r.Programs() {
			s := filled{r.Start(p), scale * *keys, scale * *size, scale * *members}
			s.fill(r)
			servers = append(servers, s)
		}
	}
	times, ticks := map[[2]int][]float64{}, make([]rig.CPU, len(ops))
	for round := range *rounds {
		for j, op := range ops {
			n := max(*requests*op.share/1000, 1)
			for i, s := range servers {
				cpu := s.run(op, n)
				times[[2]int{j, i}] = append(times[[2]int{j, i}], cpu.Nanos/float64(n)/1000)
				if i == 0 {
					ticks[j].UserTicks += cpu.UserTicks
					ticks[j].KernelTicks += cpu.KernelTicks
				}
			}
		}
		fmt.Fprintf(os.Stderr, "round %d of %d done\n", round+1, *rounds)
	}

	var t rig.Table
	var marked []operation
	t.Header(append([]string{"", "pipeline"}, c.header(r.Names())...)...)
	for j, op := range ops {
		result := costs{inKernel: ticks[j].KernelTicks / max(ticks[j].UserTicks+ticks[j].KernelTicks, 1)}
		for i := range servers {
			result.micros = append(result.micros, rig.Median(times[[2]int{j, i}]))
		}
		cells := c.row(op, result)
		t.Row(append([]string{op.name, itoa(op.pipeline)}, cells...)...)
		if strings.Contains(strings.Join(cells, ""), "**") {
			marked = append(marked, op)
		}
	}
	if r.Profile {
		s := servers[len(servers)-len(r.Programs())] // the Skein with the most data
		t.Header(ownColumns(rig.SharesHeader)...)
		for _, op := range marked {
			samples := r.Record(func() { s.run(op, 2**requests*op.share/1000) }, "-p", itoa(s.PID))
			t.Row(ownColumns(rig.Shares(op.name+" at "+itoa(op.pipeline), s.PID, samples))...)
		}
	}
	r.Save(c.mark, &t)
	servers[0].Shutdown() // so that it writes its profile, if SKEIN_CPU_PROFILE asks for one
}

// ownColumns leaves the shares of other programs and of idle time out of a row of rig.Shares.
func ownColumns(cells []string) []string { return slices.Concat(cells[:3], cells[5:]) }

func peer(r *rig.Rig) { compareCosts(r, "bench-peer", operations, 5_000_000) }

func compareCosts(r *rig.Rig, mark string, ops []operation, keys int) {
	compare(r, comparison{mark: mark, operations: ops, scales: []int{1}, keys: keys, members: 100_000, rows: ".",
		header: func(names []string) []string { return append(names, "ratio to the best", "of it in the kernel", "aim") },
		row: func(op operation, c costs) (cells []string) {
			for _, us := range c.micros {
				if us < 10 {
					cells = append(cells, fmt.Sprintf("%.2f", us))
				} else {
					cells = append(cells, fmt.Sprintf("%.1f", us))
				}
			}
			ratio := rig.ToLeast(c.micros)
			return append(cells, rig.Ratio(ratio, op.aim), fmt.Sprintf("%.2f", ratio*c.inKernel), fmt.Sprintf("%.2f", op.aim))
		}})
}

func tenfold(r *rig.Rig) {
	compare(r, comparison{mark: "bench-tenfold", scales: []int{1, 10}, keys: 100_000, members: 20_000,
		rows: "^([GS]ET 16?$|MGET|INCR|SETRANGE|EXPIRE|DEL|HSET|HGETALL|L|SADD|Z|PFADD|X|PUBLISH)", // those whose data grows
		header: func([]string) []string {
			return []string{"Skein", "more at ten times", "least of the peers", "ratio to the best, before and after"}
		},
		row: func(_ operation, c costs) []string {
			small, large := c.micros[:len(c.micros)/2], c.micros[len(c.micros)/2:]
			least := math.Inf(1)
			for i := 1; i < len(small); i++ {
				least = min(least, large[i]-small[i])
			}
			more := fmt.Sprintf("%.2f", large[0]-small[0])
			if large[0]-small[0] > max(least, small[0]/10) { // less than a tenth is noise
				more = "**" + more + "**"
			}
			return []string{fmt.Sprintf("%.2f", small[0]), more, fmt.Sprintf("%.2f", least),
				fmt.Sprintf("%.2f, %.2f", rig.ToLeast(small), rig.ToLeast(large))}
		}})
}
