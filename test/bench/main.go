// Command bench measures Skein beside Redis and Valkey, in the same run and by turns, so that a busy
// moment of the machine hits all servers alike. It needs Linux, and runs in the repository's root:
// "make bench-NAME ARGS=..." builds and starts it. docs/dev/benchmarks.md describes the methods.
package main

import (
	"fmt"
	"os"

	"github.com/skeindb/skein/test/bench/growth"
	"github.com/skeindb/skein/test/bench/rig"
	"github.com/skeindb/skein/test/bench/save"
	"github.com/skeindb/skein/test/bench/tails"
)

// benchmarks are the subcommands. Each adds its own flags to the rig's, and then calls Rig.Parse.
var benchmarks = []struct {
	name, summary string
	run           func(*rig.Rig)
}{
	{"peer", "CPU time per operation", peer},
	{"redis88", "that of the commands which Redis 8.2 to 8.8 have added; needs --peer with Redis 8.8", redis88},
	{"modules", "CPU time and memory of JSON, Bloom filters, time series and vector sets; needs --peer with Redis 8.8", modules},
	{"tls", "that of a GET over TLS, and of a handshake", overTLS},
	{"tenfold", "what ten times the keys, value size and members add to that", tenfold},
	{"cores", "requests a second with all cores", cores},
	{"scaling", "requests a second by the number of cores that the server has", scaling},
	{"locks", "for how long commands hold locks that all cores share", locks},
	{"memory", "bytes per key or element", memory},
	{"running", "memory and CPU time of full caches and of servers that have run for long", running},
	{"defrag", "what the defragmenter adds to the slowest GETs", defrag},
	{"tails", "the slowest GETs while the server has other work", tails.Run},
	{"growth", "how CPU time grows with the size of the job", growth.Run},
	{"save", "memory and write latency during BGSAVE", save.Run},
	{"load", "time to load a data set at the start", load},
	{"sync", "the share of writes that are served during a full sync", fullSync},
	{"proxy", "CPU time of a GET at the proxy port; needs nutcracker", proxy},
	{"safe", "what cluster-safe-writes costs", safe},
	{"rebalance", "time to give a new primary its share of the keys", rebalance},
	{"backup", "time and memory of a backup and of a restore, and latency during the backup", backup},
}

func main() {
	for _, b := range benchmarks {
		if len(os.Args) > 1 && os.Args[1] == b.name {
			os.Exit(rig.Main(b.name, os.Args[2:], b.run))
		}
	}
	fmt.Fprintln(os.Stderr, "usage: bench NAME [flags]; bench NAME --help lists the flags. The names:")
	for _, b := range benchmarks {
		fmt.Fprintf(os.Stderr, "  %-10s %s\n", b.name, b.summary)
	}
	os.Exit(2)
}
