// Package routes sends values of every type and size along each route that data can take, between real processes with
// drawn settings. After each route, every value must read as the client wrote it.
//
// Read catalog_test.go (the values), routes_test.go, cluster_test.go and peers_test.go (Redis, Valkey and the last release).
package routes

import (
	"flag"
	"os"
	"testing"

	"github.com/skeindb/skein/test/proc"
)

var rounds = flag.Int("rounds", 4, "without -short: the number of rounds with drawn settings")

func TestMain(m *testing.M) {
	proc.QuietClients()
	code := m.Run()
	proc.RemoveBinary()
	os.Exit(code)
}

func TestValuesSurviveEveryRoute(t *testing.T) {
	t.Parallel()
	inRounds(t, 1, func(r *round) {
		source, other, values := r.skein(), r.skein(), r.values
		source.write(values, created)
		source.check("the first commands", values, created)

		var copies [][]string
		for _, v := range without(values, noCopy) {
			copies = append(copies, list("COPY", v.key, "copy"), list("UNLINK", v.key), list("RENAME", "copy", v.key))
		}
		source.must(copies)
		source.check("COPY and RENAME", values, created)

		other.restoreFrom(source, values)
		other.check("DUMP and RESTORE", values, created)

		source.loadFileOf(source)
		source.check("a restart from the snapshot", values, created)

		other.retune()
		other.follow(source)
		other.check("a full sync", values, created)

		source.Must("CONFIG", "SET", "appendonly", "yes")
		source.awaitRewrite()
		source.retune()
		source.write(values, changed)
		source.check("more commands", values, changed)
		other.catchUp(source)
		other.check("replicated commands", values, changed)
		other.Must("REPLICAOF", "NO", "ONE")

		source.Stop()
		source.Args = append(source.Args, "--appendonly", "yes")
		source.Start()
		source.check("a restart from the append-only file", values, changed)

		backup := r.t.TempDir()
		r.tool("backup", source.Addr(), backup)
		other.Must("FLUSHALL")
		other.retune()
		r.tool("restore", "--yes", backup, other.Addr())
		other.check("a backup", values, changed)

		other.Must("FLUSHALL")
		other.retune()
		r.tool("import", "--now", "--hold", "1ms", source.Addr(), other.Addr())
		other.check("an import", values, changed)
	})
}

// The base of an append-only file can be commands, and RESTORE is logged in one of three ways.
func TestValuesSurviveTheAppendOnlyFile(t *testing.T) {
	t.Parallel()
	inRounds(t, 0, func(r *round) {
		source, logged := r.skein(), r.skein("--appendonly", "yes", "--appendfsync", "no")
		source.write(r.values, created)
		logged.restoreFrom(source, r.values)
		logged.Stop()
		logged.Start()
		logged.check("a replay of RESTORE", r.values, created)

		logged.write(r.values, changed)
		logged.Must("CONFIG", "SET", "aof-use-rdb-preamble", "no")
		logged.Must("BGREWRITEAOF")
		logged.awaitRewrite()
		logged.Stop()
		logged.Start()
		logged.check("a rewrite as commands", r.values, changed)
	})
}
