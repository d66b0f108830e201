// Package save measures what BGSAVE costs the clients that write meanwhile. It fills a server and writes
// to it as fast as it can, first without and then during a save.
package save

import (
	"bufio"
	"bytes"
	"cmp"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/skeindb/skein/test/bench/rig"
)

// bench is the benchmark's settings, and the server that is being measured.
type bench struct {
	keys, size, conns int
	quiet             time.Duration
	server            *rig.Server
}

// Run runs the benchmark on one server after the other.
func Run(r *rig.Rig) {
	var b bench
	r.Flags.IntVar(&b.keys, "keys", 1_000_000, "keys")
	r.Flags.IntVar(&b.size, "size", 400, "bytes of a value")
	r.Flags.IntVar(&b.conns, "conns", 50, "connections that write")
	r.Flags.DurationVar(&b.quiet, "quiet", 2*time.Second, "how long to measure without a save")
	dir := r.Flags.String("dir", "", "the folder in which the files are written (default: a temporary one)")
	r.Parse("--keys=20000", "--quiet=200ms")
	r.PinSelf()
	var all []result
	for _, p := range r.Programs() {
		files := rig.Must(os.MkdirTemp(cmp.Or(*dir, r.Dir), "bench-save-"))
		defer os.RemoveAll(files)
		b.server = r.Start(p, "--dir", files)
		all = append(all, b.measure())
		b.server.Kill()
	}
	rig.Caption("%v connections overwrite %v values of %v bytes, before and during one `BGSAVE`. Peak memory includes the pages copied for a forked child.", b.conns, b.keys, b.size)
	r.Comparison("")
	rig.Higher("SET/s before ↑", rig.Each(all, func(x result) float64 { return x.before.rate() }))
	rig.Higher("SET/s during ↑", rig.Each(all, func(x result) float64 { return x.during.rate() }))
	rig.Lower("p99.9 ms during", rig.Each(all, func(x result) float64 { return ms(x.during.at(0.999)) }))
	rig.Lower("Resident MB before", rig.Each(all, func(x result) float64 { return x.resident / (1 << 20) }))
	rig.Lower("Peak resident MB", rig.Each(all, func(x result) float64 { return x.peak / (1 << 20) }))
	rig.Lower("Seconds", rig.Each(all, func(x result) float64 { return x.during.took.Seconds() }))
}

// result is what one server has shown.
type result struct {
	before, during *stats
	resident, peak float64 // bytes
}

func (b *bench) measure() result {
	s := b.server
	s.Fill(func(send func(...string)) {
		rnd := rand.New(rand.NewPCG(1, 2))
		v := b.value(rnd)
		for k := range b.keys {
			v[rnd.IntN(len(v))] = byte('a' + k%26)
			send("SET", fmt.Sprintf("key:%012d", k), string(v))
		}
	})
	load := &load{bench: b}
	for i := range b.conns {
		load.wg.Add(1)
		go load.writer(rig.Must(net.Dial("tcp", s.Addr())), uint64(i))
	}
	time.Sleep(b.quiet / 2) // until buffers and caches have their sizes
	before := load.measure(b.quiet, nil)
	resident, peak := s.Resident(), 0.0
	s.Do("BGSAVE")
	during := load.measure(0, func() bool {
		// The pages that a forked child has made the kernel copy are not in the parent's count.
		peak = max(peak, s.Resident()+max(s.Info("current_cow_size"), s.Info("rdb_last_cow_size")))
		return s.Info("rdb_bgsave_in_progress") == 0
	})
	load.stop.Store(true)
	load.wg.Wait()
	rig.Check(load.err)
	return result{before, during, resident, peak}
}

func ms(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }

// command appends SET of key i. The value is text that does not compress well.
func command(dst []byte, i int, value []byte) []byte {
	return fmt.Appendf(dst, "*3\r\n$3\r\nSET\r\n$16\r\nkey:%012d\r\n$%d\r\n%s\r\n", i, len(value), value)
}

func (b *bench) value(rnd *rand.Rand) []byte {
	v := make([]byte, b.size)
	for i := range v {
		v[i] = "0123456789abcdef"[rnd.IntN(16)]
	}
	return v
}

// load is the writers and what they have seen since the last measurement began.
type load struct {
	*bench
	wg   sync.WaitGroup
	stop atomic.Bool

	mu  sync.Mutex
	cur *stats
	err error
}

// stats are latencies: counts by microsecond up to a bound, and the rest.
type stats struct {
	by    [100_000]uint32
	over  uint32
	n     int
	worst time.Duration
	took  time.Duration
}

func (s *stats) rate() float64 { return float64(s.n) / s.took.Seconds() }

// at returns a percentile; beyond the bound the worst stands for all.
func (s *stats) at(p float64) time.Duration {
	want, n := int(p*float64(s.n)), 0
	for us, k := range s.by {
		if n += int(k); n > want {
			return time.Duration(us) * time.Microsecond
		}
	}
	return s.worst
}

// measure collects for a time, or until done says so.
func (l *load) measure(d time.Duration, done func() bool) *stats {
	s := &stats{}
	l.mu.Lock()
	l.cur = s
	l.mu.Unlock()
	start := time.Now()
	if done == nil {
		time.Sleep(d)
	} else {
		for !done() {
			time.Sleep(50 * time.Millisecond)
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.cur, s.took = nil, time.Since(start)
	return s
}

// writer sends one command after the other.
func (l *load) writer(c net.Conn, seed uint64) {
	defer l.wg.Done()
	defer c.Close()
	rnd := rand.New(rand.NewPCG(seed, 3))
	replies := bufio.NewReader(c)
	b := command(nil, 0, l.value(rnd))
	key := b[bytes.Index(b, []byte("key:"))+4:][:12]
	for !l.stop.Load() {
		k := rnd.IntN(l.keys)
		for i := len(key) - 1; i >= 0; i-- {
			key[i] = byte('0' + k%10)
			k /= 10
		}
		start := time.Now()
		_, err := c.Write(b)
		if err == nil {
			_, err = replies.ReadSlice('\n')
		}
		took := time.Since(start)
		l.mu.Lock()
		if err != nil {
			l.err = err
			l.mu.Unlock()
			return
		}
		if s := l.cur; s != nil {
			s.n++
			if us := int(took / time.Microsecond); us < len(s.by) {
				s.by[us]++
			} else {
				s.over++
			}
			s.worst = max(s.worst, took)
		}
		l.mu.Unlock()
	}
}
