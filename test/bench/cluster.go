package main

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/skeindb/skein/test/bench/rig"
)

// safe measures SET on one primary with two replicas, with and without cluster-safe-writes by turns.
func safe(r *rig.Rig) {
	rounds := r.Flags.Int("rounds", 9, "rounds of each kind")
	r.Parse()
	var nodes []*rig.Server
	for range 3 {
		nodes = append(nodes, r.StartNode(r.Skein, "--cluster-node-timeout", "5000"))
	}
	primary := nodes[0]
	primary.Do("CLUSTER", "ADDSLOTSRANGE", "0", "16383")
	for _, n := range nodes[1:] {
		n.Do("CLUSTER", "MEET", "127.0.0.1", primary.Port, primary.Do("CONFIG", "GET", "cluster-port").Elems[1].Text())
		n.AwaitText("OK", "CLUSTER", "REPLICATE", primary.Do("CLUSTER", "MYID").Text())
		n.AwaitText("master_link_status:up", "INFO", "replication")
	}
	primary.AwaitText("cluster_state:ok", "CLUSTER", "INFO")

	// The columns of redis-benchmark --csv.
	const perSecond, medianMs, longestMs = 1, 4, 7
	measure := func(column int, args string) float64 {
		out := primary.Benchmark(strings.Fields("-t set -d 64 -r 100000 --csv " + args)...)
		return rig.Must(strconv.ParseFloat(strings.Trim(strings.Split(out[strings.LastIndex(out, `"SET"`):], ",")[column], `"`), 64))
	}
	rows := []struct {
		name    string
		column  int
		args    string
		results [2][]float64 // off, safe
	}{
		{name: "50 clients, 16 in a pipeline, per second", column: perSecond, args: "-c 50 -P 16 -n 400000"},
		{name: "50 clients, per second", column: perSecond, args: "-c 50 -n 60000"},
		{name: "1 client, median latency in ms", column: medianMs, args: "-c 1 -n 5000"},
	}
	for range *rounds {
		for mode, value := range []string{"no", "yes"} {
			for _, n := range nodes {
				n.Do("CONFIG", "SET", "cluster-safe-writes", value)
			}
			if value == "yes" {
				primary.AwaitText("cluster_safe_members:2", "CLUSTER", "INFO")
			}
			for i := range rows {
				rows[i].results[mode] = append(rows[i].results[mode], measure(rows[i].column, rows[i].args))
			}
		}
	}
	var t rig.Table
	t.Header(fmt.Sprintf("SET, medians of %d", *rounds), "off", "safe", "ratio")
	for _, row := range rows {
		var ratios []float64 // of neighbouring runs, because the machine's speed drifts
		for i, off := range row.results[0] {
			ratios = append(ratios, row.results[1][i]/off)
		}
		t.Row(row.name, fmt.Sprintf("%.6g", rig.Median(row.results[0])), fmt.Sprintf("%.6g", rig.Median(row.results[1])), fmt.Sprintf("%.2f", rig.Median(ratios)))
	}
	time.AfterFunc(time.Second, nodes[2].Kill)
	fmt.Printf("Longest latency when a replica is killed: %v ms\n", measure(longestMs, "-c 1 -n 60000"))
}

// rebalance measures how long three primaries take to give an empty fourth its share: peers with
// redis-cli --cluster rebalance, and Skein with skein cluster rebalance.
func rebalance(r *rig.Rig) {
	keys := r.Flags.Int("keys", 4_300_000, "keys in the cluster; the defaults take 2 GB of memory")
	size := r.Flags.Int("size", 400, "bytes of a value")
	r.Parse("--keys=430000")
	var t rig.Table
	t.Header("", "MB", "keys moved", "seconds", "times Skein's")
	value := text(*size)
	var ours time.Duration
	for i, p := range r.Programs() {
		var nodes []*rig.Server
		for range 4 {
			nodes = append(nodes, r.StartNode(p))
		}
		settle := func(nodes []*rig.Server) {
			for _, n := range nodes {
				n.AwaitText("cluster_known_nodes:"+itoa(len(nodes)), "CLUSTER", "INFO")
				n.AwaitText("cluster_state:ok", "CLUSTER", "INFO")
			}
		}
		first := nodes[0].Addr()
		r.Client("redis-cli", "--cluster", "create", first, nodes[1].Addr(), nodes[2].Addr(), "--cluster-yes")
		settle(nodes[:3])
		rig.Check(fillCluster(first, *keys, func() string { return value }))
		r.Client("redis-cli", "--cluster", "add-node", nodes[3].Addr(), first)
		settle(nodes)
		used := 0.0
		for _, n := range nodes {
			used += n.Info("used_memory")
		}
		began := time.Now()
		if i == 0 {
			r.Client(p.Path(), "cluster", "rebalance", "--yes", first)
		} else {
			r.Client("redis-cli", "--cluster", "rebalance", first, "--cluster-use-empty-masters")
		}
		took := time.Since(began)
		ours = cmp.Or(ours, took)
		t.Row(p.Name, fmt.Sprintf("%.0f", used/1e6), fmt.Sprint(nodes[3].Do("DBSIZE").Int), fmt.Sprintf("%.1f", took.Seconds()), fmt.Sprintf("%.1f", took.Seconds()/ours.Seconds()))
		for _, n := range nodes {
			n.Kill()
		}
	}
}

// fillCluster writes keys to all slots; redis-benchmark --cluster would use only a few.
func fillCluster(addr string, keys int, value func() string) error {
	const writers, batch = 4, 3000
	client := redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{addr}})
	defer client.Close()
	errs := make([]error, writers)
	var wg sync.WaitGroup
	for w := range writers {
		wg.Go(func() {
			for i := w * batch; i < keys && errs[w] == nil; i += writers * batch {
				pipe := client.Pipeline()
				for k := i; k < min(i+batch, keys); k++ {
					pipe.Set(context.Background(), fmt.Sprint("key:", k), value(), 0)
				}
				_, errs[w] = pipe.Exec(context.Background())
			}
		})
	}
	wg.Wait()
	for _, err := range errs {
		if err != nil {
			return err
		}
	}
	return nil
}
