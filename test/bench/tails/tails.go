// Package tails measures how long plain GETs take in the worst cases while a server has something big
// to do.
package tails

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"net"
	"os/exec"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/skeindb/skein/test/bench/rig"

	"github.com/skeindb/skein/internal/base/resp"
)

// The flags. A process runs one benchmark.
var (
	keys, conns, core = new(int), new(int), new(int) // core: that of the servers, or -1 if its stalls cannot be measured
	length            = new(time.Duration)
)

// work is something big that a server is given.
type work struct {
	name string
	do   func(c *conn) error // once; it is repeated at a steady pace
	pace time.Duration
}

var works = []work{
	{"GET without background work", nil, 0},
	{"Writes of 1 MB", func(c *conn) error { return c.ask("SET", "big", million) }, 10 * time.Millisecond},
	{"Reads of long lists", func(c *conn) error { return c.ask("LRANGE", "list", "0", "-1") }, 10 * time.Millisecond},
	{"Replacing large sets", remake, 20 * time.Millisecond},
	{"New connections", visit, 2 * time.Millisecond},
	{"Scripts that leave garbage", func(c *conn) error { return c.ask("EVAL", litter, "1", "litter") }, 2 * time.Millisecond},
	{"BGREWRITEAOF", func(c *conn) error { return c.ask("BGREWRITEAOF") }, 0},
	{"Full sync", follow, 0},
}

var million = strings.Repeat("x", 1_000_000)

const litter = "local t = {} for i = 1, 500 do t[i] = {'item' .. i} end return #t"

// Run runs the benchmark on all servers by turns.
func Run(r *rig.Rig) {
	r.Flags.IntVar(keys, "keys", 1_000_000, "keys")
	r.Flags.IntVar(conns, "conns", 10, "connections that send GET")
	r.Flags.DurationVar(length, "time", time.Second, "length of one measurement")
	rounds := r.Flags.Int("rounds", 15, "rounds, of which the median is taken")
	rows := r.Flags.String("rows", "without background|REWRITE|sync", "a regular expression for the rows; . selects all")
	r.ProfileFlag("also show what the core does during Skein's slowest GETs, which slows all servers a little")
	r.Parse("--keys=20000", "--rounds=1", "--time=300ms")
	wanted := rig.Must(regexp.Compile(*rows))

	stalled := "left out"
	var err error
	if *core, err = strconv.Atoi(r.ServerCores); err != nil || exec.Command("chrt", "--fifo", "1", "true").Run() != nil {
		stalled = "included"
		*core = -1
	}
	var servers []*rig.Server
	for _, p := range r.Programs() {
		if *core >= 0 {
			p = p.Under("nice", "-n", "-20") // other programs of the machine go last
		}
		s := r.Start(p, "--repl-diskless-sync-delay", "0")
		s.Do("CONFIG", "SET", "appendonly", "yes")
		servers = append(servers, s)
	}
	r.PinSelf()
	runtime.GOMAXPROCS(4 * *conns) // probes go on while the big work is prepared
	for _, s := range servers {
		rig.Check(cmp.Or(fill(s.Addr()), settle(s.Addr())))
	}

	var profiles [][]string
	rig.Caption("Up to %v `GET` a second go to a server with %v keys and an append-only file; median of %v rounds of %v. "+
		"Each round starts the work anew, so it includes a peer's fork. Nobody writes, and the replica only reads the snapshot. Stalls of the machine are %s.",
		1000**conns, *keys, *rounds, *length, stalled)
	r.Comparison("p99.9 ms")
	for _, w := range works {
		if !wanted.MatchString(w.name) {
			continue
		}
		var slowest [][2]float64
		row := func() { slowest = compare(servers, w, *rounds) }
		if !r.Profile {
			row()
			continue
		}
		samples := slices.DeleteFunc(r.Record(row, "-C", r.ServerCores), func(s rig.Sample) bool {
			return !slices.ContainsFunc(slowest, func(get [2]float64) bool { return get[0] <= s.Time && s.Time <= get[1] })
		})
		profiles = append(profiles, rig.Shares(w.name, servers[0].PID, samples))
	}
	if r.Profile {
		rig.Header(rig.SharesHeader...)
		for _, row := range profiles {
			rig.Row(row...)
		}
	}
}

// compare adds the row for one kind of work. It returns when the slowest GETs of the first server began
// and ended, by perf's clock.
func compare(servers []*rig.Server, w work, rounds int) (slowest [][2]float64) {
	results := make([][]float64, len(servers))
	for range rounds {
		for i, s := range servers {
			gets, err := measure(s.Addr(), w)
			if err = cmp.Or(err, settle(s.Addr())); err != nil {
				rig.Check(fmt.Errorf("%s, %s: %w", s.Addr(), w.name, err))
			}
			results[i] = append(results[i], gets[len(gets)*999/1000].took().Seconds()*1000)
			for _, g := range gets[len(gets)*997/1000:] {
				if i == 0 {
					slowest = append(slowest, [2]float64{uptime(g.from), uptime(g.to)})
				}
			}
		}
	}
	rig.Lower(w.name, rig.Each(results, rig.Median))
	return slowest
}

// measure returns the GETs that were sent while the server did w, the quickest first.
func measure(addr string, w work) ([]span, error) {
	end := time.Now().Add(*length)
	errs := make(chan error, *conns+2)
	var wg sync.WaitGroup
	var stood []span
	wg.Go(func() {
		var err error
		if stood, err = stalls(end); err != nil {
			errs <- err
		}
	})
	all := make([][]span, *conns)
	for i := range all {
		wg.Go(func() {
			var err error
			if all[i], err = probe(addr, end); err != nil {
				errs <- err
			}
		})
	}
	if w.do != nil {
		wg.Go(func() {
			if err := repeat(addr, w, end); err != nil {
				errs <- err
			}
		})
	}
	wg.Wait()
	select {
	case err := <-errs:
		return nil, err
	default:
	}
	gets := undisturbed(slices.Concat(all...), stood)
	if len(gets) == 0 {
		return nil, errors.New("the machine stood still during every GET")
	}
	slices.SortFunc(gets, func(a, b span) int { return cmp.Compare(a.took(), b.took()) })
	return gets, nil
}

// settle waits until a server writes no snapshot, which would be in the way of the next one.
func settle(addr string) error {
	c, err := dial(addr)
	if err != nil {
		return err
	}
	defer c.Close()
	c.SetDeadline(time.Now().Add(time.Minute))
	for r := resp.NewReader(c.r); ; time.Sleep(20 * time.Millisecond) {
		if _, err := io.WriteString(c, "INFO persistence\r\n"); err != nil {
			return err
		}
		info, err := r.Next()
		if err != nil || !strings.Contains(info.Text(), "_in_progress:1") {
			return err
		}
	}
}

// repeat has w done until the end, at its pace.
func repeat(addr string, w work, end time.Time) error {
	c, err := dial(addr)
	if err != nil {
		return err
	}
	defer c.Close()
	for next := time.Now(); time.Now().Before(end); {
		if err := w.do(c); err != nil {
			return err
		}
		if w.pace == 0 {
			return nil
		}
		next = next.Add(w.pace)
		time.Sleep(time.Until(next))
	}
	return nil
}

func remake(c *conn) error {
	args := []string{"SADD", "set"}
	for i := range 10_000 {
		args = append(args, "member:"+strconv.Itoa(i))
	}
	return cmp.Or(c.ask("DEL", "set"), c.ask(args...))
}

func visit(c *conn) error {
	d, err := dial(c.RemoteAddr().String())
	if err != nil {
		return err
	}
	defer d.Close()
	return d.ask("PING")
}

// follow asks for a full sync and reads it as it comes.
func follow(c *conn) error {
	d, err := dial(c.RemoteAddr().String())
	if err != nil {
		return err
	}
	defer d.Close()
	for _, line := range []string{"REPLCONF capa eof capa psync2\r\n", "PSYNC ? -1\r\n"} {
		if _, err := io.WriteString(d, line); err != nil {
			return err
		}
	}
	d.SetReadDeadline(time.Now().Add(*length))
	_, err = io.Copy(io.Discard, d.r)
	if e, ok := err.(net.Error); ok && e.Timeout() {
		return nil
	}
	return err
}

// conn is a connection whose replies are of no interest unless they are errors.
type conn struct {
	net.Conn
	r *bufio.Reader
}

func dial(addr string) (*conn, error) {
	c, err := net.Dial("tcp", addr)
	if err != nil {
		return nil, err
	}
	return &conn{c, bufio.NewReaderSize(c, 64<<10)}, nil
}

func (c *conn) ask(args ...string) error {
	b := fmt.Appendf(nil, "*%d\r\n", len(args))
	for _, a := range args {
		b = fmt.Appendf(b, "$%d\r\n%s\r\n", len(a), a)
	}
	if _, err := c.Write(b); err != nil {
		return err
	}
	return c.skip()
}

// skip reads one reply.
func (c *conn) skip() error {
	head, err := c.r.ReadString('\n')
	if err != nil {
		return err
	}
	n, _ := strconv.Atoi(strings.TrimSpace(head[1:]))
	switch head[0] {
	case '-':
		return fmt.Errorf("%s", strings.TrimSpace(head))
	case '$':
		if n >= 0 {
			_, err = c.r.Discard(n + 2)
		}
	case '*':
		for range n {
			if err := c.skip(); err != nil {
				return err
			}
		}
	}
	return err
}

// fill gives a server its keys.
func fill(addr string) error {
	c, err := dial(addr)
	if err != nil {
		return err
	}
	defer c.Close()
	value := strings.Repeat("v", 100)
	for i := 0; i < *keys; {
		args := []string{"MSET"}
		for range 1000 {
			args = append(args, "key:"+strconv.Itoa(i), value)
			i++
		}
		if err := c.ask(args...); err != nil {
			return err
		}
	}
	args := []string{"RPUSH", "list"}
	for range 10_000 {
		args = append(args, value)
	}
	return c.ask(args...)
}
