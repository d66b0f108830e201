package main

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/skeindb/skein/test/bench/rig"
)

// defrag measures what the defragmenter, at its greatest effort, adds to the slowest GETs of a server with one core.
func defrag(r *rig.Rig) {
	const keys = 4_000_000 // two thirds are deleted
	s := r.Start(r.Skein, "--activedefrag", "no")
	setKeys(s, "key", keys, text(100))
	s.Fill(func(send func(...string)) {
		for i := range keys {
			if i%3 != 0 {
				send("DEL", fmt.Sprintf("key:%012d", i))
			}
		}
	})
	slowGET := func() (millis float64) {
		var times []float64
		for end := time.Now().Add(500 * time.Millisecond); time.Now().Before(end); time.Sleep(50 * time.Microsecond) {
			began := time.Now()
			s.Do("GET", "key:000000000000")
			times = append(times, time.Since(began).Seconds()*1000)
		}
		slices.Sort(times)
		return times[len(times)*999/1000]
	}
	var off, on []float64
	for range 7 {
		off = append(off, slowGET())
		s.Do("CONFIG", "SET", "activedefrag", "yes")
		moved := s.Info("active_defrag_hits")
		if ms := slowGET(); s.Info("active_defrag_hits") > moved {
			on = append(on, ms)
		}
		s.Do("CONFIG", "SET", "activedefrag", "no")
	}
	if len(on) == 0 {
		rig.Check(errors.New("the defragmenter has moved nothing"))
	}
	rig.Caption("p99.9 of GET: %.2f ms without the defragmenter, %.2f ms with it (medians of %v and %v rounds)", rig.Median(off), rig.Median(on), len(off), len(on))
}
