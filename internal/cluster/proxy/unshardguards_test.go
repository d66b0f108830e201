package proxy_test

import (
	"fmt"
	"testing"

	"github.com/skeindb/skein/internal/tools/backup"
	"github.com/skeindb/skein/internal/tools/clusteradmin"
	"github.com/skeindb/skein/internal/tools/restorer"
	"github.com/skeindb/skein/skeintest"
)

func TestUnshardingAndSlotMovesExcludeEachOther(t *testing.T) {
	t.Parallel()
	cluster := skeintest.Cluster(t, 2, 0, skeintest.Settings{"cluster-databases": "2"})
	c, to := dial(t, cluster.Owner("a").Addr()), dial(t, cluster.Owner("b").Addr()).do("CLUSTER MYID")
	c.want("CLUSTER UNSHARD HOLD 0; CLUSTER UNSHARD HOLD 9999", "ERR The database must...; ERR The database must...")
	c.want("CLUSTER UNSHARD SET 1 2 7", "ERR Database 1 is not held...")
	c.want("CLUSTER UNSHARD HOLD 1", "2")
	for _, move := range []string{"SETSLOT 15495 MIGRATING ", "MIGRATESLOTS SLOTSRANGE 15495 15495 NODE ", "UNSHARD CHECK "} {
		c.want("CLUSTER "+move+to, "ERR Slots cannot move...")
	}
	c.want("CLUSTER UNSHARD RELEASE 1; SET a 1", "OK; OK")
	halfMove(t, cluster, "a")
	c.want("CLUSTER UNSHARD HOLD 1; SELECT 1; SET d 1", "ERR Slots are being migrated...; OK; OK")
}

func TestRuleThatCannotBeSavedIsAnError(t *testing.T) {
	t.Parallel()
	n := skeintest.Cluster(t, 1, 0).Owner("a")
	n.FullDisk(true)
	defer n.FullDisk(false)
	if err := run(clusteradmin.Command(), "unshard", "--yes", n.Addr(), "1"); !matches(fmt.Sprint(err), "...cannot be saved...") {
		t.Errorf("got %v", err)
	}
}

func TestRestoreLeavesADatabaseWithKeysSharded(t *testing.T) {
	t.Parallel()
	source, target, dir := skeintest.Cluster(t, 1, 0), skeintest.Cluster(t, 2, 0, skeintest.Settings{"cluster-databases": "2"}).Owner("a"), t.TempDir()
	source.Unshard(1)
	inDB1(t, source.Nodes()[0]).want("SET b restored", "OK")
	must(t, backup.Command(nil), source.Addrs()[0], dir)
	inDB1(t, target).want("SET a kept", "OK")
	must(t, restorer.Command(nil), "--yes", "--merge", dir, target.Addr())
	inDB1(t, target).want("MGET a b", "[kept restored]")
}
