package main

import (
	"os"
	"slices"

	"github.com/skeindb/skein/test/bench/rig"
)

// queueTarget is a port that a queue connects to, and the servers that work for it.
type queueTarget struct {
	port    string
	servers []*rig.Server
}

// queueDatabase is the database of the queues. In the cluster it is unsharded.
const queueDatabase = "1"

// jobs measures the servers' CPU time for a job of real queue libraries, from adding it to its completion.
func jobs(r *rig.Rig) {
	count := r.Flags.Int("jobs", 3000, "jobs of a measurement")
	rounds := r.Flags.Int("rounds", 5, "rounds, of which the median is taken")
	r.Parse("--jobs=200", "--rounds=1")
	var targets []queueTarget
	for _, p := range r.Programs() {
		s := r.Start(p)
		targets = append(targets, queueTarget{s.Port, []*rig.Server{s}})
	}
	standalone := len(targets)
	if len(r.Peers) > 0 {
		targets = append(targets, proxyTargets(r)...)
	}

	libraries := []struct {
		name    string
		program []string
		micros  []float64
	}{
		{name: "BullMQ", program: []string{"node", "test/apps/node/bullmq-jobs.js"}},
		{name: "asynq", program: []string{rig.Must(os.Executable()) + "-asynq"}},
	}
	rig.Caption("Ten producers add %v jobs one by one, while ten workers complete them; median of %v rounds. "+
		"With BullMQ, the producers share one connection, and so do the workers.", *count, *rounds)
	r.Comparison("µs per job")
	for i := range libraries {
		l := &libraries[i]
		l.micros = rig.ByTurns(*rounds, targets, func(t queueTarget) float64 {
			before := t.cpuNanos()
			r.Client(slices.Concat(l.program, []string{t.port, queueDatabase, itoa(*count)})...)
			return (t.cpuNanos() - before) / float64(*count) / 1000
		})
		rig.Lower(l.name, l.micros[:standalone])
	}
	targets[0].servers[0].Shutdown() // so that it writes its profile, if SKEIN_CPU_PROFILE asks for one
	if len(r.Peers) == 0 {
		return
	}
	rig.Caption("The same in an unsharded database of a cluster, at a proxy port. Through another node, the time of both nodes counts.")
	rig.Header("µs per job", "Skein's cluster", r.Peers[0].Name+", standalone", "Ratio")
	for _, l := range libraries {
		rig.Lower(l.name+" at the database's owner", []float64{l.micros[standalone], l.micros[1]})
		rig.Lower(l.name+" through another node", []float64{l.micros[standalone+1], l.micros[1]})
	}
}

func (t queueTarget) cpuNanos() (sum float64) {
	for _, s := range t.servers {
		sum += s.CPUNanos()
	}
	return sum
}

// proxyTargets starts two shards, and returns the proxy port of the database's owner and then the other.
func proxyTargets(r *rig.Rig) []queueTarget {
	var ports []string
	var nodes []*rig.Server
	for i := range 2 {
		ports = append(ports, rig.FreePort())
		n := r.StartNode(r.Skein, "--proxy-port", ports[i])
		n.Do("CLUSTER", "ADDSLOTSRANGE", itoa(i*rig.Slots/2), itoa((i+1)*rig.Slots/2-1))
		n.Meet(nodes)
		nodes = append(nodes, n)
	}
	rig.Cluster{Nodes: nodes, Primaries: nodes}.AwaitLinks()
	r.Client(r.Skein.Path(), "cluster", "unshard", "--yes", nodes[0].Addr(), queueDatabase)
	nodes[0].Do("SELECT", queueDatabase)
	if _, err := nodes[0].Try("GET", "key"); err != nil {
		slices.Reverse(ports)
		slices.Reverse(nodes)
	}
	return []queueTarget{{ports[0], nodes[:1]}, {ports[1], nodes}}
}
