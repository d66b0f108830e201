package main

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"time"

	"github.com/skeindb/skein/test/bench/rig"
)

// load measures the time from the start of a process to the first PING that is not answered with
// LOADING. Every server loads the file that Skein wrote and the one that the first peer wrote.
func load(r *rig.Rig) {
	keys := r.Flags.Int("keys", 5_000_000, "keys")
	size := r.Flags.Int("size", 64, "bytes of a value")
	data := r.Flags.String("data", "strings", "strings, or mixed: a fifth as many keys, of all types")
	form := r.Flags.String("form", "rdb", "rdb, or aof: an append-only file with all the commands")
	rounds := r.Flags.Int("rounds", 5, "rounds, of which the median is taken")
	r.ServerCores = ""
	r.Parse("--keys=300000", "--rounds=3")
	r.NeedPeer()
	generate := map[string]func(send func(...string), keys int, value func() string, rnd *rand.Rand){"strings": someStrings, "mixed": mixedTypes}[*data]
	if generate == nil || *form != "rdb" && *form != "aof" {
		rig.Check(errors.New("--data must be strings or mixed, and --form rdb or aof"))
	}

	var t rig.Table
	for _, writer := range r.Programs()[:2] {
		args := []string{"--dir", rig.Must(os.MkdirTemp(r.Dir, "files-"))}
		if *form == "aof" {
			args = append(args, "--appendonly", "yes", "--auto-aof-rewrite-percentage", "0")
		}
		s := r.Start(writer, args...)
		rnd := rand.New(rand.NewPCG(7, 7))
		var pool []byte // random text, which compresses as real values do
		for len(pool) < 32000+*size {
			pool = fmt.Appendf(pool, "%08x", rnd.Uint32())
		}
		s.Fill(func(send func(...string)) {
			generate(send, *keys, func() string { return string(pool[rnd.IntN(32000):][:*size]) }, rnd)
		})
		have := s.Do("DBSIZE").Int
		if *form == "rdb" {
			s.Do("SAVE")
		}
		s.Shutdown()

		results := make([][3][]float64, len(r.Programs()))
		for range *rounds {
			for i, p := range r.Programs() {
				began := time.Now()
				s := r.Start(p, args...)
				for k, v := range []float64{time.Since(began).Seconds(), s.Info("used_memory") / 1e6, s.Resident() / 1e6} {
					results[i][k] = append(results[i][k], v)
				}
				if n := s.Do("DBSIZE").Int; n != have {
					rig.Check(fmt.Errorf("%s has loaded %d keys of %d", p.Name, n, have))
				}
				s.Shutdown()
			}
		}
		t.Header(fmt.Sprintf("%d keys, written by %s", have, writer.Name), "seconds", "ratio to "+r.Peers[0].Name, "used MB", "resident MB")
		for i, name := range r.Names() {
			median := func(k int) float64 { return rig.Median(results[i][k]) }
			t.Row(name, fmt.Sprintf("%.3f", median(0)), fmt.Sprintf("%.2f", median(0)/rig.Median(results[1][0])), fmt.Sprintf("%.1f", median(1)), fmt.Sprintf("%.1f", median(2)))
		}
	}
}

func someStrings(send func(...string), keys int, value func() string, _ *rand.Rand) {
	for i := range keys {
		send("SET", fmt.Sprintf("key:%012d", i), value())
	}
}

// mixedTypes makes, of every ten keys, three strings (one with an expiry), two hashes, two sorted sets,
// a set, a list and a stream. One collection in a thousand is big.
func mixedTypes(send func(...string), keys int, value func() string, rnd *rand.Rand) {
	for i := range keys / 5 {
		key, elements := "k"+itoa(i), 1+rnd.IntN(20)
		if i%10 < 3 {
			elements = 1
		} else if rnd.IntN(1000) == 0 {
			elements = 2000
		}
		for j := range elements {
			switch field := "f" + itoa(rnd.IntN(1_000_000)); i % 10 {
			case 0, 1:
				send("SET", key, value())
			case 2:
				send("SETEX", key, "1000000", value())
			case 3, 4:
				send("HSET", key, field, value())
			case 5, 6:
				send("ZADD", key, fmt.Sprint(float64(rnd.IntN(1_000_000))/8), field)
			case 7:
				send("SADD", key, value())
			case 8:
				send("RPUSH", key, value())
			case 9:
				send("XADD", key, itoa(j+1)+"-1", field, value())
			}
		}
	}
}
