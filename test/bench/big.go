package main

import (
	"fmt"
	"os"
	"time"

	"github.com/skeindb/skein/test/bench/rig"
)

// bigLoad shows how the start of Skein grows with the data, and what the server costs afterwards while it is idle.
func bigLoad(r *rig.Rig) {
	most := r.Flags.Int("keys", 30_000_000, "keys of the second row; the first has a tenth")
	window := r.Flags.Duration("time", 10*time.Second, "how long to measure the idle server")
	r.ServerCores = ""
	r.Parse("--keys=200000", "--time=1s")
	rig.Caption("One start of Skein from a snapshot with values of 16 bytes, half of which expire after more than a day. The idle server is measured for %v.", *window)
	rig.Header("Keys", "Seconds", "Cores used", "Idle afterwards, % of a core")
	dir := rig.Must(os.MkdirTemp(r.Dir, "files-"))
	s, keys, value := r.Start(r.Skein, "--dir", dir), 0, text(16)
	for _, want := range []int{*most / 10, *most} {
		s.Fill(func(send func(...string)) {
			for ; keys < want; keys++ {
				if keys%2 == 0 {
					send("SET", "key:"+itoa(keys), value)
				} else {
					send("SETEX", "key:"+itoa(keys), itoa(90_000+keys%9000), value)
				}
			}
		})
		s.Do("SAVE")
		s.Shutdown()
		began := time.Now()
		s = r.Start(r.Skein, "--dir", dir)
		took, busy := time.Since(began), s.CPUNanos()
		if n := int(s.Do("DBSIZE").Int); n != keys {
			rig.Check(fmt.Errorf("%d of %d keys were loaded", n, keys))
		}
		time.Sleep(*window)
		rig.Figures(rig.Thousands(keys), took.Seconds(), busy/float64(took), 100*(s.CPUNanos()-busy)/float64(*window))
	}
}
