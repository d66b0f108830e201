package main

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/skeindb/skein/test/bench/rig"
)

// proxy measures what a GET at the proxy port costs the node that receives it. A forwarded one is compared
// with nutcracker in front of the same owner, and a local one with the ordinary port.
func proxy(r *rig.Rig) {
	rounds := r.Flags.Int("rounds", 11, "rounds, of which the median is taken")
	requests := r.Flags.Int("requests", 10_000, "GETs of a measurement; with a pipeline, eight times as many")
	r.Parse("--rounds=1", "--requests=2000")
	proxyPort, nutPort := rig.FreePort(), rig.FreePort()
	front := r.StartNode(r.Skein, "--proxy-port", proxyPort)
	frontCores := r.ServerCores
	r.ServerCores = r.ClientCores
	owner := r.StartNode(r.Skein)
	const localKey, remoteKey = "b", "a"
	front.Do("CLUSTER", "ADDSLOTSRANGE", "0", "8191")
	owner.Do("CLUSTER", "ADDSLOTSRANGE", "8192", "16383")
	owner.Meet([]*rig.Server{front})
	front.AwaitText("OK", "SET", localKey, text(64))
	owner.AwaitText("OK", "SET", remoteKey, text(64))

	conf := filepath.Join(r.Dir, "nutcracker.yml")
	rig.Check(os.WriteFile(conf, fmt.Appendf(nil, "pool:\n  listen: 127.0.0.1:%s\n  redis: true\n  servers:\n   - %s:1\n", nutPort, owner.Addr()), 0o644))
	nutcracker := r.Spawn("", "taskset", "-c", frontCores, rig.Must(exec.LookPath("nutcracker")), "-c", conf, "-a", "127.0.0.1", "-s", rig.FreePort())
	rig.Await("nutcracker listens", func() bool {
		conn, err := net.Dial("tcp", "127.0.0.1:"+nutPort)
		return err == nil && conn.Close() == nil
	})

	rig.Caption("CPU time of the process that receives the `GET` of 50 connections; median of %v rounds.", *rounds)
	for _, row := range []struct {
		name, key, otherName, otherPort string
		other                           *rig.Process
	}{{"Forwarded", remoteKey, "nutcracker", nutPort, nutcracker}, {"Local", localKey, "Ordinary port", front.Port, front.Process}} {
		rig.Header("µs", "Proxy port", row.otherName, "Ratio")
		for _, pipeline := range []int{1, 16} {
			cost := func(p *rig.Process, port string) float64 {
				n, before := *requests*min(pipeline, 8), p.CPUNanos()
				r.Client("redis-benchmark", "-p", port, "-P", itoa(pipeline), "-n", itoa(n), "-q", "GET", row.key)
				return (p.CPUNanos() - before) / float64(n) / 1000
			}
			var ours, theirs []float64
			for range *rounds {
				ours, theirs = append(ours, cost(front.Process, proxyPort)), append(theirs, cost(row.other, row.otherPort))
			}
			name, a, b := operation{name: row.name + " GET", pipeline: pipeline}.label(), rig.Median(ours), rig.Median(theirs)
			if row.other == nutcracker {
				rig.Lower(name, []float64{a, b})
			} else {
				rig.Figures(name, a, b, a/b)
			}
		}
	}
	front.Shutdown() // so that it writes its profile, if SKEIN_CPU_PROFILE asks for one
}
