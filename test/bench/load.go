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
// LOADING. Every server loads its own files, because Redis and Valkey cannot read each other's.
func load(r *rig.Rig) {
	keys := r.Flags.Int("keys", 1_000_000, "keys")
	size := r.Flags.Int("size", 64, "bytes of a value")
	data := r.Flags.String("data", "strings", "strings, or mixed: a fifth as many keys, of all types")
	rounds := r.Flags.Int("rounds", 3, "rounds, of which the median is taken")
	r.ServerCores = ""
	r.Parse("--keys=20000", "--rounds=1")
	generate := map[string]func(send func(...string), keys int, value func() string, rnd *rand.Rand){"strings": someStrings, "mixed": mixedTypes}[*data]
	if generate == nil {
		rig.Check(errors.New("--data must be strings or mixed"))
	}

	type saved struct {
		program rig.Program
		dir     string
		keys    int64
	}
	all := make([]saved, len(r.Programs()))
	rig.Together(r.Programs(), func(i int, p rig.Program) {
		p = p.With("--auto-aof-rewrite-percentage", "0")
		dir := rig.Must(os.MkdirTemp(r.Dir, "files-"))
		s := r.Start(p, "--dir", dir, "--appendonly", "yes")
		s.Fill(func(send func(...string)) { generate(send, *keys, randomValues(*size), rand.New(rand.NewPCG(7, 7))) })
		all[i] = saved{p, dir, s.Do("DBSIZE").Int}
		s.Do("SAVE")
		s.Shutdown()
	})
	rig.Caption("Time from the start of a server to its first answer, with %v keys and values of %v bytes in its own files, on all cores; median of %v rounds.", int(all[0].keys), *size, *rounds)
	r.Comparison("Seconds")
	for _, form := range []struct{ name, appendOnly string }{{"Snapshot", "no"}, {"Append-only file", "yes"}} {
		rig.Lower(form.name, rig.ByTurns(*rounds, all, func(files saved) float64 {
			began := time.Now()
			s := r.Start(files.program, "--dir", files.dir, "--appendonly", form.appendOnly)
			defer s.Shutdown()
			if n := s.Do("DBSIZE").Int; n != files.keys {
				rig.Check(fmt.Errorf("%s has loaded %d keys of %d", files.program.Name, n, files.keys))
			}
			return time.Since(began).Seconds()
		}))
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
