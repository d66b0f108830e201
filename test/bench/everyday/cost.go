package everyday

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/skeindb/skein/test/bench/rig"
)

const (
	keys      = 2000
	valueSize = 200
)

// request returns a GET or a SET of one of the keys that redis-benchmark uses.
func request(command string, i int) []string {
	args := []string{command, fmt.Sprintf("key:%012d", i%keys)}
	if command == "SET" {
		args = append(args, strings.Repeat("x", valueSize))
	}
	return args
}

// A meter returns how much of something the nodes use during work.
type meter func(nodes []*rig.Server, work func()) float64

// difference is the meter for a counter of each process.
func difference(read func(*rig.Server) float64) meter {
	return func(nodes []*rig.Server, work func()) (used float64) {
		for _, n := range nodes {
			used -= read(n)
		}
		work()
		for _, n := range nodes {
			used += read(n)
		}
		return used
	}
}

// A load returns the meter's result for one request.
type load func(target, meter) float64

// loads makes loads that last for about n milliseconds.
type loads struct {
	*rig.Rig
	n int
}

func (l loads) light(command string) load {
	return func(t target, m meter) float64 {
		conns, closeAll := t.dialMany(20)
		defer closeAll()
		return m(t.nodes, func() {
			began := time.Now()
			for i := range l.n {
				sleepUntil(began.Add(time.Duration(i) * time.Millisecond))
				conns[i%len(conns)].do(t.commands(command, i)...)
			}
		}) / float64(l.n)
	}
}

func (l loads) busy(command string) load {
	return func(t target, m meter) float64 {
		n := 30 * l.n
		argv := []string{"env", "OPENSSL_CONF=/dev/null", "redis-benchmark", "-q", "-p", t.port, "-t", command,
			"-n", strconv.Itoa(n), "-r", strconv.Itoa(keys), "-d", strconv.Itoa(valueSize)}
		if t.tls {
			argv = append(argv, "--tls", "--insecure")
		}
		return m(t.nodes, func() { l.Client(argv...) }) / float64(n)
	}
}

// busyConfirmed is a busy load of SET that can include WAIT, which redis-benchmark cannot send.
func (l loads) busyConfirmed(t target, m meter) float64 {
	conns, closeAll := t.dialMany(50)
	defer closeAll()
	each := 30 * l.n / len(conns)

	return m(t.nodes, func() {
		var clients sync.WaitGroup
		for n, c := range conns {
			clients.Go(func() {
				for i := range each {
					c.do(t.commands("SET", n*each+i)...)
				}
			})
		}
		clients.Wait()
	}) / float64(each*len(conns))
}

func (l loads) fresh(t target, m meter) float64 {
	return m(t.nodes, func() {
		for i := range l.n {
			c := t.dial()
			c.do(request("GET", i))
			c.Close()
		}
	}) / float64(l.n)
}

// idle counts a second as a request. Some work is done once a second.
func idle(t target, m meter) float64 { return m(t.nodes, func() { time.Sleep(time.Second) }) }

// Cost measures CPU time, system calls and wake-ups for each request.
func Cost(r *rig.Rig) {
	r.ServerCores, r.ClientCores = "", ""
	rounds := r.Flags.Int("rounds", 7, "rounds, of which the median is taken")
	requests := r.Flags.Int("requests", 500, "requests of a measurement at a light load; a busy one has 30 times as many")
	only := r.Flags.String("rows", ".", "a regular expression that selects rows")
	r.Parse("--rounds=1", "--requests=100")
	chosen, s, l := rig.Must(regexp.Compile(*only)), newSetups(r), loads{r, *requests}

	var plain, secure, file, async, unconfirmed, primary, replica []target
	for _, p := range r.Programs() {
		a, b := s.one(p)
		c, d := s.three(p, func(port string) string { return port })
		file, async, unconfirmed = append(file, s.withFile(p, 0)), append(async, s.withFile(p, 2)), append(unconfirmed, c)
		c.waits, d.waits = !isSkein(p), !isSkein(p)
		plain, secure, primary, replica = append(plain, a), append(secure, b), append(primary, c), append(replica, d)
	}
	wide := slices.Clone(plain)
	wide[0], _ = s.one(r.Skein.Under("env", "GOMAXPROCS=16"))
	for _, t := range slices.Concat(plain, file, async, primary, wide[:1]) {
		t.nodes[0].Fill(func(send func(...string)) {
			for i := range keys {
				send(request("SET", i)...)
			}
		})
	}

	cpu := difference(func(n *rig.Server) float64 { return n.CPUNanos() / 1000 })
	rig.Caption("A light load is 1,000 requests a second over 20 connections, and a busy one is 50 connections without a pause. Values have %v bytes. "+
		"Each row shows the round with the median ratio, of %v. The last two columns count for one request, in the order of the servers.", valueSize, *rounds)
	r.Comparison("µs of all nodes", "System calls", "Wake-ups")
	for _, row := range []struct {
		name    string
		targets []target
		load    load
	}{
		{"Light GET", plain, l.light("GET")},
		{"Light SET", plain, l.light("SET")},
		{"Busy GET", plain, l.busy("GET")},
		{"Busy SET", plain, l.busy("SET")},
		{"Busy GET, GOMAXPROCS=16", wide, l.busy("GET")},
		{"A connection for each GET", plain, l.fresh},
		{"TLS, light GET", secure, l.light("GET")},
		{"TLS, busy GET", secure, l.busy("GET")},
		{"With the file, light SET", file, l.light("SET")},
		{"With the file, busy SET", file, l.busy("SET")},
		{"With the file and two replicas, light SET", async, l.light("SET")},
		{"With the file and two replicas, busy SET", async, l.busy("SET")},
		{"Three nodes, light SET", primary, l.light("SET")},
		{"Three nodes, busy SET", primary, l.busyConfirmed},
		{"Three nodes, light SET, peers without WAIT", unconfirmed, l.light("SET")},
		{"Three nodes, light forwarded GET", replica, l.light("GET")},
		{"Three nodes, busy forwarded SET", replica, l.busyConfirmed},
		{"Three nodes, an idle second", primary, idle},
	} {
		if !chosen.MatchString(row.name) {
			continue
		}
		round := func(m meter) []float64 {
			return rig.Each(row.targets, func(t target) float64 { return row.load(t, m) })
		}
		counts := func(m meter) string { return strings.Join(rig.Numbers(round(m)...), " / ") }
		var times [][]float64
		for range *rounds {
			times = append(times, round(cpu))
		}
		rig.Lower(row.name, rig.MedianRound(times), counts(r.SystemCalls), counts(difference((*rig.Server).WakeUps)))
	}
}
