package e2e

import (
	"fmt"
	"testing"

	"github.com/skeindb/skein/test/proc"
)

// The data holds the tombstones of 1,024 indexes. Transactions change indexes without waiting for the absent primary.
func TestLongAbsentPrimaryBringsNoIndexBack(t *testing.T) {
	t.Parallel()
	c := proc.FormShards(t, []int{0, 0}, "--cluster-require-full-coverage", "no", "--cluster-node-timeout", "60000")
	n, absent := c.Nodes[0], c.Nodes[1]
	sayTo(t, n, "FT.CREATE dropped SCHEMA t TAG", "OK")
	sayTo(t, absent, "SAVE", "OK")
	absent.Kill()

	sayAt(t, n.Addr(), "MULTI", "OK", "FT.DROPINDEX dropped", "QUEUED", "EXEC", "OK")
	many := []string{"MULTI", "OK"}
	for range 1100 {
		many = append(many, "FT.CREATE brief SCHEMA t TAG", "QUEUED", "FT.DROPINDEX brief", "QUEUED")
	}
	sayAt(t, n.Addr(), append(many, "FT.CREATE kept SCHEMA t TAG", "QUEUED", "EXEC", "OK")...)

	absent.Start()
	c.WaitHealthy(proc.Patience)
	for _, n := range []*proc.Node{absent, n} {
		proc.Wait(t, proc.Patience, "the indexes", func() string { return want(fmt.Sprint(n.Must("FT._LIST")), "[kept]") })
	}
	sayTo(t, absent, "FT.DROPINDEX kept", "OK", "FT.CREATE dropped SCHEMA u TAG", "OK")
	sayTo(t, n, "FT._LIST", "[dropped]")
}
