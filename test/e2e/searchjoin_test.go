package e2e

import (
	"os"
	"testing"

	"github.com/skeindb/skein/test/proc"
)

// What a node has kept of an earlier membership must not replace or drop the indexes of the cluster that it joins.
func TestSearchIndexesSurviveJoiningNodes(t *testing.T) {
	t.Parallel()
	a := proc.FormShards(t, []int{0}, "--search-timeout", "0").Nodes[0]
	n := proc.StartNode(t, proc.Skein(t), append(proc.ClusterArgs(), "--appendonly", "yes", "--cluster-config-file", "nodes.conf")...)
	await := func(command, reply string) {
		t.Helper()
		proc.Wait(t, proc.Patience, command, func() string { return want(replyTo(t, n.Client(), command), reply) })
	}
	// The marker shows that the two nodes have exchanged their definitions.
	join := func(marker string) {
		t.Helper()
		sayTo(t, a, "FT.CREATE "+marker+" SCHEMA x TAG", "OK")
		n.Must("CLUSTER", "MEET", "127.0.0.1", a.Port)
		await("FT.ALIASLIST "+marker, "[]")
		sayTo(t, a, "FT.SEARCH i * NOCONTENT", "[1 doc:1]")
	}
	await("FT.CREATE i SCHEMA x TAG", "OK")
	sayTo(t, a, "FT.CREATE i PREFIX 1 doc: SCHEMA x TAG", "OK", "HSET doc:1 x y", "1", "HSET user:1 x y", "1")
	skeinCluster(t, true, "has search indexes", "add", a.Addr(), n.Addr())
	n.Must("CLUSTER", "RESET")
	n.Kill()
	n.Start()
	join("reset")

	proc.Wait(t, proc.Patience, "the definitions", func() string { return want(n.Info("stats")["search_number_of_indexes"], "2") })
	id := n.Must("CLUSTER", "MYID")
	rewriteAndWait(t, n)
	n.Kill()
	a.Client().Do(t.Context(), "CLUSTER", "FORGET", id) // fails if the handshake has not ended
	if err := os.Remove(n.Path("nodes.conf")); err != nil {
		t.Fatal(err)
	}
	n.Start()
	sayTo(t, n, "FT._LIST", "reset", "FLUSHALL", "OK")
	join("flushed")
}

func TestSearchDeletesNothingByAnAmbiguousName(t *testing.T) {
	t.Parallel()
	a := proc.FormShards(t, []int{0}).Nodes[0]
	n := proc.StartNode(t, proc.Skein(t), proc.ClusterArgs()...)
	sayTo(t, n, "FT.CREATE i SCHEMA x TAG", "OK", "FT.CREATE marker SCHEMA x TAG", "OK")
	sayTo(t, a, "FT.CREATE i PREFIX 1 doc: SCHEMA x TAG", "OK", "HSET user:1 x y", "1")
	n.Must("CLUSTER", "MEET", "127.0.0.1", a.Port)
	proc.Wait(t, proc.Patience, "the definitions", func() string { return want(a.Info("stats")["search_number_of_indexes"], "2") })
	sayTo(t, a, "FT.DROPINDEX i DD", "different indexes", "FT.DROPINDEX i", "OK", "DBSIZE", "1")
}
