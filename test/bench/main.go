// Command bench measures Skein beside Redis and Valkey. "bench results" writes the page of results, and
// "bench NAME" prints the tables of one benchmark. It needs Linux, and runs in the repository's root.
// docs/dev/benchmarks.md describes the method.
package main

import (
	"fmt"
	"os"
	"slices"
	"syscall"

	"github.com/skeindb/skein/test/bench/everyday"
	"github.com/skeindb/skein/test/bench/grid"
	"github.com/skeindb/skein/test/bench/growth"
	"github.com/skeindb/skein/test/bench/overload"
	"github.com/skeindb/skein/test/bench/results"
	"github.com/skeindb/skein/test/bench/rig"
	"github.com/skeindb/skein/test/bench/save"
	"github.com/skeindb/skein/test/bench/stalls"
	"github.com/skeindb/skein/test/bench/sweep"
	"github.com/skeindb/skein/test/bench/tails"
)

// A benchmark is a subcommand. It adds its own flags to the rig's, and then calls Rig.Parse.
type benchmark struct {
	name, summary string
	run           func(*rig.Rig)
}

// parts have a place on the page of results, and run in this order.
var parts = []benchmark{
	{"everyday", "CPU time, system calls and wake-ups at everyday loads", everyday.Cost},
	{"distance", "writes to three nodes that are 1 ms apart", everyday.Distance},
	{"cpu", "CPU time per command", cpu},
	{"capacity", "CPU time per request when the server is the bottleneck", capacity},
	{"sweep", "CPU time of all ordinary commands, at two sizes", sweep.Run},
	{"jobs", "CPU time per job of BullMQ and asynq", jobs},
	{"memory", "bytes per key or element", memory},
	{"connections", "bytes per connection", connections},
	{"disk", "a node that holds ten times its memory with maxdisk, beside Kvrocks", onDisk},
	{"tails", "the slowest GETs while the server has other work", tails.Run},
	{"save", "memory and write latency during BGSAVE", save.Run},
	{"sync", "the share of writes that are served during a full sync", fullSync},
	{"replay", "how fast a replica applies a backlog", replay},
	{"backup", "a backup and a restore, and latency during the backup", backup},
	{"failover", "time from kill -9 of a primary to the next write", failover},
	{"large", "an idle node and a frozen primary in a cluster of 100", largeCluster},
	{"modules", "JSON, Bloom filters, time series and vector sets", modules},
	{"cores", "requests a second with all cores", cores},
	{"gain", "what a second core adds, for nine loads", gain},
	{"tls", "CPU time of a GET over TLS, and of a handshake", overTLS},
	{"load", "time to load a data set at the start", load},
	{"big", "a start with 30 million keys, and the idle server afterwards", bigLoad},
	{"log", "the share of a SET that runs under the change log's lock", logLock},
	{"safe", "what cluster-safe-writes costs", safe},
	{"rebalance", "time to give a new primary its share of the keys", rebalance},
	{"proxy", "CPU time of a GET at the proxy port, beside nutcracker", proxy},
	{"search", "search beside Bleve and hnswlib", search},
}

// diagnostics have no place on that page.
var diagnostics = []benchmark{
	{"growth", "how CPU time grows with the size of the job", growth.Run},
	{"grid", "redis-benchmark from 1 to 5,000 connections, beside earlier releases", grid.Run},
	{"overload", "completed requests against offered load", overload.Run},
	{"stalls", "the rate after a stall, against that before it", stalls.Run},
	{"running", "full caches, expiry and the defragmenter", running},
	{"compression", "what string-compression saves and costs", compression},
	{"idle", "what compress-idle-after saves and costs", idle},
	{"records", "CPU time of hashes with shared field names", records},
	{"scaling", "requests a second by the number of cores that the server has", scaling},
	{"locks", "for how long commands hold locks that all cores share", locks},
}

func main() {
	all := slices.Concat([]benchmark{{"results", "run the parts, and write the page of results", writeResults}}, parts, diagnostics)
	for _, b := range all {
		if len(os.Args) > 1 && os.Args[1] == b.name {
			os.Exit(rig.Main(b.name, os.Args[2:], b.run))
		}
	}
	fmt.Fprintln(os.Stderr, "usage: bench NAME [flags]; bench NAME --help lists the flags. The names:")
	for _, b := range all {
		fmt.Fprintf(os.Stderr, "  %-12s %s\n", b.name, b.summary)
	}
	os.Exit(2)
}

func writeResults(r *rig.Rig) {
	var names []string
	for _, p := range parts {
		names = append(names, p.name)
	}
	results.Run(r, names)
}

// search replaces this process with the program of the module test/bench/search, which lies beside this one.
func search(*rig.Rig) {
	program := rig.Must(os.Executable()) + "-search"
	rig.Check(fmt.Errorf("%s: %w", program, syscall.Exec(program, append([]string{program}, os.Args[2:]...), os.Environ())))
}
