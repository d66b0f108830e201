package main

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"time"

	"github.com/skeindb/skein/test/bench/rig"
)

// situation is a row of the benchmark of servers in the states in which they really run.
type situation struct {
	name    string
	args    []string
	measure func(s *rig.Server) float64
}

var (
	lruCache = []string{"--maxmemory", "100mb", "--maxmemory-policy", "allkeys-lru"}
	lfuCache = []string{"--maxmemory", "100mb", "--maxmemory-policy", "allkeys-lfu"}
)

var situations = []situation{
	{"resident MB after value sizes shift, 80 MB of data", nil, afterShift},
	{"resident MB after value sizes shift, `maxmemory 100mb`", lfuCache, cacheAfterShift},
	{"µs per pipelined SET that evicts", lruCache, evictingSet},
	{"misses per 100 reads of a Zipf trace at 100 MB resident, LRU", lruCache, zipfMisses},
	{"misses per 100 reads of a Zipf trace at 100 MB resident, LFU", lfuCache, zipfMisses},
	{"% of a core while 1,100 keys a second expire", nil, idleExpiry},
	{"SET under an unreached `maxmemory`, as a multiple of a plain SET", nil, unreachedLimit},
}

func running(r *rig.Rig) {
	rows := r.Flags.String("rows", ".", "a regular expression for the rows")
	r.Parse()
	r.PinSelf()
	wanted := rig.Must(regexp.Compile(*rows))
	r.Comparison("Lower is better")
	for _, row := range situations {
		if !wanted.MatchString(row.name) {
			continue
		}
		rig.Lower(row.name, rig.Each(r.Programs(), func(p rig.Program) float64 {
			s := r.Start(p, row.args...)
			if _, err := s.Try("CONFIG", "SET", "activedefrag", "yes", "active-defrag-ignore-bytes", "8mb"); err != nil {
				rig.Progress("%s runs without a defragmenter", p.Name)
			}
			defer s.Kill()
			return row.measure(s)
		}))
	}
	if wanted.MatchString("defragmenter") {
		defrag(r)
	}
}

const megabyte = 1 << 20

// settled returns the resident megabytes once they have not fallen for ten seconds.
func settled(s *rig.Server) float64 {
	least := s.Resident()
	for since := time.Now(); time.Since(since) < 10*time.Second; time.Sleep(500 * time.Millisecond) {
		if now := s.Resident(); now < least*0.99 {
			least, since = now, time.Now()
		}
	}
	return s.Resident() / megabyte
}

var shiftingSizes = []int{100, 200, 300, 500, 700, 1000, 1500, 2000}

// afterShift writes 100 MB of each size in turn, and keeps a random tenth of it.
func afterShift(s *rig.Server) float64 {
	rnd := rand.New(rand.NewPCG(1, 1))
	for _, size := range shiftingSizes {
		keys := 100_000_000 / (size + 30)
		setKeys(s, itoa(size), keys, text(size))
		s.Fill(func(send func(...string)) {
			for i := range keys {
				if rnd.IntN(10) > 0 {
					send("DEL", fmt.Sprintf("%d:%012d", size, i))
				}
			}
		})
	}
	return settled(s)
}

// cacheAfterShift writes 100 MB of each size in turn, and reads a twentieth of it so that it stays.
func cacheAfterShift(s *rig.Server) float64 {
	for _, size := range shiftingSizes {
		value := text(size)
		s.FillRefusable("OOM", func(send func(...string)) {
			for i := range 100_000_000 / (size + 30) {
				key := fmt.Sprintf("%d:%012d", size, i)
				if send("SET", key, value); i%20 == 0 {
					send("GET", key)
				}
			}
		})
	}
	return settled(s)
}

// microsPerSet sends n pipelined SET, and returns the CPU time of each.
func microsPerSet(s *rig.Server, n, keys int) float64 {
	before := s.CPUNanos()
	s.Benchmark("-t", "set", "-n", itoa(n), "-r", itoa(keys), "-d", "200", "-c", "10", "-P", "32", "-q")
	return (s.CPUNanos() - before) / float64(n) / 1000
}

func evictingSet(s *rig.Server) float64 {
	var rounds []float64
	for range 6 {
		rounds = append(rounds, microsPerSet(s, 500_000, 1_000_000_000))
	}
	return rig.Median(rounds[1:]) // the first one fills the cache
}

func unreachedLimit(s *rig.Server) float64 {
	var ratios []float64
	for range 10 {
		s.Do("CONFIG", "SET", "maxmemory", "0")
		plain := microsPerSet(s, 500_000, 100_000)
		s.Do("CONFIG", "SET", "maxmemory", "10gb")
		ratios = append(ratios, microsPerSet(s, 500_000, 100_000)/plain)
	}
	return rig.Median(ratios[1:])
}

// zipfMisses reads through the cache, and stores a value of 500 bytes after each miss. While the cache
// warms up, maxmemory is adjusted until the process has 100 MB resident. All servers get the trace at the
// same pace, because they record accesses by the second.
func zipfMisses(s *rig.Server) float64 {
	const perSecond, target = 50_000, 100 * megabyte
	script := s.Do("SCRIPT", "LOAD", "if not redis.call('GET', KEYS[1]) then redis.call('SET', KEYS[1], ARGV[1]) end").Text()
	zipf, value := rand.NewZipf(rand.New(rand.NewPCG(1, 1)), 1.01, 1, 5_000_000), text(500)
	play := func(seconds int) {
		for range seconds {
			next := time.Now().Add(time.Second)
			s.Fill(func(send func(...string)) {
				for range perSecond {
					send("EVALSHA", script, "1", fmt.Sprint("key:", zipf.Uint64()), value)
				}
			})
			time.Sleep(time.Until(next))
		}
	}
	for range 10 {
		limit := s.Info("used_memory") + target - s.Resident()
		s.Do("CONFIG", "SET", "maxmemory", itoa(int(limit)))
		play(3)
	}
	hits, misses := s.Info("keyspace_hits"), s.Info("keyspace_misses")
	play(20)
	hits, misses = s.Info("keyspace_hits")-hits, s.Info("keyspace_misses")-misses
	rig.Progress("%.0f keys in %.1f MB resident", float64(s.Do("DBSIZE").Int), s.Resident()/megabyte)
	return 100 * misses / (hits + misses)
}

// idleExpiry stores a million keys in 1,000 slots, which expire evenly over a quarter of an hour.
func idleExpiry(s *rig.Server) float64 {
	s.Fill(func(send func(...string)) {
		for i := range 1_000_000 {
			send("SET", fmt.Sprintf("{shop%d}:%d", i/1000, i), "v", "PX", itoa(1+i*7919%900_000))
		}
	})
	time.Sleep(5 * time.Second)
	before, began := s.CPUNanos(), time.Now()
	time.Sleep(60 * time.Second)
	return 100 * (s.CPUNanos() - before) / float64(time.Since(began))
}
