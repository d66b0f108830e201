package main

import (
	"math"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/skeindb/skein/test/bench/rig"
)

// fullSync adds a replica to a primary that is offered writes at a fixed rate. It ends when the replica
// is less than a tenth of a second behind.
func fullSync(r *rig.Rig) {
	keys := r.Flags.Int("keys", 1_000_000, "keys, with values of 1,000 bytes of random text")
	rate := r.Flags.Int("rate", 60_000, "SETs that are offered each second")
	limit := r.Flags.Duration("limit", 30*time.Second, "when to give up")
	r.ServerCores, r.ClientCores = "", ""
	r.Parse("--keys=20000", "--rate=2000", "--limit=3s")
	const size, step, maxLate = 1000, 5 * time.Millisecond, 250 * time.Millisecond
	value := randomValues(size)
	var shares, syncs, times, buffers []float64
	for _, p := range r.Programs() {
		primary, replica := r.Start(p, "--repl-diskless-sync-delay", "0"), r.Start(p)
		primary.Fill(func(send func(...string)) {
			for i := range *keys {
				send("SET", "key:"+itoa(i), value())
			}
		})
		replica.Do("REPLICAOF", "127.0.0.1", primary.Port)
		// The replica is asked beside the writer, because it may take long to answer.
		states, over := make(chan string), make(chan struct{})
		go func() {
			for {
				time.Sleep(250 * time.Millisecond)
				info, _ := replica.Try("INFO", "replication")
				select {
				case states <- info.Text():
				case <-over:
					return
				}
			}
		}()
		began, served, peak, caughtUp := time.Now(), 0, 0.0, false
		for due := began; !caughtUp && time.Since(began) < *limit; due = due.Add(step) {
			if time.Since(due) > maxLate { // the writes of this step count as not served
				continue
			}
			time.Sleep(time.Until(due))
			primary.Fill(func(send func(...string)) {
				for range *rate / int(time.Second/step) {
					send("SET", "key:"+itoa(rand.IntN(*keys)), value())
					served++
				}
			})
			select {
			case state := <-states:
				peak = max(peak, primary.Info("mem_total_replication_buffers"))
				caughtUp = strings.Contains(state, "master_link_status:up") &&
					primary.Info("master_repl_offset")-rig.NumberAfter(state, "slave_repl_offset:") < float64(*rate*size/10)
			default:
			}
		}
		seconds := time.Since(began).Seconds()
		close(over)
		shares = append(shares, min(100, 100*float64(served)/seconds/float64(*rate)))
		if !caughtUp {
			seconds = math.Inf(1)
		}
		syncs, times, buffers = append(syncs, primary.Info("sync_full")), append(times, seconds), append(buffers, peak/megabyte)
		replica.Kill()
		primary.Shutdown()
	}
	rig.Caption("A replica joins a primary with %v values of %v bytes, which is offered %v `SET` a second; writes that are %v late are dropped. "+
		"All share the cores. The single run ends when the replica has caught up, or after %v.", *keys, size, *rate, maxLate, *limit)
	r.Comparison("")
	rig.Higher("% of writes served ↑", shares)
	rig.Lower("Full syncs begun", syncs)
	rig.Lower("Seconds to catch up", times)
	rig.Lower("Primary's buffers, peak MB", buffers)
}
