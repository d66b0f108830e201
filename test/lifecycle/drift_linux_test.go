package lifecycle

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/skeindb/skein/test/proc"
	"github.com/skeindb/skein/test/workload"
)

var soakTime = flag.Duration("soak", 0, "how long TestDrift and TestEverything each run")

// drift is a measurement that must not grow: its median in the last quarter of the run may exceed that
// of the second quarter by a factor and a constant.
type drift struct {
	name         string
	factor, more float64
	samples      []float64
}

func (d *drift) check(t *testing.T) {
	median := func(quarter int) float64 {
		v := slices.Sorted(slices.Values(d.samples[len(d.samples)*quarter/4 : len(d.samples)*(quarter+1)/4]))
		return v[len(v)/2]
	}
	early, late := median(1), median(3)
	t.Logf("%s: %.1f in the second quarter, %.1f in the last", d.name, early, late)
	if late > early*d.factor+d.more {
		t.Errorf("%s has drifted", d.name)
	}
}

// Goal: a cluster that runs for long does not grow or slow down.
// Method: full caches take values of shifting sizes, expiries and scripts, while slots move and primaries
// hand over. No process restarts, so that leaks add up. The first quarter of the time is warm-up.
func TestDrift(t *testing.T) {
	if *soakTime == 0 {
		t.Skip("make soak runs it")
	}
	c := proc.FormShards(t, []int{1, 1, 1}, "--maxmemory", "24mb", "--maxmemory-policy", "allkeys-lfu", "--appendonly", "yes",
		"--auto-aof-rewrite-min-size", "32mb")
	ctx, cancel := context.WithTimeout(t.Context(), *soakTime)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	client := c.Client()
	for i := range 4 {
		wg.Go(func() {
			if sent, failed := soakLoad(ctx, client, uint64(i)); failed > sent/10 {
				t.Errorf("%d of %d commands failed", failed, sent)
			}
		})
	}
	var whole, single int
	wg.Go(func() { whole, single = workload.Moves(ctx, c, []string{"a", "b", "c", "d", "e", "f"}, 4*time.Second) })

	resident, goroutines := &drift{name: "resident MB", factor: 1.1}, &drift{name: "goroutines", factor: 1.1, more: 10}
	descriptors, latency := &drift{name: "descriptors", factor: 1.1, more: 10}, &drift{name: "p99 of GET in ms", factor: 2, more: 1}
	failovers := 0
	for round := 1; ctx.Err() == nil; round++ {
		var times []float64
		for i := range 200 {
			began := time.Now()
			client.Get(t.Context(), fmt.Sprint("s", i))
			times = append(times, time.Since(began).Seconds()*1000)
			time.Sleep(10 * time.Millisecond)
		}
		slices.Sort(times)
		var bytes, routines, files int64
		for _, n := range c.Nodes {
			open, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", n.PID()))
			if err != nil {
				t.Fatal(err)
			}
			bytes, routines, files = bytes+n.Resident(), routines+n.InfoInt("memory", "mem_go_goroutines"), files+int64(len(open))
		}
		for d, v := range map[*drift]float64{resident: float64(bytes >> 20), goroutines: float64(routines), descriptors: float64(files), latency: times[197]} {
			d.samples = append(d.samples, v)
		}
		if n := c.Nodes[round/5%len(c.Nodes)]; round%5 == 0 && !n.IsPrimary() {
			if _, err := n.Do("CLUSTER", "FAILOVER"); err == nil {
				failovers++
			}
		}
	}
	wg.Wait()
	var evicted, expired int64
	for _, n := range c.Nodes {
		evicted, expired = evicted+n.InfoInt("stats", "evicted_keys"), expired+n.InfoInt("stats", "expired_keys")
	}
	t.Logf("%d failovers asked for, %d atomic and %d key-by-key migrations, %d keys evicted, %d expired", failovers, whole, single, evicted, expired)
	if len(resident.samples) < 8 || failovers == 0 || whole+single == 0 || evicted == 0 || expired == 0 {
		t.Fatal("the run was too short to judge")
	}
	for _, d := range []*drift{resident, goroutines, descriptors, latency} {
		d.check(t)
	}
}

// soakLoad sends about 2,000 commands a second. Failovers and migrations make a few of them fail.
func soakLoad(ctx context.Context, client *redis.ClusterClient, seed uint64) (sent, failed int) {
	const script = "redis.call('HSET', KEYS[1], ARGV[1], ARGV[2]) return redis.call('HLEN', KEYS[1])"
	rnd, began := rand.New(rand.NewPCG(seed, 9)), time.Now()
	for ; ctx.Err() == nil; time.Sleep(20 * time.Millisecond) {
		value := strings.Repeat("v", 400+rnd.IntN(50)+int(time.Since(began)/(5*time.Second))%6*500)
		pipe := client.Pipeline()
		for range 6 {
			key, small := rnd.IntN(1_000_000), rnd.IntN(2000)
			pipe.Set(ctx, fmt.Sprint("s", key), value, 0)
			pipe.Get(ctx, fmt.Sprint("s", small))
			pipe.Set(ctx, fmt.Sprint("e", key), value, time.Duration(100+rnd.IntN(2000))*time.Millisecond)
			pipe.Eval(ctx, script, []string{fmt.Sprint("h", small)}, rnd.IntN(8), value[:100])
			pipe.ZAdd(ctx, fmt.Sprint("z", small), redis.Z{Score: rnd.Float64(), Member: rnd.IntN(20)})
			pipe.XAdd(ctx, &redis.XAddArgs{Stream: fmt.Sprint("x", small%100), MaxLen: 100, Values: []string{"f", value[:100]}})
			pipe.Publish(ctx, "news", key)
		}
		cmds, _ := pipe.Exec(ctx)
		for _, c := range cmds {
			if sent++; c.Err() != nil && c.Err() != redis.Nil {
				failed++
			}
		}
	}
	return sent, failed
}
