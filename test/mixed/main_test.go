// Package mixed tries Skein beside real servers, as processes: the replies of
// CLUSTER compared with theirs, and clusters of both in which nodes of each kind
// vote for, follow, and succeed the other. redis-server 7 is the installed one;
// $PEERS names a directory with a valkey-server, 8 or 9, redis-server 8.0, and
// redis-server-8.8 (scripts/peers.sh installs them). Tests
// look at the version of what is there: those of what only Valkey 9 has, such as moves of
// whole slots, are skipped beside version 8, and where there is none.
//
// By itself the package runs a short slice with redis-server 7, and with Valkey 9 if $PEERS
// has it; -long, as in `make mixed PEERS=dir`, runs everything, and first says what it
// found.
package mixed

import (
	"flag"
	"fmt"
	"os"
	"testing"

	"github.com/skeindb/skein/test/proc"
)

var long = flag.Bool("long", false, "run every scenario with every kind of server at hand")

// kinds are the servers that take part in clusters and in replication with Skein.
var kinds = []proc.Real{proc.Redis7, proc.Valkey, proc.Redis8, proc.Redis88}

func TestMain(m *testing.M) {
	proc.QuietClients()
	flag.Parse()
	if *long {
		for _, r := range kinds {
			fmt.Println(r.Found())
		}
	}
	code := m.Run()
	proc.RemoveBinary()
	os.Exit(code)
}

// forEach runs a test with every kind of real server; only with the first
// without -long.
func forEach(t *testing.T, run func(t *testing.T, r proc.Real)) {
	for _, r := range kinds {
		t.Run(r.Name, func(t *testing.T) {
			if r != proc.Redis7 && !*long {
				t.Skipf("%s is tried with -long (make mixed)", r.Name)
			}
			run(t, r)
		})
	}
}

// forNewer runs a test with each of the newer kinds, with -long alone.
func forNewer(t *testing.T, run func(t *testing.T, r proc.Real)) {
	for _, r := range kinds[1:] {
		t.Run(r.Name, func(t *testing.T) {
			if !*long {
				t.Skipf("%s is tried with -long (make mixed)", r.Name)
			}
			run(t, r)
		})
	}
}
