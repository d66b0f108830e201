package main

import (
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/skeindb/skein/test/bench/rig"
)

// p99During returns the p99 latency in ms of a client that sends GET and SET by turns while work
// runs, with a pause of a millisecond after each reply.
func p99During(c rig.Cluster, keys int, value func() string, work func()) float64 {
	var latencies []time.Duration
	var stop atomic.Bool
	conns := map[string]*rig.Server{}
	for _, n := range c.Nodes {
		conns[n.Addr()] = n.Reconnect()
	}
	done := make(chan error, 1)
	go func() {
		var err error
		for i := 0; err == nil && !stop.Load(); i++ {
			args := []string{"GET", "key:" + itoa(rand.IntN(keys))}
			if i%2 == 0 {
				args = []string{"SET", args[1], value()}
			}
			began := time.Now()
			err = follow(conns, c.Primaries[c.Shard(args[1])].Addr(), args)
			latencies = append(latencies, time.Since(began))
			time.Sleep(time.Millisecond)
		}
		done <- err
	}()
	work()
	stop.Store(true)
	rig.Check(<-done)
	slices.Sort(latencies)
	return latencies[len(latencies)*99/100].Seconds() * 1000
}

// follow runs a command at the node with an address, and follows redirects.
func follow(conns map[string]*rig.Server, addr string, args []string) error {
	for {
		reply, err := conns[addr].Try(args...)
		if err == nil || !strings.HasPrefix(reply.Text(), "MOVED ") {
			return err
		}
		addr = strings.Fields(reply.Text())[2]
	}
}
